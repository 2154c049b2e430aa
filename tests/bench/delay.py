"""A network with a delay: passes TCP connections on, and holds their bytes back in both directions.

  delay.py DELAY_MS PORT:TARGET_PORT...

It is a process of its own, so that the load generator doesn't delay it further. It prints one line when it listens.
"""
import collections
import select
import socket
import sys
import time


def connect(listener, target_port):
    """Returns both sockets, or none if the target doesn't listen."""
    near, _ = listener.accept()
    try:
        far = socket.create_connection(("127.0.0.1", target_port))
    except OSError:
        near.close()
        return {}
    for one in (near, far):
        one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return {near: far, far: near}


def main():
    delay_seconds = float(sys.argv[1]) / 1000
    ports = [map(int, pair.split(":")) for pair in sys.argv[2:]]
    listeners = {socket.create_server(("127.0.0.1", port)): target for port, target in ports}
    print("ready", flush=True)
    partners = {}  # of the sockets that are still read
    under_way = collections.deque()  # (due time, destination, bytes); no bytes: the end
    while True:
        wait = max(under_way[0][0] - time.monotonic(), 0) if under_way else None
        for source in select.select([*listeners, *partners], [], [], wait)[0]:
            if source in listeners:
                partners.update(connect(source, listeners[source]))
                continue
            try:
                data = source.recv(1 << 18)
            except ConnectionError:
                data = b""
            under_way.append((time.monotonic() + delay_seconds, partners[source] if data else partners.pop(source), data))
        while under_way and under_way[0][0] <= time.monotonic():
            _, destination, data = under_way.popleft()
            try:
                if data:
                    destination.sendall(data)
                else:
                    destination.shutdown(socket.SHUT_WR)
            except OSError:
                pass  # it has been closed, which its own reader passes on


if __name__ == "__main__":
    main()
