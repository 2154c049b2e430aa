"""What the tests of several pages of the manual share."""
import http.client
import json
import os
import socket
import ssl

import cluster as harness
import manual
from client import wait_until
from lab import PROXY, READER

GUIDES = [page for page in manual.PAGES if page.startswith("guides/")]
REFERENCE = ["http.md", "errors.md", "transactions.md", "streams.md", "websocket.md", "quotas.md", "metrics.md",
             "command-line.md", "files.md", "import.md", "lock-and-exec.md", "javascript.md", "concepts.md", "changes.md"]
NAME = "cairn.example.com"


class Proxy:
    """A client of nginx, with one connection."""

    def __init__(self, lab, token=None, trust=None):
        self.lab = lab
        self.token = token or lab.run(READER, "cat certs/admin.token").strip()
        self.connection = http.client.HTTPConnection(NAME)
        self.connection.auto_open = False
        with lab.network():
            plain = socket.create_connection((PROXY, 443), 20 * harness.slowness)
        trust = trust or ssl.create_default_context(cadata=lab.run(READER, "cat certs/ca.crt"))
        self.connection.sock = trust.wrap_socket(plain, server_hostname=NAME)

    def send(self, method, target, body=None, **headers):
        headers = {"Authorization": f"Bearer {self.token}", **{key.replace("_", "-"): text for key, text in headers.items()}}
        self.connection.request(method, target, body, {key: text for key, text in headers.items() if text})

    def receive(self):
        answer = self.connection.getresponse()
        answer.body = answer.read()
        return answer

    def ask(self, *request, status=200, **headers):
        self.send(*request, **headers)
        answer = self.receive()
        assert answer.status == status, (request[:2], answer.status, answer.body[:300])
        return answer


def install_client(directory, module):
    """In place of `npm install`: the module that nodes serve."""
    package = os.path.join(directory, "node_modules", "cairn-client")
    os.makedirs(package)
    for name, text in (("package.json", json.dumps({"type": "module", "exports": "./cairn.js"})), ("cairn.js", module)):
        with open(os.path.join(package, name), "x", encoding="utf-8") as file:
            file.write(text)


def signal_node(lab, address, name):
    lab.run(address, f"kill -{name} $(cat /run/units/cairn.pid)")


def wait_for_output(lab, command, text):
    """Repeats the command on the reader's machine."""
    wait_until(lambda: text in lab.reader.run(f"{command} 2> /dev/null || true"), 60 * harness.slowness, command)
