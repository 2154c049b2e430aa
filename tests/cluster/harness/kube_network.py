"""Stand-ins for the cluster's DNS and for kube-proxy. Both follow the real EndpointSlices."""
import contextlib
import random
import select
import socket
import struct
import threading

from kube_api import ADDRESS

DNS_HEADER_BYTES, TYPE_A, NO_ERROR, NO_SUCH_NAME = 12, b"\0\1", 0x8580, 0x8583


def spawn(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def relay(client, target):
    # The client notices a failure because its connection is closed.
    with contextlib.suppress(OSError), client, socket.create_connection(target, 5) as server:
        for end in (client, server):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while True:
            for source in select.select([client, server], [], [])[0]:
                if not (data := source.recv(65536)):
                    return
                (server if source is client else client).sendall(data)


class ServicePort:
    def __init__(self, address, targets):
        self.listener, self.targets = socket.create_server(address), targets
        spawn(self.accept)

    def accept(self):
        with self.listener, contextlib.suppress(OSError):  # close() causes the error
            while True:
                spawn(relay, self.listener.accept()[0], random.choice(self.targets))

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)


class Network:
    def __init__(self):
        self.names, self.ports = {}, {}
        self.dns = socket.socket(type=socket.SOCK_DGRAM)
        self.dns.bind((ADDRESS, 53))
        spawn(self.serve_dns)

    def serve_dns(self):
        while True:
            query, client = self.dns.recvfrom(512)
            labels, end = [], DNS_HEADER_BYTES
            while length := query[end]:
                labels.append(query[end + 1:end + 1 + length].decode())
                end += 1 + length
            address, record = self.names.get(".".join(labels)), b""
            if address and query[end + 1:end + 3] == TYPE_A:
                record = struct.pack("!HHHIH", 0xC000 | DNS_HEADER_BYTES, 1, 1, 0, 4) + socket.inet_aton(address)
            header = query[:2] + struct.pack("!5H", NO_ERROR if address else NO_SUCH_NAME, 1, bool(record), 0, 0)
            self.dns.sendto(header + query[DNS_HEADER_BYTES:end + 5] + record, client)

    def update(self, api):
        """As in Kubernetes, a Service without ready pods refuses connections."""
        services, names, targets = api.list("services"), {}, {}
        for (namespace, _), part in api.list("/apis/discovery.k8s.io/v1/endpointslices").items():
            name = part["metadata"]["labels"]["kubernetes.io/service-name"]
            if (namespace, name) not in services:
                continue
            spec, domain = services[namespace, name]["spec"], f"{name}.{namespace}.svc.cluster.local"
            ready = [endpoint for endpoint in part["endpoints"] or () if endpoint["conditions"]["ready"]]
            if spec["clusterIP"] == "None":
                names |= {f"{endpoint['hostname']}.{domain}": endpoint["addresses"][0] for endpoint in ready}
                continue
            names[domain] = spec["clusterIP"]
            for port in spec["ports"] if ready else ():
                targets.setdefault((spec["clusterIP"], port["port"]), []).extend(
                    (endpoint["addresses"][0], port["targetPort"]) for endpoint in ready)
        self.names = names
        for address in self.ports.keys() - targets.keys():
            self.ports.pop(address).close()
        for address, pods in targets.items():
            if address not in self.ports:
                self.ports[address] = ServicePort(address, pods)
            self.ports[address].targets = pods
