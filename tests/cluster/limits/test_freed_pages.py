"""A node reuses freed pages while its memory is ample, and returns them at once when it isn't."""
import pathlib
import resource

import cluster as harness
import greedy
from stores import eventually, expect

LISTS = 20


def page_faults(node):
    return int(pathlib.Path(f"/proc/{node.process.pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()[7])


def fresh_share(node):
    """Returns the share of the bytes of some lists that were on fresh pages."""
    client, before = node.client(), page_faults(node)
    size = sum(len(expect(client.request("GET", "/v1/values?prefix=listed/&limit=200"), 200).body) for _ in range(LISTS))
    return (page_faults(node) - before) * resource.getpagesize() / size


def test_freed_pages_are_kept_only_while_memory_is_ample(make_cluster):
    greedy.skip_with_sanitizer()
    node = greedy.start_with_memory(make_cluster(size=1, start=False), 384 * greedy.MIB).nodes[0]
    client = node.client(60)
    for number in range(200):
        expect(client.put(f"listed/{number}", "x" * 5000), 201)
    eventually(lambda: fresh_share(node) < 0.3, "lists reuse their pages")
    for number in range(140):
        expect(client.request("PUT", f"/v1/raw/large/{number}?timeout=30s", b"x" * 1_000_000), 201)
    eventually(lambda: all(fresh_share(node) > 0.8 for _ in range(3)), "lists return their pages")
    expect(client.request("DELETE", "/v1/values?prefix=large/"), 200)
    node.take_snapshot()
    eventually(lambda: fresh_share(node) < 0.3, "lists reuse their pages again")


@harness.nightly("memory")
def test_values_on_reused_pages_return_their_unused_ends_in_a_shortage(make_cluster):
    """The allocator rounds these values up by a quarter, which costs nothing only on fresh pages."""
    greedy.skip_with_sanitizer()
    node = greedy.start_with_memory(make_cluster(size=1, start=False), 512 * greedy.MIB).nodes[0]
    client = node.client(60)

    def put(name, size):
        return client.request("PUT", f"/v1/raw/{name}?timeout=30s", b"x" * size).status

    def resident_bytes():
        pages = pathlib.Path(f"/proc/{node.process.pid}/statm").read_text(encoding="ascii").split()[1]
        return int(pages) * resource.getpagesize()

    assert {put(f"v/{number}", 630 << 10) for number in range(280)} == {201}
    assert {put(f"v/{number}", 512 << 10) for number in range(500)} == {200, 201, 507}
    node.take_snapshot()
    # The program, the log and the past take about 42 MiB. The unused ends would add 15 MiB.
    eventually(lambda: resident_bytes() < greedy.usage(node)["bytes"] + 50 * greedy.MIB, "the values are on fresh pages")
