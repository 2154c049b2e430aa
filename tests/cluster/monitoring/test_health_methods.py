"""No HTTP method calls a node ready that isn't, and web pages still get their preflights."""
import cluster as harness
from client import raw_exchange, wait_until

PAGE = "https://app.example.com"
METHODS = ("GET", "HEAD", "OPTIONS", "POST", "PUT", "DELETE", "PATCH", "TRACE")
ETCD_PATHS = ("/health", "/readyz", "/readyz/linearizable_read")


def probe(port: int, method: str, path: str, headers: str = "") -> tuple[int, bytes]:
    """Sends what HAProxy's `option httpchk` sends. Returns the status and the whole response."""
    response, _ = raw_exchange(port, f"{method} {path} HTTP/1.0\r\n{headers}\r\n".encode(), 20 * harness.slowness)
    return int(response.split()[1]), response


def check_unready(port: int, path: str) -> None:
    statuses = {method: probe(port, method, path)[0] for method in METHODS}
    assert statuses["OPTIONS"] == statuses["GET"] == 503 and min(statuses.values()) >= 400, (path, statuses)
    assert probe(port, "OPTIONS", path, f"Origin: {PAGE}\r\n")[0] == 503, path
    status, response = probe(port, "OPTIONS", path, f"Origin: {PAGE}\r\nAccess-Control-Request-Method: GET\r\n")
    assert status == 204 and b"\r\nAccess-Control-Allow-Methods: GET, HEAD" in response, (path, response)


def test_a_member_is_ready_for_options_only_with_a_majority(make_cluster):
    cluster = make_cluster(2, ("--allowed-origin", PAGE, "--default-timeout-ms", "500"), etcd=True)
    node = cluster.require_tokens().nodes[0]
    checks = [(node.http_port, "/readyz"), *((node.etcd_port, path) for path in ETCD_PATHS)]
    wait_until(lambda: all(probe(port, "OPTIONS", path)[0] in (200, 204) for port, path in checks),
               20 * harness.slowness, "all checks succeed")
    cluster.nodes[1].kill()
    wait_until(lambda: not node.ready(), 20 * harness.slowness, "the node isn't ready")
    for port, path in checks:
        check_unready(port, path)
    assert (probe(node.http_port, "OPTIONS", "/livez")[0], probe(node.etcd_port, "OPTIONS", "/livez")[0]) == (204, 200)


def test_a_node_that_is_no_member_is_never_ready(make_cluster):
    node = make_cluster(start=False).nodes[0]
    node.start("--rejoin", "--wait-for-init", "--allowed-origin", PAGE)
    wait_until(lambda: node.client().request("GET", "/livez").status == 200, 20 * harness.slowness, "the node listens")
    for path in ("/readyz", "/"):
        check_unready(node.http_port, path)
    assert probe(node.http_port, "OPTIONS", "/livez")[0] == 200
