"""Clients of the manual's nginx get no error while one node fails, or during the procedures that promise no outage."""
import collections
import contextlib
import http.client
import json
import ssl
import threading

import cluster as harness
from client import wait_until
from lab import PROXY, READER, SERVERS, TOOLS, installed
from manual_pages import Proxy, signal_node, wait_for_output
from program import needs

CONTEXT = '{"context":{"targetingKey":"user-1"}}'
# Method, target, body, and a part of the response.
READS = (("POST", "/ofrep/v1/evaluate/flags/kill", CONTEXT, b'"value":true'),
         ("POST", "//ofrep/v1/evaluate/flags", CONTEXT, b'"value":true'),
         ("GET", "/v1/raw/greeting", None, b"hello"))
BROWSER = {"Sec_Fetch_Site": "none"}


class Readers:
    """Repeats each of READS as a program and as a browser, without retries."""

    def __init__(self, lab):
        self.lab = lab
        self.token = lab.run(READER, "cat certs/admin.token").strip()
        self.load_ca()
        self.errors = []
        self.stopped = threading.Event()
        kinds = [(read, headers) for read in READS for headers in ({}, BROWSER)]
        self.counts = [0] * len(kinds)
        self.threads = [threading.Thread(target=self._read, args=(slot, *kind)) for slot, kind in enumerate(kinds)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stopped.set()
        for thread in self.threads:
            thread.join()

    def load_ca(self):
        self.trust = ssl.create_default_context(cadata=self.lab.run(READER, "cat certs/ca.crt"))

    def _read(self, slot, read, headers):
        *request, wanted = read
        while not self.stopped.wait(0.03):
            try:
                client = Proxy(self.lab, self.token, self.trust)
                with contextlib.closing(client.connection):
                    client.send(*request, **headers)
                    response = client.receive()
                if response.status != 200 or wanted not in response.body:
                    self.errors.append((request[1], *headers, response.status, response.body[:160]))
            except (OSError, http.client.HTTPException) as error:
                self.errors.append((request[1], *headers, repr(error)))
            self.counts[slot] += 1

    def check(self, step):
        before = list(self.counts)
        wait_until(lambda: self.errors or all(now >= then + 6 for now, then in zip(self.counts, before)),
                   30 * harness.slowness, f"{step}: all clients get responses")
        assert not self.errors, (step, collections.Counter(self.errors))


@contextlib.contextmanager
def proxied(directory):
    needs("nginx")
    with installed(directory, PROXY) as lab:
        lab.reader.run("cairn set flags/kill true")
        lab.follow("proxy.md#Set up nginx")
        for address in SERVERS[:3]:
            wait_ready(lab, address)
        with Readers(lab) as readers:
            readers.check("at the start")
            yield lab, readers


def wait_ready(lab, address):
    wait_for_output(lab, f"curl -s --cacert $CA https://{address}:8080/readyz", '"ok"')


def check_writes(lab):
    client = Proxy(lab)
    for headers in (BROWSER, {}, {}, {}):
        client.ask("PUT", "/v1/raw/greeting", "hello", **headers)


def node_of_browser(lab):
    return "10.0.0." + Proxy(lab).ask("GET", "/v1/raw/greeting", **BROWSER).headers["Cairn-Node"]


def test_rolling_restart_behind_nginx(directory):
    with proxied(directory) as (lab, readers):
        lab.follow("configuration.md#Restart the nodes")
        readers.check("rolling restart")
        check_writes(lab)


@harness.long
def test_failed_node_behind_nginx(directory):
    with proxied(directory) as (lab, readers):
        address = node_of_browser(lab)

        def recover(command):
            lab.run(address, command)
            wait_ready(lab, address)
            lab.run(PROXY, "systemctl reload nginx")  # it forgets which nodes have failed
            wait_until(lambda: node_of_browser(lab) == address, 30 * harness.slowness, "the browser is back on its node")
            readers.check(command)

        lab.reader.run(f"cairn members lead {address[-1]}")
        signal_node(lab, address, "KILL")
        readers.check("killed leader")
        check_writes(lab)
        recover("systemctl restart cairn")

        signal_node(lab, address, "STOP")
        readers.check("frozen node")
        recover("kill -CONT $(cat /run/units/cairn.pid)")

        lab.run(address, f"ip route add blackhole {PROXY}")
        readers.check("silent host")
        recover(f"ip route del blackhole {PROXY}")

        # Without its data and its peers, the node never finishes loading.
        for peer in set(SERVERS) - {address}:
            lab.run(address, f"ip route add blackhole {peer}")
        lab.run(address, "systemctl stop cairn && find /var/lib/cairn -mindepth 1 -delete && "
                         r"printf '%s = true\n' rejoin wait-for-init >> /etc/cairn/cairn.toml && systemctl start cairn")
        client = Proxy(lab)

        wait_for_output(lab, f"curl -s --cacert $CA https://{address}:8080/readyz", "not_ready")
        check_writes(lab)
        readers.check("loading node")
        client.ask("GET", "/v1/usage", **BROWSER)
        client.send("POST", "//ofrep/v1/evaluate/flags/kill", CONTEXT, **BROWSER)
        assert client.receive().headers["Cairn-Node"] not in (None, address[-1])


@harness.long
def test_nginx_retries_unsent_writes(directory):
    needs("nginx")
    with installed(directory, PROXY) as lab:
        lab.follow("proxy.md#Set up nginx")
        index = json.loads(Proxy(lab).ask("GET", "/v1/values/greeting").body)["index"]
        Proxy(lab).ask("GET", f"/v1/values/greeting?wait=3s&after={index}", status=304)
        assert "after=" not in lab.run(PROXY, "cat /var/log/nginx/error.log"), "a long poll isn't a failure"

        # A restarted nginx begins both of its lists with node 1, so the write needs three attempts.
        lab.run("10.0.0.1", "systemctl stop cairn")
        lab.run(PROXY, "systemctl restart nginx")
        client, large = Proxy(lab), b"0123456789" * 50_000
        client.ask("PUT", "/v1/raw/large%3F", large, status=201)
        assert client.ask("GET", "/v1/raw/large%3F").body == large

        for address in SERVERS[1:3]:
            lab.run(address, "systemctl stop cairn")
        for method in ("GET", "DELETE"):
            Proxy(lab).ask(method, "/v1/raw/greeting", status=502)


def without_tools(script):
    return "".join(line for line in script.splitlines(True) if TOOLS not in line)


@harness.long
def test_maintenance_behind_nginx(directory):
    with proxied(directory) as (lab, readers):
        def follow(place, part=slice(None)):
            lab.follow(place, part, without_tools)
            readers.check(place)

        follow("upgrade.md", slice(2))
        follow("configuration.md#Restart the nodes")
        follow("upgrade.md", slice(2, None))

        replace_ca = "certificates.md#Replace the CA"
        follow(replace_ca, slice(2))
        readers.load_ca()
        follow("certificates.md#Renew certificates")
        follow("certificates.md#Renew the proxy's certificate")
        follow(replace_ca, slice(2, 3))
        readers.load_ca()
        follow(replace_ca, slice(1, 2))

        lab.run("10.0.0.2", "systemctl stop cairn && find /var/lib/cairn -mindepth 1 -delete")
        lab.run(PROXY, "systemctl reload nginx")  # so that it tries the node
        follow("membership.md#Replace a node")
        wait_ready(lab, "10.0.0.2")
        wait_for_output(lab, "cairn status --json | jq '[.members[] | select(.role == \"voter\")] | length'", "3")
        for section in ("Move leadership", "Remove a node", "Add a node", "Update the addresses"):
            follow(f"membership.md#{section}")
        check_writes(lab)


for slow in (test_rolling_restart_behind_nginx, test_failed_node_behind_nginx, test_nginx_retries_unsent_writes,
             test_maintenance_behind_nginx):
    slow.deadline_seconds = 240
