"""Follows a folder of Cairn over HTTP, with only the standard library. configuration.md shows how to use it."""
import base64
import http.client
import itertools
import json
import logging
import os
import ssl
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from typing import Any


def bytes_of(item: dict[str, Any], field: str) -> bytes:
    return str(item[field]).encode() if field in item else base64.b64decode(item.get(f"{field}_base64", ""))


def read_folder(node: str, prefix: str, known: dict[str, Any],
                tls: ssl.SSLContext) -> tuple[dict[str, Any], dict[str, bytes]]:
    """Waits for a change since `known`. Returns the next `known` and all values, or raises an HTTPError such as 304."""
    token, store = os.environ.get("CAIRN_TOKEN", "").strip(), os.environ.get("CAIRN_STORE")
    headers = ({"Authorization": f"Bearer {token}"} if token else {}) | ({"Cairn-Store": store} if store else {})
    values: dict[str, bytes] = {}
    position: dict[str, Any] = {**known, "wait": "5s"}
    while True:
        url = f"{node}/v1/values?" + urllib.parse.urlencode({"prefix": prefix, "limit": 1000, **position})
        with urllib.request.urlopen(urllib.request.Request(url, headers=headers), timeout=8, context=tls) as response:
            page = json.load(response)
        values |= {os.fsdecode(bytes_of(item, "name")): bytes_of(item, "value") for item in page["values"]}
        if "wait" in position:  # the first page
            known = {"after_index": page["index"]} | ({"cluster": page["cluster"]} if "cluster" in page else {})
        position = {"at_index": known["after_index"], "after": bytes_of(page, "next")}
        if not position["after"]:
            return known, values


def follow(prefix: str) -> Iterator[dict[str, bytes]]:
    """Yields all values of the folder at the start and whenever they change. Tries the nodes in turn, forever."""
    tls = ssl.create_default_context(cafile=os.environ.get("CAIRN_CA"))
    nodes = itertools.cycle(url if "://" in url else f"http://{url}" for url in os.environ["CAIRN_ENDPOINT"].split(","))
    node, known, previous = next(nodes), {"after_index": 0}, None
    while True:
        try:
            known, values = read_folder(node, prefix, known, tls)
        except (OSError, http.client.HTTPException) as error:
            if isinstance(error, urllib.error.HTTPError) and error.code == 304:
                continue
            if isinstance(error, urllib.error.HTTPError) and error.code < 500 and error.code not in (408, 410, 429):
                # Every node would reject this request, for example because of its token.
                raise RuntimeError(error.read().decode(errors="replace")) from error
            logging.warning("%s failed, trying the next node: %s", node, error)
            node, known = next(nodes), {"after_index": 0}  # an older node would reject `cluster`
            time.sleep(0.5)
            continue
        if values != previous:
            previous = values
            yield dict(values)
