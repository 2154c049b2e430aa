"""A real nginx that serves nodes below paths, configured as the manual says."""
import contextlib
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile

import cluster as harness
import manual
from client import wait_until

NGINX = shutil.which("nginx") or shutil.which("/usr/sbin/nginx")


@contextlib.contextmanager
def serving(bases_by_path, site=""):
    """Yields the proxy's origin. `site` has the other directives of its server."""
    (block,) = [each for each in manual.blocks("proxy.md") if each.heading == "Serve the dashboard below a path"]
    buffers = re.search(r"(?m)^large_client_header_buffers .*", block.text)[0]  # a server has it only once
    location = block.text.replace(buffers, "")
    locations = "".join(location.replace("/cairn/", path).replace("http://127.0.0.1:8080", base)
                        for path, base in bases_by_path.items())
    port = harness.free_port()
    with tempfile.TemporaryDirectory(prefix="cairn-test-") as directory:
        folders = "".join(f"{kind}_temp_path {directory};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        pathlib.Path(directory, "nginx.conf").write_text(f"""
            daemon off; master_process off; pid {directory}/nginx.pid; events {{}}
            http {{ access_log off; {folders}
                    server {{ listen 127.0.0.1:{port}; {buffers} {site} {locations} }} }}""", encoding="utf-8")
        command = [NGINX, "-e", f"{directory}/error.log", "-c", f"{directory}/nginx.conf"]
        with subprocess.Popen(harness.dying_with_parent(command), stdin=subprocess.DEVNULL) as nginx:
            try:
                wait_until(lambda: socket.create_connection(("127.0.0.1", port)), 20, "nginx listens").close()
                yield f"http://127.0.0.1:{port}"
            finally:
                nginx.terminate()
