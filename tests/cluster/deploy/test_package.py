"""The packages of the tested program, installed in a copy of this machine's system that the test throws away."""
import configparser
import glob
import json
import os
import re
import resource
import shlex
import shutil
import signal
import socket
import subprocess
import unittest

import cluster as harness
from client import Client, wait_until
from deployment import DEPLOY, make_package, make_package_twice, skip_with_shared_libraries
from program import needs

UNIT = os.path.join(DEPLOY, "debian", "cairn.service")
# Writes go to memory. Nothing here reaches the real system, nor the systemd that may run it.
ENTER = """
mount -t tmpfs tmpfs "$0" && mkdir "$0"/upper "$0"/work "$0"/root &&
mount -t overlay overlay -o "lowerdir=/,upperdir=$0/upper,workdir=$0/work" "$0/root" &&
mount -t tmpfs tmpfs "$0/root/run" && mount --rbind /dev "$0/root/dev" && mount -t proc proc "$0/root/proc" &&
echo ready && exec cat
"""


class System:
    """A copy of this machine's files, in a mount namespace."""

    def __init__(self, directory):
        needs("unshare", "nsenter", "setpriv")
        self.root = os.path.join(directory, "root")
        self.services = []
        self.holder = subprocess.Popen(
            ["unshare", "--mount", "--propagation", "private", "sh", "-c", ENTER, directory], stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        if self.holder.stdout.readline() != "ready\n":
            raise unittest.SkipTest(f"no copy of the system: {self.holder.communicate()[1].strip()}")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for service in self.services:
            service.process.kill()
            service.process.wait()
        self.holder.communicate()

    def command(self, *command):
        return ["nsenter", "--mount", "--root", "--target", str(self.holder.pid), "chroot", self.root, *command]

    def run(self, *command, status=0, **options):
        ended = subprocess.run(self.command(*command), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False, **options)
        assert ended.returncode == status, f"{command}: {ended}"
        return ended.stdout.decode()

    def install(self, package):
        with open(package, "rb") as file:
            self.run("sh", "-c", "cat >/cairn.deb", stdin=file)
        return self.run("dpkg", "--no-triggers", "--install", "/cairn.deb")


def with_version(package, version, directory):
    """The same package with another version."""
    subprocess.run(["dpkg-deb", "--raw-extract", package, directory], check=True)
    control = os.path.join(directory, "DEBIAN", "control")
    with open(control, encoding="utf-8") as file:
        text = re.sub("(?m)^Version: .*", f"Version: {version}", file.read())
    with open(control, "w", encoding="utf-8") as file:
        file.write(text)
    subprocess.run(["dpkg-deb", "--root-owner-group", "-Znone", "--build", directory, directory + ".deb"], check=True,
                   stdout=subprocess.DEVNULL)
    return directory + ".deb"


def unit(text):
    parser = configparser.ConfigParser(strict=False, interpolation=None)
    parser.optionxform = str
    parser.read_string(text)
    return parser["Service"]


class Service:
    """The service as its unit describes it, with its own ports."""

    def __init__(self, system, directory, prefix="/usr"):
        self.system = system
        self.unit = unit(system.run("cat", f"{prefix}/lib/systemd/system/cairn.service"))
        # As systemd does for StateDirectory=.
        system.run("install", "-d", "-o", "cairn", "-g", "cairn", "-m", "700", "/var/lib/cairn")
        self.port = harness.free_port()
        self.environment = harness.clean_environment(CAIRN_HTTP=f"127.0.0.1:{self.port}",
                                                     CAIRN_RAFT=f"127.0.0.1:{harness.free_port()}", NOTIFY_SOCKET="/run/notify")
        self.log = open(os.path.join(directory, "log"), "w+", encoding="utf-8")  # pylint: disable=consider-using-with
        self.process = None

    def start(self, is_ready=None):
        user = ["setpriv", "--reuid", self.unit["User"], "--regid", self.unit["Group"], "--clear-groups", "--bounding-set=-all"]
        self.system.services.append(self)
        self.process = subprocess.Popen(self.system.command(*user, *shlex.split(self.unit["ExecStart"])), env=self.environment,
                                        stdout=self.log, stderr=self.log, preexec_fn=harness.die_with_parent)
        wait_until(is_ready or self.ready, 15 * harness.slowness, "the service is ready")

    def ready(self):
        self.log.seek(0)
        assert self.process.poll() is None, self.log.read()
        try:
            return Client(self.port).request("GET", "/readyz").status == 200
        except OSError:
            return False

    def reload(self):
        self.system.run(*shlex.split(self.unit["ExecReload"].replace("${MAINPID}", str(self.process.pid))))

    def stop(self):
        self.process.terminate()
        assert self.process.wait(15 * harness.slowness) == 0


def test_libraries():
    """The program needs only glibc and OpenSSL 3."""
    skip_with_shared_libraries()
    shown = subprocess.run(["readelf", "--dynamic", harness.binary], capture_output=True, text=True, check=True).stdout
    needed = {name for name in re.findall(r"\(NEEDED\).*\[(.*)\]", shown) if not name.startswith("ld-linux")}
    assert needed == {"libc.so.6", "libm.so.6", "libssl.so.3", "libcrypto.so.3"}, needed


def test_a_program_from_debian_12_needs_only_glibc_2_34():
    """Releases are built there, and RHEL 9 has that version."""
    skip_with_shared_libraries()
    if os.confstr("CS_GNU_LIBC_VERSION") != "glibc 2.36":
        raise unittest.SkipTest("this system has another glibc than Debian 12")
    shown = subprocess.run(["readelf", "--version-info", harness.binary], capture_output=True, text=True, check=True).stdout
    assert max(map(int, re.findall(r"Name: GLIBC_2\.(\d+)", shown))) <= 34, shown


def test_allocator():
    """jemalloc is linked in, and reads the program's settings, also those for a small address space."""
    skip_with_shared_libraries()

    def settings(limit=None):
        return subprocess.run([harness.binary, "--version"], capture_output=True, text=True, check=True, preexec_fn=limit,
                              env=harness.clean_environment(MALLOC_CONF="stats_print:true")).stderr

    assert "opt.dirty_decay_ms: 1000 " in settings()
    assert "opt.retain: false" in settings(lambda: resource.setrlimit(resource.RLIMIT_AS, (1 << 31, 1 << 31)))


def test_package(directory):
    """Installed, upgraded while it runs, removed, purged."""
    package = make_package_twice(directory)
    old = with_version(package, "0.0.1", os.path.join(directory, "old"))
    depends = subprocess.run(["dpkg-deb", "--field", package, "Depends"], capture_output=True, text=True, check=True).stdout
    assert "libcrypt1" in depends.strip().split(", "), "passwords need it, but it isn't among the linked libraries"
    pages = glob.glob(os.path.join(directory, "old/usr/share/man/man1/*"))
    manual = subprocess.run(["zcat", *pages], capture_output=True, text=True, check=True).stdout
    for wanted in (r"cairn\-serve \- Run a node", r"\fB\-\-max\-connections\-per\-address N\fR", r"\fB\-\-learner\fR",
                   "CAIRN_ENDPOINT"):
        assert wanted in manual, wanted
    os.mkdir(os.path.join(directory, "system"))
    with System(os.path.join(directory, "system")) as system:
        system.install(old)
        if shutil.which("systemd-analyze"):
            assert not system.run("systemd-analyze", "verify", f"--man={'yes' if shutil.which('man') else 'no'}",
                                  "cairn.service", "cairn-backup.service")
        settings = "/etc/cairn/cairn.toml"
        # Each default can be set, and changes nothing. What has no default shows a kind of value, such as FILE.
        system.run("sed", "-i", "-E", r"/^#.*= (\"[A-Z]+(:PORT)?\"|N|true)$/!s/^#([a-z-]+ = )/\1/", settings)
        assert "\nelection-timeout-ms = 300\n" in system.run("cat", settings)
        service = Service(system, directory)
        service.start()
        client = Client(service.port)
        assert client.put("kept", "yes").status == 201
        system.run("sh", "-c", f"echo '# mine' >>{settings}")
        system.install(package)
        assert client.get("kept").json["value"] == "yes", "the upgrade disturbs the running service"
        service.stop()
        service.start()
        assert Client(service.port).get("kept").json["value"] == "yes"
        service.stop()
        assert "# mine" in system.run("cat", settings)
        # A new cluster with the settings and certificates that `cairn certs` makes.
        system.run("sh", "-c", "rm -r /var/lib/cairn/*; cd /etc/cairn && cairn certs . 127.0.0.1 && "
                               "mv 127.0.0.1.toml cairn.toml && chown -R cairn: .")
        asked = system.command("cairn", "status", "--endpoint", f"https://127.0.0.1:{service.port}", "--ca", "/etc/cairn/ca.crt",
                               "--token-file", "/etc/cairn/admin.token")
        service.start(lambda: service.process.poll() is None and subprocess.run(
            asked, capture_output=True, check=False).returncode == 0)
        service.stop()
        system.run("dpkg", "--no-triggers", "--remove", "cairn")
        system.run("test", "-e", "/usr/bin/cairn", status=1)
        assert system.run("ls", "/var/lib/cairn")
        system.run("dpkg", "--no-triggers", "--purge", "cairn")
        system.run("sh", "-c", "ls -d /var/lib/cairn /etc/cairn || getent passwd cairn", status=2)


test_package.deadline_seconds = 150  # dpkg computes, unlike most tests


@harness.long
def test_backup_unit(directory):
    """The package leaves an administrator's unit of the same name alone, and never deletes backups."""
    needs("systemctl", "systemd-analyze")
    subprocess.run(["systemd-analyze", "security", "--offline=true", "--threshold=20",
                    os.path.join(DEPLOY, "debian", "cairn-backup.service")], stdout=subprocess.DEVNULL, check=True)
    package = make_package(directory)
    own, link = (f"/etc/systemd/system/{folder}cairn-backup.service" for folder in ("", "multi-user.target.wants/"))
    text = "[Service]\nExecStart=/usr/bin/cairn backup --follow /var/backups/cairn\n[Install]\nWantedBy=multi-user.target\n"
    os.mkdir(os.path.join(directory, "system"))
    with System(os.path.join(directory, "system")) as system:
        system.run("tee", own, input=text.encode())
        system.install(package)
        system.run("systemctl", "enable", "cairn-backup")
        system.run("dpkg", "--no-triggers", "--remove", "cairn")
        system.install(package)
        assert system.run("cat", link) == text
        system.run("sh", "-ec", f"systemctl disable cairn-backup; rm {own}; systemctl enable cairn-backup")
        assert "--all-stores" in system.run("cat", link)
        system.run("install", "-D", "-o", "cairn", "/dev/null", "/var/lib/cairn-backup/kept")
        system.run("dpkg", "--no-triggers", "--purge", "cairn")
        system.run("test", "-L", link, status=1)
        assert system.run("stat", "-c", "%U", "/var/lib/cairn-backup/kept") == "root\n"


@harness.nightly("packages")
def test_lintian(directory):
    subprocess.run([os.path.join(DEPLOY, "install-packages"), "release"], check=True)
    package = make_package(directory, compressor="gzip")
    checked = subprocess.run(["lintian", "--fail-on", "error", package], capture_output=True, text=True, check=False)
    assert checked.returncode == 0, checked.stdout + checked.stderr


test_lintian.deadline_seconds = 600


def test_archive(directory):
    """The .tar.gz makes a service without dpkg, which can be reloaded without procps."""
    archive = make_package(directory, "--format", "tar")
    os.mkdir(os.path.join(directory, "system"))
    with System(os.path.join(directory, "system")) as system, open(archive, "rb") as file:
        system.run("tar", "-xz", "-C", "/usr/local", "--strip-components=1", stdin=file)
        system.run("sh", "-ec", """
            getent passwd cairn || useradd --system --user-group --home-dir /var/lib/cairn --shell /usr/sbin/nologin cairn
            install -d -g cairn -m 750 /etc/cairn
            cp /usr/local/share/cairn/cairn.toml /etc/cairn/
            rm -f /bin/kill /usr/bin/kill /usr/bin/cairn
            cd /usr/local/share
            ls man/man1/cairn-serve.1.gz bash-completion/completions/cairn doc/cairn/LICENSE doc/cairn/manual/install.md""")
        licenses = system.run("cat", "/usr/local/share/doc/cairn/third-party-licenses")
        assert "Jason Evans" in licenses and "Google Inc." in licenses, "jemalloc or protobuf is not credited"
        service = Service(system, directory, "/usr/local")
        service.start()
        service.reload()
        assert Client(service.port).put("kept", "yes").status == 201
        service.stop()


@harness.long
def test_same_archive_again(directory):
    make_package_twice(directory, "--format", "tar")


# In place of the scripts that download and compile. Both architectures get the tested program.
STAND_INS = {
    "install-packages": "",
    "build": 'basename "$1" >>"$BUILDS"; mkdir -p "$1"; ln -sfn "$PROGRAM_DIRECTORY" "$1/server"',
    "sysroot": 'mkdir -p "$2/root"; ln -sf /usr/bin/env "$2/run"; ln -sf /lib /lib64 /usr "$2/root"'}


@harness.nightly("packages")
def test_release(directory):
    """deploy/release builds each architecture once, and makes the files that the manual lists."""
    skip_with_shared_libraries()
    tree, output, builds = (os.path.join(directory, name) for name in ("tree", "release", "builds"))
    for folder in ("deploy", "server", ".github", "fsm", "proto", "raft", "tests"):  # the manual links to all of them
        shutil.copytree(os.path.join(DEPLOY, "..", folder), os.path.join(tree, folder))
    for name in ("LICENSE", "README.md", ".gitattributes"):
        shutil.copy(os.path.join(DEPLOY, "..", name), tree)
    for name, script in STAND_INS.items():
        with open(os.path.join(tree, "deploy", name), "w", encoding="ascii") as file:
            file.write(f"#!/bin/sh -e\n{script}\n")
    environment = harness.clean_environment(BUILDS=builds, PROGRAM_DIRECTORY=os.path.dirname(harness.binary),
                                            DPKG_DEB_COMPRESSOR_TYPE="none", GIT_CONFIG_GLOBAL="/dev/null")
    subprocess.run(["sh", "-ec", """git init -q; git add .; git -c user.name=test -c user.email=test@localhost commit -qm all
                                    git tag v1.2.3; deploy/release "$0"; cd "$0"; sha256sum --check SHA256SUMS""", output],
                   cwd=tree, env=environment, stdout=subprocess.DEVNULL, check=True)
    with open(builds, encoding="ascii") as file:
        built = file.read().split()
    assert len(built) == len(set(built)) == 2, built
    with open(os.path.join(tree, "server/docs/install.md"), encoding="utf-8") as file:
        listed = re.findall(r"(?m)^\| `(cairn[-_].*?|SHA256SUMS)` ", file.read())
    version = subprocess.run([harness.binary, "--version"], capture_output=True, text=True, check=True).stdout.split()[1]
    made = {name.replace(version, "VERSION").replace("1.2.3", "VERSION") for name in os.listdir(output)}
    assert made == {name.replace("ARCH", each) for name in listed for each in ("amd64", "arm64")}, made


test_release.deadline_seconds = 300


def test_meson_install(directory):
    build = os.path.dirname(os.path.dirname(harness.binary))
    if not os.path.exists(os.path.join(build, "build.ninja")):
        raise unittest.SkipTest("the program is not in a build directory")
    subprocess.run(["meson", "install", "--quiet", "--no-rebuild", "-C", build, "--destdir", directory], check=True)
    installed = [os.path.join(folder, name) for folder, _, names in os.walk(directory) for name in names]
    assert installed == [os.path.join(directory, "usr/local/bin/cairn")], installed
    subprocess.run([*installed, "--version"], stdout=subprocess.DEVNULL, check=True)


USE_OF_CLIENT = """
import { connect } from "cairn-client";
const cairn = connect([%s]);
await cairn.set("greeting", "hello");
console.log((await cairn.get("greeting"))?.value);
"""


@harness.long
def test_npm_package(make_cluster, directory):
    """A program in TypeScript installs the client, is checked against its types, and runs."""
    compiler = os.path.join(os.path.dirname(harness.binary), "dashboard/work/node_modules/typescript/bin/tsc")
    if not os.path.exists(compiler):
        raise unittest.SkipTest("the program was built without its dashboard")
    package = make_package_twice(directory, "--format", "npm")
    url = f"http://127.0.0.1:{make_cluster(1).nodes[0].http_port}"
    with open(os.path.join(directory, "use.mts"), "w", encoding="utf-8") as file:
        file.write(USE_OF_CLIENT % json.dumps(url))
    for command in (["npm", "install", "--prefix", ".", "--offline", "--no-audit", package],
                    ["node", compiler, "--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2025", "use.mts"],
                    ["node", "use.mjs"]):
        ended = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
        assert ended.returncode == 0, ended
    assert ended.stdout == "hello\n", ended


test_npm_package.deadline_seconds = 300


def test_the_backup_stops_before_the_node():
    """At a shutdown, systemd stops units in the reverse order of their start."""
    unit = configparser.ConfigParser(strict=False, interpolation=None)
    unit.read(os.path.join(DEPLOY, "debian", "cairn-backup.service"))
    assert os.path.basename(UNIT) in unit["Unit"]["After"].split()
    # A server that only takes backups must not start a node.
    assert [key for key, value in unit["Unit"].items() if os.path.basename(UNIT) in value.split()] == ["after"]


def test_unit():
    needs("systemd-analyze")
    shown = subprocess.run(["systemd-analyze", "security", "--offline=true", "--threshold=20", UNIT], capture_output=True,
                           text=True, check=False)
    assert shown.returncode == 0, shown.stdout + shown.stderr


def test_systemctl_start_returns_while_a_node_waits_for_the_other_initial_members(make_cluster, directory):
    path = os.path.join(directory, "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(path)
        manager.settimeout(15 * harness.slowness)
        node = make_cluster(3, start=False).nodes[0]
        node.environment = {"NOTIFY_SOCKET": path}
        node.start()
        wait_until(lambda: b"READY=1" in manager.recv(100), 15 * harness.slowness, "it reports that it has started")


def test_service_protocol(make_cluster, directory):
    """What systemd is told, and that `systemctl reload` ends nothing."""
    path = os.path.join(directory, "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(path)
        manager.settimeout(15 * harness.slowness)
        cluster = make_cluster(1, start=False)
        node = cluster.nodes[0]
        node.environment = {"NOTIFY_SOCKET": path, "WATCHDOG_USEC": "200000"}
        node.start()
        while (told := manager.recv(100)) != b"READY=1":
            assert told == b"WATCHDOG=1"
        node.process.send_signal(signal.SIGHUP)
        for _ in range(3):
            assert manager.recv(100) == b"WATCHDOG=1"
        node.pause()
        manager.setblocking(False)
        with unittest.TestCase().assertRaises(BlockingIOError):
            while True:
                manager.recv(100)
        manager.settimeout(15 * harness.slowness)
        node.resume()
        node.process.terminate()
        while (told := manager.recv(100)) != b"STOPPING=1":
            assert told == b"WATCHDOG=1"
        node.wait_end(0)
