"""The pages for Kubernetes, with a real kubelet and under checked writes. See kube_cluster.py."""
import contextlib
import copy
import os
import re
import time

import cluster as harness
import conda_forge
import kube_cluster
import kube_release
import manual
from kube_cluster import ADDRESS
from kube_release import INSTALL, Release, check_refused, with_data

UPGRADE = f"{kube_release.UPGRADE} --wait"
S3_KEY, S3_SECRET = "chart", "only-for-this-test"


@contextlib.contextmanager
def broken_pod(kubernetes, release, number):
    """Meanwhile, this pod doesn't start. Its replacement would."""
    kubernetes.run(f"kubectl set image pod/cairn-{number} cairn=localhost/missing:1")
    kubernetes.wait_for(lambda: release.get("/v1/cluster")["members"][number - 1]["state"] == "unreachable"
                        and number not in release.ready(), f"node {number} is missed")
    with release.replacing(number):
        yield


def replace_volume(kubernetes, release, number):
    with release.replacing(number):
        kubernetes.follow("kubernetes.md#Replace a volume", edit=lambda text: text.replace("cairn-2", f"cairn-{number}"))


def install(kubernetes, release):
    kubernetes.follow("kubernetes.md#Install")
    release.connect()
    release.create_stores()
    commands = re.findall(r"(?m)^  .*(?:secret|etcdctl).*", kubernetes.run("helm get notes cairn"))
    kubernetes.start("kubectl", "port-forward", "service/cairn", "2379")
    assert "OK" in kubernetes.run("export ETCDCTL_DIAL_TIMEOUT=30s\n" + "\n".join(commands))


def upgrade(kubernetes, release):
    def secrets():
        return [kubernetes.list("secrets")[f"cairn-{name}"]["data"] for name in ("ca", "tls", "admin")]

    before = secrets()
    kubernetes.run(f"IMAGE={kube_cluster.NEXT_IMAGE}")
    kubernetes.follow("kubernetes.md#Upgrade")
    release.check()
    assert {pod["spec"]["containers"][0]["image"] for pod in release.pods().values()} == {kube_cluster.NEXT_IMAGE}
    assert secrets() == before


def repair(kubernetes, release):
    kubernetes.run(f"{kube_release.UPGRADE} --set env.CAIRN_HISTORY=typo")
    kubernetes.wait_for_log("cairn-3", "CAIRN_HISTORY")
    kubernetes.run("helm rollback cairn --wait")
    release.check()
    pods = release.uids()
    with broken_pod(kubernetes, release, 1):
        check_refused(kubernetes, f"{UPGRADE} --set env.CAIRN_HISTORY=typo", "while node 1 is not ready")
        kubernetes.run("helm rollback cairn")  # it restarts no pod
        assert release.uids() == pods and release.ready().keys() == {2, 3}
        kubernetes.follow("kubernetes.md#Upgrade while a pod is broken")
    release.check()
    assert not release.uids() & pods


def enlarge(kubernetes, release):
    pods = release.uids()
    check_refused(kubernetes, f"{UPGRADE} --set storage.size=20Gi", "Enlarge the volumes")
    kubernetes.follow("kubernetes.md#Enlarge the volumes")
    release.check()
    assert release.uids() == pods

    # This rollback changes everything but the StatefulSet, so the next upgrade restarts pods although its values stay.
    smaller = int(kubernetes.run("helm history cairn | tail -n 1").split()[0]) - 1
    kubernetes.run(f"{UPGRADE} --set env.CAIRN_HISTORY=2h")
    check_refused(kubernetes, f"helm rollback cairn {smaller}", "Forbidden")
    with broken_pod(kubernetes, release, 1):
        check_refused(kubernetes, f"{UPGRADE} --set storage.size=20Gi,env.CAIRN_HISTORY=null", "while node 1 is not ready")
        release.delete_pods(1)
    release.check()
    kubernetes.run(f"helm rollback cairn {smaller + 2} --wait")


def volumes(kubernetes, release):
    def disks():
        return {member["disk_id"] for member in release.get("/v1/cluster")["members"]}

    before = disks()
    for number in (1, 2, 3):
        replace_volume(kubernetes, release, number)
        release.check()
    assert not disks() & before


def scale(kubernetes, release):
    staying = release.uids()
    kubernetes.follow("kubernetes.md#Scale")
    release.check(5)
    check_refused(kubernetes, f"{UPGRADE} --set replicas=1", "no majority")
    kubernetes.run(f"{UPGRADE} --set replicas=3")
    release.check()
    kubernetes.run(f"kubectl delete pvc data-cairn-5; {UPGRADE} --set replicas=5")  # node 4 keeps its old volume
    release.check(5)
    assert staying < release.uids(), "scaling restarted a pod"

    # Without node 2, the nodes 1 to 3 are no majority of five.
    with broken_pod(kubernetes, release, 2):
        check_refused(kubernetes, f"{UPGRADE} --set replicas=3", "only 2 of 5 voters")
        release.delete_pods(2)
    release.check(5)
    kubernetes.run(f"{UPGRADE} --set replicas=3 --no-hooks; {UPGRADE}")  # as after an interruption
    release.check()


def stop(kubernetes, release):
    kubernetes.run("kubectl cordon -l kubernetes.io/hostname")
    release.delete_pods(1, 2, 3)
    assert not release.ready()
    kubernetes.run("kubectl uncordon -l kubernetes.io/hostname")
    release.check()


def certificates(kubernetes, release):
    old, pods = release.secret("cairn-tls", "tls.crt"), release.uids()
    kubernetes.follow("kubernetes.md#Renew certificates")
    new = release.secret("cairn-tls", "tls.crt")
    for number in (1, 2, 3):
        release.wait_for_certificate(new, number)
    release.check()
    assert new != old and release.uids() == pods


def start_bucket(kubernetes):
    kubernetes.start(conda_forge.program("minio", "minio-server"), "server", "--address", f"{ADDRESS}:9000", "s3",
                     MINIO_ROOT_USER=S3_KEY, MINIO_ROOT_PASSWORD=S3_SECRET, MINIO_UPDATE="off", MINIO_CALLHOME_ENABLE="off",
                     MINIO_BROWSER="off")
    script = manual.runnable("backup.md#Schedule backups")[0].text
    kubernetes.run(f"S3_URL=http://{ADDRESS}:9000 S3_REGION=us-east-1 S3_BUCKET=chart "
                   f"S3_KEY={S3_KEY} S3_SECRET={S3_SECRET}\n" + script[script.index("rclone --config"):])


def wait_for_upload(kubernetes, release):
    def is_uploaded():
        elapsed_s = time.monotonic() - began
        ages = [store.get("backup_age_seconds") for store in release.get("/v1/stores")["stores"]]
        return None not in ages and max(ages) + 1 < elapsed_s

    began = time.monotonic()
    kubernetes.wait_for(is_uploaded, "the bucket has all writes so far")


def reinstall_beside_backup(kubernetes, release):
    """The usual values create nothing, and upgrades alone lead to the restored cluster."""
    kubernetes.run("kubectl create secret generic cairn-bucket --from-file rclone.conf\n"
                   f"{INSTALL},backup.enabled=true,bucket.existingSecret=cairn-bucket")
    kubernetes.wait_for_log("-l app=cairn-job", "has a backup")
    assert not release.ready()
    check_refused(kubernetes, f"{UPGRADE} --timeout 50s "
                  "--set restore.enabled=true,backup.enabled=false,restore.to=2001-01-01T00:00:00Z,restore.tokens=keep",
                  "UPGRADE FAILED")
    kubernetes.wait_for_log("cairn-3 -c restore", "nothing was restored")
    kubernetes.run(f"{UPGRADE} --set restore.enabled=true,backup.enabled=false,restore.to=")
    drill = Release(kubernetes)  # its writes don't reach the bucket
    drill.acknowledged = copy.deepcopy(release.acknowledged)
    drill.connect()
    drill.check()
    check_refused(kubernetes, f"{UPGRADE} --set restore.to=2001-01-01T00:00:00Z,restore.tokens=keep",
                  "already have a cluster")
    kubernetes.run("helm uninstall cairn --cascade foreground --wait\n"
                   f"{INSTALL},restore.enabled=true,bucket.existingSecret=cairn-bucket")
    kubernetes.wait_for_log("cairn-3 -c restore", "already has other data")
    kubernetes.run("helm uninstall cairn --cascade foreground --wait")


def restore(kubernetes, release):
    """Only the bucket and rclone.conf reach the new namespace."""
    def upload_often(script):
        return script.replace("backup.enabled=true", "backup.enabled=true,backup.uploadInterval=2s")

    start_bucket(kubernetes)
    with release.writing():
        kubernetes.follow("kubernetes.md#Back up to a bucket", edit=upload_often)
        check_refused(kubernetes, f"{UPGRADE} --timeout 40s --set bucket.remote=unknown:", "cairn-backup")
        kubernetes.run("helm rollback cairn --wait")
    wait_for_upload(kubernetes, release)
    kubernetes.run("helm uninstall cairn --cascade foreground --wait")
    kubernetes.use_new_namespace("drill")
    reinstall_beside_backup(kubernetes, release)
    kubernetes.use_new_namespace("restored")
    kubernetes.follow("kubernetes.md#Restore from the bucket", slice(1))
    release.connect()
    with release.writing():
        release.check()
        kubernetes.follow("kubernetes.md#Restore from the bucket", slice(1, 2), upload_often)
        release.check()
        wait_for_upload(kubernetes, release)


STAGES = {stage.__name__: stage for stage in (upgrade, repair, enlarge, volumes, scale, stop, certificates, restore)}
CHOSEN = os.environ.get("CHART_STAGES", ",".join(STAGES)).split(",")
HEADINGS = {"upgrade": ["Upgrade"], "volumes": ["Replace a volume"], "scale": ["Scale"], "stop": [],
            "repair": ["Upgrade while a pod is broken"], "enlarge": ["Enlarge the volumes"],
            "certificates": ["Renew certificates"], "restore": ["Back up to a bucket", "Restore from the bucket"]}
assert set(CHOSEN) <= STAGES.keys(), f"CHART_STAGES takes some of {','.join(STAGES)}"


@harness.nightly("kubernetes")
@manual.covers("kubernetes.md#Install", *(f"kubernetes.md#{heading}" for name in CHOSEN for heading in HEADINGS[name]))
def test_life_of_a_release(directory):
    with kube_cluster.running(directory) as kubernetes:
        release = Release(kubernetes)
        install(kubernetes, release)
        for name in CHOSEN:
            began = time.monotonic()
            with contextlib.nullcontext() if name == "restore" else release.writing():
                STAGES[name](kubernetes, release)
            writes = sum(map(len, release.acknowledged.values()))
            print(f"    {name}: {time.monotonic() - began:.0f} s, {writes} acknowledged writes so far", flush=True)
        release.check()


@harness.nightly("kubernetes")
@manual.covers("kubernetes.md#Argo CD and helm template", "kubernetes.md#Recover from one volume")
def test_rendered_chart_loses_most_volumes(directory):
    with kube_cluster.running(directory) as kubernetes:
        kubernetes.follow("kubernetes.md#Argo CD and helm template")
        release = with_data(kubernetes)
        kubernetes.run("kubectl delete pvc data-cairn-1 data-cairn-2 --wait=false")
        release.delete_pods(1, 2)
        kubernetes.wait_for(lambda: [pod["status"]["phase"] for pod in release.pods().values()] == ["Running"] * 3,
                            "all pods run")
        assert "timed out" in kubernetes.run("kubectl wait pod/cairn-1 --for condition=Ready --timeout 10s || true")
        kubernetes.wait_for(lambda: not release.ready(), "no pod is ready")
        kubernetes.follow("kubernetes.md#Recover from one volume")
        release.check()


@harness.nightly("kubernetes")
def test_volumes_move_to_another_namespace(directory):
    with kube_cluster.running(directory) as kubernetes:
        kubernetes.run(f"{INSTALL} --wait")
        release = with_data(kubernetes)
        kubernetes.run("helm uninstall cairn --cascade foreground --wait")
        old = {claim: kubernetes.volume(claim) for claim in kubernetes.list("persistentvolumeclaims")}
        kubernetes.use_new_namespace("moved")
        kubernetes.run(f"kubectl cordon -l kubernetes.io/hostname; {INSTALL} --set init.enabled=false")
        for claim, path in old.items():
            kubernetes.run(f"nsenter --target={kubernetes.pid} --user --mount cp -a {path}/. {kubernetes.volume(claim)}")
        kubernetes.run("kubectl uncordon -l kubernetes.io/hostname")
        kubernetes.wait_for_log("cairn-1", "another cluster")
        kubernetes.follow("kubernetes.md#Recover from one volume", edit=lambda text: text.replace("=default", "=moved"))
        release.connect()
        release.check()
        kubernetes.run(f"{UPGRADE} --set replicas=4 --force-conflicts")
        release.check(4)
        kubernetes.run("helm rollback cairn --wait")
        release.check()


@harness.nightly("kubernetes")
def test_single_pod_is_repaired_and_grows(directory):
    command = f"{INSTALL},replicas=1,backup.enabled=true --wait"
    with kube_cluster.running(directory, address=kube_cluster.IPV6_ADDRESS) as kubernetes:
        kubernetes.run(command)
        release = with_data(kubernetes, 1)
        kubernetes.run(f"helm uninstall cairn --cascade foreground --wait; {command}")
        release.service = kubernetes.list("services")["cairn"]["spec"]["clusterIP"]
        kubernetes.run(f"{UPGRADE}=hookOnly --no-hooks --set env.CAIRN_HISTORY=invalid")
        kubernetes.wait_for_log("cairn-1", "CAIRN_HISTORY")
        check_refused(kubernetes, f"{UPGRADE} --set env.CAIRN_HISTORY=1h", "no node responds")
        kubernetes.run(f"{UPGRADE} --set env.CAIRN_HISTORY=1h --no-hooks")
        with release.writing():
            kubernetes.run(f"{UPGRADE} --set replicas=3")
            release.check()
            wait_for_upload(kubernetes, release)


@harness.nightly("kubernetes")
@manual.covers(manual.MANIFESTS)
def test_manifests_and_their_move_to_the_chart(directory):
    page = manual.MANIFESTS
    with kube_cluster.running(directory) as kubernetes:
        (kubernetes.home / "bin" / "cairn").symlink_to(harness.binary)
        kubernetes.follow(f"{page}#Set up a cluster")
        release = Release(kubernetes)
        release.connect("cairn", "cairn")
        release.create_stores()
        with release.writing():
            kubernetes.follow(f"{page}#Renew certificates")
            assert "ca.key" not in kubernetes.list("secrets")["cairn"]["data"]
            release.wait_for_certificate(kubernetes.run("cat certs/cairn-1.*.crt"), 1)
            kubernetes.follow(f"{page}#Add nodes")
            release.check(5)
            kubernetes.follow(f"{page}#Remove nodes")
            release.check(first=3)
            old = release.uids()
            kubernetes.follow(f"{page}#Move to the chart")
            release.check(first=3)
            assert not release.uids() & old
            replace_volume(kubernetes, release, 3)
            release.check(first=3)


def check_rollback_keeps_credentials(kubernetes, release):
    kubernetes.follow("kubernetes.md#Replace the administrator's token")
    kubernetes.run(f"{UPGRADE} --set tls.generation=2")
    certificate = release.secret("cairn-tls", "tls.crt")
    kubernetes.run("helm rollback cairn --wait")
    release.connect()
    assert release.token == kubernetes.run("cat admin.token").strip()
    assert release.secret("cairn-tls", "tls.crt") == certificate
    release.check()


@harness.nightly("kubernetes")
@manual.covers("kubernetes.md#Replace the administrator's token", "kubernetes.md#Switch a running release")
def test_credentials_change_with_helm_3(directory):
    with kube_cluster.running(directory, helm=kube_cluster.HELM_3) as kubernetes:
        kubernetes.run(f"{INSTALL} --wait")
        release = with_data(kubernetes)
        check_rollback_keeps_credentials(kubernetes, release)
        pods = ",".join(f"cairn-{number}.cairn-nodes.default.svc.cluster.local" for number in (1, 2, 3))
        kubernetes.run(f"{harness.binary} certs own tls,cairn.default.svc,{pods}")
        release.trust.load_verify_locations(kubernetes.home / "own" / "ca.crt")
        with release.writing():
            kubernetes.follow("kubernetes.md#Switch a running release")
        release.connect("own-tls", "own-admin")
        release.check()
        kubernetes.run("helm test cairn")


@harness.nightly("kubernetes")
def test_cluster_is_created_once_under_a_quota(directory):
    with kube_cluster.running(directory) as kubernetes:
        kubernetes.run("kubectl create quota all --hard limits.cpu=8,limits.memory=16Gi,requests.cpu=4")
        kubernetes.run(f"{INSTALL}-typo,resources.limits.cpu=1,serviceAccount.create=true")
        kubernetes.run(f"{kube_release.UPGRADE} --no-hooks --set image=$IMAGE; kubectl delete pod -l app=cairn --wait=false")
        kubernetes.run("kubectl wait job -l cairn/init --for condition=Complete --timeout 3m\n"
                       "kubectl rollout status statefulset cairn; helm test cairn")
        release = with_data(kubernetes)
        check_rollback_keeps_credentials(kubernetes, release)
        job = kubernetes.run("kubectl get jobs -l cairn/init -o 'jsonpath={.items[*].metadata.uid}'")
        check_refused(kubernetes, f"{UPGRADE} --set fullnameOverride=other", "can't be renamed")
        kubernetes.run("kubectl delete pvc -l app=cairn --wait=false")
        release.delete_pods(1, 2, 3)
        kubernetes.run(f"{kube_release.UPGRADE} --no-hooks --set image={kube_cluster.NEXT_IMAGE}\n"
                       "helm rollback cairn 2 --no-hooks")
        kubernetes.wait_for_log("cairn-1", "run cairn init")
        assert kubernetes.run("kubectl get jobs -l cairn/init -o 'jsonpath={.items[*].metadata.uid}'") == job
        assert not release.ready()


for each in (test_life_of_a_release, test_rendered_chart_loses_most_volumes, test_single_pod_is_repaired_and_grows,
             test_volumes_move_to_another_namespace, test_manifests_and_their_move_to_the_chart,
             test_credentials_change_with_helm_3, test_cluster_is_created_once_under_a_quota):
    each.deadline_seconds = 1200 + conda_forge.INSTALL_TIMEOUT_S
