"""A Kubernetes cluster of one machine with a real kubelet, which the scripts in kube_machine/ start."""
import contextlib
import http.client
import json
import os
import pathlib
import platform
import re
import runpy
import shutil
import ssl
import subprocess
import sys
import tempfile
import time
import unittest
from unittest import mock

import yaml

import cluster as harness
import conda_forge
import manual
from client import bearer, wait_until
from deployment import DEPLOY, skip_with_shared_libraries
from lab import network_of
from program import needs

CHART = os.path.join(DEPLOY, "helm", "cairn")
HELM, HELM_3 = "kubernetes-helm=4.2", "kubernetes-helm=3"
PACKAGES = {"kubectl": "kubernetes-client=1.34", "coredns": "coredns",
            **dict.fromkeys(("kubelet", "kube-proxy"), "kubernetes-node=1.34"),
            **dict.fromkeys(("kube-apiserver", "kube-scheduler", "kube-controller-manager"), "kubernetes-server=1.34")}
OLD_IMAGE, IMAGE, NEXT_IMAGE = "localhost/cairn:0", "localhost/cairn:1", "localhost/cairn:2"
OLD_SHELL_IMAGE = "docker.io/library/busybox:1.37.0-musl"  # for the charts of earlier releases
ADDRESS, IPV6_ADDRESS = "10.9.0.1", "fd00::1"
SCRIPTS = pathlib.Path(__file__).with_name("kube_machine")


def kubernetes_program(name):
    return conda_forge.program(name, PACKAGES[name])


def write_images(folder, old_binary):
    """Debian's programs replace the images of BusyBox, rclone and `pause`."""
    no_licenses = mock.Mock(third_party_licenses=lambda _: b"", shared_library_licenses=lambda _: {})
    with mock.patch.dict(sys.modules, licenses=no_licenses):
        image = runpy.run_path(f"{DEPLOY}/image")
    tools = image["Tar"]()
    for path in ("bin/busybox", "usr/local/bin/rclone"):
        tools.add(path, image["contents"](shutil.which(os.path.basename(path))), 0o755)
    for name, command in (("sh", 'sh "$@"'), ("cp", 'cp "$@"'), ("cairn", "sleep 1000000")):
        tools.add(f"usr/bin/{name}", f"#!/bin/busybox sh\nexec /bin/busybox {command}\n".encode(), 0o755)
    tools.add("etc/ssl/certs/ca-certificates.crt", b"")
    values = yaml.safe_load(manual.read(f"{CHART}/values.yaml"))
    layers = {f"localhost/pause:1 {OLD_SHELL_IMAGE} {values['bucket']['image']}": tools.finish(),
              f"{IMAGE} {NEXT_IMAGE} docker.io/library/cairn:latest": image["root_file_system"](harness.binary, None)}
    if old_binary:
        layers[OLD_IMAGE] = image["root_file_system"](old_binary, None)
    folder.mkdir()
    for number, (names, layer) in enumerate(layers.items()):
        (folder / f"{number}.tar").write_bytes(image["archive"](layer, "0", image["ARCHITECTURES"][platform.machine()]))
        (folder / f"{number}.names").write_text(names)


def copy_for_one_machine(deploy, target):
    """Copies the chart and the manifests, with defaults that let all pods run on one small machine."""
    for name in ("helm/cairn/values.yaml", "kubernetes/cairn.yaml"):
        shutil.copytree(pathlib.Path(deploy, name).parent, (target / name).parent)
        text = (target / name).read_text().replace("{cpu: 500m, memory: 2Gi}", "{cpu: 100m, memory: 128Mi}")
        text = text.replace("antiAffinity: required", "antiAffinity: preferred")
        (target / name).write_text(re.sub(r" +affinity:\n(.*\n){3}", "", text))


class Kubernetes:
    """`shell` is the reader's. It is in the machine's network, and in a directory that has deploy/."""

    def __init__(self, stack, home, machine, pid, address):
        self.stack, self.home, self.machine, self.pid, self.address = stack, home, machine, pid, address
        self.namespace = "default"
        self.wait_for((machine / "ready").exists, "the machine is ready")
        shutil.copy(machine / "kubeconfig", home)
        self.environment = {"PATH": f"{home}/bin:{machine}/bin:/usr/bin:/bin", "HOME": str(home), "IMAGE": IMAGE,
                            "KUBECONFIG": f"{home}/kubeconfig"}
        self.prefix = ["nsenter", f"--target={pid}", "--net"]
        self.shell = stack.enter_context(manual.Shell(home, self.prefix, self.environment))
        self.run = self.shell.run
        self.run("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")

    def start(self, *command, **variables):
        """The program ends with the cluster."""
        with open(self.home / f"{os.path.basename(command[0])}.log", "wb") as log:
            process = subprocess.Popen([*self.prefix, *command], env=self.environment | variables, cwd=self.home,
                                       stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=harness.die_with_parent)
        self.stack.callback(self.stack.enter_context(process).kill)

    def network(self):
        return network_of(self.pid)

    def use_new_namespace(self, name):
        self.namespace = name
        self.run(f"kubectl create namespace {name}; kubectl config set-context --current --namespace {name}\n"
                 f"kubectl label namespace {name} pod-security.kubernetes.io/enforce=restricted")

    def wait_for(self, condition, what):
        def check():
            assert os.path.exists(f"/proc/{self.pid}/ns/net"), "the machine has ended:\n" + tails(self.machine.glob("*.log"))
            return condition() or time.sleep(0.5)

        return wait_until(check, 90 * harness.slowness, what)

    def list(self, resource):
        """Maps names to the objects of the core group in the current namespace."""
        token = (self.machine / "users.csv").read_text().partition(",")[0]
        trust = ssl.create_default_context(cafile=self.machine / "apiserver.crt")
        with self.network(), contextlib.closing(http.client.HTTPSConnection(self.address, 6443, context=trust)) as api:
            api.request("GET", f"/api/v1/namespaces/{self.namespace}/{resource}", headers=bearer(token))
            return {item["metadata"]["name"]: item for item in json.load(api.getresponse())["items"]}

    def follow(self, place, part=slice(None), edit=str):
        manual.follow(manual.runnable(place)[part], self.shell, edit)

    def volume(self, claim):
        """The path of its files on the machine."""
        name = self.wait_for(lambda: self.list("persistentvolumeclaims").get(claim, {}).get("spec", {}).get("volumeName"),
                             f"{claim} is bound")
        return f"/var/lib/volumes/{name}"

    def wait_for_log(self, name, text):
        self.wait_for(lambda: text in self.run(f"kubectl logs {name} || true"), f"{name} logs: {text}")

    def print_state(self):
        state = subprocess.run([*self.prefix, "sh", "-c", "kubectl get pods; kubectl events --types Warning | tail"],
                               env=self.environment, capture_output=True, text=True, check=False)
        print(state.stdout, state.stderr, tails(pathlib.Path(f"/proc/{self.pid}/root/var/log/pods").glob("*/*/*.log")))


def tails(paths):
    return "\n".join(line[:400] for path in paths for line in [f"--- {path}", *path.read_text().splitlines()[-8:]])


def skip_unless_possible():
    skip_with_shared_libraries()
    if os.geteuid() != 0:
        raise unittest.SkipTest("only root can make a machine for the kubelet")
    if not os.access("/sys/fs/cgroup/memory", os.W_OK):
        raise unittest.SkipTest("the machine for the kubelet needs writable cgroups of version 1")
    needs("busybox", "rclone", "openssl", "etcd", "etcdctl", "containerd", "runc", "iptables", "ip", "unshare", "nsenter")


@contextlib.contextmanager
def running(directory, helm=HELM, address=ADDRESS, old_binary=None):
    skip_unless_possible()
    home = pathlib.Path(directory, "kubernetes")
    (home / "bin").mkdir(parents=True)
    (home / "bin" / "helm").symlink_to(conda_forge.program("helm", helm))
    copy_for_one_machine(DEPLOY, home / "deploy")
    with contextlib.ExitStack() as stack:
        # The machine's unprivileged user may be unable to enter the test's directory, or the repository.
        machine = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="cairn-kubernetes-", dir="/tmp")))
        (machine / "bin").mkdir()
        for name in PACKAGES:
            shutil.copy(kubernetes_program(name), machine / "bin")
        shutil.copy(SCRIPTS / "boot", machine)
        write_images(machine / "images", old_binary)
        isolation = stack.enter_context(subprocess.Popen(
            [SCRIPTS / "isolate"], cwd=machine, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True, start_new_session=True,
            env={"PATH": f"{machine}/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": str(machine), "ADDRESS": address,
                 "KUBECONFIG": f"{machine}/kubeconfig"}))
        if not (line := isolation.stdout.readline().strip()).isdigit():
            raise unittest.SkipTest(f"no machine for the kubelet can be made here: {line}")
        stack.callback(isolation.communicate)
        kubernetes = Kubernetes(stack, home, machine, int(line), address)
        try:
            yield kubernetes
        except BaseException:
            kubernetes.print_state()
            raise
