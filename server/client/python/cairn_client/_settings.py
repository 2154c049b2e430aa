"""Endpoints and credentials, from arguments or from the variables of the command line."""
import json
import os
import re
import ssl
from collections.abc import Iterable
from pathlib import Path
from urllib.parse import SplitResult, urlsplit

from ._arguments import check_type

File = str | os.PathLike[str]
_LOCAL_NODE = "http://127.0.0.1:8080"


def default_endpoints() -> str:
    """Fails where the command line would use a saved context, because that may be another cluster."""
    endpoints = os.environ.get("CAIRN_ENDPOINT")
    if os.environ.get("CAIRN_CONTEXT"):
        raise ValueError("cairn_client doesn't read contexts; replace CAIRN_CONTEXT with CAIRN_ENDPOINT, or pass endpoints")
    if endpoints:
        return endpoints
    contexts = Path(os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config"), "cairn", "contexts.toml")
    has_context = os.access(contexts, os.R_OK) and re.search(rb"(?m)^\s*current\s*=", contexts.read_bytes())
    parent = json.loads(os.environ.get("CAIRN_PARENT") or "{}")  # set by commands such as `cairn lock`
    if has_context or _LOCAL_NODE not in parent.get("endpoints", [_LOCAL_NODE]):
        raise ValueError("cairn_client doesn't read the command line's context; set CAIRN_ENDPOINT, or pass endpoints")
    return _LOCAL_NODE


def parse_endpoints(endpoints: str | Iterable[str], has_token: bool) -> list[SplitResult]:
    urls = []
    for text in endpoints.split(",") if isinstance(endpoints, str) else endpoints:
        check_type("each endpoint", text, str)
        url = urlsplit(text.strip() if "://" in text else f"http://{text.strip()}")
        is_valid = re.fullmatch(r"https?://([\w.-]+|\[[\w:.%]+\])(:\d+)?/?", url.geturl())
        if not is_valid or ("://" not in text if url.port is None else url.port == 0):
            # The message omits the text, which may contain a secret.
            raise ValueError("each endpoint must be HOST:PORT, http://HOST:PORT or https://HOST:PORT")
        if has_token and "://" not in text and not re.fullmatch(r"localhost|::1|127(\.\d+){3}", url.hostname or ""):
            raise ValueError(f"write https:// before {url.netloc}, or http:// to send the token without encryption")
        urls.append(url)
    if not urls:
        raise ValueError("endpoints must have the address of at least one node")
    return list(dict.fromkeys(urls))


def authorization(token: str) -> dict[str, str]:
    check_type("token", token, str)
    token = token.lstrip("\ufeff").strip()
    if not re.fullmatch("[ -~]*", token):
        raise ValueError("the token has characters that no token can have")
    return {"Authorization": f"Bearer {token}"} if token else {}


def tls_context(ca: File | None, client_cert: File | None, client_key: File | None) -> ssl.SSLContext:
    ca = os.environ.get("CAIRN_CA") if ca is None else ca
    client_cert = os.environ.get("CAIRN_CLIENT_CERT") if client_cert is None else client_cert
    client_key = os.environ.get("CAIRN_CLIENT_KEY") if client_key is None else client_key
    if client_key and not client_cert:
        raise ValueError("client_key needs client_cert, the certificate that it belongs to")
    try:
        context = ssl.create_default_context(cafile=ca or None)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Python 3.13 would reject CAs that the command line accepts
        if client_cert:
            context.load_cert_chain(client_cert, client_key or None, password="")  # never prompts
    except OSError as error:
        raise ValueError(f"can't load the TLS files {ca=}, {client_cert=} or its key: {error}") from None
    return context
