"""What the tests of several pages of the manual share."""
import json
import os

import cluster as harness
import manual
from client import wait_until

GUIDES = [page for page in manual.PAGES if page.startswith("guides/")]
REFERENCE = ["http.md", "errors.md", "transactions.md", "streams.md", "websocket.md", "quotas.md", "metrics.md",
             "command-line.md", "files.md", "import.md", "lock-and-exec.md", "javascript.md", "concepts.md"]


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
