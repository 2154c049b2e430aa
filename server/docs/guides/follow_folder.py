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


def watch(node: str, prefix: str, tls: ssl.SSLContext) -> Iterator[dict[str, bytes]]:
    """Yields all values of the folder after each message, until this node ends the stream."""
    query = urllib.parse.urlencode({"name": prefix, "prefix": "true", "heartbeat": "1s"})
    request = urllib.request.Request(f"{node}/v1/watch/?{query}")
    if token := os.environ.get("CAIRN_TOKEN", "").strip():
        request.add_header("Authorization", f"Bearer {token}")
    if store := os.environ.get("CAIRN_STORE"):
        request.add_header("Cairn-Store", store)
    values: dict[str, bytes] = {}
    is_complete = False
    with urllib.request.urlopen(request, timeout=3, context=tls) as stream:  # three missed heartbeats
        while (line := stream.readline()).endswith(b"\n"):  # a failing node can stop in the middle of a line
            message = json.loads(line)
            if message["type"] == "gap":
                values, is_complete = {}, False
            elif message["type"] == "synced":
                is_complete = True
            elif message["type"] == "value":
                name = message.get("name") or os.fsdecode(base64.b64decode(message["name_base64"]))
                if "value_base64" in message:
                    values[name] = base64.b64decode(message["value_base64"])
                elif message["value"] is None:
                    values.pop(name, None)
                else:
                    values[name] = message["value"].encode()
            if is_complete:
                yield dict(values)


def follow(prefix: str) -> Iterator[dict[str, bytes]]:
    """Yields all values of the folder at the start and whenever they change. Tries the nodes in turn, forever."""
    tls = ssl.create_default_context(cafile=os.environ.get("CAIRN_CA"))
    previous = None
    for node in itertools.cycle(os.environ["CAIRN_ENDPOINT"].split(",")):
        try:
            for values in watch(node if "://" in node else f"http://{node}", prefix, tls):
                if values != previous:
                    previous = values
                    yield dict(values)
        except (OSError, http.client.HTTPException) as error:
            if isinstance(error, urllib.error.HTTPError) and error.code < 500 and error.code not in (408, 429):
                # Every node would reject this request, for example because of its token.
                raise RuntimeError(error.read().decode(errors="replace")) from error
            logging.warning("%s failed, trying the next node: %s", node, error)
        time.sleep(0.5)
