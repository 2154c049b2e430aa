"""The machines of the manual. Each is a copy of this machine's files in memory, with its own address.

They share a network and a PID namespace that lead nowhere else, and that end with the lab. The programs are real, except for
those in stand_ins/.
"""
import contextlib
import os
import shutil
import subprocess
import unittest

import cluster as harness
import leaks
import manual
from deployment import CLONE_NEWNET, check, libc, make_package
from program import needs

READER = "10.0.0.100"
SERVERS = ("10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4")
PROXY, TOOLS = "10.0.0.10", "10.0.0.20"
BACKUPS = "/var/lib/cairn-backup"  # on TOOLS
# $0 is the directory of the lab, and the arguments are the addresses. As process 1, bash collects the orphans.
BOOT = r"""
set -e
mount -t tmpfs tmpfs "$0/disks"
ip link add lan up type bridge
ip address add 10.0.0.254/24 dev lan
for address; do
    disk=$0/disks/$address
    mkdir "$disk" "$disk"/{upper,work,root}
    read -r machine < <(exec unshare --mount --net bash -e -c '
        mount -t overlay overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$1/root"
        cd "$1/root"
        for folder in run tmp root; do mount -t tmpfs -o mode=755 tmpfs $folder; done
        mount --rbind /dev dev
        mount --bind /proc proc
        mkdir -p "./$0/shared"
        mount --bind "$0/shared" "./$0/shared"
        rm -f etc/hosts
        printf "127.0.0.1 localhost\n10.0.0.10 cairn.example.com\n" > etc/hosts
        exec chroot . sh -c "echo $$; exec sleep infinity"' "$0" "$disk")
    echo "$machine" > "$0/shared/machines/$address"
    ip link add "to-$machine" up master lan type veth peer name eth0 netns "$machine"
    printf 'link set lo up\nlink set eth0 up\naddress add %s/24 dev eth0\n' "$address" | nsenter -t "$machine" -n ip -batch -
done
echo ready
cat
true
"""


class Lab:
    def __init__(self, directory, *addresses):
        if os.geteuid() != 0:
            raise unittest.SkipTest("only root can make machines")
        needs("unshare", "nsenter", "ip")
        if os.path.exists("/etc/cairn"):
            raise unittest.SkipTest("the machines would inherit the Cairn that is installed here")
        self.shared = os.path.join(directory, "shared")  # has this path on all machines
        self.addresses = addresses
        shutil.copytree(os.path.join(os.path.dirname(os.path.abspath(__file__)), "stand_ins"), f"{self.shared}/bin")
        os.mkdir(f"{self.shared}/machines")
        os.mkdir(f"{directory}/disks")
        self.holder = subprocess.Popen(
            ["unshare", "--pid", "--net", "--mount", "--mount-proc", "--kill-child", "bash", "-c", BOOT, directory, READER,
             *addresses], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
            preexec_fn=harness.die_with_parent)
        if self.holder.stdout.readline() != "ready\n":
            raise unittest.SkipTest(f"no machines can be made here: {self.holder.communicate()[1].strip()}")
        self.shells = contextlib.ExitStack()
        self.reader = self.shells.enter_context(self.shell(READER))

    def __enter__(self):
        return self

    def __exit__(self, failure, *details):
        try:
            for address in () if failure else self.addresses:
                logs = subprocess.run([*self.ssh(address), "cat /run/units/cairn*.log"], stdin=subprocess.DEVNULL,
                                      capture_output=True, check=False)
                leaks.check(logs.stdout, f"the logs of {address}")
            for address in self.addresses if failure not in (None, unittest.SkipTest) else ():
                logs = self.run(address, "tail -v -n 25 /run/units/cairn*.log /var/log/nginx/error.log || true")
                print(f"    --- {address}\n{logs}")
        finally:
            self.holder.communicate()
            self.shells.__exit__(failure, *details)

    def ssh(self, address):
        return ["nsenter", f"--target={self.holder.pid}", f"--pid=/proc/{self.holder.pid}/ns/pid_for_children", "--mount",
                "--root", "--wd", f"{self.shared}/bin/ssh", address]

    def enter_network(self, address):
        """A prefix for a command that gets the machine's network, but keeps the test's files."""
        with open(f"{self.shared}/machines/{address}", encoding="ascii") as file:
            return ["nsenter", f"--net=/proc/{self.holder.pid}/root/proc/{int(file.read())}/ns/net"]

    def shell(self, address):
        return manual.Shell(self.shared, self.ssh(address))

    def run(self, address, script):
        """Returns the standard output."""
        ended = subprocess.run([*self.ssh(address), script], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                               check=False)
        assert ended.returncode == 0, f"{address}: {script}: {ended.stdout}{ended.stderr}"
        return ended.stdout

    def follow(self, place, part=slice(None), edit=str):
        """Runs the blocks of "PAGE" or "PAGE#HEADING", each on its machine."""
        for block in manual.runnable(place)[part]:
            with self.shell(block.machine) if block.machine else contextlib.nullcontext(self.reader) as shell:
                manual.follow([block], shell, edit)

    def network(self):
        return network_of(self.holder.pid)


@contextlib.contextmanager
def network_of(pid):
    """Meanwhile, the sockets that this thread opens are in the network of that process."""
    with open("/proc/thread-self/ns/net", "rb") as own, open(f"/proc/{pid}/ns/net", "rb") as inner:
        check(libc.setns(inner.fileno(), CLONE_NEWNET))
        try:
            yield
        finally:
            check(libc.setns(own.fileno(), CLONE_NEWNET))


@contextlib.contextmanager
def installed(directory, *others):
    """A lab with the running cluster of install.md, and the machines `others`."""
    needs("curl", "jq", "openssl")
    with Lab(directory, *SERVERS, *others) as lab:
        release = f"{lab.shared}/releases/latest/download"
        make_package(release)
        lab.run(READER, f"cd {release}; echo > cairn-not-downloaded.tar.gz; sha256sum cairn* > SHA256SUMS")
        lab.reader.run(f"REPOSITORY=file://{lab.shared}")
        lab.follow("install.md#Download the package")
        lab.follow("install.md#Set up a cluster")
        yield lab
