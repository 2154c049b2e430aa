"""Endpoints and credentials, from arguments or from the variables of the command line."""
import contextlib
import hashlib
import json
import os
import re
import ssl
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import SplitResult, urlsplit

from ._arguments import bytes_of, check_type
from ._connection import Tls
from ._values import Json, decode_name

Token = str | Callable[[], str | Awaitable[str]]
File = str | os.PathLike[str]
_LOCAL_NODE = "http://127.0.0.1:8080"
_TOKEN_FILE_BYTES_MAX = 16384


@dataclass(repr=False)
class Settings:
    urls: list[SplitResult]
    tls: Tls
    store: str | None
    token: Token
    sign_in: Json | None  # the body of the request
    ignored_variable: str  # has other credentials than the parent's context, which forbids writes


def _parent(endpoints: list[str] | None) -> tuple[Json, dict[str, str]]:
    """Returns the connection of a command such as `cairn lock`, and the variables that it hasn't applied or overruled.

    The rules are those of resolve_connection() in commands/connection_flags.cc; arguments count as options.
    """
    def addresses(texts: list[str]) -> set[object]:
        return {(url.scheme, url.hostname, url.port or (443 if url.scheme == "https" else 80))
                for url in parse_endpoints(texts, False)}

    with contextlib.suppress(ValueError, TypeError, KeyError):
        parent = json.loads(os.environ["CAIRN_PARENT"])
        known = addresses(parent["endpoints"])
        changed = {name: text for name, text in os.environ.items() if name.startswith("CAIRN_")
                   and bytes_of(name, decode_name(parent, name)) != hashlib.sha256(os.fsencode(text)).digest()[:8]}
        is_redirected = changed.get("CAIRN_CONTEXT") or changed.get("CAIRN_ENDPOINT")
        if not is_redirected and (endpoints is None or addresses(endpoints) <= known):
            return parent, changed
    return {}, dict(os.environ)


def _token_of(variables: dict[str, str]) -> Token:
    token, path = variables.get("CAIRN_TOKEN", ""), variables.get("CAIRN_TOKEN_FILE")
    if token and path:
        raise ValueError("set only one of CAIRN_TOKEN and CAIRN_TOKEN_FILE")
    return _TokenFile(path).current if path else token


def resolve(endpoints: str | Iterable[str] | None, token: Token | None, token_file: File | None, user: str | None,
            password: str | None, ca: File | None, cert: File | None, key: File | None, store: str | None) -> Settings:
    for what, given in (("store", store), ("user", user), ("password", password)):
        check_type(what, given, str, type(None))
    if sum(map(bool, (token, token_file, user))) > 1 or (password and not user):
        raise ValueError("pass either token, or token_file, or user and password")
    endpoints = None if endpoints is None else endpoints.split(",") if isinstance(endpoints, str) else list(endpoints)
    (parent, variables), ignored = _parent(endpoints), ""
    store = variables.get("CAIRN_STORE") or parent.get("store") if store is None else store
    ca = variables.get("CAIRN_CA") or decode_name(parent, "ca") if ca is None else ca
    cert = variables.get("CAIRN_CLIENT_CERT") or None if cert is None else cert
    key = variables.get("CAIRN_CLIENT_KEY") if key is None else key
    password = variables.get("CAIRN_PASSWORD") if password is None else password
    if token_file:
        token = _TokenFile(token_file).current
    elif token is None:
        token = "" if user else _token_of(variables)
        if not (token or user or cert):
            ignored = parent.get("ignored", "")
            if path := decode_name(parent, "token_file"):
                token = _TokenFile(path).current
            elif user := parent.get("user"):
                token = variables.get("CAIRN_PARENT_TOKEN", "")
    if user and not (password or token):
        raise ValueError("user needs a password; pass password, or set CAIRN_PASSWORD")
    if cert is None and not key:
        cert, key = decode_name(parent, "certificate"), decode_name(parent, "key")
    has_secret = callable(token) or bool(authorization(token) or user)
    urls = parse_endpoints(parent.get("endpoints") or default_endpoints() if endpoints is None else endpoints, has_secret)
    tls = _TlsFiles(ca, cert, key).context if any(url.scheme == "https" for url in urls) else None
    sign_in = {"name": user, "password": password} if user and not token else None
    return Settings(urls, tls, store or None, token, sign_in, ignored)


def default_endpoints() -> str:
    """Fails where the command line would use a saved context, because that may be another cluster."""
    endpoints = os.environ.get("CAIRN_ENDPOINT")
    if os.environ.get("CAIRN_CONTEXT"):
        raise ValueError("cairn_client doesn't read contexts; replace CAIRN_CONTEXT with CAIRN_ENDPOINT, or pass endpoints")
    if endpoints:
        return endpoints
    contexts = Path(os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config"), "cairn", "contexts.toml")
    has_context = os.access(contexts, os.R_OK) and re.search(rb"(?m)^\s*current\s*=", contexts.read_bytes())
    if has_context:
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


class _TokenFile:
    """Reads the file for each call. While it is missing or empty, as during a copy, the last token counts."""

    def __init__(self, file: File) -> None:
        self._path = Path(file).absolute()
        try:
            self._token = self._read()
        except (OSError, ValueError) as error:
            if re.fullmatch(r"(cairn_|eyJ)[\w.~-]{26,}\s*", str(file)):  # the usual message would repeat the secret
                raise ValueError("the token file needs a path, not the token itself") from None
            reason = error.strerror if isinstance(error, OSError) else error
            raise ValueError(f"can't read the token file {str(file)!r}: {reason}; repair it, or pass token") from None

    def _read(self) -> str:
        with self._path.open("rb") as file:
            data = file.read(_TOKEN_FILE_BYTES_MAX + 1)
        token = data.decode(errors="replace")
        if len(data) > _TOKEN_FILE_BYTES_MAX or not authorization(token):
            raise ValueError("it doesn't contain a token")
        return token

    def current(self) -> str:
        with contextlib.suppress(OSError, ValueError):
            if self._path.is_file():  # a pipe can be read only once
                self._token = self._read()
        return self._token


class _TlsFiles:
    """Loads the files again when they change. While they are unusable, as during a copy, the last ones count."""

    def __init__(self, *files: File | None) -> None:
        self._paths = [str(Path(file).absolute()) if file else "" for file in files]
        self._loaded = self._versions(), _tls_context(*self._paths)

    def _versions(self) -> object:
        paths = filter(os.path.isfile, [*self._paths, ssl.get_default_verify_paths().cafile or ""])
        return [(each.st_ino, each.st_ctime_ns, each.st_mtime_ns, each.st_size) for each in map(os.stat, paths)]

    def context(self) -> ssl.SSLContext:
        with contextlib.suppress(OSError, ValueError):
            if (versions := self._versions()) != self._loaded[0]:
                self._loaded = versions, _tls_context(*self._paths)
        return self._loaded[1]


def _tls_context(ca: str, client_cert: str, client_key: str) -> ssl.SSLContext:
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
