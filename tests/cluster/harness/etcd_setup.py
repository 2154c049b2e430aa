"""Tokens, keys and requests that several tests of the etcd API need."""
import subprocess

import etcd

DENIED = (etcd.PERMISSION_DENIED, "etcdserver: permission denied")
MIB = 1 << 20


def create_token(node, name, *grants):
    """Grants are pairs of an access and a prefix, or dicts."""
    grants = [grant if isinstance(grant, dict) else {"access": grant[0], "prefix": grant[1]} for grant in grants]
    answer = node.client().request("POST", "/v1/tokens", {"name": name, "grants": grants})
    assert answer.status == 201, answer
    return answer.json["token"]


def secure_node(make_cluster):
    return make_cluster(1, etcd=True).require_tokens().nodes[0]


def lease_name(lease):
    return f".etcd-leases/{lease:016x}"


def puts(keys, **fields):
    return [{"request_put": {"key": key, **fields}} for key in keys]


def put_many(client, keys, **fields):
    for at in range(0, len(keys), 128):
        client.call("Txn", success=puts(keys[at:at + 128], **fields))


def etcdctl(node, *arguments):
    return subprocess.run([etcd.program("etcdctl"), f"--endpoints={node.etcd_address}", "--command-timeout=60s",
                           "--dial-timeout=30s", *arguments], capture_output=True, text=True, check=False, env={})


def begin_json(client, path, body="", **headers):
    return client.begin(path, body.encode(), headers={"content-type": "application/json", **headers})
