"""What a scheduled backup needs: a token that can do nothing else, and checks of the file."""
import gzip
import json
import pathlib
import time

import cluster as harness
from client import bearer, wait_until
from program import at, refused, run
from recordings import VERSIONS, recorded
from stand_in import StandIn


@harness.store_variant
def test_a_token_for_backups_can_do_nothing_else(make_cluster, directory):
    audit, file = pathlib.Path(directory, "audit"), pathlib.Path(directory, "backup")
    cluster = make_cluster(1, ("--audit-log", str(audit))).require_tokens()
    node = cluster.nodes[0]
    assert node.client().put("secret", "x" * 900_000).status == 201  # several pieces
    admin = {"CAIRN_TOKEN": cluster.token}
    made = json.loads(run("token", "create", "nightly", "--backup", "--json", *at(node), environment=admin).stdout)
    assert made["grants"] == [{"access": "backup"}]
    assert "backup" in run("token", "list", *at(node), environment=admin).stdout
    node.client().request("POST", "/v1/cluster/snapshot")
    node.terminate()
    node.start()
    cluster.wait_ready()

    assert run("backup", file, *at(node), environment={"CAIRN_TOKEN": made["token"]}).returncode == 0
    assert run("verify", file).returncode == 0
    wait_until(lambda: any("/v1/cluster/backup" in line and made["id"] in line for line in audit.read_text().splitlines()),
               10 * harness.slowness, "the backup is audited")
    for method, path, body in (
            ("GET", "/v1/values/secret", None), ("GET", "/v1/raw/secret", None), ("GET", "/v1/values", None),
            ("GET", "/v1/history/secret", None), ("GET", "/v1/usage", None), ("GET", "/v1/watch/secret", None),
            ("GET", "/v1/events/?prefix=true", None), ("PUT", "/v1/values/a", {"value": "b"}),
            ("DELETE", "/v1/values/secret", None), ("POST", "/v1/txn", {"operations": [{"get": {"name": "secret"}}]}),
            ("GET", "/v1/tokens", None), ("POST", "/v1/tokens", {"name": "more", "grants": [{"access": "backup"}]}),
            ("POST", "/v1/cluster/snapshot", None), ("POST", "/v1/cluster/leader", {"id": 1}),
            ("POST", "/v1/cluster/members", {"id": 2, "raft": "127.0.0.1:9"}), ("DELETE", "/v1/cluster/members/1", None)):
        assert node.client().request(method, path, body, headers=bearer(made["token"])).status == 403, (method, path)
    everything, _ = cluster.create_token("write ")
    assert node.client().request("GET", "/v1/cluster/backup", headers=bearer(everything)).status == 403
    for grant in ({"access": "backup", "prefix": "app/"}, {"access": "backup", "max_bytes": 1}):
        assert node.client().request("POST", "/v1/tokens", {"name": "a", "grants": [grant]}).status == 400, grant


def test_verify_checks_a_backup_file(directory):
    for version in VERSIONS:
        assert ": intact, " in run("verify", recorded(version, "backup")).stdout, version
    good = pathlib.Path(recorded(VERSIONS[-1], "backup"))
    report = json.loads(run("verify", good, "--json").stdout)
    values = json.loads(good.with_name("values.json").read_text())
    assert (report["sound"], report["bytes"], report["values"]) == (True, good.stat().st_size, len(values)), report
    whole, path = good.read_bytes(), pathlib.Path(directory, "file")
    middle = len(whole) // 2
    for content in (b"", b'{"status":403}', whole[:-1], whole[:middle] + bytes([whole[middle] ^ 1]) + whole[middle + 1:]):
        path.write_bytes(content)
        result, as_json = run("verify", path), run("verify", path, "--json")
        assert (result.returncode, result.stdout) == (1, "") and str(path) in result.stderr, result
        assert as_json.returncode == 1 and json.loads(as_json.stdout)["sound"] is False, as_json
    for content, cause in ((b"", "is empty"), (gzip.compress(whole), "decompress it"), (b'{"name":"a"}', "has JSON")):
        path.write_bytes(content)
        assert cause in run("verify", path).stderr
        assert cause in run("restore", path, "--data-dir", f"{directory}/data").stderr
    refused(run("verify", f"{directory}/missing"), "no such file")
    refused(run("verify", path, "--data-dir", directory), "only one")


def test_something_else_never_replaces_a_backup(directory):
    file = pathlib.Path(directory, "backup")
    file.write_text("good")
    for header, cause in ((("Content-Type", "text/html"), "not from a Cairn node"),
                          (("Repr-Digest", "crc32c=:AAAAAA==:"), "damaged on its way")):
        with StandIn(lambda request, sent=header: request.answer(200, b"other", headers=[sent])) as server:
            result = run("backup", file, "--endpoint", f"127.0.0.1:{server.port}",
                         "--timeout", f"{int(500 * harness.slowness)}ms")
        assert result.returncode != 0 and cause in result.stderr and file.read_text() == "good", result


@harness.long
def test_a_large_backup_may_take_longer_than_an_attempt(directory):
    def respond(request):
        time.sleep(6 if "backup" in request.path else 0)
        request.answer(200, b"whole")

    with StandIn(respond) as server:
        assert run("backup", f"{directory}/backup", "--endpoint", f"127.0.0.1:{server.port}", timeout=20).returncode == 0
