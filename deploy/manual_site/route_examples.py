"""A curl command for each route. The names in them are those of the manual's other examples."""
import re
from typing import Any

from .links import ManualError

# By operationId. An operation that requires a body or a query must be listed.
BODIES = {
    "putValue": '{"value":"hello"}', "patchValue": '{"ttl":"1h"}', "postValue": '{"set":{"value":"aGk="}}',
    "putBytes": "hello", "uploadPiece": "@shop.backup",
    "evaluateFlag": '{"context":{"targetingKey":"user-1"}}', "evaluateFlags": '{"context":{"targetingKey":"user-1"}}',
    "transact": '{"operations":[{"put":{"name":"app/pool","value":"20"}}]}',
    "undo": """{"indexes":['$index']}""", "revert": """{"prefix":"app/","to":'$index'}""",
    "copy": '{"from":"app/","to":"staging/"}', "rename": '{"from":"staging/","to":"test/"}',
    "sync": '{"prefix":"shop/","values":{"db/pool":20}}',
    "confirmBackups": '{"ages_ms":{}}', "forget": """{"before":'$index'}""", "transferLeadership": '{"id":2}',
    "addMember": '{"id":4,"raft":"node-4.example:7080"}', "createToken": '{"name":"ops","grants":[{"access":"admin"}]}',
    "updateToken": '{"grants":[{"prefix":"app/","access":"read"}]}',
    "createStore": '{"name":"shop"}', "updateStore": '{"max_bytes":10000000}',
    "authenticate": """{"name":"alice","password":"'"$password"'"}"""}
QUERIES = {"listValues": "prefix=app/", "deleteValues": "prefix=old/", "watchPrefix": "prefix=app/",
           "prefixEvents": "prefix=app/", "getHistoryPart": "after=$index", "uploadPiece": "offset=0"}
# By the part of the path before the parameter.
PATH_PARAMETERS = {"flags": "new-checkout", "members": "4", "tokens": "$id", "uploads": "$id", "certificates": "billing",
                   "stores": "shop", "dashboard": "icon.svg"}
OPTIONS = {"watch": "-N", "watchPrefix": "-N", "events": "-N", "prefixEvents": "-N", "getBackup": "-o cairn.backup",
           "getHistoryPart": "-o history.part"}
WEBSOCKET_ONLY = ("stream",)


def command_of(method: str, path: str, operation: dict[str, Any], needs_input: bool) -> str | None:
    """`needs_input`: it requires a body or a query. Returns None for a route that curl can't use."""
    name = operation["operationId"]
    if needs_input and name not in BODIES | QUERIES:
        raise ManualError(f"add an example of {name} to deploy/manual_site/route_examples.py")
    if name in WEBSOCKET_ONLY:
        return None
    target = re.sub(r"(\w+)/\{\w+\}", lambda found: f"{found[1]}/{PATH_PARAMETERS.get(found[1], 'app/color')}", path)
    body = BODIES.get(name)
    words = ["curl", OPTIONS.get(name), f"-X {method}" if method != ("POST" if body else "GET") else None,
             body and f"{'-d' if body.startswith('{') else '--data-binary'} '{body}'",
             f'"$BASE{target}?{QUERIES[name]}"' if name in QUERIES else f"$BASE{target}"]
    return " ".join(filter(None, words))
