"""The pages for containers, without an engine: a stand-in for docker runs the image's program in its own files."""
import argparse
import os
import re
import shlex
import subprocess

import yaml

import cluster as harness
import manual
from deployment import unpack_image
from lab import Lab

ADDRESSES = [f"10.0.0.{number}" for number in range(1, 6)]


def load(path):
    return list(yaml.safe_load_all(manual.read(os.path.join(manual.ROOT, path))))


def load_stateful_set():
    (found,) = [item for item in load("deploy/kubernetes/cairn.yaml") if item["kind"] == "StatefulSet"]
    return found


def environment_of_pod(number):
    fields = {"metadata.labels['apps.kubernetes.io/pod-index']": str(number), "metadata.namespace": "default"}
    known = {}
    for variable in load_stateful_set()["spec"]["template"]["spec"]["containers"][0]["env"]:
        value = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
        for other, text in known.items():
            value = value.replace(f"$({other})", text)
        known[variable["name"]] = value
    return known


class Engine:
    """Each container gets a machine of the lab. Published ports aren't part of this."""

    def __init__(self, lab):
        self.lab = lab
        os.mkdir(f"{lab.shared}/image")
        self.root, self.image = unpack_image(f"{lab.shared}/image")
        self.hosts = f"{lab.shared}/hosts"
        os.mkdir(f"{self.root}/proc")
        for path in (self.hosts, f"{self.root}/etc/hosts"):
            with open(path, "x", encoding="ascii") as file:
                file.write("127.0.0.1 localhost\n")
        self.containers = {}  # by name: the address and the environment

    def name(self, address, *names):
        with open(self.hosts, "a", encoding="ascii") as file:
            file.write(f"{address} {' '.join(names)}\n")

    def command(self, name, words):
        variables = [f"{key}={value}" for key, value in self.containers[name][1].items()]
        enter = ["/usr/sbin/chroot", f"--userspec={self.image['User']}", self.root]
        return shlex.join(["env", "-i", *variables, *enter, *words])

    def start(self, name, address, environment, arguments=()):
        self.containers[name] = address, {**dict(variable.split("=", 1) for variable in self.image["Env"]), **environment}
        self.lab.run(address, f"""set -e
            install -d -o {self.image['User'].replace(':', ' -g ')} /volume; mkdir /run/units
            mount --bind -o ro {self.root} {self.root}; cd {self.root}
            mount --bind /volume var/lib/cairn; mount --bind /proc proc
            mount --bind {self.hosts} etc/hosts
            {self.command(name, [*self.image['Entrypoint'], *(arguments or self.image['Cmd'])])} &> /run/units/cairn.log &
            echo $! > /run/units/cairn.pid""")

    def execute(self, name, words):
        return self.lab.run(self.containers[name][0], self.command(name, words))

    def docker(self, arguments, _input):
        if arguments[0] == "run":
            parser = argparse.ArgumentParser()
            for flag in ("-d", "--read-only"):
                parser.add_argument(flag, action="store_true")
            for option in ("--name", "-p", "-v", "image"):
                parser.add_argument(option)
            parser.add_argument("command", nargs=argparse.REMAINDER)
            run = parser.parse_args(arguments[1:])
            assert run.image == "localhost/cairn" and run.v.split(":")[1] in self.image["Volumes"], run
            assert run.p.split(":")[-1] + "/tcp" in self.image["ExposedPorts"], run
            self.start(run.name, ADDRESSES[-1], {}, run.command)
            return ""
        if arguments[0] == "compose" and arguments[3:] == ["up", "-d"]:
            services = load(arguments[2])[0]["services"]
            for name, address in zip(services, ADDRESSES):
                self.name(address, name)
            for (name, service), address in zip(services.items(), ADDRESSES):
                self.start(name, address, service["environment"])
            return ""
        verb, name, *words = arguments[3:] if arguments[0] == "compose" else arguments
        assert verb == "exec", arguments
        return self.execute(name, words)


def test_certificates_have_every_name_that_the_manifests_allow(directory):
    (command,) = re.findall(r"cairn (certs certs cairn-.*)", manual.read(manual.MANIFESTS))
    subprocess.run(["bash", "-c", f'"$0" {command}', harness.binary], cwd=directory, check=True)
    for number in (1, 9):
        pod = environment_of_pod(number)
        urls = [pod[variable] for variable in ("CAIRN_JOIN", "CAIRN_ENDPOINT")]
        names = {pod["HOST"], *pod["CAIRN_ALLOWED_HOST"].split(","), *(re.match("https://([^:]+)", url)[1] for url in urls)}
        certificate = os.path.join(directory, "certs", os.path.basename(pod["CAIRN_TLS_CERT"]))
        shown = subprocess.run(["openssl", "x509", "-in", certificate, "-noout", "-ext", "subjectAltName"],
                               stdout=subprocess.PIPE, text=True, check=True).stdout
        missing = names - set(re.findall(r"DNS:([^,\s]+)", shown))
        assert not missing, f"the certificate of pod {number} lacks {missing}"


@harness.long
@manual.covers("containers.md")
def test_docker(directory):
    with Lab(directory, *ADDRESSES) as lab:
        engine = Engine(lab)
        lab.reader.stand_in("docker", engine.docker)
        lab.follow("containers.md")
        assert engine.execute("node-3", ["cairn", "get", "greeting", "--endpoint", "http://node-1:8080"]) == "hello"


test_docker.deadline_seconds = 240
