"""What is too much for one message of the etcd API: RangeStream, and the old events of a watch."""
import contextlib
import itertools

import cluster as harness
import etcd
import greedy
import metrics
from client import wait_until
from etcd import error_of, prefix
from etcd_grpc import Grpc
from etcd_setup import DENIED, MIB, create_token, put_many, secure_node
from heavy_team import GrpcLoads, JsonLoads

# Without this, gRPC lets its window grow, and takes megabytes before they are asked for.
SMALL_WINDOW = [("grpc.http2.bdp_probe", 0)]


def merged(chunks):
    *earlier, last = chunks
    assert all(list(chunk) == ["kvs"] for chunk in earlier), "only the last chunk has more than keys"
    kvs = [kv for chunk in (*earlier, last) for kv in chunk.get("kvs", ())]
    return {**last, "kvs": kvs} if kvs else last


def test_the_chunks_of_a_range_are_its_response(etcd_cluster, name):
    keys = [f"{name}/{number:04}" for number in range(1100)]
    with etcd.client(etcd_cluster.followers()[0], Grpc) as client:
        put_many(client, keys, value="old")
        past = client.revision()
        client.call("DeleteRange", key=keys[990], range_end=keys[1010])
        client.put(keys[500].ljust(4096, "k"), bytes(MIB))  # a chunk of its own
        for fields in ({}, {"revision": past}, {"revision": -1}, {"keys_only": True}, {"count_only": True, "limit": 1},
                       {"serializable": True, "sort_order": "ASCEND"}, {"key": keys[7], "range_end": ""},
                       {"key": f"{name}/none"}, *({"limit": limit} for limit in (-1, 1, 501, 502, 1080, 1081, 1082)),
                       *({"limit": limit, "revision": past} for limit in (1000, 1001, 1002))):
            request = {**prefix(f"{name}/"), **fields}
            assert merged(client.chunks(**request)) == client.call("Range", **request), fields
        assert [len(chunk["kvs"]) for chunk in client.chunks(**prefix(f"{name}/"))][:2] == [501, 1]
        client.call("DeleteRange", **prefix(f"{name}/"))


def test_a_range_stream_is_read_at_one_revision_as_the_client_takes_it(make_cluster):
    node = secure_node(make_cluster)
    keys = [b"app/%02d" % number for number in range(12)]
    reader_token = create_token(node, "reader", ("read", "app/"))
    with etcd.client(node, Grpc) as client, etcd.client(node, Grpc, token=reader_token, options=SMALL_WINDOW) as reader:
        revision = [client.put(key, bytes(MIB)) for key in keys][-1]
        lasting, overtaken = reader.chunks(**prefix("app/")), reader.chunks(**prefix("app/"))
        first, _ = next(lasting), next(overtaken)
        client.put("app/10a", "new")
        client.put(keys[-2], "changed")
        newest = client.call("DeleteRange", key=keys[-1])["header"]["revision"]
        whole = merged([first, *lasting])
        assert [(kv["key"], len(kv["value"])) for kv in whole["kvs"]] == [(key, MIB) for key in keys]
        assert (whole["header"]["revision"], whole["count"]) == (revision, len(keys))

        client.call("Compact", revision=newest)
        assert error_of(list, overtaken).args == error_of(client.get, "app/", revision=revision).args
        assert error_of(list, reader.chunks(**prefix(""))).args == DENIED


@harness.long
def test_many_range_streams_share_little_memory(make_cluster):
    node = make_cluster(1, etcd=True, options=[f"--max-buffered-bytes={16 * MIB}"]).nodes[0]
    with etcd.client(node, Grpc) as client, contextlib.ExitStack() as readers:
        put_many(client, [str(number) for number in range(600)], value=bytes(5000))
        streams = [readers.enter_context(etcd.client(node, Grpc, options=SMALL_WINDOW)).chunks(**prefix(""))
                   for _ in range(60)]
        begun = [itertools.chain([next(stream)], stream) for stream in streams]
        assert [len(merged(chunks)["kvs"]) for chunks in begun] == [600] * 60


def test_a_large_range_ends_with_its_client(make_cluster):
    node = secure_node(make_cluster)
    team = greedy.Greedy([node], create_token(node, "heavy", ("write", "heavy/")))
    with team.new_small_values():
        team.wait_for_answers(150_000 // 128, 200)  # 30 pages
    clients = 50

    def pages_read():
        return metrics.of(node)["cairn_reads_total"].total()

    def account():
        with contextlib.closing(node.client()) as client:
            return next(each for each in client.request("GET", "/v1/clients").json["clients"] if each["token"] == "heavy")

    pages_for_nobody = {}
    for transport in (GrpcLoads(team), JsonLoads(team)):
        at_start = pages_read()
        with contextlib.ExitStack() as stack:
            channels = [stack.enter_context(contextlib.closing(transport.connect(node, False))) for _ in range(clients)]
            for channel in channels:
                channel.send(transport.call("Range", **prefix("heavy/")))
            wait_until(lambda n=at_start: pages_read() >= n + 2 * clients, 30 * harness.slowness, "the ranges have begun")
        at_disconnect = pages_read()
        wait_until(lambda: account()["memory_bytes"] == 0, 30 * harness.slowness, "the ranges hold no memory")
        pages_for_nobody[transport.name] = pages_read() - at_disconnect
    # A range finishes the page that it has begun, and may begin another before the node sees the disconnect.
    assert max(pages_for_nobody.values()) <= 3 * clients, pages_for_nobody


def test_range_streams_that_are_refused(etcd_cluster):
    with etcd.client(etcd_cluster.nodes[0], Grpc) as client:
        for request in ({}, {"key": "a", "sort_order": 7}, {"key": "a", "revision": 1 << 60}):
            assert error_of(list, client.chunks(**request)).args == error_of(client.call, "Range", **request).args
        for fields in ({"sort_order": "DESCEND"}, {"sort_target": "MOD"}, {"min_mod_revision": 1}):
            assert error_of(list, client.chunks(key="a", **fields)).code == etcd.UNIMPLEMENTED


def old_messages(client, count, **fields):
    """Each is a list of revisions, the revision in its header, and whether it is a fragment."""
    messages = []
    with client.watch(**fields) as watch:
        while sum(len(revisions) for revisions, *_ in messages) < count:
            message = watch.receive()
            revisions = [event["kv"]["mod_revision"] for event in message["events"]]
            messages.append((revisions, message["header"]["revision"], "fragment" in message))
    return messages


def test_old_events_fit_the_default_limit_of_clients_or_are_fragments(etcd_cluster, name):
    with etcd.client(etcd_cluster.nodes[0], Grpc) as client:
        written = [client.put(f"{name}/{number}", bytes(MIB)) for number in range(5)]
        newest = client.call("DeleteRange", **prefix(f"{name}/"))["header"]["revision"]
        request = {**prefix(f"{name}/"), "start_revision": written[0], "filters": ["NODELETE"]}
        assert old_messages(client, 5, **request) == [(written[:3], written[2], False), (written[3:], newest, False)]
        assert old_messages(client, 5, **request, fragment=True) == \
            [([each], newest, each != written[-1]) for each in written]


@harness.long
def test_a_client_that_resumes_after_a_header_skips_no_old_event(etcd_cluster, name):
    with etcd.client(etcd_cluster.nodes[0], Grpc) as client:
        start, count = client.revision() + 1, 10_100
        put_many(client, [f"{name}/{number % 128}" for number in range(count)])
        newest = client.put(name, "")
        messages = old_messages(client, count, **prefix(f"{name}/"), start_revision=start)
    # After a part that is exactly full, the node doesn't know yet that no more events follow.
    assert len(messages) > 1 and messages[-1][1] in (messages[-1][0][-1], newest)
    for (revisions, header, _), (following, *_) in itertools.pairwise(messages):
        assert revisions[-1] <= header < following[0]
