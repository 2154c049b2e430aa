"""The pages for operators, followed literally on the machines of lab.py, with the Debian package of the tested program."""
import contextlib
import json
import ssl
import uuid

import websocket

import cluster as harness
import manual
from client import wait_until
from deployment import make_package
from lab import BACKUPS, PROXY, READER, SERVERS, TOOLS, Lab, installed
from manual_pages import GUIDES, NAME, REFERENCE, Proxy, install_client, signal_node, wait_for_output
from program import needs

SET_ASIDE = "membership.md#Set a node's data aside"


def check_streams_through_proxy(lab):
    writer, events, poll = Proxy(lab), Proxy(lab), Proxy(lab)
    index = json.loads(writer.ask("PUT", "/v1/raw/proxied", "old", status=201).body)["index"]
    poll.send("GET", f"/v1/values/proxied?after={index}&wait=60s")
    events.send("GET", "/v1/watch/proxied", Accept="text/event-stream")
    lines = events.connection.getresponse()
    assert any(b'"old"' in line for line in lines)
    stream = websocket.create_connection(f"ws://{NAME}/v1/watch/proxied", socket=Proxy(lab).connection.sock, host=NAME,
                                         origin=f"https://{NAME}", timeout=20 * harness.slowness,
                                         subprotocols=["cairn.v1.json", f"cairn.bearer.{writer.token}"])
    assert json.loads(stream.recv())["value"] == "old"
    writer.ask("PUT", "/v1/raw/proxied", "new")
    assert json.loads(stream.recv())["value"] == json.loads(poll.receive().body)["value"] == "new"
    assert any(b'"new"' in line for line in lines)
    stream.shutdown()
    lines.close()


def check_browser_through_proxy(lab):
    browser = Proxy(lab)
    page = {"Origin": f"https://{NAME}", "Sec_Fetch_Site": "same-origin", "Accept_Encoding": "gzip"}
    assert b"<html" in browser.ask("GET", "/", Authorization="").body
    cookie = browser.ask("POST", "/v1/session", status=201, **page).headers["Set-Cookie"]
    assert "Secure" in cookie, cookie
    renewed = browser.ask("POST", "/v1/session", status=201, Authorization="", Cookie=cookie.split(";")[0], **page)
    browser.token = json.loads(renewed.body)["token"]
    browser.ask("PUT", "/v1/raw/typed%20in%3F", "text " * 100, status=201, **page)
    answers = [browser.ask("GET", "/v1/raw/typed%20in%3F", **page) for _ in range(3)]
    assert len({answer.headers["Cairn-Node"] for answer in answers}) == 1, "a browser stays with its node"
    browser.ask("PUT", "/v1/raw/typed%20in%3F", "more", If_Match=answers[0].headers["ETag"], **page)
    browser.ask("PUT", "/v1/raw/typed%20in%3F", "x", status=403, Origin="https://other.example.com")
    assert len({browser.ask("GET", "/v1/raw/typed%20in%3F").headers["Cairn-Node"] for _ in range(6)}) == 3


def lose_node_during(lab, method):
    """A node fails while it has a request from nginx. Returns its address and the status of the response."""
    client = Proxy(lab)
    # As a browser, so that the next request takes the same connection from nginx to the same node.
    address = "10.0.0." + client.ask("GET", "/v1/raw/greeting", Sec_Fetch_Site="none").headers["Cairn-Node"]
    signal_node(lab, address, "STOP")
    client.send(method, "/v1/raw/greeting", "repeated" if method == "PUT" else None, Sec_Fetch_Site="none")
    wait_until(lambda: any(line.split()[0] != "0" for line in lab.run(
        address, f"ss -Htn state established sport = 8080 dst {PROXY}").splitlines()), 10 * harness.slowness, "it arrived")
    signal_node(lab, address, "KILL")
    return address, client.receive().status


def check_failover_of_proxy(lab, *methods):
    for method in methods:
        lab.run(PROXY, "systemctl restart nginx")  # it forgets which nodes have failed
        address, status = lose_node_during(lab, method)
        assert status == (200 if method == "GET" else 502), (method, status)
        lab.run(address, "systemctl restart cairn")
        assert lab.reader.run("cairn get greeting") == "hello", f"nginx has repeated {method}"
        wait_for_output(lab, f"curl -s --cacert $CA https://{address}:8080/readyz", '"ok"')


def check_large_body_through_proxy(lab):
    largest = json.dumps({"value": "\1" * 2**20})
    Proxy(lab).ask("PUT", "/v1/values/largest?timeout=60s", largest, status=201, Content_Type="application/json")
    assert len(Proxy(lab).ask("DELETE", "/v1/raw/largest").body) >= 2**20


def check_proxy_verifies_nodes(lab):
    lab.reader.run(f"cairn certs other-ca localhost; scp other-ca/ca.crt root@{PROXY}:/etc/nginx/cairn/")
    lab.run(PROXY, "systemctl restart nginx")
    Proxy(lab).ask("GET", "/livez", status=502)
    lab.reader.run(f"scp certs/ca.crt root@{PROXY}:/etc/nginx/cairn/")
    lab.run(PROXY, "systemctl restart nginx")


def replace_lost_disk(lab):
    """The service starts once on the new disk, before the operator comes."""
    lab.run("10.0.0.2", "systemctl stop cairn && find /var/lib/cairn -mindepth 1 -delete && systemctl start cairn")
    replace_node(lab)


def replace_node(lab):
    lab.follow("membership.md#Replace a node")
    wait_for_output(lab, "cairn get greeting --endpoint https://10.0.0.2:8080 --ca $CA --token-file certs/admin.token",
                    "hello")
    wait_until(lambda: voters(lab) == [1, 2, 3], 20 * harness.slowness, "three nodes vote")


def replace_lost_server(lab):
    lab.reader.run("cairn members lead 1")
    signal_node(lab, "10.0.0.3", "KILL")
    lab.run(PROXY, "systemctl restart nginx")  # so that it tries the lost node
    client = Proxy(lab)
    for number in range(3):
        client.ask("PUT", f"/v1/raw/unsent/{number}", "once", status=201)
    assert "10.0.0.3:8080" in lab.run(PROXY, "cat /var/log/nginx/error.log")
    for section in ("Remove a node", "Add a node", "Update the addresses"):
        lab.follow(f"membership.md#{section}")
    assert voters(lab) == [1, 2, 4]
    wait_until(lambda: Proxy(lab).ask("GET", "/v1/raw/greeting").headers["Cairn-Node"] == "4", 20 * harness.slowness,
               "nginx uses the new node")


def members(lab, role):
    status = json.loads(lab.reader.run("cairn status --json"))
    return [member["id"] for member in status["members"] if member["role"] == role]


def voters(lab):
    return members(lab, "voter")


def renew_certificates(lab):
    before = lab.run(READER, "cat certs/10.0.0.1.crt")
    lab.follow("certificates.md#Renew certificates")
    lab.follow("certificates.md#Renew the proxy's certificate")
    assert lab.run(READER, "cat certs/10.0.0.1.crt") != before
    servers = lab.reader.run("echo $SERVERS").split()
    for name, address in [(NAME, (PROXY, 443)), *((server, (server, 8080)) for server in servers)]:
        wanted = lab.run(READER, f"cat certs/{name}.crt")
        with lab.network():
            wait_until(lambda: ssl.get_server_certificate(address) == wanted, 20 * harness.slowness, f"{name} is renewed")


def schedule_backups(lab):
    """A directory stands in for the bucket. test_manual_backup.py has a real one."""
    needs("rclone")
    lab.run(READER, "ln -sf /bin/true /usr/local/bin/rclone")
    lab.run(READER, rf"printf '[offsite]\ntype = alias\nremote = {lab.shared}/bucket\n' > rclone.conf")
    lab.run(TOOLS, f"mkdir -pm 777 {lab.shared}/bucket")
    lab.follow("backup.md#Schedule backups", slice(-1))


def write_and_wait_for_backup(lab, occasion):
    value = f"{occasion}, {uuid.uuid4()}"  # the backup may have this occasion already
    lab.reader.run(f"cairn set last '{value}'")
    wait_until(lambda: lab.run(TOOLS, f"grep -rls --exclude '*.tmp' '{value}' {BACKUPS} || true"), 20 * harness.slowness,
               f"the backup has the write {value}")
    return value


def restore_scheduled_backup(lab):
    last = write_and_wait_for_backup(lab, "just before the restore")
    before = voters(lab)
    lab.follow("backup.md#Restore a backup")
    wait_until(lambda: voters(lab) == before, 20 * harness.slowness, "the same nodes vote")
    assert lab.reader.run("cairn get last") == last
    lab.run("10.0.0.1", "systemctl restart cairn")  # its settings must suit its data
    write_and_wait_for_backup(lab, "after the restore")


def test_from_the_package_to_a_restore(directory):
    """The way of a new operator. The long tests check more on the way, and wait for Prometheus."""
    needs("nginx", "prometheus", "systemd-analyze")
    with installed(directory, PROXY, TOOLS) as lab:
        lab.follow("monitoring.md#Set up Prometheus", slice(-1))
        lab.follow("proxy.md#Set up nginx")
        check_streams_through_proxy(lab)
        check_browser_through_proxy(lab)
        check_failover_of_proxy(lab, "PUT")
        schedule_backups(lab)
        replace_lost_server(lab)
        renew_certificates(lab)
        lab.follow("upgrade.md", slice(2, 3))
        restore_scheduled_backup(lab)


def remove_secret_from_backups(lab):
    secret, bucket = "stored by mistake", f"{lab.shared}/bucket"
    write_and_wait_for_backup(lab, secret)
    lab.run(TOOLS, "systemctl restart cairn-backup")  # a stop uploads at once
    assert lab.run(TOOLS, f"grep -rl '{secret}' {bucket}")
    lab.reader.run("cairn delete last")
    with lab.shell(READER) as shell:  # it erases the whole past of the store
        for place in ("examples.md#On a secure cluster", "history.md#Erase a secret"):
            manual.follow(manual.runnable(place), shell)
    lab.run(TOOLS, f"systemctl restart cairn-backup && cairn verify {bucket}")
    lab.follow("backup.md#Remove a secret from backups")
    assert not lab.run(TOOLS, f"grep -rls '{secret}' {BACKUPS} {bucket} || true")
    assert not lab.run(READER, f"grep -rls '{secret}' without-secret-* || true")


@harness.long
@manual.covers("backup.md#Remove a secret from backups")
def test_the_procedures_for_backups_work_again_after_a_restore(directory):
    with installed(directory, TOOLS) as lab:
        tokens = set()
        for _ in range(2):
            schedule_backups(lab)
            tokens.add(lab.run(READER, "sha256sum backup.token"))
            for section in ("Take a backup", "Back up without a majority"):
                lab.follow(f"backup.md#{section}")
            lab.reader.run("cairn verify local.backup")
            remove_secret_from_backups(lab)
            restore_scheduled_backup(lab)
        assert len(tokens) == 1, "the saved token is no longer the service's"


test_the_procedures_for_backups_work_again_after_a_restore.deadline_seconds = 300


def replace_ca(lab):
    steps = "certificates.md#Replace the CA"
    old = lab.run(READER, "cat certs/ca.crt")
    lab.follow(steps, slice(2))
    renew_certificates(lab)
    lab.follow(steps, slice(2, 3))
    lab.follow(steps, slice(1, 2))
    assert old not in lab.run("10.0.0.1", "cat /etc/cairn/ca.crt")
    lab.follow("configuration.md#Restart the nodes")  # all connections are new
    lab.run(PROXY, "systemctl restart nginx")
    Proxy(lab).ask("GET", "/v1/raw/greeting")


@harness.long
@manual.covers("install.md#Download the package", "install.md#Set up a cluster", "monitoring.md", "proxy.md",
               "membership.md", "certificates.md", "configuration.md")
def test_production_cluster(directory):
    needs("nginx", "prometheus", "promtool", "systemd-analyze")
    with installed(directory, PROXY, TOOLS) as lab:
        lab.follow("monitoring.md")
        lab.follow("proxy.md")
        lab.follow("configuration.md")
        allowed = lab.reader.run(f"curl -sI --cacert $CA -H 'Origin: https://{NAME}' https://10.0.0.2:8080/livez")
        assert f"Access-Control-Allow-Origin: https://{NAME}" in allowed, allowed
        check_large_body_through_proxy(lab)
        check_proxy_verifies_nodes(lab)
        check_failover_of_proxy(lab, "GET", "DELETE")
        schedule_backups(lab)
        replace_lost_disk(lab)
        lab.follow(SET_ASIDE)
        replace_node(lab)
        replace_lost_server(lab)
        lab.follow("membership.md#Move leadership")
        replace_ca(lab)
        restored_at_s = int(lab.run("10.0.0.1", "date +%s"))
        restore_scheduled_backup(lab)
        # Prometheus has kept up with the new node, the new CA and the restore.
        query = f"count(cairn_started_timestamp_seconds >= {restored_at_s})"
        wait_for_output(lab, f"promtool query instant http://{TOOLS}:9090 '{query}'", "=> 3 ")
        rules = json.loads(lab.run(TOOLS, "curl -s http://localhost:9090/api/v1/rules"))["data"]["groups"]
        assert "CairnNodeDown" in [rule["name"] for group in rules for rule in group["rules"]]


@harness.long
@manual.covers("tokens.md", "logs.md", "upgrade.md", "troubleshooting.md", "recovery.md", "security.md",
               "backup.md#Take a backup", "backup.md#Back up without a majority")
def test_maintenance_and_recovery(directory):
    with installed(directory) as lab:
        for place in ("tokens.md#Create a token", "tokens.md#Change a token's rights", "tokens.md#Revoke or replace a token",
                      "troubleshooting.md", "logs.md", "backup.md#Take a backup"):
            lab.follow(place)
        assert "standard input: intact" in lab.reader.run("cairn backup - | cairn verify -")
        lab.reader.run("if cairn get sessions/1 --token-file web.token; then false; fi")
        lab.follow("upgrade.md", slice(2))
        # This block needs the backup's machine, so test_from_the_package_to_a_restore runs it.
        manual.followed.update(manual.runnable("upgrade.md")[2:3])
        lab.follow("configuration.md#Restart the nodes")
        lab.follow("upgrade.md", slice(3, None))
        lab.reader.run("cairn set before rotation")
        lab.run("10.0.0.1", "cd /var/log/cairn && mv audit.log rotated && grep before rotated && "
                            "sed '1,/postrotate/d; /endscript/,$d' /etc/logrotate.d/cairn | sh -e")
        wait_for_output(lab, "cairn set after rotation; ssh root@10.0.0.1 cat /var/log/cairn/audit.log", '"name":"after"')
        lab.follow("tokens.md#Replace a lost administrator's token")
        wait_for_output(lab, "cairn token list", "admin")
        lab.follow("recovery.md#Check a data directory")

        lab.reader.run("cairn get greeting --endpoint https://10.0.0.1:8080 --ca $CA --token-file certs/admin.token")
        for lost in SERVERS[1:3]:
            signal_node(lab, lost, "KILL")
        lab.follow("backup.md#Back up without a majority")
        lab.reader.run("cairn verify local.backup")
        lab.follow("recovery.md#Recover when most nodes are lost")
        lab.follow("membership.md#Add a node")
        # A server is reused as the page says.
        lab.run("10.0.0.2", "apt purge cairn")
        lab.follow("membership.md#Add a node", edit=lambda text: text.replace("id=4 host=10.0.0.4", "id=5 host=10.0.0.2"))
        wait_until(lambda: voters(lab) == [1, 4, 5], 20 * harness.slowness, "three nodes vote")
        assert lab.reader.run("cairn get greeting") == "hello"

        lab.run("10.0.0.1", "systemctl stop cairn")
        lab.follow("security.md")


@harness.long
@manual.covers("examples.md#On a secure cluster", "cluster-api.md", *REFERENCE, *GUIDES)
def test_examples_on_the_secure_cluster(directory):
    needs("node", "uuidgen")
    with installed(directory) as lab:
        install_client(lab.shared, lab.reader.run("curl -sf --cacert $CA https://10.0.0.1:8080/cairn.js"))
        lab.run(READER, f"mv '{lab.shared}/node_modules' .")
        for page in ("cluster-api.md", *REFERENCE, *GUIDES):
            with lab.shell(READER) as shell:
                manual.follow(manual.runnable("examples.md#On a secure cluster") + manual.runnable(page), shell)
        lab.reader.run("cairn verify cairn-*.backup")


@harness.long
@manual.covers("install.md#Install without the package")
def test_archive_instead_of_the_package(directory):
    with Lab(directory, *SERVERS[:3]) as lab:
        machines = (READER, *SERVERS[:3])
        archive = make_package(f"{lab.shared}/release", "--format", "tar")
        for machine in machines:
            lab.run(machine, f"ln -s '{archive}' .")
            with lab.shell(machine) as shell:
                manual.follow(manual.runnable("install.md#Install without the package"), shell)
        lab.follow("install.md#Install without the package")  # a second time
        lab.follow("install.md#Set up a cluster",
                   edit=lambda script: "".join(line for line in script.splitlines(True) if ".deb" not in line))


@contextlib.contextmanager
def restored(directory, *others):
    """A lab whose cluster has been restored from its scheduled backup."""
    with installed(directory, TOOLS, *others) as lab:
        schedule_backups(lab)
        restore_scheduled_backup(lab)
        yield lab


@harness.long
def test_membership_twice_on_a_restored_cluster(directory):
    needs("nginx", "prometheus")
    with restored(directory, PROXY) as lab:
        lab.follow("monitoring.md#Set up Prometheus", slice(-1))
        lab.follow("proxy.md#Set up nginx")
        for _ in range(2):
            replace_lost_disk(lab)
            lab.follow("membership.md#Move leadership")
        replace_node(lab)  # it has its data
        for section in ("Remove a node", "Add a node", "Update the addresses"):
            for _ in range(2):
                lab.follow(f"membership.md#{section}")
        assert voters(lab) == [1, 2, 4]
        # Without --rejoin, a node that has joined exits on a new disk.
        lab.run("10.0.0.4", "systemctl stop cairn; rm -r /var/lib/cairn; systemctl start cairn 2>&1 | grep 'with --rejoin'")
        with lab.shell("10.0.0.4") as shell:
            manual.follow(manual.runnable("membership.md#Replace a node"), shell)
        wait_for_output(lab, "curl -s --cacert $CA https://10.0.0.4:8080/readyz", '"ok"')
        wait_until(lambda: voters(lab) == [1, 2, 4], 20 * harness.slowness, "three nodes vote")
        restore_scheduled_backup(lab)


@harness.long
def test_a_learner_stays_one_in_two_restores(directory):
    """The learner is newer than the last full backup, which therefore doesn't know it."""
    with installed(directory, TOOLS) as lab:
        schedule_backups(lab)
        write_and_wait_for_backup(lab, "before the learner")
        lab.reader.run("cairn members add 4 10.0.0.4:7080 --learner; SERVERS+=' 10.0.0.4' LEARNERS=10.0.0.4")
        lab.follow("membership.md#Add a node", slice(2))
        for _ in range(2):
            restore_scheduled_backup(lab)
            wait_for_output(lab, "curl -s --cacert $CA https://10.0.0.4:8080/readyz", '"ok"')
            lab.follow("configuration.md#Restart the nodes")
            assert (voters(lab), members(lab, "learner")) == ([1, 2, 3], [4])


@harness.long
def test_recovery_twice_on_a_restored_cluster(directory):
    """Node 2 survives too, and node 3 comes back with a new disk."""
    with restored(directory) as lab:
        for _ in range(2):
            lab.follow("recovery.md#Check a data directory")
            wait_for_output(lab, "curl -s --cacert $CA https://10.0.0.1:8080/readyz", '"ok"')
            lab.run("10.0.0.2", "systemctl stop cairn")
            lab.run("10.0.0.3", "systemctl stop cairn && rm -r /var/lib/cairn")
            lab.follow("backup.md#Back up without a majority")
            lab.follow("recovery.md#Recover when most nodes are lost")
            lab.run("10.0.0.3", "systemctl start cairn")
            with lab.shell("10.0.0.3") as shell:
                manual.follow(manual.runnable("membership.md#Replace a node"), shell)
            lab.follow(SET_ASIDE)
            lab.follow(SET_ASIDE)
            replace_node(lab)
            lab.follow("backup.md#Take a backup")


@harness.long
def test_maintenance_twice_on_a_restored_cluster(directory):
    needs("nginx", "prometheus")
    with restored(directory, PROXY) as lab:
        lab.follow("monitoring.md#Set up Prometheus", slice(-1))
        for _ in range(2):
            for place in ("proxy.md", "logs.md", "etcd.md#Turn it on", "configuration.md", "tokens.md",
                          "troubleshooting.md"):
                lab.follow(place)
            wait_for_output(lab, "cairn token list", "admin")
            replace_ca(lab)
            lab.follow("upgrade.md", slice(3))
            lab.follow("configuration.md#Restart the nodes")
            lab.follow("upgrade.md", slice(3, None))
            write_and_wait_for_backup(lab, "after the upgrade")


@harness.long
def test_installation_and_stores_twice_on_a_restored_cluster(directory):
    set_up = "install.md#Set up a cluster"
    with restored(directory) as lab:
        lab.follow("install.md#Download the package")
        keys = lab.run(READER, "cat certs/*.crt")
        lab.follow(set_up, slice(2), lambda script: script.replace("cairn certs", "! cairn certs"))
        assert lab.run(READER, "cat certs/*.crt") == keys
        lab.follow(set_up, slice(2, None))
        lab.follow("configuration.md#Restart the nodes")
        lab.follow("examples.md#On a secure cluster")
        for _ in range(2):
            for section in ("Create and use a store", "Back up and restore a store", "Suspend a store", "Delete a store"):
                lab.follow(f"stores.md#{section}")
            lab.reader.run("cairn store delete shop --force")


for slow in (test_from_the_package_to_a_restore, test_production_cluster, test_maintenance_and_recovery,
             test_examples_on_the_secure_cluster, test_archive_instead_of_the_package,
             test_membership_twice_on_a_restored_cluster, test_a_learner_stays_one_in_two_restores,
             test_recovery_twice_on_a_restored_cluster, test_maintenance_twice_on_a_restored_cluster,
             test_installation_and_stores_twice_on_a_restored_cluster):
    slow.deadline_seconds = 240
