"""What undo, revert, copy and rename share: pages, planned_at, retries and limits."""
import cluster as harness
from audit_log import AuditLog
from plans import (OPERATIONS_MAX, carry_out, changes_at, contents, listed, numbered, outline, preview, preview_pages, ready,
                   send, write)
from stores import expect


def each_route(client, name: str, count: int = 3):
    """Yields each route with members that change `count` values in the folder that it also yields."""
    for route in ("undo", "revert", "copy", "rename"):
        p = f"{name}/{route}/"
        good = write(client, numbered(p + "a/", count, "good") | numbered(p + "b/", count, "good"))
        bad = write(client, numbered(p + "b/", count, "bad"))
        copy = {"source": p + "a/", "to": p + "b/", "overwrite": True}
        yield route, {"undo": {"indexes": [bad]}, "revert": {"prefix": p + "b/", "to": good}}.get(route, copy), p + "b/"


def test_wrong_members(cluster, name):
    client = ready(cluster)
    for route, members, folder in each_route(client, name):
        for wrong in ({"dry_run": "yes"}, {"names": "a"}, {"names": [1]}, {"names_base64": ["!"]}, {"planned_at": "x"},
                      {"planned_at": -1}, {"comment": "x" * 501}, {"skip_conflicts": 1}, {"limit": 5}, {"after": "a"},
                      {"dry_run": True, "limit": 0}, {"dry_run": True, "limit": 1001}):
            expect(send(client, route, **members, **wrong), 400)
        expect(send(client, route, color="red", **members), 400, "unknown_member")
        expect(client.request("POST", f"/v1/{route}?comment=x", {}), 400, "unknown_parameter")
        for body in (b"", b"[]", b"{", b"null"):
            expect(client.request("POST", f"/v1/{route}", body, {"Content-Type": "application/json"}), 400)
        expect(client.request("POST", f"/v1/{route}", b"", {"Content-Type": "application/x-protobuf"}), 415)
        expect(client.request("GET", f"/v1/{route}"), 405)
        assert set(contents(client, folder).values()) == {"bad"}


def test_pages_are_of_one_moment(cluster, name):
    client = ready(cluster)
    for route, members, folder in each_route(client, name, 25):
        whole, pages = preview(client, route, **members), preview_pages(client, route, limit=10, **members)
        first = next(pages)
        write(client, {folder + "00020": "later", folder + "00021": None, folder + "00022x": "new"})
        pages = [first, *pages]
        assert [change for page in pages for change in page["changes"]] == whole["changes"], route
        assert len(pages) == 3 and {page["index"] for page in pages} == {first["index"]}


def test_a_page_of_large_values_ends_early(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, numbered(p + "a/", 10, "x" * 500_000))
    pages = list(preview_pages(client, "copy", source=p + "a/", to=p + "b/"))
    assert len(pages) > 1 and sum(len(page["changes"]) for page in pages) == 10


def test_a_plan_applies_only_while_its_names_are_unchanged(cluster, name):
    client = ready(cluster)
    for route, members, folder in each_route(client, name):
        planned_at = preview(client, route, **members)["index"]
        write(client, {folder + "00001": "bad"})
        refused = send(client, route, planned_at=planned_at, skip_conflicts=True, **members)
        problem = expect(refused, 412, "condition_failed").json
        assert [each["name"] for each in problem["failed"]] == [folder + "00001"] and problem["outcome"] == "not_applied"
        assert set(contents(client, folder).values()) == {"bad"}
        assert preview(client, route, planned_at=planned_at, **members)["index"] == planned_at
        client.put(folder + "lock", "", ttl="1m", create=True)
        planned_at = preview(client, route, **members)["index"]
        client.delete(folder + "lock")
        write(client, {f"{name}/elsewhere": route, folder + "new": "stays"})
        carry_out(client, route, planned_at=planned_at, skip_conflicts=True, **members)
        assert contents(client, folder).items() >= {"00000": "good", "00002": "good", "new": "stays"}.items()
        expect(send(client, route, planned_at=planned_at + 10**6, **members), 400)


def test_a_plan_also_depends_on_what_it_only_reads(cluster, name):
    client, p = ready(cluster), f"{name}/"
    route = {"source": p + "a/", "to": p + "b/"}
    write(client, {p + "a/new": "1", p + "a/equal": "1", p + "b/equal": "1"})
    for changes in ([{p + "a/new": "2"}], [{p + "b/new": "1"}, {p + "b/new": None}], [{p + "b/equal": "2"}]):
        planned_at = preview(client, "copy", **route)["index"]
        for change in changes:
            write(client, change)
        expect(send(client, "copy", planned_at=planned_at, **route), 412)
    assert "new" not in contents(client, p + "b/")


def test_a_value_that_became_a_lease_is_not_deleted(cluster, name):
    client = ready(cluster)
    created = write(client, {name: ""})
    planned_at = preview(client, "undo", indexes=[created])["index"]
    client.put(f"{name}/tied", "", lease=name)
    assert send(client, "undo", indexes=[created], planned_at=planned_at).status in (200, 412)
    assert set(contents(client, name)) == {"", "/tied"}


def test_racing_renames_lose_no_value(cluster, name):
    client, p = ready(cluster), f"{name}/"
    for round_number in range(5):
        folder = f"{p}{round_number}/"
        write(client, numbered(folder + "a/", 200, "x"))
        racers = [harness.in_background(lambda n=node: send(n.client(60), "rename", source=folder + "a/",
                                                            to=f"{folder}{n.id}/"))
                  for node in cluster.nodes]
        winner, *losers = sorted(finish().status for finish in racers)
        assert winner == 200 and set(losers) <= {404, 412} and len(contents(client, folder)) == 200


@harness.store_variant
def test_a_retry_gets_the_first_response(cluster, name):
    client = ready(cluster)
    for route, members, folder in each_route(client, name):
        key = {"Idempotency-Key": f"{name}-{route}"}
        client.put(folder + "lock", "", ttl="4m")
        write(client, {folder + "00002": "good"})
        first = expect(send(client, route, key, comment="once", **members), 200)
        assert "Idempotency-Replayed" not in first.headers and first.json["skipped"]
        write(client, {folder + "00000": "later"})
        for node in cluster.nodes:
            again = expect(send(node.client(), route, key, comment="once", **members), 200)
            assert (again.json, again.headers["Idempotency-Replayed"]) == (first.json, "true"), route
        expect(send(client, route, key, comment="other", **members), 422)
        assert contents(client, folder)["00000"] == "later"


def test_a_retry_of_a_plan_without_changes_is_planned_again(cluster, name):
    client, key = ready(cluster), {"Idempotency-Key": name}
    write(client, {f"{name}/a": "1", f"{name}/b": "1"})
    route = {"source": f"{name}/a", "to": f"{name}/b", "overwrite": True}
    assert "index" not in expect(send(client, "copy", key, **route), 200).json
    write(client, {f"{name}/b": "2"})
    assert "Idempotency-Replayed" not in expect(send(client, "copy", key, **route), 200).headers
    assert contents(client, f"{name}/b") == {"": "1"}


def test_retries_that_overlap_are_applied_once(cluster, name):
    client, key = ready(cluster), {"Idempotency-Key": name}
    write(client, numbered(f"{name}/a/", 500, "x"))
    route = {"source": f"{name}/a/", "to": f"{name}/b/"}
    racers = [harness.in_background(lambda n=node: send(n.client(60), "rename", key, **route)) for node in cluster.nodes * 2]
    responses = [expect(finish(), 200).json for finish in racers]
    assert all(response == responses[0] for response in responses) and len(responses[0]["changes"]) == 1000


def test_the_largest_plan(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, numbered(p + "a/", OPERATIONS_MAX, "x"))
    copied = carry_out(client, "copy", source=p + "a/", to=p + "b/")
    assert len(copied["changes"]) == len(changes_at(client, copied["index"])) == OPERATIONS_MAX
    problem = expect(send(client, "rename", source=p + "a/", to=p + "c/"), 409, "too_many_changes").json
    assert "cairn rename" in problem["detail"] and problem["outcome"] == "not_applied"
    changed = write(client, numbered(p + "b/", OPERATIONS_MAX, "y"))
    assert len(expect(send(client, "undo", indexes=[copied["index"]]), 409, "conflicting_changes").json["conflicts"]) == 1000
    assert len(carry_out(client, "undo", indexes=[changed])["changes"]) == OPERATIONS_MAX
    write(client, {p + "a/more": "x", p + "b/more": "x"})
    assert "cairn copy" in expect(send(client, "copy", source=p + "a/", to=p + "c/"), 409, "too_many_changes").json["detail"]
    done = carry_out(client, "copy", source=p + "a/", to=p + "b/")
    assert (len(done["skipped"]), done["unchanged"], done["truncated"]) == (OPERATIONS_MAX, OPERATIONS_MAX + 1, True)
    assert contents(client, p + "c/") == {}


def test_a_plan_that_times_out_is_whole_or_absent(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, numbered(p + "a/", 5000, "x"))
    response = client.request("POST", "/v1/copy?timeout=1ms", {"from": p + "a/", "to": p + "b/"})
    outcome = "applied" if response.status == 200 else expect(response, 504).json["outcome"]
    count = len(listed(client, p + "b/", f"&at={write(client, {p + 'later': ''})}"))
    assert count in {"applied": [5000], "not_applied": [0], "unknown": [0, 5000]}[outcome]


def test_a_plan_that_exceeds_a_body(cluster, name):
    client, p = ready(cluster), f"{name}/"
    start = write(client, {p + "start": ""})
    for part in "xy":
        last = write(client, numbered(f"{p}a/{part}", 5, "x" * 1_000_000))
    expect(send(client, "copy", source=p + "a/", to=p + "b/"), 409, "too_many_changes")
    assert len(preview(client, "copy", source=p + "a/", to=p + "b/")["changes"]) == 10
    assert len(carry_out(client, "revert", prefix=p, to=start)["changes"]) == 10, "deletions are small"
    assert "cairn revert" in expect(send(client, "revert", prefix=p, to=last), 409, "too_many_changes").json["detail"]


def test_a_full_store_and_the_audit_log(make_cluster):
    cluster = make_cluster(1, ["--max-data-bytes", "5000"], start=False)
    audit = AuditLog(cluster.nodes[0])
    client = ready(cluster.start())
    write(client, numbered("a/", 20, "x"))
    expect(send(client, "copy", source="a/", to="b/"), 507, "store_full")
    assert set(outline(preview(client, "rename", source="a/", to="c/")).values()) == {"created", "deleted"}
    index = carry_out(client, "rename", source="a/", to="c/", comment="tidy up")["index"]
    (line,) = (line for line in audit.lines("/v1/rename") if line.get("index") == index and "comment" in line)
    written = {(each["type"], each["name"]) for each in line["operations"] if each["type"] in ("put", "delete")}
    assert written == {(kind, f"{folder}/{number:05}") for kind, folder in (("put", "c"), ("delete", "a"))
                       for number in range(20)}
    assert line["comment"] == "tidy up"


def test_a_retry_after_a_restart_and_a_forget(make_cluster):
    cluster, key = make_cluster(1), {"Idempotency-Key": "once"}
    (node,), client = cluster.nodes, ready(cluster)
    write(client, {"secret": "x"})
    first = expect(send(client, "rename", key, source="secret", to="other"), 200).json
    node.take_snapshot()
    node.kill()
    node.start()
    cluster.wait_ready()
    client = ready(cluster)
    assert expect(send(client, "rename", key, source="secret", to="other"), 200).json == first
    expect(client.request("POST", "/v1/cluster/forget", {"before": write(client, {"other": None})}), 200)
    again = expect(send(client, "rename", key, source="secret", to="other"), 200).json
    assert (again["index"], again["truncated"]) == (first["index"], True)
