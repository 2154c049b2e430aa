"""Requests in valid but unusual encodings of protobuf."""
import contextlib
import pathlib

import etcd
import greedy
from etcd_grpc import Grpc
from wire_format import field


def test_unknown_fields_stay_out_of_the_log(make_cluster):
    node = make_cluster(1, etcd=True).nodes[0]
    request = field(1, b"a known field") + field(15, b"an unknown field")
    with contextlib.closing(Grpc(node.etcd_port)) as client:
        client.request("/etcdserverpb.KV/Put", request)
        client.request("/etcdserverpb.KV/Txn", field(2, field(2, request)))
        client.request("/etcdserverpb.KV/DeleteRange", request)
    node.kill()
    log = b"".join(path.read_bytes() for path in pathlib.Path(node.data_dir, "wal").iterdir())
    assert b"a known field" in log and b"an unknown field" not in log


def test_the_replaced_cases_of_an_operation_take_no_memory(make_cluster):
    greedy.skip_with_sanitizer()
    node = make_cluster(1, etcd=True).nodes[0]
    replaced = field(1, b"") + field(4, b"")
    before_bytes = greedy.peak_bytes(node)
    with contextlib.closing(Grpc(node.etcd_port)) as client:
        client.request("/etcdserverpb.KV/Txn", field(2, replaced * 99_000 + field(2, field(1, b"k"))))
        try:
            client.request("/etcdserverpb.KV/Txn", field(2, replaced * 390_000 + field(2, field(1, b"k"))))
        except etcd.Error as error:
            assert "request is too large" in str(error), error
        else:
            raise AssertionError("a request beyond the limit for fields is accepted")
    assert greedy.peak_bytes(node) - before_bytes < 30 * greedy.MIB
