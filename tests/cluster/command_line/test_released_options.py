"""Every command and option that a release had is still accepted. Add those of each new release to the tables."""
import pathlib
import re
import socket

import cluster as harness
from client import raw_exchange
from program import refused, run
from stream_socket import Socket

CLIENT = "endpoint ca token-file timeout json curl "
LISTED = {  # in the help of each command
    "serve": "config id data-dir http raft advertise-http initial-cluster join tls-cert tls-key peer-cert peer-key peer-ca "
             "admin-token-file audit-log insecure heartbeat-ms election-timeout-ms snapshot-entries max-value-bytes "
             "lease-reads unsafe-no-fsync log-level log-format access-log allowed-host allowed-origin gateway-threads "
             "max-connections max-connections-per-address default-timeout-ms client-timeout-ms max-buffered-bytes",
    "get": CLIENT + "consistency min-index output after wait",
    **dict.fromkeys(("list", "ls"), CLIENT + "consistency min-index limit keys-only"),
    "history": CLIENT + "restore",
    **dict.fromkeys(("set", "put"), CLIENT + "file ttl idempotency-key create"),
    "update": CLIENT + "file ttl idempotency-key index",
    **dict.fromkeys(("delete", "del", "rm"), CLIENT + "index prefix idempotency-key"),
    "txn": CLIENT + "idempotency-key",
    "watch": CLIENT + "prefix cursor exec count",
    "events": CLIENT + "prefix cursor count",
    "import": CLIENT + "replace",
    "lock": CLIENT + "wait ttl",
    "elect": CLIENT + "ttl",
    "members add": CLIENT + "learner",
    "token create": CLIENT + "read write admin ttl",
    **dict.fromkeys(("edit", "export", "backup", "status", "members", "members remove", "members lead", "token list",
                     "token revoke"), CLIENT),
    "verify": "data-dir json",
    "dump": "data-dir from to limit snapshot values json",
    "recover": "data-dir raft yes",
    "restore": "data-dir id raft initial-cluster keep-tokens",
    "certs": "",
    "completion": "",
}
TIMEOUT, MEMORY, NONE = "use --client-timeout-ms", "use --max-buffered-bytes", "no successor"
DEPRECATED = {  # of serve: lowest, highest, successor
    "header-timeout-ms": (100, 600000, TIMEOUT), "body-timeout-ms": (100, 600000, TIMEOUT),
    "write-timeout-ms": (100, 600000, TIMEOUT), "idle-timeout-ms": (100, 86400000, TIMEOUT),
    "linger-timeout-ms": (100, 60000, TIMEOUT), "websocket-idle-timeout-ms": (1000, 86400000, TIMEOUT),
    "large-body-timeout-ms": (100, 600000, TIMEOUT), "min-bytes-per-second": (1, 10**9, TIMEOUT),
    "max-stream-queue-bytes": (1 << 20, 1 << 40, MEMORY), "max-large-body-bytes": (1 << 16, 1 << 40, MEMORY),
    "max-large-body-work-bytes": (1 << 16, 1 << 26, MEMORY), "max-large-bodies-waiting": (1, 10**6, MEMORY),
    "max-long-polls": (1, 10**6, "use --max-connections"), "max-header-bytes": (1024, 16384, NONE),
    "max-message-bytes": (125, 1 << 26, NONE), "max-socket-subscriptions": (1, 100000, NONE),
    "max-socket-commands": (1, 10000, NONE),
}


def variable(option):
    return "CAIRN_" + option.upper().replace("-", "_")


def listed(command):
    shown = run(*command.split(), "--help")
    assert shown.returncode == 0 and "Usage: cairn " in shown.stdout and "Usage: cairn [" not in shown.stdout, shown
    named = "".join(re.findall(r"see cairn help connection\):\n(.*)", shown.stdout)).replace("--", "").split()
    return {*re.findall(r"^  (?:-\w,)?--([\w-]+)", shown.stdout, re.MULTILINE), *named}


def test_the_help_has_every_released_option_but_the_deprecated_ones():
    for command, options in LISTED.items():
        assert set(options.split()) <= listed(command), command
    shown = run("serve", "--help").stdout + run("complete", "serve", "--").stdout
    assert not [option for option in DEPRECATED if f"--{option}" in shown or variable(option) in shown]


def test_every_option_is_also_a_variable_and_a_line_of_the_file(directory):
    """Each is read from there: an invalid value is refused with its place."""
    path = pathlib.Path(directory, "cairn.toml")
    for option in sorted(listed("serve") - {"help"} | set(DEPRECATED)):
        # Half of a pair, so that no node starts if the value is ignored.
        serve = ("serve", "--peer-key=none" if option.startswith("tls") else "--tls-key=none")
        refused(run(*serve, environment={variable(option): "-?"}), variable(option))
        path.write_text(f'{option} = "-?"\n', encoding="ascii")
        refused(run(*serve, "--config", str(path)), "unknown option" if option == "config" else f"line 1: {option}: ")


def test_deprecated_options_are_accepted_and_name_their_successor(make_cluster, directory):
    cluster = make_cluster(start=False)
    by_flag, by_variable, by_file = cluster.nodes
    path = pathlib.Path(directory, "cairn.toml")
    path.write_text("".join(f"{option} = {row[1]}\n" for option, row in DEPRECATED.items()), encoding="ascii")
    by_file.start("--config", str(path))
    by_flag.start(*(f"--{option}={row[0]}" for option, row in DEPRECATED.items()))
    by_variable.environment = {variable(option): str(row[1]) for option, row in DEPRECATED.items()}
    by_variable.start()
    cluster.wait_ready()
    for node in cluster.nodes:
        node.wait_for_log("started node")
        for option, (_, _, successor) in DEPRECATED.items():
            lines = [line for line in node.log_tail(1000).splitlines() if f"--{option} is deprecated" in line]
            assert len(lines) == 1 and successor in lines[0], (option, lines)
    assert by_file.client().put("a", "x" * 200000, headers={"X-Large": "x" * 16000}).status == 201
    refused(run("serve", "--tls-key=none", "--idle-timeout-ms", "99"), "--idle-timeout-ms", "100 to 86400000")


def test_deprecated_options_have_their_effect(make_cluster, name):
    node = make_cluster(1, ("--client-timeout-ms=600000", "--idle-timeout-ms=200", "--max-header-bytes=1024",
                            "--max-socket-subscriptions=1", "--max-long-polls=1", "--body-timeout-ms=200")).nodes[0]
    head = "/livez HTTP/1.1\r\nHost: localhost\r\n"
    for request, status in ((f"GET {head}\r\n", 200), (f"PUT {head}Content-Length: 5\r\n\r\n", 408),
                            (f"GET {head}X: {'x' * 1024}\r\n\r\n", 431)):
        received, closed = raw_exchange(node.http_port, request.encode(), 10 * harness.slowness)
        assert received.startswith(b"HTTP/1.1 %d " % status) and closed, received
    stream = Socket(node)
    assert stream.ask(id=1, subscribe={"name": name, "kind": "watch"})["type"] == "value"
    assert stream.ask(id=2, subscribe={"name": name, "kind": "watch"})["error"]["code"] == "OVERLOADED"
    with socket.create_connection((node.host, node.http_port)) as waiting:
        waiting.sendall(f"GET /v1/values/{name}?after=0&wait=60s HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        assert node.client().get(name).status == 404  # the poll has come first
        assert node.client().get(name, "?after=0&wait=5s").status == 503
