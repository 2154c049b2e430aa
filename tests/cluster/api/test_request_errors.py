"""A refused request gets its cause, on every transport."""
import http.client
import json

import cluster as harness
from client import WebSocketStream


def test_members_of_the_wrong_type_everywhere(cluster: harness.Cluster, name: str) -> None:
    node = cluster.nodes[0]
    client = node.client()
    stream = WebSocketStream(node.http_port, "/v1/stream")

    def on_socket(message: dict) -> dict:
        stream.socket.send(json.dumps({"id": 1, "name": name, **message}))
        answer = json.loads(stream.socket.recv())
        return answer.get("error", answer)

    ways = (
        lambda put: client.request("PUT", "/v1/values/" + name, put).json,
        lambda put: client.request("POST", "/v1/txn", {"operations": [{"put": {"name": name, **put}}]}).json,
        lambda put: client.post(name, {"set": put}).json,
        lambda put: on_socket({"input": {"set": put}}),
        lambda put: on_socket({"txn": {"operations": [{"put": {"name": name, **put}}]}}))
    for send in ways:
        assert '"ttl" must be a string' in send({"value": "", "ttl": 300})["detail"]
    for send in ways[:2]:
        for text, fault in (("hi there", "it has ' ' at byte 3"), ("aGk", "multiple of 4"), ("aGk=\n", "line break"),
                            ("_-8=", "use + and /"), ("eB==", "last character")):
            detail = send({"value_base64": text})["detail"]
            assert '"value_base64" is not valid base64' in detail and fault in detail, detail
        assert '"lease_base64" is not valid base64' in send({"value": "", "lease_base64": "!"})["detail"]
    for send in ways[2:]:
        assert '"value" must be a string' in send({"value": 42})["detail"]
        assert '"value" is not valid base64' in send({"value": "hi there!"})["detail"]
        assert "number of seconds" in send({"value": "", "ttl": "1h30m500ms"})["detail"]
    stream.close()
    assert "set with PUT" in client.post(name, {"value": "x"}).json["detail"]
    assert client.get(name).status == 404


def test_a_key_that_is_not_base64_on_the_etcd_port(make_cluster) -> None:
    node = make_cluster(size=1, etcd=True).nodes[0]
    connection = http.client.HTTPConnection(node.etcd_address)
    connection.request("POST", "/v3/kv/put", '{"key":"my.key"}')
    message = json.load(connection.getresponse())["message"]
    connection.close()
    assert message.endswith("\"key\" is not valid base64: it has '.' at byte 3."), message
