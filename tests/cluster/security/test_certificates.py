"""Certificates that are wrong, at a reload and at the start, and what log and metric say about their expiry."""
import http.client
import os
import pathlib
import re
import signal
import ssl
import subprocess
import time

import cluster as harness
from certificates import DAY, Certificate
from client import wait_until
from program import content, run


class TlsNode:
    """A node whose files for clients ("tls") and members ("peer") can be replaced."""

    def __init__(self, node):
        self.node = node
        self.files = {option: pathlib.Path(f"{node.data_dir}.{option}")
                      for option in ("tls-cert", "tls-key", "peer-cert", "peer-key", "peer-ca")}

    def put(self, kind, chain, key=None, cas=()):
        self.files[f"{kind}-cert"].write_text("".join(certificate.text for certificate in chain))
        self.files[f"{kind}-key"].write_text((key or chain[0]).key)
        self.files[f"{kind}-key"].chmod(0o600)
        if kind == "peer":
            self.files["peer-ca"].write_text("".join(ca.text for ca in cas))

    def put_both(self, chain, key=None, cas=()):
        for kind in ("tls", "peer"):
            self.put(kind, chain, key, cas)

    def start(self):
        self.node.start(*(f"--{option}={path}" for option, path in self.files.items()))

    def wait_ready(self):
        wait_until(lambda: self.get("/readyz")[0] == 200, 15 * harness.slowness, "it is ready")

    def get(self, path):
        """Status, body, and the node's certificate, whatever it is."""
        trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        trust.check_hostname, trust.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection(self.node.host, self.node.http_port, timeout=15, context=trust)
        try:
            connection.request("GET", path)
            shown = ssl.DER_cert_to_PEM_cert(connection.sock.getpeercert(binary_form=True))
            answer = connection.getresponse()
            return answer.status, answer.read().decode(), shown
        finally:
            connection.close()

    def expiry(self):
        return float(re.search(r"^cairn_certificate_expiry_timestamp_seconds (\S+)", self.get("/metrics")[1], re.M)[1])

    def verdicts(self, kind):
        return re.findall(f"--{kind}-cert: ((?:reloaded|keeping).*)", self.node.log_tail(10000))

    def reload(self):
        """What the log says for clients, and for members."""
        # Twice: the first new line can be from a reload that the node began without being told, with older files.
        for _ in range(2):
            before = {kind: len(self.verdicts(kind)) for kind in ("tls", "peer")}
            self.node.process.send_signal(signal.SIGHUP)
            wait_until(lambda: all(len(self.verdicts(kind)) > count for kind, count in before.items()),
                       10 * harness.slowness, "it has read both")
        return [self.verdicts(kind)[-1] for kind in before]


def alone(make_cluster, chain, cas):
    tls = TlsNode(make_cluster(1, start=False).nodes[0])
    tls.put_both(chain, cas=cas)
    tls.start()
    tls.wait_ready()
    return tls


def test_a_reload_keeps_the_valid_certificate(make_cluster, directory):
    def leaf(name, issuer, host="127.0.0.1", **options):
        return Certificate(directory, name, issuer, host, **options)

    past, future = {"begins": -2 * DAY, "ends": -DAY}, {"begins": DAY}
    ca, old_ca = Certificate(directory, "ca", ends=200 * DAY), Certificate(directory, "old-ca", **past)
    old_middle, new_middle = (Certificate(directory, n, ca, **o) for n, o in (("old-middle", past), ("new-middle", future)))
    good, renewed = leaf("good", ca), leaf("renewed", ca, ends=150 * DAY)
    tls = alone(make_cluster, [good], [ca])
    for files, reason in (
            ({"chain": [leaf("expired", ca, **past)]}, '"CN=expired" in .* expired at'),
            ({"chain": [leaf("early", ca, **future)]}, '"CN=early" in .* isn\'t valid yet'),
            ({"chain": [leaf("a", old_middle), old_middle]}, '"CN=old-middle" in .* expired at'),
            ({"chain": [leaf("b", new_middle), new_middle]}, '"CN=new-middle" in .* isn\'t valid yet'),
            ({"chain": [leaf("c", old_ca), old_ca], "cas": [old_ca, ca]}, '"CN=old-ca" in .* expired at'),
            ({"chain": [renewed], "key": good}, "isn't the key"),
            ({"chain": [leaf("d", ca, usage="clientAuth")]}, "key usage"),
            ({"chain": [leaf("e", ca, host="127.0.0.2")]}, "not for 127.0.0.1")):
        tls.put_both(**{"cas": [ca], **files})
        for verdict in tls.reload():
            assert re.match(f"keeping the current certificate: .*{reason}", verdict), (reason, verdict)
        assert tls.get("/livez")[2] == good.text and tls.expiry() == good.expires
    tls.put("tls", [renewed])
    for files, reason in (
            ({"chain": [renewed], "cas": [Certificate(directory, "other-ca")]}, "isn't signed by a CA in"),
            ({"chain": [leaf("f", old_ca)], "cas": [old_ca]}, '"CN=old-ca" in .*peer-ca expired at'),
            ({"chain": [leaf("g", ca, usage="serverAuth")], "cas": [ca]}, "both clients and servers"),
            ({"chain": [renewed], "cas": []}, "no valid certificate")):
        tls.put("peer", **files)
        for_clients, for_members = tls.reload()
        assert for_clients.startswith("reloaded") and re.match(f"keeping .*{reason}", for_members), (reason, for_members)
        assert tls.get("/livez")[2] == renewed.text and tls.expiry() == good.expires
    tls.put("peer", [renewed], cas=[old_ca, ca])  # nobody can depend on a CA that has expired
    assert tls.reload()[1].startswith("reloaded") and tls.expiry() == renewed.expires


def test_log_and_metric_cover_intermediates_and_cas(make_cluster, directory):
    ca = Certificate(directory, "ca", ends=50 * DAY)
    good = Certificate(directory, "good", ca, "127.0.0.1")
    tls = alone(make_cluster, [good], [ca])
    assert tls.expiry() == ca.expires
    for named in ('--tls-cert: the certificate "CN=good"', '--peer-cert: the certificate "CN=good"', 'the CA "CN=ca"'):
        tls.node.wait_for_log(named)
    assert "renew it" not in tls.node.log_tail()
    other = Certificate(directory, "other", ends=40 * DAY)
    tls.put("peer", [good], cas=[ca, other])
    tls.reload()
    assert tls.expiry() == other.expires
    middle = Certificate(directory, "middle", ca, ends=10 * DAY)
    tls.put("tls", [Certificate(directory, "below", middle, "127.0.0.1"), middle])
    tls.reload()
    assert tls.expiry() == middle.expires
    expires = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(middle.expires))
    tls.node.wait_for_log(f'the CA "CN=middle" in {tls.files["tls-cert"]} expires at {expires}; renew it')


def test_a_node_starts_with_an_expired_certificate_and_says_so(make_cluster, directory):
    ca, other = Certificate(directory, "ca"), Certificate(directory, "other")
    tls = alone(make_cluster, [Certificate(directory, "expired", other, "127.0.0.1", -2 * DAY, -DAY)], [ca])
    for text in ("expired at", "isn't signed by a CA in"):
        tls.node.wait_for_log(text)
    assert tls.expiry() < time.time()
    good = Certificate(directory, "good", ca, "127.0.0.1")
    tls.put_both([good], cas=[ca])
    assert all(verdict.startswith("reloaded") for verdict in tls.reload()) and tls.get("/livez")[2] == good.text


def test_a_ca_is_replaced_in_three_steps(make_cluster, directory):
    old_ca, new_ca = Certificate(directory, "old-ca"), Certificate(directory, "new-ca")
    old, new = Certificate(directory, "old", old_ca, "127.0.0.1"), Certificate(directory, "new", new_ca, "127.0.0.1")
    nodes = [TlsNode(node) for node in make_cluster(start=False).nodes]
    for tls in nodes:
        tls.put_both([old], cas=[old_ca])
        tls.start()
    for (certificate, cas), restarted in zip(((old, [old_ca, new_ca]), (new, [old_ca, new_ca]), (new, [new_ca])), nodes):
        for tls in nodes:
            tls.wait_ready()
            tls.put_both([certificate], cas=cas)
            assert all(verdict.startswith("reloaded") for verdict in tls.reload())
        restarted.node.terminate()  # for new connections
        restarted.start()
        restarted.wait_ready()


def test_changed_files_are_read_without_a_signal(make_cluster, directory):
    """As Kubernetes updates a secret: all files are links into a directory, and one link to that is replaced."""
    ca = Certificate(directory, "ca")
    first, second = (Certificate(directory, name, ca, "127.0.0.1") for name in ("first", "second"))
    tls = TlsNode(make_cluster(1, start=False).nodes[0])
    mounted = {option: pathlib.Path(directory, option) for option in tls.files}
    for option, path in mounted.items():
        path.symlink_to(f"..data/{option}")

    def update(version, certificate, key=None):
        os.mkdir(f"{directory}/{version}")
        tls.files = {option: pathlib.Path(directory, version, option) for option in mounted}
        tls.put_both([certificate], key, [ca])
        os.symlink(version, f"{directory}/..new")
        os.rename(f"{directory}/..new", f"{directory}/..data")
        tls.files = mounted

    update("1", first)
    tls.start()
    tls.wait_ready()
    update("2", second, key=first)
    tls.node.wait_for_log("--peer-cert: keeping the current certificate")
    assert tls.get("/livez")[2] == first.text
    update("3", second)
    tls.node.wait_for_log("--peer-cert: reloaded")
    tls.node.wait_for_log("--tls-cert: reloaded")
    assert tls.get("/livez")[2] == second.text
    assert [verdict.split()[0] for verdict in tls.verdicts("tls")] == ["keeping", "reloaded;"]


def test_a_renewal_keeps_the_names_of_each_server(directory):
    def names_in(host):
        shown = subprocess.run(["openssl", "x509", "-noout", "-ext", "subjectAltName", "-in", f"{directory}/{host}.crt"],
                               capture_output=True, text=True, check=True).stdout
        return re.findall(r"(?:DNS|IP Address):([^,\s]+)", shown)

    def changed_by(*hosts, status=0):
        before = content(directory)
        assert run("certs", directory, "--renew", *hosts).returncode == status
        return sorted(os.path.basename(path) for path, digest in content(directory).items() if before.get(path) != digest)

    assert run("certs", directory, "10.0.0.1,cairn.example.com,fd00::1", "node-2").returncode == 0
    names = names_in("10.0.0.1")
    assert changed_by() == ["10.0.0.1.crt", "10.0.0.1.key", "node-2.crt", "node-2.key"]
    assert names_in("10.0.0.1") == names and len(names) == 3
    assert changed_by("node-2,10.0.0.2") == ["node-2.crt", "node-2.key"] and names_in("node-2") == ["node-2", "10.0.0.2"]
    assert changed_by("node-2", "unknown", status=2) == changed_by("ca", status=2) == []
    trust = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    trust.load_cert_chain(f"{directory}/node-2.crt", f"{directory}/node-2.key")
    subprocess.run(["openssl", "verify", "-CAfile", f"{directory}/ca.crt", f"{directory}/node-2.crt"], check=True,
                   stdout=subprocess.DEVNULL)
    assert os.stat(f"{directory}/node-2.key").st_mode & 0o077 == 0
    os.chmod(f"{directory}/node-2.key", 0o640)
    assert changed_by("node-2") and os.stat(f"{directory}/node-2.key").st_mode & 0o777 == 0o640


def test_no_certificate_is_made_with_an_expired_ca(directory):
    Certificate(directory, "ca", begins=-2 * DAY, ends=-DAY)
    made = run("certs", directory, "10.0.0.1")
    assert made.returncode == 2 and "ca.crt has expired" in made.stderr, made
    assert not os.path.exists(os.path.join(directory, "10.0.0.1.crt"))
