"""A stand-in for the kubelets and the volume provisioner. It runs in the lab, as `kubelet.py HOME`.

Each pod gets a new address and runs from its spec, in the read-only files of HOME/images.json. It has one container, after
its init containers. Resource limits, seccomp and liveness probes aren't applied.
Probes, preStop and restarts wait less.
"""
import base64
import http.client
import json
import os
import pathlib
import re
import shlex
import signal
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import traceback

from kube_api import ADDRESS, SERVICE_RANGE, Api
from kube_network import Network, spawn

MACHINES, ZONES = 6, 3
POLL_S, RESTART_DELAY_S, PRE_STOP_MAX_S = 0.3, 1, 1


def shell(script):
    subprocess.run(["sh", "-ec", script], check=True)


def expand(text, variables):
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: variables.get(found[1], found[0]) if found[1] else "$", text)


class Pod:
    """run() has its own thread, which sets `phase` and `is_ready`."""

    def __init__(self, home, pod, number):
        self.home, self.meta, self.spec = home, pod["metadata"], pod["spec"]
        assert number < 250, "the lab has no more addresses"
        self.address, self.network = f"10.0.0.{number}", f"pod{number}"
        self.directory = home / "pods" / f"{number}-{self.meta['namespace']}-{self.meta['name']}"
        self.directory.mkdir(parents=True)
        self.volumes, self.secret_files = {}, {}
        self.phase, self.is_ready, self.is_started, self.reported = "Pending", False, False, None
        self.deleted = threading.Event()

    def update_volumes(self, secrets, claims):
        """Returns whether all volumes can be mounted."""
        for volume in self.spec["volumes"]:
            path = self.directory / volume["name"]
            if volume["name"] not in self.volumes:
                if claim := volume.get("persistentVolumeClaim"):
                    path = self.home / "volumes" / claims[self.meta["namespace"], claim["claimName"]]["spec"]["volumeName"]
                    (path / "lost+found").mkdir(parents=True, exist_ok=True)
                path.mkdir(exist_ok=True)
                shell(f"chgrp -R {self.spec['securityContext']['fsGroup']} {path}; chmod -R g+rwX {path}; chmod g+s {path}")
                self.volumes[volume["name"]] = path
            source = volume.get("secret") or volume.get("projected")
            if source and not self.project(path, source, secrets):
                return False
        return True

    def project(self, path, source, secrets):
        """Replaces all files at once through the link ..data, as the kubelet does."""
        files = {}
        for part in [each["secret"] for each in source["sources"]] if "sources" in source else [source]:
            if secret := secrets.get((self.meta["namespace"], part.get("name") or part["secretName"])):
                files |= {item["path"]: secret["data"][item["key"]] for item in part.get("items", ())} or secret["data"]
            elif not part.get("optional"):
                return False
        if files != self.secret_files.get(path):
            self.secret_files[path] = files
            version = pathlib.Path(tempfile.mkdtemp(prefix="..", dir=path))
            version.chmod(0o2755)
            for name, content in files.items():
                (version / name).write_bytes(base64.b64decode(content))
                (version / name).chmod(source["defaultMode"])
                if not (path / name).is_symlink():
                    (path / name).symlink_to(f"..data/{name}")
            (path / "..new").symlink_to(version.name)
            (path / "..new").rename(path / "..data")
        return True

    def environment(self, container, image):
        fields = {f"metadata.{key}": self.meta[key] for key in ("name", "namespace", "uid")}
        fields |= {f"metadata.labels['{key}']": value for key, value in self.meta.get("labels", {}).items()}
        known = {}
        for variable in container.get("env", ()):
            source = variable.get("valueFrom")
            value = fields[source["fieldRef"]["fieldPath"]] if source else expand(variable.get("value", ""), known)
            known[variable["name"]] = value
        return dict(each.split("=", 1) for each in image["Env"]) | {"KUBERNETES_SERVICE_HOST": ADDRESS, "HOME": "/"} | known

    def start(self, container):
        """Also writes the script HOME/exec/NAMESPACE/POD, which runs its arguments in a copy of the container."""
        image = json.loads((self.home / "images.json").read_text())[container["image"]]
        variables, user = self.environment(container, image), self.spec["securityContext"]
        points = self.directory / f"{container['name']}.mounts"
        mounts = {"/proc": "-t proc proc", "/dev": "--rbind /dev"}
        for mount in container["volumeMounts"]:
            mounts[mount["mountPath"]] = f"--bind {'-r' if mount.get('readOnly') else '-w'} {self.volumes[mount['name']]}"
        for path in ("/etc", *mounts):
            os.makedirs(f"{points}{path}", exist_ok=True)
        (points / "etc/resolv.conf").write_text(
            f"nameserver {ADDRESS}\nsearch {self.meta['namespace']}.svc.cluster.local svc.cluster.local cluster.local\n")
        enter = ["env", "-i", *(f"{key}={value}" for key, value in variables.items()), "/usr/sbin/chroot",
                 f"--userspec={user['runAsUser']}:{user['runAsGroup']}", f"--groups={user['fsGroup']}", "/mnt"]
        steps = [f"mount -t overlay overlay -o ro,lowerdir={points}:{image['root']} /mnt",
                 *(f"mount {source} /mnt{path}" for path, source in mounts.items()), f'exec {shlex.join(enter)} "$@"']
        prefix = ["nsenter", f"--net=/run/netns/{self.network}", "unshare", "--mount", "--pid", "--fork",
                  "sh", "-ec", "\n".join(steps), "sh"]
        script = self.home / "exec" / self.meta["namespace"] / self.meta["name"]
        script.parent.mkdir(parents=True, exist_ok=True)
        script.write_text(f'exec {shlex.join(prefix)} "$@"\n')
        words = container.get("command") or image["Entrypoint"]
        words = words + container.get("args", [] if "command" in container else image["Cmd"])
        with open(self.directory / "log", "ab") as log:
            return subprocess.Popen([*prefix, *(expand(word, variables) for word in words)], stdin=subprocess.DEVNULL,
                                    stdout=log, stderr=log, start_new_session=True)

    def passes(self, container, kind):
        if kind not in container:
            return True
        target = container[kind]["httpGet"]
        assert target["scheme"] == "HTTPS", target
        (port,) = [port["containerPort"] for port in container["ports"] if port["name"] == target["port"]]
        trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        trust.check_hostname, trust.verify_mode = False, ssl.CERT_NONE  # as probes do
        connection = http.client.HTTPSConnection(self.address, port, context=trust,
                                                 timeout=container[kind]["timeoutSeconds"])
        try:
            connection.request("GET", target["path"])
            return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def stop(self, container, process):
        time.sleep(min(container.get("lifecycle", {}).get("preStop", {}).get("sleep", {}).get("seconds", 0), PRE_STOP_MAX_S))
        os.killpg(process.pid, signal.SIGTERM)  # unshare ignores it, and waits for its child
        try:
            process.wait(self.spec["terminationGracePeriodSeconds"])
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)

    def run_container(self, container):
        """Restarts it by the pod's policy. Returns whether it succeeded."""
        is_main = self.phase == "Running"
        while not self.deleted.is_set():
            process, has_started, failures = self.start(container), False, 0
            while process.poll() is None:
                if self.deleted.wait(1 if self.is_ready else POLL_S):
                    self.stop(container, process)
                elif is_main and (has_started := has_started or self.passes(container, "startupProbe")):
                    failures = 0 if self.passes(container, "readinessProbe") else failures + 1
                    if not failures or failures >= container["readinessProbe"]["failureThreshold"]:
                        self.is_ready = not failures
            self.is_ready = False
            if self.spec["restartPolicy"] == "Never" or (process.returncode == 0 and not is_main):
                return process.returncode == 0
            self.deleted.wait(RESTART_DELAY_S)
        return False

    def run(self):
        name = self.network
        shell(f"""ip netns add {name}; ip link add {name} up master lan type veth peer name eth0 netns {name}
                  ip -n {name} link set lo up; ip -n {name} link set eth0 up
                  ip -n {name} address add {self.address}/24 dev eth0
                  ip -n {name} route add {SERVICE_RANGE} via {ADDRESS}""")
        (container,) = self.spec["containers"]
        if succeeded := all(map(self.run_container, self.spec.get("initContainers", ()))):
            self.phase = "Running"
            succeeded = self.run_container(container)
        shell(f"ip netns delete {name}")
        self.phase = "Succeeded" if succeeded else "Failed"

    def report(self, api):
        """Publishes the status, and finishes a deletion. Meanwhile, the pod may have been deleted or replaced."""
        path, uid = f"namespaces/{self.meta['namespace']}/pods/{self.meta['name']}", {"uid": self.meta["uid"]}
        status = {"phase": self.phase, "podIP": self.address, "podIPs": [{"ip": self.address}]}
        if (state := (status, self.is_ready)) != self.reported:
            self.reported = state
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            ready = {"type": "Ready", "status": str(state[1]), "lastTransitionTime": now}
            api.request("PATCH", f"{path}/status", {"metadata": uid, "status": status | {"conditions": [ready]}}, (404, 409))
        if self.deleted.is_set() and (status["phase"] in ("Succeeded", "Failed") or not self.is_started):
            api.request("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": uid}, (404, 409))


def register_machines(api):
    for number in range(MACHINES):
        name, zone = f"machine-{number}", f"zone-{number % ZONES}"
        api.request("POST", "nodes", {
            "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}},
            "status": {"capacity": {"cpu": "16", "memory": "64Gi", "pods": "100"},
                       "conditions": [{"type": "Ready", "status": "True"}]}})
        api.request("PATCH", f"nodes/{name}", {"spec": {"taints": None}})


def provision(api, claim):
    reference = {key: claim["metadata"][key] for key in ("namespace", "name", "uid")}
    api.request("POST", "persistentvolumes", {"metadata": {"name": reference["uid"]}, "spec": {
        "claimRef": reference, "capacity": claim["spec"]["resources"]["requests"],
        "accessModes": claim["spec"]["accessModes"],
        "hostPath": {"path": f"/volumes/{reference['uid']}"}}}, tolerated=(409,))


def exit_on_error(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def main(home):
    threading.excepthook = exit_on_error
    shell(f"mount -t tmpfs tmpfs /run; ip route add local {SERVICE_RANGE} dev lo")
    api, network, pods = Api(home), Network(), {}
    register_machines(api)
    while True:
        scheduled = {pod["metadata"]["uid"]: pod for pod in api.list("pods").values() if "nodeName" in pod["spec"]}
        claims, secrets = api.list("persistentvolumeclaims"), api.list("secrets?labelSelector=owner!=helm")
        for claim in claims.values():
            if "volumeName" not in claim["spec"]:
                provision(api, claim)
        for uid in pods.keys() - scheduled.keys():
            pods[uid].deleted.set()
        for uid, listed in scheduled.items():
            pod = pods[uid] = pods.get(uid) or Pod(home, listed, 101 + len(pods))
            if "deletionTimestamp" in listed["metadata"]:
                pod.deleted.set()
            elif pod.update_volumes(secrets, claims) and not pod.is_started:
                pod.is_started = True
                spawn(pod.run)
            pod.report(api)
        network.update(api)
        time.sleep(POLL_S)


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]))
