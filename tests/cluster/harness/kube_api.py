"""The addresses of the lab's Kubernetes cluster, and a client for its API server."""
import http.client
import json
import pathlib
import ssl

ADDRESS, PORT = "10.0.0.254", 6443  # the lab's bridge, which also serves DNS
SERVICE_RANGE = "10.96.0.0/24"


class Api:
    """`home` is the directory of the control plane. Use it only in the lab's network."""

    def __init__(self, home):
        self.token = pathlib.Path(home, "token").read_text(encoding="ascii")
        trust = ssl.create_default_context(cafile=f"{home}/apiserver.crt")
        self.connection = http.client.HTTPSConnection(ADDRESS, PORT, context=trust, timeout=60)

    def request(self, method, path, body=None, tolerated=()):
        """Paths without a leading slash are in the core group."""
        kind = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        self.connection.request(method, path if path.startswith("/") else f"/api/v1/{path}", body and json.dumps(body),
                                {"Authorization": f"Bearer {self.token}", "Content-Type": kind})
        response = self.connection.getresponse()
        content = response.read()
        assert response.status < 300 or response.status in tolerated, (method, path, content)
        return json.loads(content)

    def list(self, path):
        """Maps the namespace and name of each object to the object."""
        return {(item["metadata"].get("namespace"), item["metadata"]["name"]): item
                for item in self.request("GET", path)["items"]}
