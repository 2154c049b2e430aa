"""The command line with outside identities: JWTs, GitHub Actions, and `cairn login`."""
import contextlib
import functools
import http.client
import http.server
import json
import pathlib
import re
import subprocess
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator
from typing import Any

import cluster as harness
import leaks
from client import bearer
from cluster_backups import cairn, environment_of
from identities import create
from issuers import AUDIENCE, RealProvider, StandInIssuer, write_issuers
from long_commands import replace, started
from stores import eventually


def run(cluster: Any, *words: str, status: int | None = 0, **variables: str) -> "subprocess.CompletedProcess[str]":
    """Runs a command that has only the credentials in its arguments."""
    result = subprocess.run([harness.binary, *words], env={**environment_of(cluster), "CAIRN_TOKEN": "", **variables},
                            stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
                            timeout=30 * harness.slowness)
    assert status in (None, result.returncode), result
    leaks.checked(result)
    return result


def cluster_with(make_cluster: Any, directory: str, claim: str, **issuers: Any) -> Any:
    """The identities of the first issuer that have the claim may write app/."""
    cluster = make_cluster(1, ["--issuers", write_issuers(directory, **issuers)]).require_tokens()
    created = cairn(cluster, "token", "create", "bound", "--issuer", next(iter(issuers)), "--claim", claim, "--write=app/")
    assert re.fullmatch(r"created token [0-9a-f]{16}\n", created.stdout), created
    return cluster


def test_a_retry_keeps_the_token_of_a_write_that_may_be_applied(make_cluster: Any, directory: str) -> None:
    cluster = make_cluster(1).require_tokens()
    node, path = cluster.nodes[0], pathlib.Path(directory, "token")
    first, second = (create(node.client(), name, "write ")["token"] for name in ("first", "second"))
    replace(path, first)
    lost: list[int] = []
    # Tokens share a key, unless one has used it for another request. Then each gets a key of its own.
    cairn(cluster, "set", "other", "x", "--idempotency-key=taken")

    class LosesTheResponse(http.server.BaseHTTPRequestHandler):
        def do_PATCH(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port)) as connection:
                connection.request("PATCH", self.path, body, dict(self.headers))
                lost.append(connection.getresponse().status)
            replace(path, second)

    with http.server.HTTPServer(("127.0.0.1", 0), LosesTheResponse) as proxy:
        threading.Thread(target=proxy.handle_request, daemon=True).start()
        added = run(cluster, "add", "count", "1", "--idempotency-key=taken", "--token-file", str(path),
                    f"--endpoint=127.0.0.1:{proxy.server_port},{node.host}:{node.http_port}")
    assert lost in ([200], [201]) and added.stdout == "1\n", (lost, added)


def test_commands_take_a_jwt(make_cluster: Any, directory: str) -> None:
    with StandInIssuer() as issuer:
        cluster = cluster_with(make_cluster, directory, "team=a=b", ci=issuer.settings())
        path = pathlib.Path(directory, "jwt")
        assert 'for ci with team="a=b"' in cairn(cluster, "token", "list").stdout
        jwt = leaks.mark(issuer.sign({"team": "a=b", "padding": "x" * 10_000}))
        replace(path, jwt, 0o644)
        run(cluster, "set", "app/a", "mine", CAIRN_TOKEN=jwt)
        cairn(cluster, "set", "app/b", "later")
        shown = run(cluster, "whoami", f"--token-file={path}").stdout
        assert re.search(r"identity +ci:job, .*expires", shown), shown
        run(cluster, "undo", "--last", CAIRN_TOKEN_FILE=str(path))
        cairn(cluster, "get", "app/a", status=3)
        cairn(cluster, "get", "app/b")
        too_long = issuer.sign({"padding": "x" * 12_000})
        assert "limit is 15000" in run(cluster, "whoami", status=2, CAIRN_TOKEN=too_long).stderr
        assert "only one" in run(cluster, "whoami", status=2, CAIRN_TOKEN=jwt, CAIRN_TOKEN_FILE=str(path)).stderr
        assert "token itself" in run(cluster, "whoami", "--token-file", jwt, status=2).stderr
        replace(path, cluster.token, 0o644)
        assert "chmod 600" in run(cluster, "whoami", f"--token-file={path}", status=2).stderr
        for words in (("--issuer=ci",), ("--claim=a=b",), ("--issuer=ci", "--claim=a"),
                      ("--issuer=ci", "--claim=a=b", "--claim=a=c")):
            cairn(cluster, "token", "create", "wrong", "--read=", *words, status=2)


def test_a_node_refuses_a_jwt_as_its_admin_token(directory: str) -> None:
    path = pathlib.Path(directory, "jwt")
    for mode, text in ((0o644, "chmod 600"), (0o600, "32 to 255")):
        replace(path, f"eyJ{'a' * 300}.b.c", mode)
        result = subprocess.run(
            [harness.binary, "serve", f"--data-dir={directory}/data", f"--http=127.0.0.1:{harness.free_port()}",
             f"--raft=127.0.0.1:{harness.free_port()}", f"--admin-token-file={path}"],
            env=harness.clean_environment(), capture_output=True, text=True, check=False, timeout=30 * harness.slowness)
        assert result.returncode == 2 and text in result.stderr, result


class ActionsHandler(http.server.BaseHTTPRequestHandler):
    """Gives out JWTs of four seconds, as the runner of GitHub Actions does for longer."""

    def __init__(self, issuer: StandInIssuer, *arguments: Any) -> None:
        self.issuer = issuer
        super().__init__(*arguments)

    def do_GET(self) -> None:
        target = f"/jwt?api-version=2.0&audience={AUDIENCE}"
        is_right = self.path == target and self.headers["Authorization"] == "Bearer runner"
        self.send_response(200 if is_right else 403)
        self.end_headers()
        self.wfile.write(json.dumps({"value": leaks.mark(self.issuer.sign({"repository_id": "456"}, ttl=4))}).encode())

    def log_message(self, *_: Any) -> None:
        pass


@contextlib.contextmanager
def actions_variables(issuer: StandInIssuer) -> Iterator[dict[str, str]]:
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(ActionsHandler, issuer)) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield {"ACTIONS_ID_TOKEN_REQUEST_URL": f"http://127.0.0.1:{server.server_port}/jwt?api-version=2.0",
                   "ACTIONS_ID_TOKEN_REQUEST_TOKEN": "runner"}
        finally:
            server.shutdown()


def test_github_audience_renews_the_jwt_of_a_job(make_cluster: Any, directory: str) -> None:
    with StandInIssuer() as issuer, actions_variables(issuer) as job:
        cluster = cluster_with(make_cluster, directory, "repository_id=456", github=issuer.settings())
        client, option, log = cluster.nodes[0].client(), f"--github-audience={AUDIENCE}", pathlib.Path(directory, "log")
        client.put("app/a", "first")
        words = ("lock", "app/lock", option, "--", harness.binary, "watch", "app/a")
        with started(cluster, log, *words, **job) as (_, wait_for):
            wait_for("first")
            # This JWT is newer than that of the watch.
            later = bearer(issuer.sign({"repository_id": "456"}, ttl=4))
            eventually(lambda: client.request("GET", "/v1/whoami", headers=later).status == 401, "the first JWT expires")
            client.put("app/a", "second")
            wait_for("second")
        assert "github:job" in run(cluster, "whoami", CAIRN_GITHUB_AUDIENCE=AUDIENCE, **job).stdout
        assert "status 403" in run(cluster, "whoami", "--github-audience=other", status=1, **job).stderr
        assert "id-token: write" in run(cluster, "whoami", option, status=2, ACTIONS_ID_TOKEN_REQUEST_URL="").stderr


def log_in(cluster: Any, provider: RealProvider, home: pathlib.Path, *words: str, email: str = "ana@example.com",
           pastes: bool = False) -> tuple[int, str]:
    """Returns the exit status and the output. Without `pastes`, the command opens a browser that notes the address."""
    browser, opened, log = home / "browser", home / "opened", home / "login.log"
    browser.write_text(f'#!/bin/sh\nprintf %s "$1" > {opened}.new && mv {opened}.new {opened}\n')
    browser.chmod(0o700)
    opened.unlink(missing_ok=True)
    with started(cluster, log, "login", f"--port={harness.free_port()}", *words, *(["--no-browser"] if pastes else []),
                 XDG_CONFIG_HOME=str(home), BROWSER=str(browser)) as (process, wait_for):
        wait_for("paste")
        url = re.findall(r"sign in at (\S+)", log.read_text())[0]
        address = provider.sign_in(url, email)
        stale = address.replace("state=", "state=x")
        if pastes:
            process.communicate(f"{stale}\n{address}\r\n".encode(), 30 * harness.slowness)
            assert "not from this sign-in" in log.read_text() and not opened.exists()
        else:
            eventually(lambda: opened.exists() and opened.read_text() == url, "the browser opens")
            visit = urllib.request.build_opener(urllib.request.ProxyHandler({})).open
            with contextlib.suppress(urllib.error.HTTPError), visit(stale):
                raise AssertionError("the command took a wrong state")
            visit(address).close()
        return process.wait(30 * harness.slowness), log.read_text()


def test_login_and_logout_with_a_real_provider(make_cluster: Any, directory: str) -> None:
    with RealProvider() as provider:
        cluster = cluster_with(make_cluster, directory, "groups=ops", company=provider.settings())
        home = pathlib.Path(directory)
        ana = functools.partial(run, cluster, XDG_CONFIG_HOME=directory)
        own = f"127.0.0.1:{cluster.nodes[0].http_port}"
        eventually(lambda: b"authorization_endpoint" in cluster.nodes[0].client().request("GET", "/v1/issuers").body,
                   "the node knows the issuer")
        assert "choose one of company" in ana("login", "other", status=2).stderr
        assert "--port" in ana("login", "--no-browser", f"--port={cluster.nodes[0].http_port}", status=1).stderr
        for email, text in (("nobody@example.com", "access_denied"), ("bob@example.com", "can't sign in")):
            status, output = log_in(cluster, provider, home, email=email)
            assert status == 1 and text in output, output
        status, output = log_in(cluster, provider, home)
        assert status == 0 and "signed in as company:ana@example.com" in output, output
        assert [path.stat().st_mode & 0o777 for path in (home / "cairn/logins").iterdir()] == [0o600]
        ana("lock", "app/lock", "--", harness.binary, "set", "app/a", "mine")
        cairn(cluster, "set", "app/b", "later")
        ana("undo", "--last")
        cairn(cluster, "get", "app/a", status=3)
        assert re.search(r"company:ana@example.com .*signed in", cairn(cluster, "token", "list").stdout)
        # The same node under another name gets no token.
        other = own.replace("127.0.0.1", "localhost")
        for endpoints in (other, f"{own},{other}"):
            assert "Set the token" in ana("get", "app/b", "--endpoint", endpoints, status=1).stderr
        assert "company:" not in ana("whoami", CAIRN_TOKEN=cluster.token).stdout
        cairn(cluster, "token", "revoke", "company:ana@example.com")
        assert "run cairn login" in ana("get", "app/b", status=1).stderr

        ana("context", "add", "work", "--endpoint", own)
        status, output = log_in(cluster, provider, home, "company", "--context=work", pastes=True)
        assert status == 0, output
        assert re.search(r"identity +company:ana@example.com", ana("whoami", "--context=work").stdout)
        assert ana("logout").stdout == "signed out\n" and not list((home / "cairn/logins").iterdir())
        assert "company:" not in cairn(cluster, "token", "list").stdout
        ana("logout", status=3)
