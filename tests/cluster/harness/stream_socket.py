"""A client of GET /v1/stream."""
import base64
import json
import struct

import websocket

import cluster as harness
import contract


class Socket:
    """One WebSocket at /v1/stream."""

    def __init__(self, node, **options):
        self.socket = websocket.create_connection(
            f"ws://127.0.0.1:{node.http_port}/v1/stream", timeout=10 * harness.slowness,
            skip_utf8_validation=True, **options)  # hear() checks it much faster
        self.close_code = self.close_text = None

    def say(self, **message):
        self.socket.send(json.dumps(message))

    def hear(self):
        """The next answer that is not a progress notice; None when the server closed."""
        while True:
            opcode, data = self.socket.recv_data()
            if opcode == websocket.ABNF.OPCODE_CLOSE:
                self.close_code = struct.unpack("!H", data[:2])[0]
                self.close_text = data[2:].decode()
                return None
            message = json.loads(data.decode())
            contract.check_socket_message(message)
            if message.get("type") not in ("progress", "synced"):
                return message

    def ask(self, **message):
        self.say(**message)
        answer = self.hear()
        if answer is not None and "error" not in answer:
            contract.check_socket_request(message)
        return answer

    def hear_until(self, ids):
        """Answers by id, one for each of the ids."""
        answers = {}
        while set(answers) != set(ids):
            message = self.hear()
            assert message["id"] in ids and message["id"] not in answers, message
            answers[message["id"]] = message
        return answers

    def close(self):
        self.socket.close(timeout=1)


def text(value):
    return base64.b64encode(value.encode()).decode()
