"""The fire drill: backup.md with a real S3 server, rclone and Prometheus, on the machines of lab.py."""
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import ssl
import subprocess
import threading
import time

import cluster as harness
import conda_forge
import leaks
import manual
from client import bearer, wait_until
from lab import BACKUPS, READER, SERVERS, TOOLS, Lab, installed, needs

STORES = ("default", *(f"tenant-{number}" for number in range(1, 21)))
SCHEDULE, RESTORE = "backup.md#Schedule backups", "backup.md#Restore a backup"
S3_ADDRESS, S3_KEY, S3_SECRET = f"{TOOLS}:9000", "drill", leaks.mark("only-for-the-drill")  # in the lab, all ports are free
PLAINTEXT = "nobody reads this in the bucket"
RCLONE = "rclone --config /etc/cairn/rclone.conf"
ALERT_AGE_S = 15


def wait_for(condition, what):
    """Polls slowly, because each attempt starts several programs."""
    return wait_until(lambda: condition() or time.sleep(0.5), 60 * harness.slowness, what)


@contextlib.contextmanager
def s3_server(lab, minio, home):
    """Runs MinIO on the backup's machine. Its files are in `home`, which outlives the lab."""
    settings = {"PATH": os.environ["PATH"], "HOME": home, "MINIO_ROOT_USER": S3_KEY, "MINIO_ROOT_PASSWORD": S3_SECRET,
                "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off", "MINIO_BROWSER": "off"}
    log = pathlib.Path(home, "minio.log")

    def is_ready():
        assert server.poll() is None, log.read_text()
        return lab.run(TOOLS, f"curl -sfI http://{S3_ADDRESS}/minio/health/cluster || true").startswith("HTTP/1.1 200")

    with log.open("ab") as output, subprocess.Popen(
            [*lab.enter_network(TOOLS), minio, "server", "--address", S3_ADDRESS, f"{home}/s3"], env=settings,
            stdin=subprocess.DEVNULL, stdout=output, stderr=output, preexec_fn=harness.die_with_parent) as server:
        try:
            wait_for(is_ready, "MinIO is ready")
            yield
        finally:
            server.kill()


class Admin:
    """One connection to a node, with the administrator's token."""

    def __init__(self, lab, address=SERVERS[0]):
        self.token = lab.run(READER, "cat certs/admin.token").strip()
        trust = ssl.create_default_context(cadata=lab.run(READER, "cat certs/ca.crt"))
        self.connection = http.client.HTTPSConnection(address, 8080, context=trust, timeout=30 * harness.slowness)
        self.connection.auto_open = False  # a new connection would be outside the lab
        with lab.network():
            self.connection.connect()

    def request(self, method, path, store="default", body=None):
        headers = {**bearer(self.token), "Cairn-Store": store, "Content-Type": "application/json"}
        self.connection.request(method, f"{path}?timeout=30s", body and json.dumps(body), headers)
        response = self.connection.getresponse()
        content = response.read()
        assert response.status in (200, 201), (method, path, store, content)
        return json.loads(content)

    def state(self):
        """Maps each store to its quota, its values with their indexes, and its tokens."""
        return {store["name"]: (store.get("max_bytes"), self.request("GET", "/v1/values", store["name"])["values"],
                                {token["id"] for token in self.request("GET", "/v1/tokens", store["name"])["tokens"]})
                for store in self.request("GET", "/v1/stores")["stores"]}

    def write_round(self):
        for store in STORES:
            now_ns = time.time_ns()
            self.request("PUT", f"/v1/values/key-{now_ns % 7}", store, {"value": f"{PLAINTEXT}: {store} {now_ns}"})


@contextlib.contextmanager
def writes_to_all_stores(lab):
    admin, stop = Admin(lab), threading.Event()

    def write():
        while not stop.wait(2):
            admin.write_round()

    admin.write_round()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
        writer.result()


def with_frequent_uploads(script):
    return script.replace("--copy-to ", "--after-interval 2s --copy-to ")


def start_prometheus(lab):
    """Uses the package's rules, with seconds in place of minutes."""
    lab.run(READER, "cd /usr/share/cairn/monitoring && sed -i 's/_interval: 15s/_interval: 2s/' prometheus.yml && "
                    f"sed -i '/backup/s/> 300/> {ALERT_AGE_S}/; s/for: 1m/for: 2s/' rules.yml")
    lab.follow("monitoring.md#Set up Prometheus", slice(-1))


def query(lab, expression):
    response = lab.run(TOOLS, f"curl -sf http://127.0.0.1:9090/api/v1/query --data-urlencode 'query={expression}' || true")
    return json.loads(response)["data"]["result"] if response else []


def wait_for_upload(lab):
    """Returns when Prometheus says that all writes so far are in the bucket, and has no alert about backups."""
    saved = f"max(timestamp(cairn_backup_age_seconds) - cairn_backup_age_seconds) > {time.time() + 1}"
    wait_for(lambda: query(lab, saved + ' unless on () ALERTS{alertname=~".*Backup.*"}'), "the backup is current")


def choose_moment(lab):
    """Returns a second and the state in it. Writes pause around it, because times are exact only to half a second."""
    second = int(time.time()) + 2
    state = Admin(lab).state()
    wait_for(lambda: time.time() > second + 2, "the second has passed")
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second)), state


def run_until_the_fire(lab, minio, home):
    """Returns the moment to restore, and the state at it."""
    start_prometheus(lab)
    for number, store in enumerate(STORES[1:-1], 1):
        lab.reader.run(f"cairn store create {store} --max-bytes {number}MB")
    lab.reader.run(f"S3_URL=http://{S3_ADDRESS} S3_REGION=us-east-1 S3_BUCKET=drill S3_KEY={S3_KEY} S3_SECRET={S3_SECRET}")
    with s3_server(lab, minio, home):
        lab.run(TOOLS, f"rclone mkdir :s3:drill --s3-provider Minio --s3-endpoint http://{S3_ADDRESS} --s3-env-auth=false "
                       f"--s3-access-key-id {S3_KEY} --s3-secret-access-key {S3_SECRET}")
        lab.follow(SCHEDULE, edit=with_frequent_uploads)
        lab.reader.run(f"cairn store create {STORES[-1]}; cairn store update tenant-1 --max-bytes 50MB\n"
                       "cairn token create app --write '' --store tenant-2 > app.token\n"
                       "cairn set owner two --store tenant-2")
        with writes_to_all_stores(lab):
            wait_for_upload(lab)
    with writes_to_all_stores(lab):
        wait_for(lambda: query(lab, 'ALERTS{alertname="CairnBackupOld",alertstate="firing"}'), "the alert fires")
    chosen = choose_moment(lab)  # the bucket is still down, so a later upload has to catch up
    Admin(lab).write_round()
    lab.reader.run("cairn store delete tenant-2 --force; cairn store create too-late\n"
                   "cairn store update tenant-3 --max-bytes 70MB; cairn delete greeting")
    with s3_server(lab, minio, home):
        wait_for_upload(lab)
    return chosen


def check_bucket_is_encrypted(lab, home):
    assert lab.run(TOOLS, f"grep -rl '{PLAINTEXT}' {BACKUPS}")
    files = [path for path in pathlib.Path(home, "s3", "drill").rglob("*") if path.is_file()]
    assert len(files) > len(STORES), files
    for path in files:
        assert "tenant" not in str(path) and PLAINTEXT.encode() not in path.read_bytes(), path


def bucket_files(lab):
    return set(lab.run(TOOLS, f"{RCLONE} lsf -R --files-only --fast-list offsite:").splitlines())


def check_emptied_directory_spares_the_bucket(lab):
    lab.run(TOOLS, f"systemctl stop cairn-backup && rm -r {BACKUPS} /run/units/cairn-backup.log")
    before = bucket_files(lab)
    lab.run(TOOLS, "systemctl start cairn-backup")
    wait_for(lambda: bucket_files(lab) - before, "the backup goes on")
    assert bucket_files(lab) >= before
    lab.run(TOOLS, f"cairn verify {BACKUPS}")


def restore_on_new_machines(lab, moment, state):
    lab.reader.run(f"source cluster.env; MOMENT={moment}")
    lab.follow("install.md#Set up a cluster", slice(1))
    lab.follow("install.md#Set up a cluster", slice(3, 4))
    lab.follow(SCHEDULE, slice(1, 2), with_frequent_uploads)
    before = bucket_files(lab)
    lab.follow(RESTORE)
    for address in SERVERS[:3]:
        restored = Admin(lab, address).state()
        assert restored.keys() == state.keys(), restored.keys()
        for store in STORES:
            assert restored[store] == state[store], (store, restored[store], state[store])
    assert lab.reader.run("cairn get owner --endpoint $ENDPOINTS --ca $CA --token-file app.token") == "two"
    wait_for(lambda: sum(name.endswith(".backup") for name in bucket_files(lab) - before) >= len(STORES),
             "the bucket has every store of the new cluster")
    lab.run(TOOLS, f"cairn verify {BACKUPS}")
    lab.reader.run(f"RCLONE_CONFIG=rclone.conf cairn store restore undeleted $BACKUP --from tenant-2 --to {moment}")
    assert Admin(lab).state()["undeleted"][1] == state["tenant-2"][1]


@harness.long
@manual.covers(SCHEDULE, RESTORE)
def test_fire_drill(directory):
    """Only the bucket and the operator's own files survive. All stores come back as they were at a chosen second."""
    needs("rclone", "prometheus")
    minio = conda_forge.program("minio", "minio-server")
    old, new = f"{directory}/old", f"{directory}/new"
    with installed(old, TOOLS) as lab:
        moment, state = run_until_the_fire(lab, minio, directory)
        assert state.keys() == set(STORES) and state["tenant-1"][0], state
        check_bucket_is_encrypted(lab, directory)
        lab.run(READER, f"tar -cf {lab.shared}/home.tar .")
    with Lab(new, *SERVERS[:3], TOOLS) as lab, s3_server(lab, minio, directory):
        os.rename(f"{old}/shared/home.tar", f"{lab.shared}/home.tar")
        lab.run(READER, f"tar -xf {lab.shared}/home.tar")
        restore_on_new_machines(lab, moment, state)
        check_emptied_directory_spares_the_bucket(lab)


test_fire_drill.deadline_seconds = 300 + conda_forge.INSTALL_TIMEOUT_S
