"""The shell of "On a secure cluster" in examples.md, for a node with TLS and tokens on this machine."""
import contextlib
import os
import pathlib
import signal
import subprocess

import cluster as harness
import manual
import stores
from python_programs import PYTHONPATH, urls

# A shell, a URL and a JSON string each give some of these characters a meaning.
AWKWARD_NAME = "my \"photo\" 's ../50%20 * a&b+c?#\\n$x.jpg"


class SecureShell:
    def __init__(self, make_cluster, directory):
        self.directory = os.path.join(directory, "my cluster")
        os.mkdir(self.directory)
        self.secure = stores.Certified(make_cluster, self.directory, 1, [])
        self.client = self.secure.admin()
        settings = f"ENDPOINTS={urls(self.secure.cluster.nodes, 'https')}\nCA=$PWD/certs/ca.crt\n"
        pathlib.Path(self.directory, "cluster.env").write_text(settings, "ascii")
        self.setup = manual.runnable("examples.md#On a secure cluster")[0].text
        self.environment = harness.clean_environment(
            PYTHONPATH=PYTHONPATH, no_proxy="*", PATH=os.path.dirname(harness.binary) + os.pathsep + os.environ["PATH"])

    @contextlib.contextmanager
    def started(self, script):
        with subprocess.Popen(harness.dying_with_parent(["bash", "-c", self.setup + script]), env=self.environment,
                              cwd=self.directory, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, errors="replace", start_new_session=True) as process:
            try:
                yield process
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)

    def run(self, script, seconds=10):
        """Returns what the script has printed. The script must succeed."""
        with self.started(script) as process:
            output, _ = process.communicate(timeout=seconds * harness.slowness)
        assert process.returncode == 0, f"{script}\n{output}"
        return output

    def names(self, prefix=""):
        listed = stores.expect(self.client.request("GET", f"/v1/values?limit=1000&prefix={prefix}"), 200)
        return [value.get("name") for value in listed.json["values"]]
