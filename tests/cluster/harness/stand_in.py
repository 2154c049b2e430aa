"""A server that stands in for a node, to give the command line responses that a healthy node of today doesn't give."""
import http.server
import json
import threading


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

    def reject_parameter(self, name):
        self.answer(400, {"detail": f'The query parameter "{name}" is not supported here.', "outcome": "not_applied"})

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
