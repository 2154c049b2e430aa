"""Issuers of outside identities on loopback: a stand-in that signs anything, and npm's real `oidc-provider`.

    with StandInIssuer() as github, RealProvider(["http://127.0.0.1:8080/ui/"]) as company:
        path = write_issuers(directory, github=github.settings(), company=company.settings())    # for --issuers
        github.sign({"repository_id": "456"})       # a valid JWT; a claim or header of None is left out
        company.program_jwt()                       # `sub` and `client_id` are "robot"
        company.sign_in(authorization_url)          # plays the browser; returns the redirected address
        company.authenticate_body("company")        # for POST /v1/authenticate

In a browser, fill `input[name=login]` with ana@example.com, and press "Sign in" (or "Cancel"). There is no consent page.
"""
import base64
import collections
import functools
import hashlib
import http.server
import json
import os
import secrets
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
from typing import Any, Iterable, Optional, Self

import cluster as harness
from client import wait_until
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from jwt.algorithms import get_default_algorithms

sys.path.insert(0, os.path.join(harness.ROOT, "tests"))
import npm_packages  # noqa: E402

Json = dict[str, Any]

AUDIENCE = "cairn-test"  # of the stand-in's JWTs
CLIENT_ID = "cairn"  # at the real provider; also the audience of its JWTs
CONFIDENTIAL_CLIENT_ID, CLIENT_SECRET = "cairn-confidential", "secret of the test client"
DISCOVERY, KEYS, TOKEN = "/.well-known/openid-configuration", "/keys", "/token"
ACCOUNTS = {  # by `sub`
    "u-1": {"email": "ana@example.com", "email_verified": True, "name": "Ana", "groups": ["ops", "dev"]},
    "u-2": {"email": "bob@example.com", "email_verified": True, "name": "Bob", "groups": ["sales"]}}


def write_issuers(directory: str, **issuers: Json) -> str:
    """Writes or atomically replaces the file for --issuers, with a table for each keyword. Returns its path."""
    path = os.path.join(directory, "issuers.toml")
    with open(f"{path}.new", "w", encoding="utf-8") as file:
        for name, settings in issuers.items():
            file.write(f"[{name}]\n")
            file.writelines(f"{key.replace('_', '-')} = {json.dumps(value)}\n"
                            for key, value in settings.items() if value is not None)
    os.replace(f"{path}.new", path)
    return path


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def _without_none(members: Json) -> Json:
    return {name: value for name, value in members.items() if value is not None}


class Key:
    """A key pair for RS256, PS256, ES256 or ES384, with a random `kid`."""

    def __init__(self, algorithm: str = "RS256") -> None:
        self.algorithm = algorithm
        self.kid = secrets.token_hex(8)
        curve = {"ES256": ec.SECP256R1(), "ES384": ec.SECP384R1()}.get(algorithm)
        self.private: Any = ec.generate_private_key(curve) if curve else rsa.generate_private_key(65537, 2048)

    def jwk(self) -> Json:
        public = self.private.public_key()
        if self.algorithm.startswith("ES"):  # PyJWT 2.6 drops the leading zeros of a coordinate
            numbers, size = public.public_numbers(), public.key_size // 8
            members = {"kty": "EC", "crv": f"P-{public.key_size}", "x": base64url(numbers.x.to_bytes(size, "big")),
                       "y": base64url(numbers.y.to_bytes(size, "big"))}
        else:
            members = json.loads(get_default_algorithms()[self.algorithm].to_jwk(public))
            members.pop("key_ops", None)
        return {**members, "kid": self.kid, "alg": self.algorithm, "use": "sig"}

    def signature(self, data: bytes) -> bytes:
        return bytes(get_default_algorithms()[self.algorithm].sign(data, self.private))


class StandInIssuer:
    """Serves discovery and a JWKS from a thread. Tests may change the public attributes at any time."""

    def __init__(self, algorithm: str = "RS256") -> None:
        self.port = harness.free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.keys = [Key(algorithm)]  # the published keys; the last one signs
        self.discovery: Json = {"issuer": self.url, "jwks_uri": self.url + KEYS, "token_endpoint": self.url + TOKEN,
                                "authorization_endpoint": f"{self.url}/authorize"}
        self.fetches: collections.Counter[str] = collections.Counter()  # requests by path, also for unknown paths
        self.id_tokens: dict[str, str] = {}  # the token endpoint redeems each of these codes once
        self.cache_control = "no-cache"  # the header of all responses
        self.responding = threading.Event()  # clear it, and requests hang until it is set
        self.responding.set()
        self._server: Optional[http.server.ThreadingHTTPServer] = None
        self.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        """Comes back after stop(), on the same port."""
        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", self.port), functools.partial(_Handler, self))
        threading.Thread(target=self._server.serve_forever, args=(0.02,), daemon=True).start()

    def stop(self) -> None:
        """Goes down: connections are refused."""
        self.responding.set()
        if self._server:
            self._server.shutdown()
            self._server.server_close()
            self._server = None

    def settings(self, **more: Any) -> Json:
        """This issuer's table for write_issuers()."""
        return {"url": self.url, "audience": AUDIENCE, **more}

    def jwks(self) -> Json:
        return {"keys": [key.jwk() for key in self.keys]}

    def rotate(self, algorithm: str = "RS256", keep_old: bool = True) -> Key:
        """Publishes a new key, which signs from now on."""
        self.keys = [*(self.keys if keep_old else []), Key(algorithm)]
        return self.keys[-1]

    def sign(self, claims: Optional[Json] = None, header: Optional[Json] = None, key: Optional[Key] = None,
             ttl: float = 600) -> str:
        """A new JWT, by default for the subject "job". The signature has the key's algorithm, whatever `header` says."""
        key, now = key or self.keys[-1], time.time()
        parts = ({"alg": key.algorithm, "typ": "JWT", "kid": key.kid, **(header or {})},
                 {"iss": self.url, "aud": AUDIENCE, "sub": "job", "iat": int(now), "exp": int(now + ttl),
                  "jti": secrets.token_hex(8), **(claims or {})})
        signed = ".".join(base64url(json.dumps(_without_none(part), separators=(",", ":")).encode()) for part in parts)
        return f"{signed}.{base64url(key.signature(signed.encode()))}"

    def authenticate_body(self, name: str, claims: Optional[Json] = None, **options: Any) -> Json:
        """A body for POST /v1/authenticate whose code yields an ID token with these claims. Needs client_id=AUDIENCE."""
        code, nonce = secrets.token_hex(16), secrets.token_hex(16)
        self.id_tokens[code] = self.sign({"nonce": nonce, **(claims or {})}, **options)
        return {"issuer": name, "code": code, "code_verifier": secrets.token_urlsafe(32), "nonce": nonce,
                "redirect_uri": f"{self.url}/callback"}


class _Handler(http.server.BaseHTTPRequestHandler):
    def __init__(self, issuer: StandInIssuer, *arguments: Any) -> None:
        self.issuer = issuer
        super().__init__(*arguments)

    def do_GET(self) -> None:
        self._respond({DISCOVERY: self.issuer.discovery, KEYS: self.issuer.jwks()}.get(self.path), 404)

    def do_POST(self) -> None:
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        token = self.issuer.id_tokens.pop(form.get("code", ""), None)
        self._respond({"id_token": token, "access_token": "unused", "token_type": "Bearer"} if token else None, 400)

    def _respond(self, document: Optional[Json], status_without: int) -> None:
        self.issuer.fetches[self.path] += 1
        self.issuer.responding.wait()
        body = json.dumps(document or {"error": "invalid_grant"}).encode()
        try:
            self.send_response(200 if document else status_without)
            self.send_header("Content-Type", "application/json")
            self.send_header("Cache-Control", self.issuer.cache_control)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)
        except ConnectionError:
            pass  # the node has given up, or the test has killed it

    def log_message(self, *_: Any) -> None:
        pass


class _StayAtProvider(urllib.request.HTTPRedirectHandler):
    def redirect_request(self, *arguments: Any) -> Optional[urllib.request.Request]:
        request, address = arguments[0], arguments[-1]
        return super().redirect_request(*arguments) if urllib.parse.urlsplit(address).netloc == request.host else None


class RealProvider:
    """`oidc-provider` with ACCOUNTS. It requires PKCE, and ends with the thread that started it.

    Its clients are native applications, so a redirect address on loopback matches with any port (RFC 8252). The path
    must match. CLIENT_ID is public, and CONFIDENTIAL_CLIENT_ID needs CLIENT_SECRET.
    """

    def __init__(self, redirect_uris: Iterable[str] = ("http://127.0.0.1/callback",), accounts: Optional[Json] = None):
        self.redirect_uris = list(redirect_uris)
        port = harness.free_port()
        self.url = f"http://127.0.0.1:{port}"
        work = os.path.join(harness.ROOT, "build", "tests", "oidc_provider")
        npm_packages.install(os.path.join(os.path.dirname(os.path.abspath(__file__)), "oidc_provider"), work)
        native = {"application_type": "native", "redirect_uris": self.redirect_uris}
        clients = [{**native, "client_id": CLIENT_ID, "token_endpoint_auth_method": "none"},
                   {**native, "client_id": CONFIDENTIAL_CLIENT_ID, "client_secret": CLIENT_SECRET},
                   {"client_id": "robot", "client_secret": CLIENT_SECRET, "grant_types": ["client_credentials"],
                    "response_types": [], "token_endpoint_auth_method": "client_secret_post"}]
        settings = {"port": port, "clients": clients, "accounts": accounts or ACCOUNTS, "audience": CLIENT_ID}
        self.log_path = os.path.join(work, "log")
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(harness.dying_with_parent(["node", "provider.mjs", json.dumps(settings)]),
                                            cwd=work, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.discovery = wait_until(lambda: self._fetch(self.url + DISCOVERY), 30 * harness.slowness,
                                    f"oidc-provider serves; see {self.log_path}")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def settings(self, **more: Any) -> Json:
        """This issuer's table for write_issuers()."""
        return {"url": self.url, "client_id": CLIENT_ID, **more}

    def program_jwt(self) -> str:
        """An access token from the client credentials grant."""
        form = {"grant_type": "client_credentials", "client_id": "robot", "client_secret": CLIENT_SECRET,
                "resource": "urn:cairn"}
        return str(self._fetch(self.discovery["token_endpoint"], form)["access_token"])

    def sign_in(self, authorization_url: str, email: str = "ana@example.com") -> str:
        """Returns the address that a browser would be sent to, without visiting it. An unknown email is denied."""
        browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor(),
                                              _StayAtProvider())
        try:
            with browser.open(authorization_url, timeout=30) as page:
                browser.open(page.url, urllib.parse.urlencode({"login": email}).encode(), timeout=30).close()
        except urllib.error.HTTPError as response:
            assert "Location" in response.headers, response.read()
            return str(response.headers["Location"])
        raise AssertionError("the provider didn't redirect")

    def authenticate_body(self, name: str, email: str = "ana@example.com", client_id: str = CLIENT_ID) -> Json:
        """Signs in, and returns the body for POST /v1/authenticate. `name` is this issuer's name in the file."""
        verifier, nonce = secrets.token_urlsafe(32), secrets.token_hex(16)
        query = {"client_id": client_id, "response_type": "code", "scope": "openid email profile", "nonce": nonce,
                 "redirect_uri": self.redirect_uris[0], "code_challenge_method": "S256",
                 "code_challenge": base64url(hashlib.sha256(verifier.encode()).digest())}
        address = self.sign_in(f"{self.discovery['authorization_endpoint']}?{urllib.parse.urlencode(query)}", email)
        code = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(address).query))["code"]
        return {"issuer": name, "code": code, "code_verifier": verifier, "nonce": nonce,
                "redirect_uri": self.redirect_uris[0]}

    @staticmethod
    def _fetch(url: str, form: Optional[Json] = None) -> Json:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(url, urllib.parse.urlencode(form).encode() if form else None, timeout=30) as response:
            return dict(json.load(response))
