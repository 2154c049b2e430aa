"""Lists of the values that expire, are leases or have one, and what details say about leases."""
import contextlib
import time
import urllib.parse

import bulk
import cluster as harness
from client import Client, parse_time


def listed(client: Client, query: str) -> list:
    """The values of all pages."""
    values, after = [], ""
    while True:
        answer = client.request("GET", f"/v1/values?{query}{after}")
        assert answer.status == 200 and "index" not in answer.json, answer
        values += answer.json["values"]
        if "next" not in answer.json:
            return values
        after = f"&after={urllib.parse.quote(answer.json['next'])}"


def check_selections(client: Client) -> None:
    def names(query: str) -> list:
        return [value["name"] for value in listed(client, f"limit=2&{query}")]

    assert names("prefix=a/&only=expiring") == ["a/both", "a/lock", "a/session"]
    assert names("prefix=a/&only=leases") == ["a/permanent", "a/session"]
    assert names("prefix=a/&only=tied") == ["a/both", "a/part", "a/service"]
    assert names("prefix=a/&only=leases,expiring") == ["a/both", "a/lock", "a/permanent", "a/session"]
    assert names("prefix=a/&only=expiring,leases,tied&search=HOST") == ["a/lock", "a/service"]
    assert names("lease=a/session") == ["a/both", "a/service", "b/secret"]
    assert names("lease=a/session&prefix=b/") == ["b/secret"]
    assert names("lease=a/session&search=host") == ["a/service"]
    assert names("lease=a/lock") == names("lease=a/missing") == []
    for more in ("", "&keys_only=true"):
        counts = [value.get("tied") for value in listed(client, f"prefix=a/&only=expiring,leases&details=true{more}")]
        assert counts == [None, None, 1, 3], counts


def check_details(client: Client) -> None:
    before = time.time()
    answer = client.get("a/session", "?details=true")
    assert answer.json["tied"] == 3 and "tied" not in client.get("a/session").json, answer
    assert before - 2 < parse_time(answer.headers["Cairn-Now"]) < time.time() + 2, answer.headers
    assert "Cairn-Now" in client.request("GET", "/v1/values?details=true&limit=1").headers
    assert client.request("GET", "/v1/raw/a/session?details=true").headers["Cairn-Tied"] == "3"
    tag = client.get("a/permanent").headers["ETag"]
    assert client.get("a/permanent", "?details=true", {"If-None-Match": tag}).json["tied"] == 1
    for query in ("only=", "only=locks", "only=tied,", "lease=", "only=tied&lease=a", "only=tied&delimiter=/",
                  "lease=a&at_index=1", f"lease={'a' * 4097}"):
        assert client.request("GET", f"/v1/values?{query}").status == 400, query


def check_rights(node, client: Client) -> None:
    def create(sender: Client, grant: dict) -> Client:
        answer = sender.request("POST", "/v1/tokens", {"name": grant["access"], "grants": [grant]})
        assert answer.status == 201, answer
        return Client(node.http_port, token=answer.json["token"])

    with contextlib.closing(create(client, {"access": "admin"})) as admin, \
            contextlib.closing(create(admin, {"access": "read", "prefix": "a/"})) as reader:
        for query in ("lease=a/session", "lease=a/session&prefix=b/", "only=tied"):
            assert reader.request("GET", f"/v1/values?{query}").status == 403, query
        assert [value["name"] for value in listed(reader, "lease=a/session&prefix=a/")] == ["a/both", "a/service"]
        assert reader.get("a/session", "?details=true").json["tied"] == 3


def test_lists_of_leases(make_cluster) -> None:
    node = make_cluster(size=1).nodes[0]
    client = node.client()
    for name, value, fields in (
            ("a/plain", "host", {}), ("a/lock", "host pid 7", {"ttl": "1h"}), ("a/session", "", {"ttl": "1h"}),
            ("a/permanent", "", {}), ("a/part", "", {"lease": "a/permanent"}),
            ("a/service", "host:80", {"lease": "a/session"}), ("a/both", "", {"lease": "a/session", "ttl": "1h"}),
            ("b/secret", "", {"lease": "a/session"})):
        assert client.put(name, value, **fields).status == 201
    check_selections(client)
    # With so many, the node goes through all names instead of collecting the few.
    for first in range(0, 2600, 100):
        puts = [{"put": {"name": f"many/{i}", "value": "", "ttl": "1h"}} for i in range(first, first + 100)]
        assert client.request("POST", "/v1/txn", {"operations": puts}).status == 200
    check_selections(client)
    check_details(client)
    check_rights(node, client)


@harness.long
def test_few_locks_among_many_values_take_one_page(make_cluster) -> None:
    node = make_cluster(size=1).nodes[0]
    client = node.client()
    bulk.write(node, (f"permanent/{i}" for i in range(25000)))
    assert client.put("z/lock", "", ttl="1h").status == 201
    page = client.request("GET", "/v1/values?only=expiring").json
    assert [value["name"] for value in page["values"]] == ["z/lock"] and "next" not in page, page

    bulk.write(node, (f"z/more/{i}" for i in range(3000)), time.monotonic() + 3600)
    page = client.request("GET", "/v1/values?only=expiring").json
    assert page["values"] == [] and "next" in page, page
    assert len(listed(client, "only=expiring&limit=1000")) == 3001
