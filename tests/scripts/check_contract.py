#!/usr/bin/python3
"""Checks the requests of the scripts, and their responses, against openapi.json.

  check_contract.py PROGRAM

PROGRAM is script_tests. It runs the scripts that spell out a request once more, and records the exchanges.
"""
import base64
import itertools
import json
import pathlib
import re
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "cluster" / "harness"))

import contract  # noqa: E402
from client import Response  # noqa: E402

LARGE_BYTES = 16_000
REQUEST = re.compile(rb"^(\w+ = )?([A-Z]+|start|apply|pages|steps|changes) ", re.MULTILINE)


def shortened(part):
    """Checking thousands of similar elements would take as long as the scripts do."""
    if isinstance(part, list):
        return [shortened(element) for element in part[:20] + part[20:][-20:]]
    if isinstance(part, dict):
        return {key: shortened(member) for key, member in itertools.islice(part.items(), 100)}
    return part


def body_of(message, is_valid=True):
    if "body" not in message:
        return base64.b64decode(message["body_base64"])
    body = message["body"]
    if is_valid and len(body) > LARGE_BYTES and message["headers"].get("Content-Type", "").endswith("json"):
        body = json.dumps(shortened(json.loads(body)))
    return body.encode()


def contradictions(document, lines):
    for exchange in map(json.loads, lines):
        request, response = exchange["request"], exchange["response"]
        try:
            document.check_exchange(exchange["method"], exchange["target"], request["headers"],
                                    body_of(request, is_valid=exchange["status"] < 300),
                                    Response(exchange["status"], response["headers"], body_of(response)))
        except contract.Contradiction as contradiction:
            yield f"{exchange['script']}: {contradiction}"


def main():
    (program,) = sys.argv[1:]
    document = contract.Document(json.loads((HERE.parent.parent / "server/gateway/routes/openapi.json").read_bytes()))
    scripts = [path for path in sorted(HERE.rglob("*.txt")) if REQUEST.search(path.read_bytes())]
    with tempfile.NamedTemporaryFile() as record:
        ran = subprocess.run([program, f"--exchanges={record.name}", *scripts], capture_output=True, check=False)
        found = list(contradictions(document, record))
        if record.tell() == 0:
            found.append("no exchange was recorded")
    if ran.returncode != 0:
        found.append(f"script_tests ended with status {ran.returncode}, so not all responses were checked")
    for line in found:
        print(line)
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
