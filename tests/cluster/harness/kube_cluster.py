"""A Kubernetes cluster in the lab: the real control plane, helm and kubectl, with kubelet.py in place of the machines."""
import contextlib
import json
import os
import pathlib
import secrets
import shutil
import subprocess
import sys
import time

import yaml

import cluster as harness
import conda_forge
import manual
from client import wait_until
from deployment import unpack_image
from kube_api import ADDRESS, PORT, SERVICE_RANGE, Api
from lab import Lab, needs

CHART = os.path.join(manual.ROOT, "deploy", "helm", "cairn")
HELM, SERVER, CLIENT = "kubernetes-helm=4.2", "kubernetes-server=1.34", "kubernetes-client=1.34"
IMAGE, NEXT_IMAGE = "localhost/cairn:1", "localhost/cairn:2"
CONTROLLERS = ("statefulset,job,garbagecollector,serviceaccount,endpointslice,persistentvolume-binder,pvc-protection,"
               "pv-protection,disruption")
# The stand-in doesn't serve the kubelet's streaming protocol.
EXEC = """kubectl() {
    if [ "$1" != exec ]; then command kubectl "$@"; return; fi
    sh "$HOME/exec/$(command kubectl config view -o 'jsonpath={..namespace}')/$2" "${@:4}"
}"""


def write_images(home):
    """Debian's programs replace the images of BusyBox and rclone."""
    (home / "image").mkdir()
    root, config = unpack_image(str(home / "image"))
    tools = home / "tools"
    for folder, source in (("bin", shutil.which("busybox")), ("usr/local/bin", shutil.which("rclone")),
                           ("etc/ssl/certs", "/etc/ssl/certs/ca-certificates.crt")):
        (tools / folder).mkdir(parents=True)
        shutil.copy(source, tools / folder)
    for name in ("sh", "cp", "ln"):
        (tools / "bin" / name).symlink_to("busybox")
    values = yaml.safe_load(manual.read(f"{CHART}/values.yaml"))
    images = dict.fromkeys(("cairn", IMAGE, NEXT_IMAGE), config | {"root": root})
    images |= dict.fromkeys((values["shellImage"], values["bucket"]["image"]), {"root": str(tools), "Env": ["PATH=/bin"]})
    (home / "images.json").write_text(json.dumps(images))


def write_credentials(home):
    token = secrets.token_hex(16)
    (home / "token").write_text(token)
    (home / "users.csv").write_text(f"{token},admin,1,system:masters\n")
    subprocess.run(["openssl", "genrsa", "-out", home / "accounts.key", "2048"], check=True)
    server = {"server": f"https://{ADDRESS}:{PORT}", "certificate-authority": f"{home}/apiserver.crt"}
    (home / "kubeconfig").touch(0o600)
    (home / "kubeconfig").write_text(json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "lab", "clusters": [{"name": "lab", "cluster": server}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "admin", "namespace": "default"}}]}))


class Kubernetes:
    """All its programs end with the lab. `shell` is the reader's, in a directory that has deploy/."""

    def __init__(self, lab, home):
        self.lab, self.home, self.processes, self.namespace = lab, home, {}, "default"
        self.environment = {"PATH": f"{home}/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": str(home), "IMAGE": IMAGE,
                            "KUBECONFIG": f"{home}/kubeconfig"}
        self.prefix = ["nsenter", f"--target={lab.holder.pid}", f"--pid=/proc/{lab.holder.pid}/ns/pid_for_children", "--net",
                       "--mount", "--root", "--wd", "env", f"--chdir={home}"]
        self.shell = lab.shells.enter_context(manual.Shell(home, self.prefix, self.environment))
        self.run = self.shell.run
        self.run(f"ip link set lo up; ip link set lan address 02:00:00:00:00:01; {EXEC}")

    def start(self, name, *command, **variables):
        with open(self.home / f"{name}.log", "wb") as log:
            self.processes[name] = subprocess.Popen([*self.prefix, *command], env=self.environment | variables,
                                                    stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def start_control_plane(self):
        self.start("storage", "etcd", "--data-dir=../disks/etcd", "--listen-client-urls=http://127.0.0.1:12379",
                   "--advertise-client-urls=http://127.0.0.1:12379")
        self.start("apiserver", "kube-apiserver", "--etcd-servers=http://127.0.0.1:12379", f"--bind-address={ADDRESS}",
                   f"--advertise-address={ADDRESS}", "--endpoint-reconciler-type=none", "--cert-dir=.",
                   "--token-auth-file=users.csv", f"--service-cluster-ip-range={SERVICE_RANGE}",
                   "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key",
                   f"--service-account-issuer=https://{ADDRESS}:{PORT}")
        self.wait_for(lambda: self.run("kubectl get --raw /readyz || true") == "ok", "the API server is ready")
        common = ("--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0")
        self.start("controllers", "kube-controller-manager", *common, f"--controllers={CONTROLLERS}",
                   "--pvclaimbinder-sync-period=1s")
        self.start("scheduler", "kube-scheduler", *common)
        self.start("kubelet", sys.executable, "-B", os.path.join(os.path.dirname(__file__), "kubelet.py"), self.home)
        self.run("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")
        self.wait_for(lambda: self.list("serviceaccounts"), "the controllers run")

    def use_new_namespace(self, name):
        self.namespace = name
        self.run(f"kubectl create namespace {name}; kubectl config set-context --current --namespace {name}\n"
                 f"kubectl label namespace {name} pod-security.kubernetes.io/enforce=restricted")

    def ended(self):
        return [name for name, process in self.processes.items() if process.poll() is not None]

    def wait_for(self, condition, what):
        def check():
            assert not self.ended(), f"{self.ended()} ended"
            return condition() or time.sleep(0.5)

        return wait_until(check, 60 * harness.slowness, what)

    def list(self, resource):
        """Maps names to the objects in the current namespace."""
        api = Api(self.home)
        with self.lab.network(), contextlib.closing(api.connection):
            return {name: item for (_, name), item in api.list(f"namespaces/{self.namespace}/{resource}").items()}

    def follow(self, place, part=slice(None), edit=str):
        manual.follow(manual.runnable(place)[part], self.shell, edit)

    def pod_logs(self, name="*"):
        """The paths, oldest first, also for deleted pods."""
        return sorted(self.home.glob(f"pods/*-{name}/log"))

    def print_logs(self):
        for path in [*(self.home / f"{name}.log" for name in self.ended()), *self.pod_logs()[-8:]]:
            print(f"    --- {path}", *(line[:300] for line in path.read_text().splitlines()[-12:]), sep="\n")


def kubernetes_program(name):
    return conda_forge.program(name, {"helm": HELM, "kubectl": CLIENT}.get(name, SERVER))


@contextlib.contextmanager
def running(directory):
    needs("busybox", "rclone", "openssl", "etcd", "etcdctl")
    home = pathlib.Path(directory, "kubernetes")
    (home / "bin").mkdir(parents=True)
    (home / "deploy").symlink_to(os.path.join(manual.ROOT, "deploy"))
    with Lab(directory) as lab:
        for name in ("helm", "kubectl", "kube-apiserver", "kube-scheduler", "kube-controller-manager"):
            (home / "bin" / name).symlink_to(kubernetes_program(name))
        write_images(home)
        write_credentials(home)
        kubernetes = Kubernetes(lab, home)
        try:
            kubernetes.start_control_plane()
            yield kubernetes
        except BaseException:
            kubernetes.print_logs()
            raise
    for process in kubernetes.processes.values():
        process.wait()
