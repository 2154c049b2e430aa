"""A server that stands in for a node, to give the command line responses that a healthy node of today doesn't give."""
import http.server
import json
import threading

PLAN_ROUTES = ("/v1/undo", "/v1/revert", "/v1/copy", "/v1/rename", "/v1/sync")


class StandIn:
    """`respond(request)` answers with the methods of Request. `asked` has the targets so far."""

    def __init__(self, respond):
        self.asked = asked = []

        class Handler(Request):
            def do_GET(self):  # pylint: disable=invalid-name
                asked.append(self.path)
                self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                respond(self)

            do_PUT = do_PATCH = do_POST = do_DELETE = do_GET

        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.port = self._server.server_port
        threading.Thread(target=self._server.serve_forever, args=(0.02,), daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._server.shutdown()
        self._server.server_close()


class Request(http.server.BaseHTTPRequestHandler):
    body = b""

    def log_message(self, *_):
        pass

    def answer(self, status, body, length=None, date=None, headers=()):
        """With a `length` beyond the body, the response breaks off."""
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response_only(status)
        self.send_header("Date", self.date_time_string(date))
        self.send_header("Content-Length", str(length or len(body)))
        for name, value in headers:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def stream(self, *messages):
        self.answer(200, "".join(json.dumps(message) + "\n" for message in messages).encode())


def proxy(node, before=lambda request: None, edit=str):
    """Passes requests on, with `edit` applied to their target. `before` can answer instead, and then returns True."""
    def respond(request):
        if not before(request):
            client = node.client()
            answer = client.request(request.command, edit(request.path), json.loads(request.body) if request.body else None)
            client.close()
            request.answer(answer.status, answer.body)
    return StandIn(respond)


def small_node(node, before=lambda request: None):
    """Like proxy(), but a transaction has at most 128 operations, and a plan at most 128 changes."""
    def respond(request):
        def ask(body):
            client = node.client()
            sent = {key: request.headers[key] for key in ("Authorization", "Content-Type") if key in request.headers}
            answer = client.request(request.command, request.path, body or None, sent)
            client.close()
            return answer

        path = request.path.partition("?")[0]
        plan = json.loads(request.body) if path in PLAN_ROUTES else {"dry_run": True}
        is_whole = "dry_run" not in plan and "steps" not in plan
        if is_whole and len(ask({**plan, "dry_run": True}).json.get("changes", ())) > 128:
            request.answer(409, {"code": "CONFLICT", "reason": "too_many_changes", "detail": "The plan is too large."})
        elif path == "/v1/txn" and len(json.loads(request.body)["operations"]) > 128:
            request.answer(400, {"detail": "The transaction has too many operations.", "outcome": "not_applied"})
        elif not before(request):
            answer = ask(request.body if is_whole or "dry_run" in plan else {**plan, "limit": 128})
            status = path == "/v1/cluster" and {**answer.json, "max_operations": 128}
            kept = [(key, answer.headers[key]) for key in ("Cairn-Index", "Cairn-Now") if key in answer.headers]
            request.answer(answer.status, status or answer.body, headers=kept)
    return StandIn(respond)
