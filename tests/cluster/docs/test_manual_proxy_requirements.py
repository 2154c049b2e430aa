"""The proxies of proxy.md change no name, and pass on that a client has gone."""
import contextlib
import http.client
import json
import subprocess
import types
import urllib.parse

import cluster as harness
import haproxy
import manual
import path_proxy
from all_clients import nginx
from program import needs
from secure_shell import AWKWARD_NAME
from waiters import Queue

NAMES = ("app//port", "app/old%2F..%2Fport", "app/old/../port", "app/./port", "app/%2E/port", "/app/port", "app%2Fother",
         "../../../index.php", "..%2F..%2F..%2Fother/v1/values/app/port", "app/%2570ort", "app/port%3Fx", "app/port%23",
         "app/port%20", "app/port%0A", "a+b;c&after", "logo.png", "index.php", "app/.env", "gr%C3%B6%C3%9Fe",
         "?name=app//port", "?name=" + urllib.parse.quote(AWKWARD_NAME), "?name=" + "%FF" * 4096)
# Many sites have such rules, and nginx prefers them to a plain prefix.
SITE = r"location ~ \.(php|png)$ { return 418; } location ~ /\. { return 418; } location / { return 418; }"


def responses(port, path=""):
    """Writes, reads and deletes each name. Returns what each response says about it."""
    found = {}
    for name in NAMES:
        for method in ("PUT", "GET", "DELETE"):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, 10 * harness.slowness)) as connection:
                connection.request(method, f"{path}/v1/values/{name}", '{"value":"new"}' if method == "PUT" else None)
                response = connection.getresponse()
                body = json.loads(response.read()) if "Cairn-Node" in response.headers else {}
            found[method, name[:50]] = response.status, body.get("name") or body.get("name_base64")
    return found


def check_names(node, port, path=""):
    node.client().put("app/port", "8080")
    direct, proxied = responses(node.http_port), responses(port, path)
    different = {key: (direct[key][0], proxied[key][0]) for key in direct if direct[key] != proxied[key]}
    assert not different, different
    assert node.client().get("app/port").json["value"] == "8080"


def test_nginx_below_a_path_changes_no_name(make_cluster):
    needs("nginx")
    node = make_cluster(1).nodes[0]
    base = f"http://127.0.0.1:{node.http_port}"
    with path_proxy.serving({"/cairn/": base, "/other/": base}, SITE) as origin:
        check_names(node, urllib.parse.urlsplit(origin).port, "/cairn")


def test_nginx_below_a_path_keeps_the_access_rules_of_its_site(make_cluster):
    needs("nginx")
    node = make_cluster(1).nodes[0]
    base = f"http://127.0.0.1:{node.http_port}"
    for site, status in (("auth_request /sso; location = /sso { internal; return 401; }", 401),
                         ("location /cairn/v1/values/ { deny all; }", 403)):
        with path_proxy.serving({"/cairn/": base}, site) as origin:
            found = responses(urllib.parse.urlsplit(origin).port, "/cairn")
        assert {found[method, "logo.png"] for method in ("PUT", "GET", "DELETE")} == {(status, None)}, site


def test_nginx_changes_no_name_when_it_retries(make_cluster, directory):
    node = make_cluster(1).nodes[0]
    down = types.SimpleNamespace(host="127.0.0.1", http_port=harness.free_port())
    with nginx([down, node, node], directory) as port:
        check_names(node, port)


def test_curl_leaves_the_queue_behind_haproxy(make_cluster, directory, name):
    needs("curl")
    node = make_cluster(1).nodes[0]
    queue = Queue(node.client(), name)
    with haproxy.in_front_of([node], directory, abortonclose="`option abortonclose`" in manual.read("proxy.md")) as url:
        command = ["curl", "-q", "-s", "--noproxy", "*", "-X", "PUT", "-d", '{"value":"gone","ttl":"15s","create":true}',
                   f"{url}/v1/values/{name}?wait=60s"]
        with subprocess.Popen(harness.dying_with_parent(command)) as curl:
            try:
                queue.wait_for(1)
                last = queue.join(node, "last")
            finally:
                curl.terminate()
        queue.wait_for(1)
        queue.check_turns(last)
