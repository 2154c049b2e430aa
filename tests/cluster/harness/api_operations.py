"""The operations of openapi.json, and a valid request for each, for tests that cover every route."""
import json

import contract


def document(node):
    answer = node.client().request("GET", "/openapi.json")
    assert answer.status == 200
    return json.loads(answer.body)


def operations(described):
    for path, methods in described["paths"].items():
        for method, operation in methods.items():
            parameters = contract.expanded(operation.get("parameters", []), described)
            yield path, method.upper(), {**operation, "parameters": parameters}


def requests(cluster, name):
    """Of each operation what it is asked here: body and headers of one that is right, and the end of its path."""
    leader = cluster.leader()
    member = {"id": leader.id, "raft": leader.raft_address}
    as_json = {"Content-Type": "application/json"}
    leader.client().put(f"flags/{name}", "true")
    index = leader.client().put(f"undone/{name}", "x").json["index"]

    leader.client().put(f"reverted/{name}", "x")
    leader.client().put(f"moved/{name}/a", "x")
    leader.client().put(f"moved/{name}/lock", "x", ttl="1h")  # it stays, so the folder can be renamed again

    def plan(**members):
        return json.dumps(members).encode(), as_json, ""

    return {
        "undo": plan(indexes=[index]), "revert": plan(name=f"reverted/{name}", to=index),
        "copy": plan(**{"from": f"flags/{name}", "to": f"copied/{name}"}),
        "rename": plan(**{"from": f"moved/{name}/", "to": f"renamed/{name}/"}),
        "sync": plan(prefix=f"synced/{name}/", values={"a": "1"}),
        "evaluateFlag": (b"{}", as_json, name), "evaluateFlags": (b"{}", as_json, ""),
        "putValue": (b'{"value":"x"}', as_json, name), "putBytes": (b"x", {}, name),
        "patchValue": (b'{"ttl":"1h"}', as_json, name),
        "transact": (b'{"operations":[{"delete":{"name":"nothing"}}]}', as_json, ""),
        "deleteValues": (None, {}, "?prefix=nothing"),
        "postValue": (b'{"set":{"value":"eA=="}}', as_json, name),
        "transferLeadership": (json.dumps({"id": leader.id}).encode(), as_json, ""),
        "addMember": (json.dumps(member).encode(), as_json, ""), "removeMember": (None, {}, "99"),
        # Refused with 409: the first token must be permanent.
        "createToken": (b'{"name":"x","grants":[{"access":"admin"}],"ttl":"1s"}', as_json, ""),
        "forget": (b'{"before":0}', as_json, ""), "getHistoryPart": (None, {}, "?after=0"),
        "confirmBackups": (b'{"ages_ms":{}}', as_json, ""),
        "updateToken": (b'{"ttl":"1h"}', as_json, "0123456789abcdef"),
        "revokeToken": (None, {}, "0123456789abcdef"), "authenticate": (b'{"name":"x","password":"y"}', as_json, ""),
        "createStore": (b'{"name":"default"}', as_json, ""), "updateStore": (b'{"max_bytes":1000}', as_json, "default"),
        "getStore": (None, {}, "default"),
        "deleteStore": (None, {}, "default"), "uploadPiece": (b"x", {}, "0123456789abcdef?offset=1"),
    }


def examples(cluster, name):
    """Yields the operation, its method, a target, and a valid body or None."""
    right = requests(cluster, name)
    for path, method, operation in operations(document(cluster.leader())):
        body, _, end = right.get(operation["operationId"], (None, {}, "app.js" if "{file}" in path else name))
        yield operation, method, path.partition("{")[0] + (end if "{" in path or end.startswith("?") else ""), body
