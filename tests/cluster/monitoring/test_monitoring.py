"""deploy/monitoring: a real Prometheus scrapes a secure cluster with these files, and the dashboard's queries return data."""
import json
import math
import os
import re
import shutil
import subprocess
import urllib.error
import urllib.parse
import urllib.request

import cluster as harness
import documented_metrics
from client import wait_until
from secure_cluster import Secure
from program import needs

HERE = os.path.dirname(os.path.abspath(__file__))
FILES = os.path.join(harness.ROOT, "deploy", "monitoring")
MANUAL = os.path.dirname(documented_metrics.PAGE)
PAGES = ("metrics.md", "troubleshooting.md", "logs.md")
RULES_TESTS = [os.path.join(HERE, name) for name in (
    "test_monitoring.yml", "test_upgrade_alert.yml", "test_problem_alerts.yml", "test_false_alarms.yml")]


def read(*path):
    with open(os.path.join(*path), encoding="utf-8") as file:
        return file.read()


def dashboard_queries():
    return [target["expr"] for panel in json.loads(read(FILES, "dashboard.json"))["panels"] for target in panel["targets"]]


def test_metrics_and_alerts_are_documented():
    known = documented_metrics.expected_types()
    known.update({f"{name}_bucket": None for name, kind in known.items() if kind == "histogram"})
    for text in (read(FILES, "rules.yml"), "\n".join(dashboard_queries()), *(read(MANUAL, page) for page in PAGES)):
        used = set(re.findall(r"(?<![\w:])cairn_\w+", text))
        assert used and used <= known.keys(), used - known.keys()
    alerts = re.findall(r"- alert: (\w+)", read(FILES, "rules.yml"))
    assert alerts == re.findall(r"^\| `(Cairn\w+)` \|", read(MANUAL, "alerts.md"), re.MULTILINE)
    assert alerts == list(dict.fromkeys(re.findall(r'alertname="(\w+)"', "".join(map(read, RULES_TESTS)))))


def test_alerts():
    needs("promtool")
    ended = subprocess.run(["promtool", "test", "rules", *RULES_TESTS], capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr


class Prometheus:
    """Runs with the committed files, but scrapes these nodes, and every second."""

    def __init__(self, secure):
        directory = os.path.join(secure.directory, "prometheus")
        shutil.copytree(FILES, directory)
        shutil.copy(os.path.join(secure.certs, "ca.crt"), directory)
        with open(os.path.join(directory, "prometheus.token"), "w", encoding="ascii") as file:
            file.write(secure.cairn("token", "create", "prometheus", "--read", "prometheus/"))
        text = read(FILES, "prometheus.yml").replace("15s", "1s")
        for node in secure.cluster.nodes:
            text = text.replace(f"10.0.0.{node.id}:8080", f"{node.host}:{node.http_port}")
        config = os.path.join(directory, "prometheus.yml")
        with open(config, "w", encoding="utf-8") as file:
            file.write(text)
        self.address = f"127.0.0.1:{harness.free_port()}"
        self.log = os.path.join(directory, "log")
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(
                ["prometheus", f"--config.file={config}", f"--web.listen-address={self.address}",
                 f"--storage.tsdb.path={directory}/data"], stdout=log, stderr=log, preexec_fn=harness.die_with_parent)

    def query(self, expression):
        """The samples, as pairs of labels and value."""
        assert self.process.poll() is None, read(self.log)
        url = f"http://{self.address}/api/v1/query?" + urllib.parse.urlencode({"query": expression})
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=10) as answer:
                found = json.load(answer)["data"]["result"]
        except urllib.error.HTTPError as error:
            assert error.code == 503, f"{expression}: {error.read().decode()}"  # 503: it is starting
            raise
        return [(sample["metric"], float(sample["value"][1])) for sample in found]

    def stop(self):
        self.process.kill()
        self.process.wait()


def test_prometheus_and_dashboard(make_cluster, directory, name):
    needs("prometheus")
    secure = Secure(make_cluster(3, start=False), directory)
    prometheus = Prometheus(secure)
    try:
        secure.cairn("get", f"{name}/missing", status=3)  # for the panel of errors
        waiting = [query.replace("$job", "cairn").replace("$__rate_interval", "10s") for query in dashboard_queries()]

        def has_data(query):
            return any(not math.isnan(value) for _, value in prometheus.query(query))

        def all_have_data():
            secure.cairn("set", name, "x")
            secure.cairn("get", name)
            waiting[:] = [query for query in waiting if not has_data(query)]
            return not waiting

        try:
            wait_until(all_have_data, 20 * harness.slowness, "every query of the dashboard returns data")
        except AssertionError as error:
            raise AssertionError(f"{error}; without data: {waiting}") from error
        wait_until(lambda: prometheus.query('sum(up{job="cairn"})') == [({}, 3.0)], 10 * harness.slowness, "3 nodes are up")
        secure.cluster.node(3).kill()
        wait_until(lambda: {labels["alertname"] for labels, _ in prometheus.query("ALERTS")}
                   >= {"CairnNodeDown", "CairnMemberUnreachable"}, 20 * harness.slowness, "alerts for the lost node")
    finally:
        prometheus.stop()
