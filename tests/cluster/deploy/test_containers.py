"""The image and deploy/kubernetes, without a container engine: pods are processes in the image's root file system."""
import http.client
import json
import os
import pathlib
import ssl
import subprocess
import unittest

import yaml

import cluster as harness
from client import wait_until
from deployment import CLONE_NEWNET, CLONE_NEWNS, DEPLOY, check, libc, unpack_image
from network import write_hosts
from program import run
from sample_users import protect

MS_RDONLY, MS_REMOUNT, MS_BIND, MS_REC, MS_PRIVATE = 1, 32, 4096, 16384, 1 << 18
USER = 65532
DOMAIN = "cairn-nodes.default.svc.cluster.local"


def mount(source, target, flags=MS_BIND):
    check(libc.mount(source and source.encode(), target.encode(), None, flags, None))


class Kubernetes:
    """Runs pods of the StatefulSet, and has the names and addresses of a Kubernetes cluster. An address without a pod is
    silent."""

    def __init__(self, cluster, directory):
        with open(os.path.join(DEPLOY, "kubernetes", "cairn.yaml"), encoding="utf-8") as file:
            (stateful_set,) = [item for item in yaml.safe_load_all(file) if item["kind"] == "StatefulSet"]
        self.container = stateful_set["spec"]["template"]["spec"]["containers"][0]
        self.cluster = cluster  # never started by itself
        self.root, self.image = unpack_image(directory)
        self.secrets = os.path.join(directory, "secrets")
        self.hosts = os.path.join(directory, "hosts")
        self.addresses = {}  # by id
        for mounted in ("etc/cairn", "proc"):
            os.mkdir(os.path.join(self.root, mounted))
        for name, content in (("hosts", ""), ("resolv.conf", "nameserver 10.9.0.53\n")):  # no DNS answers
            with open(os.path.join(self.root, "etc", name), "x", encoding="ascii") as file:
                file.write(content)
        made = run("certs", self.secrets, *(f"cairn-{node.id}.{DOMAIN},cairn.default.svc,localhost" for node in cluster.nodes))
        assert made.returncode == 0, made
        os.remove(os.path.join(self.secrets, "ca.key"))
        for path in (self.secrets, *(os.path.join(self.secrets, name) for name in os.listdir(self.secrets))):
            os.chown(path, 0, USER)
            os.chmod(path, 0o550 if os.path.isdir(path) else 0o440)
        os.chmod(directory, 0o755)
        os.chmod(cluster.directory, 0o755)
        self.tell_names()
        check(libc.unshare(CLONE_NEWNET))
        self.ip("link set lo up", "link add silence type veth peer name nobody",
                "link set silence arp off", "link set silence up", "link set nobody up", "route add 10.9.0.0/16 dev silence")

    @staticmethod
    def ip(*commands):
        subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)

    def tell_names(self, known=True):
        lines = [f"{address} cairn-{node_id}.{DOMAIN}" for node_id, address in self.addresses.items()]
        lines += [f"{address} cairn.default.svc" for address in list(self.addresses.values())[:1]]
        write_hosts(self.hosts, ["127.0.0.1 localhost", *lines] if known else [])

    def environment(self, node):
        fields = {"metadata.labels['apps.kubernetes.io/pod-index']": str(node.id), "metadata.namespace": "default"}
        known = dict(variable.split("=", 1) for variable in self.image["Env"])
        for variable in self.container["env"]:
            value = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            for name, text in known.items():
                value = value.replace(f"$({name})", text)
            known[variable["name"]] = value
        return {**known, "CAIRN_HTTP": f"{node.host}:8080"}  # in Kubernetes, each pod has a port 8080 of its own

    def start(self, node, address):
        """The pod gets this address, also if it had another one before."""
        self.ip(f"address add {address}/32 dev lo")
        node.host = self.addresses[node.id] = address
        self.tell_names()
        os.makedirs(node.data_dir, exist_ok=True)
        os.chown(node.data_dir, USER, USER)

        def enter():
            check(libc.unshare(CLONE_NEWNS))
            mount(None, "/", MS_REC | MS_PRIVATE)
            mount(self.root, self.root)
            for source, target in ((node.data_dir, "var/lib/cairn"), (self.secrets, "etc/cairn"), (self.hosts, "etc/hosts"),
                                   ("/proc", "proc")):
                mount(source, os.path.join(self.root, target))
            mount(None, self.root, MS_REMOUNT | MS_BIND | MS_RDONLY)
            os.chroot(self.root)
            os.chdir("/")
            os.setgroups([])
            os.setgid(USER)
            os.setuid(USER)
            harness.die_with_parent()  # forgotten with the change of the user

        node.enter = enter
        node.run([*self.image["Entrypoint"], *self.image["Cmd"]], self.environment(node))

    def lose(self, node):
        """The pod and its address vanish without a word."""
        self.ip(f"address delete {node.host}/32 dev lo")
        node.kill()

    def execute(self, node, *command):
        """As `kubectl exec` does. Returns what the command printed."""
        ended = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, env=self.environment(node),
                               preexec_fn=node.enter, timeout=20 * harness.slowness)
        return ended.stdout

    def get(self, node, path):
        assert node.running, node.log_tail()
        trust = ssl.create_default_context(cafile=os.path.join(self.secrets, "ca.crt"))
        trust.check_hostname = False  # as probes do
        connection = http.client.HTTPSConnection(node.host, 8080, timeout=5 * harness.slowness, context=trust)
        with open(os.path.join(self.secrets, "admin.token"), encoding="ascii") as file:
            token = file.read().strip()
        try:
            connection.request("GET", path, headers={"Authorization": f"Bearer {token}"})
            answer = connection.getresponse()
            return answer.status == 200 and json.loads(answer.read())
        finally:
            connection.close()

    def wait_ready(self, node):
        for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
            path = self.container[probe]["httpGet"]["path"]
            wait_until(lambda: self.get(node, path), 20 * harness.slowness, f"node {node.id}: {probe}")

    def is_connected(self, node):
        """It hears all other members, and they hear it."""
        others = [member for member in self.get(node, "/v1/cluster")["members"] if member["id"] != node.id]
        return all(member.get("hears") and member.get("reaches") for member in others)

    def wait_connected(self, nodes):
        for node in nodes:
            wait_until(lambda: self.is_connected(node), 20 * harness.slowness, f"node {node.id} is connected to all members")


def test_a_password_works_in_the_image(make_cluster, directory):
    if os.geteuid() != 0:
        raise unittest.SkipTest("chroot needs root")
    root, image = unpack_image(directory)
    for path, text in (("doc/libcrypt1/copyright", "libxcrypt"), ("doc/cairn/shared-libraries", "\nlibcrypt1\n"),
                       ("common-licenses/LGPL-2.1", "GNU LESSER GENERAL PUBLIC LICENSE")):
        assert text in pathlib.Path(root, "usr/share", path).read_text(encoding="utf-8"), path
    cluster = make_cluster(1, start=False, etcd=True)
    node = cluster.nodes[0]
    node.run(["/usr/sbin/chroot", root, *image["Entrypoint"], *image["Cmd"], "--http", f"{node.host}:{node.http_port}",
              "--raft", node.raft_address, "--etcd", node.etcd_address], dict(each.split("=", 1) for each in image["Env"]))
    cluster.wait_ready()
    cluster.wait_for_etcd()
    assert protect(cluster).nodes[0].client().request("GET", "/v1/whoami").json["token"]["name"] == "root"


def test_pods_that_change_their_addresses(make_cluster, directory):
    cluster = make_cluster(4, start=False)
    first = cluster.nodes[:3]
    try:
        check(libc.unshare(CLONE_NEWNS))
        kubernetes = Kubernetes(cluster, directory)
        kubernetes.start(first[0], "10.9.0.1")
    except subprocess.TimeoutExpired:
        raise
    except (PermissionError, subprocess.SubprocessError) as error:
        raise unittest.SkipTest(f"no namespaces or mounts can be made here ({error})") from None
    for node in first[1:]:
        kubernetes.start(node, f"10.9.0.{node.id}")
    for node in first:
        kubernetes.wait_ready(node)
    for node in first:
        kubernetes.lose(node)
        kubernetes.start(node, f"10.9.1.{node.id}")
        kubernetes.wait_ready(node)
        kubernetes.wait_connected(first)

    # The network fails, and when it is back, DNS isn't.
    kubernetes.tell_names(known=False)
    lost = first[2]
    kubernetes.ip(f"address delete {lost.host}/32 dev lo")
    wait_until(lambda: not kubernetes.is_connected(first[0]), 20 * harness.slowness, "the connections to node 3 are lost")
    kubernetes.ip(f"address add {lost.host}/32 dev lo")
    kubernetes.wait_connected(first)

    # Scaling up: a pod that isn't in --initial-cluster joins.
    kubernetes.start(cluster.nodes[3], "10.9.0.4")
    kubernetes.wait_ready(cluster.nodes[3])
    status = ("cairn", "status", "--token-file", "/etc/cairn/admin.token")
    wait_until(lambda: kubernetes.execute(first[0], *status).count("  voter  ") == 4, 20 * harness.slowness, "4 nodes vote")


test_pods_that_change_their_addresses.deadline_seconds = 240
