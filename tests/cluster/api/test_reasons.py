"""Every error has a reason. test_service_rules.py checks the other transports."""
import json
import re
from pathlib import Path

SERVER = Path(__file__).resolve().parents[3] / "server"


def table_rows():
    """The rows of the node's table, as (status, code, reason)."""
    header = (SERVER / "base/error_table.h").read_text()
    codes = dict(re.findall(r'{Code::(\w+),\s+"(\w+)"', header))
    rows = re.findall(r'{Reason::\w+,\s+"(\w+)",\s+(\d+),\s+Code::(\w+)', header)
    assert len(rows) == header.count("{Reason::") - 1  # all but Reason::none
    return [(int(status), codes[code], reason) for reason, status, code in rows]


def test_the_reference_has_the_rows_of_the_table():
    rows = table_rows()
    document = json.loads((SERVER / "gateway/routes/openapi.json").read_text())
    members = document["components"]["schemas"]["Problem"]["properties"]
    assert members["reason"]["enum"] == list(dict.fromkeys(reason for _, _, reason in rows))
    assert set(members["code"]["enum"]) == {code for _, code, _ in rows}
    lines = re.findall(r"^\| ([\d, ]+) \| `(\w+)` \|(.*?)\|", (SERVER / "docs/errors.md").read_text(), re.MULTILINE)
    documented = {(int(status), code, reason) for statuses, code, reasons in lines
                  for status in statuses.split(",") for reason in re.findall(r"`(\w+)`", reasons)}
    only_http = {(408, "TIMEOUT", "timeout"), (501, "METHOD_NOT_ALLOWED", "method_not_allowed"),
                 (501, "INVALID", "invalid_request")}
    assert documented == {*rows, *only_http}


def test_errors_with_one_code_have_different_reasons(cluster, name):
    cluster.wait_for_transactions()
    client = cluster.nodes[0].client()
    assert client.put(name, "x").status == 201 and client.put(f"{name}/tied", "x", lease=name).status == 201

    def transact(**operation):
        return client.request("POST", "/v1/txn", {"operations": [operation]})

    for reason, response in (
            ("invalid_request", client.get(name, "?timeout=never")),
            ("unknown_parameter", client.get(name, "?color=red")),
            ("unknown_member", client.put(name, "x", color="red")),
            ("unknown_member", transact(put={"name": name, "value": "x", "color": "red"})),
            ("unknown_member", transact(get={"name": name, "color": "red"})),
            ("unknown_member", client.request("POST", "/v1/tokens", {"name": "a", "grants": [], "color": "red"})),
            ("lease_has_lease", client.put(f"{name}/b", "x", lease=f"{name}/tied")),
            ("no_such_value", client.get(f"{name}/none")),
            ("no_such_value", client.delete(f"{name}/none", {"If-Match": '"1"'})),
            ("no_such_path", client.request("GET", "/v1/nothing")),
            ("no_such_member", client.request("DELETE", "/v1/cluster/members/99")),
            ("no_such_lease", client.put(name, "x", lease=f"{name}/none")),
            ("condition_failed", client.put(name, "x", prev_index=1)),
            ("value_exists", client.put(name, "x", create=True)),
            ("method_not_allowed", client.request("DELETE", "/v1/txn")),
            ("unsupported_media_type", client.request("POST", "/v1/txn", "x", {"Content-Type": "text/plain"})),
            ("origin_not_allowed", client.put(name, "x", headers={"Origin": "http://other.example"})),
            ("host_not_allowed", client.get(name, headers={"Host": "other.example"})),
            ("uri_too_long", client.get("n" * 40_000))):
        assert response.json["reason"] == reason, response
    for reason, size in (("value_too_large", (1 << 20) + 1), ("body_too_large", 9 << 20)):
        problem = client.put(name, "x" * size).json
        assert (problem["reason"], problem["max_value_bytes"]) == (reason, 1 << 20), problem
