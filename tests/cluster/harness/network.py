"""Hosts with a network, /etc/hosts and /etc/resolv.conf of their own. Their network leads nowhere else.

All hosts of a Network are in 10.9.0.0/24 and fd09::/64. Packets to 10.8.0.0/16 get no answer, and the DNS server is there.
"""
import contextlib
import os
import subprocess
import sys
import unittest

import cluster as harness
from client import wait_until

# $0 and $1 are the files. It ends with its standard input.
HOLD = 'mount --bind "$0" /etc/hosts && mount --bind "$1" /etc/resolv.conf && echo ready && exec cat'
HOSTS_BYTES = 4096
SLOW_DNS = """
import socket, sys, threading
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("10.8.0.53", 53))
while True:
    query, client = server.recvfrom(512)
    count = int(query[-3] == 1)  # of type A
    reply = query[:2] + bytes([0x81, 0x80, 0, 1, 0, count, 0, 0, 0, 0]) + query[12:]
    reply += bytes.fromhex("c00c 0001 0001 00000000 0004 7f000001") * count
    threading.Timer(float(sys.argv[1]), server.sendto, (reply, client)).start()
"""


class Host:
    def __init__(self, directory, name):
        self.directory = os.path.join(directory, name)
        os.mkdir(self.directory)
        self.processes = []
        files = [self.path("hosts"), self.path("resolv.conf")]
        for path, text in zip(files, ("", "nameserver 10.8.0.53\n")):
            with open(path, "x", encoding="ascii") as file:
                file.write(text)
        self.know()
        self.holder = subprocess.Popen(["unshare", "--net", "--mount", "sh", "-c", HOLD, *files], stdin=subprocess.PIPE,
                                       stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        if self.holder.stdout.readline() != "ready\n":
            raise unittest.SkipTest(f"no namespaces can be made here: {self.holder.communicate()[1].strip()}")
        self.ip("link set lo up", "link add silence type veth peer name nobody", "link set silence arp off",
                "link set silence up", "link set nobody up", "address add 10.8.255.1/16 dev silence")

    def path(self, name):
        return os.path.join(self.directory, name)

    def know(self, *lines):
        write_hosts(self.path("hosts"), ["::1 localhost", "127.0.0.1 localhost", *lines])

    def answer_names_slowly(self, seconds):
        """Starts the DNS server. Every name has the address 127.0.0.1."""
        self.ip("address add 10.8.0.53/32 dev lo")
        self.processes.append(subprocess.Popen(  # pylint: disable=consider-using-with
            harness.dying_with_parent(self._inside([sys.executable, "-c", SLOW_DNS, str(seconds)]))))

    def _inside(self, command):
        return ["nsenter", f"--target={self.holder.pid}", "--net", "--mount", f"--wd={self.directory}", *command]

    def ip(self, *commands):
        subprocess.run(self._inside(["ip", "-batch", "-"]), input="\n".join(commands), text=True, check=True)

    def run(self, *command, **environment):
        return subprocess.run(self._inside(command), capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL,
                              env=harness.clean_environment(**environment), timeout=30 * harness.slowness)

    def cairn(self, *arguments, **environment):
        return self.run(harness.binary, *arguments, **environment)

    def serve(self, *arguments, **environment):
        with open(self.path("log"), "ab") as log:
            self.processes.append(subprocess.Popen(
                self._inside([harness.binary, "serve", *arguments]), stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env=harness.clean_environment(**environment), preexec_fn=harness.die_with_parent))
        return self.processes[-1]

    def log(self):
        with open(self.path("log"), encoding="utf-8") as file:
            return file.read()

    def wait_for_log(self, text):
        wait_until(lambda: text in self.log(), 30 * harness.slowness, f"the log has: {text}")

    def wait_for(self, *arguments, **environment):
        """Until this command of cairn succeeds."""
        wait_until(lambda: self.cairn(*arguments, **environment).returncode == 0, 20 * harness.slowness, " ".join(arguments))

    def end(self, failure):
        for process in self.processes:
            process.kill()
            process.wait()
        self.holder.communicate()
        if failure and self.processes:
            print(f"    --- {os.path.basename(self.directory)}\n{self.log()}")


def write_hosts(path, lines):
    """The file is mounted, so it can't be replaced; and it is never empty for a reader."""
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o644), "w", encoding="ascii") as file:
        file.write("\n".join(lines).ljust(HOSTS_BYTES, "\n"))


class Network(contextlib.ExitStack):
    def __init__(self, directory):
        super().__init__()
        self.directory = directory
        self.switch = None

    def host(self, name):
        """One that is connected to nothing."""
        host = Host(self.directory, name)
        self.push(lambda failure, *_: host.end(failure))
        return host

    def connect(self, name, address):
        if self.switch is None:
            self.switch = self.host("switch")
            self.switch.ip("link add lan up type bridge")
        host = self.host(name)
        self.switch.ip(f"link add to-{name} up master lan type veth peer name eth0 netns {host.holder.pid}")
        host.ip("link set eth0 up", f"address add {address}" + ("/64 dev eth0 nodad" if ":" in address else "/24 dev eth0"))
        return host
