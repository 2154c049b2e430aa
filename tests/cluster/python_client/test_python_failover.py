"""The Python client when nodes fail and responses get lost."""
import contextlib
import http.client
import http.server
import itertools
import os
import random
import signal
import threading
import time
from unittest import mock

import checker
import cluster as harness
from python_programs import cairn_client, connect, eventually, failure, logs, program, raises, urls


@contextlib.contextmanager
def server(respond):
    """Yields the URL of a server that calls respond(request), and then disconnects."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            with contextlib.suppress(ConnectionError):
                respond(self)
        do_PUT = do_GET

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{listener.server_port}"
        listener.shutdown()


def forward(request, node):
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port)) as connection:
        connection.request(request.command, request.path, request.body, dict(request.headers))
        connection.getresponse().read()


def test_lost_responses(make_cluster):
    nodes = make_cluster(1).nodes
    cairn = connect(nodes)
    with server(lambda request: forward(request, nodes[0])) as lossy:
        both = f"{lossy},{urls(nodes)}"
        assert connect(both).set("once", "1", create=True).index == cairn.get("once").index
        assert failure(connect(both).request, "PUT", "/v1/raw/raw", b"1").outcome == "unknown"
        assert len(list(cairn.history("raw"))) == 1
        with server(lambda request: request.wfile.write(b'HTTP/1.0 403 No\r\n\r\n{"outcome":"not_applied"}')) as refusing:
            error = failure(connect(f"{lossy},{refusing}").set, "a", "1")
            assert (error.status, error.outcome) == (403, "unknown")
        for interruption in (KeyboardInterrupt(), cairn_client.CairnError("refused", 403)):
            attempts = mock.AsyncMock(side_effect=itertools.chain([{}, interruption], itertools.repeat({})))
            with (mock.patch("cairn_client._nodes.CallToken.headers", attempts),
                  mock.patch("cairn_client._tenure._CLEANUP_SECONDS", 30), raises(type(interruption))):
                connect(both).lock("lock", ttl="1h").__enter__()
            assert cairn.get("lock") is None
        assert len(list(cairn.history("lock"))) == 4, "both interrupted attempts took the lock and released it"
    nodes[0].kill()
    assert failure(cairn.set, "a", "2", timeout=0.2).outcome == "not_applied"


def test_deadline_with_a_trickling_response():
    def trickle(request):
        request.wfile.write(start)
        while True:
            request.wfile.write(b" ")
            time.sleep(0.02)

    for start in (b"HTTP/1.0 200 OK\r\nSlow:", b"HTTP/1.0 200 OK\r\n\r\n"):
        with server(trickle) as url:
            for call in (connect(url).get, connect(url).events):
                began = time.monotonic()
                assert "in time" in str(failure(call, "a", timeout=0.2))
                harness.check_time(time.monotonic() - began, 0.2 + 0.3 * harness.slowness, "a call with a timeout of 0.2 s")


def test_token_stays_private():
    leaked = []
    with server(leaked.append) as other, mock.patch.dict(os.environ, http_proxy=other, no_proxy=""):
        with server(lambda request: request.wfile.write(f"HTTP/1.0 307 Go\r\nLocation: {other}\r\n\r\n".encode())) as url:
            assert failure(connect(url, token="secret").get, "a").status == 307 and not leaked
    with server(lambda request: request.wfile.write(request.headers["Authorization"].encode())) as url:
        cairn = connect(url, token="secret")
        error = failure(cairn.get, "a", timeout=0.2)
        assert "secret" not in repr((cairn, error, vars(error), error.__context__))


def test_ctrl_c_with_a_paused_node(make_cluster):
    nodes = make_cluster(1).nodes
    with program(nodes, """
            import signal
            signal.signal(signal.SIGINT, signal.default_int_handler)
            sys.stderr = sys.stdout
            cairn.follow("")
            with cairn.lock("lock", ttl="1h", timeout="1h"), cairn.events("a") as events:
                print("ready")
                next(events)""") as process:
        assert process.stdout.readline() == "ready\n"
        nodes[0].pause()
        assert failure(connect(nodes).set, "a", "1", timeout=0.5).status == 0
        process.send_signal(signal.SIGINT)
        assert process.wait(20 * harness.slowness) == -signal.SIGINT


def record_operation(cairn, history, number):
    kind, name, value = random.choice(["get", "set", "create", "delete"]), f"h/{random.randrange(4)}", os.urandom(8).hex()
    operation = {"kind": kind, "name": name, "client": number, "invoked_ns": time.monotonic_ns(), "outcome": "ok"}
    try:
        if kind in ("set", "create"):
            operation["value"] = value
            operation["index"] = cairn.set(name, value, create=kind == "create").index
        elif (found := getattr(cairn, kind)(name)) is None:
            operation["outcome"] = "not_found"
        elif kind == "get":
            operation.update(index=found.index, returned_value=found.value)
        else:
            operation.update(previous="present", previous_index=found.index, previous_value=found.value)
    except cairn_client.ConflictError as error:
        operation.update(outcome="already_exists", index=error.current_index or 0)
    except cairn_client.UnavailableError as error:
        operation["outcome"] = error.outcome or "not_applied"
    history.add(operation | {"returned_ns": time.monotonic_ns()})


def test_history_under_kills_and_pauses(make_cluster):
    def work(number):
        while not stopping.wait(0.005):
            record_operation(shared, history, number)

    def wait_for_progress():
        goal = history.count("ok") + 60
        eventually(lambda: history.count("ok") >= goal)

    cluster, history, stopping = make_cluster(), checker.History(), threading.Event()
    nodes = [cluster.leader(), *cluster.followers()]
    with connect(nodes, timeout=1.5) as shared, connect(nodes) as cairn, logs("cairn_client"):
        events, folder = cairn.events("h/", prefix=True), cairn.follow("h/")
        workers = [harness.in_background(lambda number=number: work(number)) for number in range(4)]
        for step in (lambda: None, nodes[0].kill, nodes[0].start, cluster.wait_ready, nodes[1].pause):
            step()
            wait_for_progress()
        stopping.set()
        for finish in workers:
            finish()
        end = connect(nodes[2:]).set("h/end", "").index
        eventually(lambda: "end" in folder.values)
        assert folder.values == {value.name[2:]: value.value for value in cairn.list("h/")}
        expected = [change.index for change in cairn.changes("h/", until=end)][::-1]
        assert [event.index for event in itertools.islice(events, len(expected))] == expected
    history.check()
