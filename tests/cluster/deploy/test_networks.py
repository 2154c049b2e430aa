"""Names with several addresses, DNS that is silent or late, and the settings of `cairn certs` and Compose."""
import json
import os
import re
import shlex
import signal
import time
import unittest

import yaml

import cluster as harness
from client import wait_until
from deployment import DEPLOY
from network import Network

SILENT = [f"10.8.1.{number}" for number in range(1, 9)]
QUICK_DNS = {"RES_OPTIONS": "timeout:1 attempts:1"}


def single(host, *options):
    node = host.serve(*options)
    host.wait_for("set", "greeting", "hello")
    return node


def need_ipv6(host):
    if "::1" not in host.run("ip", "address").stdout:
        raise unittest.SkipTest("this kernel has no IPv6")


def test_every_address_of_an_endpoint_is_tried(directory):
    with Network(directory) as network:
        host = network.host("host")
        host.know(*(f"{address} many" for address in (*SILENT, "127.0.0.2", "127.0.0.1")))
        single(host, "--allowed-host", "many")
        for endpoint in ("localhost:8080", "many:8080"):
            for command in (("get", "greeting"), ("watch", "greeting", "--count", "1"), ("backup", "file")):
                assert host.cairn(*command, "--endpoint", endpoint).returncode == 0, (endpoint, command)
        refused = host.cairn("get", "greeting", "--endpoint", "localhost:8081", "--timeout", "500ms")
        assert refused.returncode == 5 and "localhost:8081: Connection refused" in refused.stderr, refused


def test_a_name_for_several_nodes_gets_past_one_that_hangs(directory):
    with Network(directory) as network:
        host = network.host("host")
        host.know("127.0.0.2 all", "127.0.0.3 all")
        nodes = []
        for address in ("127.0.0.2", "127.0.0.3"):
            nodes.append(host.serve("--http", f"{address}:8080", "--raft", f"{address}:7080", "--data-dir", address,
                                    "--allowed-host", "all"))
            host.wait_for("set", "me", address, "--endpoint", f"{address}:8080")
        first = host.cairn("get", "me", "--endpoint", "all:8080").stdout
        nodes[first == "127.0.0.3"].send_signal(signal.SIGSTOP)
        # Given three times, so that each attempt is short.
        other = host.cairn("get", "me", "--endpoint", "all:8080,all:8080,all:8080", "--timeout", "3s")
        assert {first, other.stdout} == {"127.0.0.2", "127.0.0.3"}, other


def test_silent_dns_leaves_time_for_the_next_endpoint(directory):
    with Network(directory) as network:
        host = network.host("host")
        single(host)
        began = time.monotonic()
        got = host.cairn("get", "greeting", "--endpoint", "elsewhere:8080,127.0.0.1:8080", "--timeout", "2s")
        assert got.stdout == "hello", got
        harness.check_time(time.monotonic() - began, 1 + 1 * harness.slowness, "the command")
        failed = host.cairn("get", "greeting", "--endpoint", "elsewhere:8080", "--timeout", "300ms")
        assert failed.returncode == 5 and "can't look up elsewhere: DNS doesn't answer" in failed.stderr, failed


def test_members_find_each_other_past_silent_names_and_addresses(directory):
    def serve(node_id):
        return host.serve("--id", str(node_id), "--data-dir", f"data-{node_id}", "--http", f"127.0.0.1:808{node_id}",
                          "--raft", f"127.0.0.1:708{node_id}", "--initial-cluster", "1=one:7081,2=unknown:7082,3=three:7083",
                          RES_OPTIONS="timeout:30 attempts:5")

    with Network(directory) as network:
        host = network.host("host")
        known = [f"{address} {name}" for name in ("one", "three") for address in (*SILENT, "127.0.0.2", "127.0.0.1")]
        host.know(*known, "127.0.0.1 unknown")
        founders = [serve(node_id) for node_id in (1, 2, 3)]
        for node_id in (1, 3):
            host.wait_for("set", "a", "b", "--endpoint", f"127.0.0.1:808{node_id}")
        for node in founders:
            node.kill()
            node.wait()
        host.know(*known)
        first, _ = serve(1), serve(3)
        host.wait_for("set", "a", "b", "--endpoint", "127.0.0.1:8081")
        host.wait_for_log("can't reach node 2 at unknown:7082: name lookup: timed out")
        first.terminate()
        assert first.wait(15 * harness.slowness) == 0, "it doesn't wait for its lookups"


@harness.long
def test_a_cluster_with_rejoin_forms_although_lookups_are_slow(directory):
    with Network(directory) as network:
        host = network.host("host")
        host.answer_names_slowly(2.5)
        for node_id in (1, 2, 3):
            host.serve("--id", str(node_id), "--data-dir", f"data-{node_id}", "--http", f"127.0.0.1:808{node_id}",
                       "--rejoin",
                       "--raft", f"127.0.0.1:708{node_id}", "--initial-cluster", "1=a.test:7081,2=b.test:7082,3=c.test:7083")
        host.wait_for_log("started node")
        host.wait_for("set", "a", "b", "--endpoint", "127.0.0.1:8081")


def test_a_node_with_a_new_address_is_reached_while_dns_has_the_old_one(directory):
    def serve(host, node_id):
        host.know("10.9.0.1 one", "10.9.0.2 two")
        host.serve("--id", str(node_id), "--data-dir", f"{directory}/data-{node_id}", "--raft", "0.0.0.0:7080", "--insecure",
                   "--initial-cluster", "1=one:7080,2=two:7080")

    with Network(directory) as network:
        first, second, moved = (network.connect(f"host{number}", f"10.9.0.{number}") for number in (1, 2, 3))
        serve(first, 1)
        serve(second, 2)
        second.wait_for("set", "a", "b")
        second.ip("link set eth0 down")
        second.processes[0].kill()
        second.processes[0].wait()
        serve(moved, 2)
        moved.wait_for("set", "a", "c")


def test_a_node_waits_for_its_address_and_its_name(directory):
    with Network(directory) as network:
        host = network.host("host")
        node = host.serve("--http", "10.9.0.1:8080", "--raft", "own-name:7080", "--insecure", **QUICK_DNS)
        host.wait_for_log("--http: can't listen on 10.9.0.1:8080: this machine doesn't have this address; waiting")
        host.ip("address add 10.9.0.1/32 dev lo")
        host.wait_for_log("--raft: can't listen on own-name:7080: name lookup: ")
        host.know("10.9.0.1 own-name")
        host.wait_for("set", "a", "b", "--endpoint", "10.9.0.1:8080")
        assert node.poll() is None


def test_a_start_at_a_wrong_address_pins_nothing(directory):
    with Network(directory) as network:
        host = network.host("host")
        node = host.serve("--initial-cluster", "1=10.9.0.77:7080,2=10.9.0.2:7080", "--insecure")
        host.wait_for_log("can't listen on 10.9.0.77:7080")
        node.terminate()
        assert node.wait(15 * harness.slowness) == 0
        single(host)


@harness.long
def test_an_address_that_never_comes_is_a_failure_that_systemd_restarts(directory):
    with Network(directory) as network:
        host = network.host("host")
        assert host.serve("--http", "10.9.0.1:8080", "--insecure").wait(90 * harness.slowness) == 1
        assert "cairn: --http: can't listen on 10.9.0.1:8080" in host.log()
        assert not os.path.exists(host.path("cairn-data"))


def debian_server(network, number):
    """Debian's installer gives the server's own name a loopback address."""
    host = network.connect(f"node-{number}", f"10.9.0.{number}")
    host.know(*(f"{'127.0.1.1' if other == number else f'10.9.0.{other}'} node-{other}" for other in range(1, 5)))
    return host


def test_the_example_of_cairn_certs_makes_a_cluster_on_debian(directory):
    certs = os.path.join(directory, "certs")
    with Network(directory) as network:
        servers = [debian_server(network, number) for number in range(1, 5)]

        def serve_lines(*hosts):
            made = servers[0].cairn("certs", certs, *hosts)
            assert made.returncode == 0, made
            return re.findall(r"^  cairn serve (.*)", made.stdout, re.MULTILINE)

        example = re.search(r"cairn certs certs (node-1.*)", servers[0].cairn("certs", "--help").stdout)[1]
        for server, line in zip(servers, serve_lines(*example.split())):
            server.serve(*shlex.split(line))
        access = ("--ca", f"{certs}/ca.crt", "--token-file", f"{certs}/admin.token")
        for number in (1, 2, 3):
            servers[3].wait_for("set", "a", "b", "--endpoint", f"https://node-{number}:8080", *access)
        (line,) = serve_lines("node-4")
        servers[3].serve(*shlex.split(line.replace("ID", "4").replace("MEMBER", "node-1")))
        servers[0].wait_for("get", "a", "--endpoint", "https://node-4:8080", *access)

        def members():
            status = servers[0].cairn("status", "--json", "--endpoint", "https://node-2:8080", *access)
            return [(member["raft"], member.get("http")) for member in json.loads(status.stdout)["members"]]

        expected = [(f"node-{number}:7080", f"https://node-{number}:8080") for number in range(1, 5)]
        wait_until(lambda: members() == expected, 20 * harness.slowness, "all members are known by their names")


def test_a_name_that_leads_to_loopback_gets_a_warning(directory):
    with Network(directory) as network:
        host = network.host("host")
        host.know("127.0.1.1 own-name")
        single(host, "--raft", "own-name:7080", "--insecure")
        host.wait_for_log("--raft: own-name is 127.0.1.1 on this machine, so other machines can't connect")


def test_a_name_with_loopback_and_another_address(directory):
    with Network(directory) as network:
        host = network.host("host")
        host.ip("address add 10.9.0.1/32 dev lo")
        host.know("127.0.1.1 own-name", "10.9.0.1 own-name localhost")
        host.serve("--http", "localhost:8080", "--raft", "own-name:7080", "--insecure")
        host.wait_for("set", "a", "b", "--endpoint", "localhost:8080")
        listening = re.findall(r"(\S+:[78]080) ", host.run("ss", "-Hltn").stdout)
        assert sorted(listening) in (["10.9.0.1:7080", "127.0.0.1:8080"], ["10.9.0.1:7080", "[::1]:8080"]), listening


def run_compose(directory, address_of):
    with open(os.path.join(DEPLOY, "compose.yml"), encoding="utf-8") as file:
        services = yaml.safe_load(file)["services"]
    with open(os.path.join(DEPLOY, "image"), encoding="utf-8") as file:
        image_http = re.search(r'"CAIRN_HTTP=(.*?)"', file.read())[1]
    with Network(directory) as network:
        program = network.connect("program", address_of(9))
        need_ipv6(program)
        names = [f"{address_of(number)} {name}" for number, name in enumerate(services, 1)]
        program.know(*names)
        hosts = []
        for number, (name, service) in enumerate(services.items(), 1):
            hosts.append(network.connect(name, address_of(number)))
            hosts[-1].know(*names)
            variables = {variable: str(value) for variable, value in service["environment"].items()}
            hosts[-1].serve("--access-log", "-", CAIRN_HTTP=image_http, **variables)
        for host, (name, service) in zip(hosts, services.items()):
            program.wait_for("set", "a", name, "--endpoint", f"http://{name}:8080")
            host.wait_for(*service["healthcheck"]["test"][2:])
            host.wait_for_log(address_of(9))
            assert "::ffff:" not in host.log()
        rebound = program.run("curl", "-s", "--noproxy", "*", "-H", "Host: example.com", "http://node-1:8080/v1/values/a")
        assert json.loads(rebound.stdout)["status"] == 421, rebound


def test_a_program_in_the_compose_network(directory):
    run_compose(directory, lambda number: f"10.9.0.{number}")


def test_containers_with_only_ipv6(directory):
    run_compose(directory, lambda number: f"fd09::{number}")


def test_a_client_on_the_ipv6_loopback_has_its_own_account(directory):
    with Network(directory) as network:
        host = network.host("host")
        need_ipv6(host)
        host.serve("--http", "[::1]:8080")
        host.wait_for("set", "greeting", "hello", "--endpoint", "[::1]:8080")
        clients = json.loads(host.run("curl", "-s", "--noproxy", "*", "http://[::1]:8080/v1/clients").stdout)["clients"]
        assert any(client["writes"] and int(client["id"], 16) for client in clients), clients
