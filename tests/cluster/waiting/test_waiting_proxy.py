"""Waiters with TLS, directly and behind nginx with the configuration of proxy.md."""
import http.client
import pathlib
import re
import shutil

import cluster as harness
import manual
import stores
from etcd_programs import running
from manual_pages import NAME
from program import needs, run
from stores import eventually, expect
from waiters import Queue, Waiter


def secure_cluster(make_cluster, directory):
    made = run("certs", f"{directory}/certs", f"127.0.0.1,{NAME}")
    assert made.returncode == 0, made
    secure = stores.Certified(make_cluster, directory, 3, [])
    secure.cluster.use_token(secure.token)
    return secure


def connection_to(secure, port):
    return http.client.HTTPSConnection("127.0.0.1", port, timeout=30 * harness.slowness, context=secure.tls())


def write_nginx_configuration(secure, directory, port):
    """Only the addresses and the folder differ from the page."""
    site = re.search(r"(?s)cairn\.conf <<'EOF'\n(.*?)\n *EOF\n", manual.read("proxy.md"))[1]
    site = re.sub(r"10\.0\.0\.(\d):8080", lambda found: f"127.0.0.1:{secure.cluster.node(int(found[1])).http_port}", site)
    site = site.replace("listen 443 ", f"listen 127.0.0.1:{port} ").replace("/etc/nginx/cairn", secure.certs)
    for ending in ("crt", "key"):
        shutil.copy(f"{secure.certs}/127.0.0.1.{ending}", f"{secure.certs}/proxy.{ending}")
    folders = "".join(f"{kind}_temp_path {directory};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    path = pathlib.Path(directory, "nginx.conf")
    path.write_text(f"daemon off; master_process off; pid {directory}/nginx.pid; error_log stderr; events {{}}\n"
                    f"http {{ access_log off; {folders}\n{site}\n}}\n")
    return str(path)


def test_a_waiter_with_tls_that_disconnects_leaves_the_queue(make_cluster, directory, name):
    secure = secure_cluster(make_cluster, directory)
    queue = Queue(secure.admin(), name)
    *gone, last = [queue.join(node, f"waiter {number}", connection=connection_to(secure, node.http_port))
                   for number, node in enumerate(secure.cluster.nodes * 2)]
    for waiter in gone[:3]:  # these send TLS's close_notify, and keep the TCP connection open
        waiter.connection.sock.setblocking(False)
        try:
            waiter.connection.sock.unwrap()
        except OSError:
            pass  # the node's own close_notify hasn't arrived yet
    for waiter in gone[3:]:
        waiter.disconnect()
    queue.wait_for(1)
    queue.check_turns(last)


def test_waiters_behind_nginx(make_cluster, directory, name):
    needs("nginx")
    secure, port = secure_cluster(make_cluster, directory), harness.free_port()
    node = secure.cluster.nodes[0]
    client = stores.StoreClient(node, secure.token, tls=secure.tls())
    client.port = port
    with running(["nginx", "-e", "stderr", "-c", write_nginx_configuration(secure, directory, port)], directory) as log:
        eventually(lambda: client.request("GET", "/readyz").status == 200, "nginx serves")
        queue = Queue(client, name)
        gone, *waiters = [queue.join(node, f"waiter {number}", connection=connection_to(secure, port), is_raw=number == 2)
                          for number in range(5)]
        gone.disconnect()
        queue.wait_for(len(waiters))
        # Longer than the timeout of nginx for short reads.
        expect(Waiter(node, name, "impatient", "2200ms", connection=connection_to(secure, port)).response(), 412)
        queue.check_turns(*waiters)
        assert f"PUT /v1/values/{name}" not in log(), "nginx took a wait for a failure"
