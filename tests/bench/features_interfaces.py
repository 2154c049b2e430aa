"""The interfaces of the benchmark `features`. Each runs a row's action, and returns its seconds and its output."""
import contextlib
import io
import json
import os
import subprocess
import sys
import time
import urllib.parse
from collections.abc import Callable
from typing import Any

import websocket

import common
import cluster as harness
from features_inputs import Job
from python_programs import connect

sys.path += [os.path.join(common.ROOT, "tests"), os.path.join(common.ROOT, "tests", "browser")]
import npm_packages  # noqa: E402  pylint: disable=wrong-import-position,wrong-import-order
from run import find_browser  # noqa: E402  pylint: disable=wrong-import-position,wrong-import-order

Action = Callable[[Any, Job], object]
Result = tuple[float, object]
LIMIT_SECONDS = 120


def base(job: Job) -> str:
    return f"http://127.0.0.1:{job.site.node.http_port}"


def token(job: Job) -> str:
    return job.token or str(job.site.cluster.token)


def read_until(read: Callable[[int], bytes], end: str) -> bytes:
    data = bytearray()
    searched = 0
    while data.find(end.encode(), searched) < 0:
        searched = max(0, len(data) - len(end))
        part = read(1 << 20)
        assert part, f"the stream ended before {end}: {data[-300:]!r}"
        data += part
    return bytes(data)


class Interface:
    """An action calls the methods of a subclass, which add up `seconds`."""

    def __init__(self, job: Job) -> None:
        self.job = job
        self.seconds = 0.0

    @classmethod
    def run(cls, action: Action, job: Job) -> Result:
        interface = cls(job)
        output = action(interface, job)
        return interface.seconds, output


class Curl(Interface):
    """Counts the transfers without curl's start, so that the figure is close to what the node needs."""

    def command(self, path: str) -> list[str]:
        return ["curl", "-sS", "--fail-with-body", "--noproxy", "*", "-m", str(LIMIT_SECONDS), "-H", "Expect:",
                "-H", f"Authorization: Bearer {token(self.job)}", path if "://" in path else base(self.job) + path]

    def __call__(self, method: str, path: str, body: object = None, *options: str) -> str:
        data = ["--json", "@-"] if body is not None else []
        done = subprocess.run([*self.command(path), "-X", method, "-w", "%{stderr}%{time_total}", *data, *options],
                              input=json.dumps(body).encode(), capture_output=True, check=False)
        assert done.returncode == 0, (done.stderr, done.stdout[:500])
        self.seconds += float(done.stderr)
        return done.stdout.decode(errors="replace")

    def pages(self, path: str) -> list[Any]:
        pages = [json.loads(self("GET", f"{path}&limit=1000"))]
        while "next" in pages[-1]:
            pages.append(json.loads(self("GET", f"{path}&limit=1000&after={urllib.parse.quote(str(pages[-1]['next']))}")))
        return pages

    def preview(self, path: str, body: dict[str, object]) -> list[Any]:
        pages = [json.loads(self("POST", path, body | {"dry_run": True}))]
        while "next" in pages[-1]:
            more = {"dry_run": True, "after": pages[-1]["next"], "planned_at": pages[0]["index"]}
            pages.append(json.loads(self("POST", path, body | more)))
        return [change["name"] for page in pages for change in page["changes"]]

    def stream(self, path: str, end: str) -> bytes:
        command = [*self.command(path), "-Nv"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as curl:
            assert curl.stdout and curl.stderr
            try:
                curl.stderr.readline()  # curl has started, and connects
                began = time.perf_counter()
                data = read_until(curl.stdout.read, end)
                self.seconds += time.perf_counter() - began
                return data
            finally:
                curl.kill()


class Socket(Interface):
    def __call__(self, message: dict[str, object], end: str = "") -> str:
        """Returns the reply, or all messages up to the text `end`."""
        socket = websocket.create_connection(f"ws://127.0.0.1:{self.job.site.node.http_port}/v1/stream", LIMIT_SECONDS,
                                             header=[f"Authorization: Bearer {token(self.job)}"], skip_utf8_validation=True)
        # Python masks and splits frames slowly, so neither is timed.
        frame = websocket.ABNF.create_frame(json.dumps({"id": 1, **message}), websocket.ABNF.OPCODE_TEXT).format()
        with contextlib.closing(socket.sock):
            began = time.perf_counter()
            socket.sock.sendall(frame)
            data = read_until(socket.sock.recv, end) if end else socket.recv_data()[1]
            self.seconds += time.perf_counter() - began
        text = (self.payloads(data) if end else data).decode(errors="replace")
        assert '"error":' not in text, text[:500]
        return str(text)

    @staticmethod
    def payloads(data: bytes) -> bytes:
        source = io.BytesIO(data)
        # The last frame can be incomplete.
        frames = websocket.frame_buffer(lambda size: source.read(size) or b" " * size, skip_utf8_validation=True)
        parts = []
        while source.tell() < len(data):
            parts.append(frames.recv_frame().data)
        return b"".join(parts)


class CommandLine(Interface):
    def __call__(self, *arguments: object, text: str = "", status: int = 0) -> str:
        environment = harness.clean_environment() | {"CAIRN_ENDPOINT": base(self.job), "CAIRN_TOKEN": token(self.job)}
        began = time.perf_counter()
        done = subprocess.run([harness.binary, *map(str, arguments)], input=text.encode(), capture_output=True,
                              env=environment, cwd=self.job.directory, check=False)
        self.seconds += time.perf_counter() - began
        assert done.returncode == status, (arguments, done.returncode, done.stderr[-500:])
        return done.stdout.decode(errors="replace")

    def untimed(self, *arguments: object) -> str:
        return CommandLine(self.job)(*arguments)


def python(action: Action, job: Job) -> Result:
    with connect(base(job), token=token(job), timeout=LIMIT_SECONDS) as cairn:
        cairn.request("GET", "/v1/whoami")  # opens the connection
        began = time.perf_counter()
        output = action(cairn, job)
        return time.perf_counter() - began, output


class Script:
    """features.mjs, which has the actions of the JavaScript client and of the dashboard. `rows` lists them."""

    def __init__(self, directory: str, needs_browser: bool) -> None:
        work = os.path.join(directory, "tests", "browser")
        npm_packages.install(os.path.join(common.ROOT, "tests", "browser"), work)
        browser = find_browser() if needs_browser else ""
        if needs_browser and not browser:
            print("the dashboard needs Chromium; put it in PATH, set CHROMIUM, or leave it out of --interfaces")
            sys.exit(3)
        command = harness.dying_with_parent(["node", os.path.join(common.HERE, "features.mjs"), os.path.abspath(work)])
        # pylint: disable=consider-using-with
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                        env=os.environ | {"CHROMIUM": browser})
        self.rows: dict[str, list[str]] = self.receive()

    def receive(self) -> Any:
        assert self.process.stdout
        return json.loads(self.process.stdout.readline())

    def run(self, interface: str, row: str, job: Job) -> Result:
        members = {name: getattr(job, name) for name in ("size", "folder", "target", "name", "values", "index")}
        request = {"interface": interface, "row": row, "base": base(job), "token": token(job),
                   "directory": str(job.directory), **members}
        print(json.dumps(request), file=self.process.stdin, flush=True)
        response = self.receive()
        assert "failure" not in response, response["failure"]
        return response["seconds"], response.get("output")

    def close(self) -> None:
        self.process.communicate("{}\n")
