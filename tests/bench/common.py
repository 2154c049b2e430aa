"""What the programs in this folder share."""
import json
import os
import subprocess
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
sys.path.insert(0, os.path.join(ROOT, "tests", "cluster", "harness"))
import cluster as harness  # noqa: E402  pylint: disable=wrong-import-position


def add_options(parser):
    parser.add_argument("--binary", help="the cairn to measure; without it, build/server/cairn is built")
    parser.add_argument("--directory", default=os.path.join(ROOT, "build"), help="where the data directories are made")
    parser.add_argument("--option", action="append", default=[], help="an option for cairn serve, as --option=--x=y")
    parser.add_argument("--no-install", action="store_true", help="don't install missing packages")


def prepare(arguments):
    """Installs wrk and etcd, builds the program unless there is one, and warns when the machine is busy."""
    if not arguments.no_install:
        subprocess.run([os.path.join(ROOT, "deploy", "install-packages"), "bench"], check=True)
    if not arguments.binary:
        subprocess.run([os.path.join(ROOT, "deploy", "build")], check=True)
    harness.varies_threads = False
    harness.binary = os.path.abspath(arguments.binary or os.path.join(ROOT, "build", "server", "cairn"))
    os.makedirs(arguments.directory, exist_ok=True)
    tempfile.tempdir = arguments.directory
    busy = os.getloadavg()[0]
    if busy > 0.5:
        print(f"Something else is running here (load {busy:.1f}): the figures will say little", flush=True)


def run_wrk(row, ports, connections, seconds, keys, value_bytes, headers=""):
    """The result of requests.lua, as many threads as ports."""
    environment = {**os.environ, "BENCH_ROW": row, "BENCH_KEYS": str(keys), "BENCH_VALUE_BYTES": str(value_bytes),
                   "BENCH_PORTS": ",".join(map(str, ports)), "BENCH_HEADERS": headers}
    out = subprocess.run(
        ["wrk", "-t", str(len(ports)), "-c", str(connections), "-d", f"{seconds}s", "--timeout", "10s",
         "-s", os.path.join(HERE, "requests.lua"), f"http://127.0.0.1:{ports[0]}/"],
        env=environment, check=True, capture_output=True, text=True).stdout
    return json.loads([line for line in out.splitlines() if line.startswith("RESULT ")][0][7:])


def time_syncs(goes_on):
    """Overwrites and syncs 4 KiB on the nodes' disk while goes_on(). Returns [(began, ended)]."""
    syncs = []
    with tempfile.TemporaryFile() as file:
        while len(syncs) < 2 or goes_on():
            began = time.monotonic()
            os.pwrite(file.fileno(), b"x" * 4096, 0)
            os.fdatasync(file.fileno())
            syncs.append((began, time.monotonic()))
    return syncs[1:]  # the first one also allocates the block


def children_of(process):
    return subprocess.run(["pgrep", "-P", str(process.pid)], capture_output=True, text=True, check=True).stdout.split()


class Nginx:
    """Answers 200 to everything, with one worker."""

    def __init__(self, directory):
        self.port = harness.free_port()
        path = os.path.join(directory, "nginx")
        os.makedirs(path)
        with open(f"{path}/nginx.conf", "w", encoding="ascii") as file:
            file.write(f"""daemon off; worker_processes 1; pid {path}/pid; error_log {path}/error;
                events {{}}
                http {{ access_log off; keepalive_requests 100000000; client_body_temp_path {path}/body;
                  proxy_temp_path {path}/proxy; fastcgi_temp_path {path}/fcgi; uwsgi_temp_path {path}/uwsgi;
                  scgi_temp_path {path}/scgi;
                  server {{ listen 127.0.0.1:{self.port}; return 200 "{"x" * 64}"; }} }}""")
        # pylint: disable=consider-using-with
        self.process = subprocess.Popen(["nginx", "-c", f"{path}/nginx.conf"], preexec_fn=harness.die_with_parent)

    def ports(self):
        return [self.port]

    def pids(self):
        """Of the worker."""
        return children_of(self.process)

    def stop(self):
        self.process.terminate()
        self.process.wait()
