#!/usr/bin/python3
"""Tests the dashboard and the JavaScript client against real clusters, in a real browser; ends with a line "N passed, N failed".

  run.py --binary CAIRN --work DIR [--tier TIER] [--long] [--filter PATTERN] [--slowness F] [--require-tools] [--screenshots DIR]

Chromium, from PATH or $CHROMIUM, is driven by playwright-core (scenarios.mjs), whose package is installed in the --work directory. The
scenarios ask this program over a pipe for clusters, and to kill, stop and start nodes. The page's sources go through
TypeScript's check as well. A scenario() is regular, unlike a quickScenario() or longScenario(). With --screenshots one picture of each
view is written instead.
"""
import argparse
import contextlib
import json
import multiprocessing
import os
import runpy
import shutil
import signal
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.dirname(os.path.dirname(HERE))
CLIENT = os.path.join(TOP, "server", "client", "javascript")
DASHBOARD = os.path.join(TOP, "server", "dashboard")
sys.path[:0] = [os.path.dirname(HERE), os.path.join(os.path.dirname(HERE), "cluster", "harness")]
import cluster as clusters  # noqa: E402
import cpu_time  # noqa: E402
import issuers  # noqa: E402
import npm_packages  # noqa: E402
import path_proxy  # noqa: E402
import tiers  # noqa: E402
import tmpfs  # noqa: E402
from relay import Relay  # noqa: E402
from results import Results  # noqa: E402
from secure_cluster import Secure  # noqa: E402
from watchdog import Watchdog, end_with_parent, limited  # noqa: E402

LIMIT_SECONDS = 300  # for a scenario or a type check; harness.mjs gives up earlier if it can


def bundled(program):
    """Where the build has put the page's sources together with its packages."""
    return os.path.join(os.path.dirname(program), "dashboard", "work")


def check_types(program, what, arguments_for):
    """TypeScript's own check of sources. Whether it found nothing. Node.js runs arguments_for(compiler)."""
    compiler = os.path.join(bundled(program), "node_modules", "typescript", "bin", "tsc")
    if not os.path.exists(compiler):
        print("FAIL browser: the program was built without the dashboard")
        return False
    command = limited(LIMIT_SECONDS * clusters.slowness, "node", *arguments_for(compiler))
    checked = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                             check=False)
    print(checked.stdout + f"{'PASS' if checked.returncode == 0 else 'FAIL'} browser: the types of the {what}", flush=True)
    return checked.returncode == 0


def check_dashboard_types(program, work):
    """Of the sources as they are now."""
    project = os.path.join(work, "dashboard")
    shutil.rmtree(project, ignore_errors=True)
    shutil.copytree(os.path.join(DASHBOARD, "src"), os.path.join(project, "src"))
    shutil.copytree(os.path.join(CLIENT, "src"), os.path.join(project, "client"))
    shutil.copy(os.path.join(DASHBOARD, "tsconfig.json"), project)
    os.symlink(os.path.join(bundled(program), "node_modules"), os.path.join(project, "node_modules"))
    return check_types(program, "dashboard", lambda compiler: [compiler, "-p", project, "--skipLibCheck", "--noEmit"])


def install_client(program, work):
    """The client's package as npm would install it. Whether its types are right."""
    package = os.path.join(work, "node_modules", "cairn-client")
    shutil.rmtree(package, ignore_errors=True)
    os.makedirs(package)
    shutil.copy(os.path.join(CLIENT, "package.json"), package)
    build = [os.path.join(CLIENT, "build.mjs"), os.path.join(package, "dist")]
    return check_types(program, "client", lambda compiler: [*build, compiler])


class Nodes:
    """Does what the scenarios ask for; one cluster at a time, and at most one neighbor beside it."""

    def __init__(self):
        self.cluster = None
        self.relay = None
        self.helpers = contextlib.ExitStack()

    def start_provider(self) -> dict[str, object]:
        """Starts the issuer `company`. The result has the nodes' options for it and for an access log."""
        provider = self.helpers.enter_context(issuers.RealProvider(["http://127.0.0.1/", "http://127.0.0.1/cairn/"]))
        directory = self.helpers.enter_context(tempfile.TemporaryDirectory())
        log = os.path.join(directory, "access.log")
        options = ["--issuers", issuers.write_issuers(directory, company=provider.settings()), "--access-log", log]
        return {"url": provider.url, "access_log": log, "options": options}

    def obey(self, request):
        verb = request["do"]
        if verb == "secure_cluster":
            self.end()
            self.cluster = clusters.Cluster(3)
            secure = Secure(self.cluster, self.cluster.directory)
            bases = {node.id: f"https://{node.host}:{node.http_port}" for node in self.cluster.nodes}
            return {"bases": bases, "token": secure.token, "ca": os.path.join(secure.certs, "ca.crt")}
        if verb == "cluster":
            self.end()
            provider = self.start_provider() if request.get("provider") else {}
            options = [*request.get("options", ()), *provider.get("options", ())]
            self.cluster = clusters.Cluster(request.get("nodes", 3), options, request.get("etcd", False))
            if request.get("relay"):
                self.relay = self.helpers.enter_context(Relay(self.cluster))
            self.cluster.start()
            if request.get("tokens"):
                self.cluster.require_tokens()
            self.cluster.wait_for_transactions()  # and the history of values
            bases = {node.id: f"http://127.0.0.1:{node.http_port}" for node in self.cluster.nodes}
            etcd_bases = [f"http://{node.etcd_address}" for node in self.cluster.nodes if request.get("etcd")]
            return {"bases": bases, "token": self.cluster.token, "etcd_bases": etcd_bases, "provider": provider}
        if verb == "neighbor":
            neighbor = clusters.Cluster(1, request["options"])
            self.helpers.callback(neighbor.stop)
            neighbor.start().require_tokens()
            return {"base": f"http://127.0.0.1:{neighbor.nodes[0].http_port}", "token": neighbor.token}
        if verb == "proxy":
            return {"origin": path_proxy.NGINX and self.helpers.enter_context(path_proxy.serving(request["paths"]))}
        if verb == "check":
            found = self.cluster.problems() if self.cluster else []
            assert not found, "\n".join(found)
            return {}
        if verb == "expect":
            node = clusters.Node(self.cluster, len(self.cluster.nodes) + 1)
            node.joins = self.cluster.nodes[0]
            self.cluster.nodes.append(node)
            return {"raft": node.raft_address, "base": f"http://127.0.0.1:{node.http_port}"}
        if verb == "change_port":
            port = self.cluster.node(request["node"]).http_port = clusters.free_port()
            return {"base": f"http://127.0.0.1:{port}"}
        if verb == "cut":
            for other in self.cluster.nodes:
                self.relay.part(request["node"], other.id)
            return {}
        if verb == "heal":
            self.relay.heal()
            return {}
        assert verb in ("kill", "start", "pause", "resume", "wait_end", "wipe"), verb
        node = self.cluster.node(request["node"])
        if verb == "wipe":
            shutil.rmtree(node.data_dir)
        else:
            getattr(node, verb)(*request.get("options", ()))
        return {}

    def end(self):
        self.helpers.close()
        if self.cluster is not None:
            ended, self.cluster = self.cluster, None
            ended.stop()


PARTS = 3  # of the scenarios, beside each other: most of their time they wait


def play_in_parts(options):
    """Returns the Results of all parts, each of which runs in a process of its own."""
    parts = 1 if options.screenshots else PARTS
    seconds = LIMIT_SECONDS * options.slowness * (10 if options.screenshots else 1)
    watchdogs = [Watchdog("browser", seconds) for _ in range(parts)]

    def watch(part):
        end_with_parent(signal.SIGTERM)
        watchdogs[part].run_tests(lambda: play(options, part, parts, watchdogs[part]))

    forking = multiprocessing.get_context("fork")
    processes = [forking.Process(target=watch, args=(part,), daemon=True) for part in range(parts)]
    for process in processes:
        process.start()
    for process, watchdog in zip(processes, watchdogs):
        process.join()
        if process.exitcode != 0:
            print(f"FAIL browser: a watchdog {watchdog.describe(process.exitcode)}", flush=True)
            watchdog.end(Results(failed=1))
    return sum((watchdog.results for watchdog in watchdogs), Results())


def play(options, part, parts, watchdog):
    """Runs a part of the scenarios, with a cluster of its own."""
    environment = dict(os.environ, FILTER=options.filter, SLOWNESS=str(options.slowness),
                       LONG="true" if options.long else "", TIERS=",".join(tiers.selected(options)), CAIRN=clusters.binary,
                       PART=str(part), PARTS=str(parts), SKIP=str(watchdog.begun), DASHBOARD=bundled(clusters.binary),
                       REPOSITORY=clusters.ROOT, CHROMIUM=options.browser, REQUIRE_TOOLS="true" if options.require_tools else "",
                       SCREENSHOTS=os.path.abspath(options.screenshots) if options.screenshots else "")
    nodes, meter = Nodes(), cpu_time.Meter()
    script = subprocess.Popen(["node", "scenarios.mjs"], cwd=options.work, env=environment, text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        for line in script.stdout:
            if line.startswith("{"):
                print(json.dumps(answer_to(json.loads(line), nodes, watchdog)), file=script.stdin, flush=True)
                continue
            if line.startswith("PASS "):
                line = line.removesuffix(")\n") + f", {meter.lap()})\n"
            print(line, end="", flush=True)
            if line.startswith(("PASS ", "FAIL ", "SKIP ")):
                watchdog.end(Results.of(line[:4]))
    finally:
        nodes.end()
    assert script.wait() == 0, f"the scenarios ended with status {script.returncode}"


def answer_to(request, nodes, watchdog):
    if request["do"] == "begin":
        watchdog.begin(f"browser: {request['name']}")
        watchdog.allow(watchdog.seconds)
        return {}
    try:
        return nodes.obey(request)
    except Exception as error:  # the scenario is told, and fails
        return {"error": f"{type(error).__name__}: {error}"}


def find_browser():
    """The path of the browser, or "" if there is none."""
    command = ["bash", "-c", 'root=$0; source "$root/deploy/dependencies.sh"; find_browser', TOP]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout.strip()


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--binary", required=True)
    parser.add_argument("--work", required=True)
    tiers.add_options(parser)
    parser.add_argument("--slowness", type=float, default=1.0)
    parser.add_argument("--screenshots", default="")
    parser.add_argument("--require-tools", action="store_true", help="fail a test whose tool is missing")
    options = parser.parse_args()
    options.browser = find_browser()
    if options.screenshots and not options.browser:
        sys.exit("--screenshots needs Chromium; put it in PATH, or set CHROMIUM")
    if problem := runpy.run_path(os.path.join(DASHBOARD, "bundle"))["node_problem"]():
        verdict = "FAIL" if options.require_tools else "SKIP"
        print(f"{verdict} browser: the dashboard and the JavaScript client: {problem}")
        print(Results.of(verdict))
        return 1
    clusters.binary = os.path.abspath(options.binary)
    clusters.slowness = options.slowness
    clusters.is_long_run = options.long
    npm_packages.install(HERE, options.work)
    # The scenarios need the client in any case.
    types = [install_client(clusters.binary, options.work)]
    passed = 0
    if not options.screenshots and options.filter in "the types" and tiers.REGULAR in tiers.selected(options):
        types.append(check_dashboard_types(clusters.binary, options.work))
        passed = types.count(True)
    with tmpfs.for_clusters():
        results = Results(passed, types.count(False)) + play_in_parts(options)
    print(results)
    return 0 if results.good else 1


if __name__ == "__main__":
    sys.exit(main())
