"""The same random requests and watches go to a real etcd and to three nodes of Cairn, over gRPC and JSON. Responses, events
and errors must be equal, except for the numbering of revisions. So must the progress messages of each kind of watch, and the
ways in which streams end.

TEST_ETCD names another etcd program than the one on PATH. TEST_ETCD_SEED is the first seed of the long test.
"""
import bisect
import collections
import contextlib
import functools
import os
import pprint
import random
import time

import cluster as harness
import etcd
import etcd_streams
from etcd_grpc import Grpc
from etcd_requests import FAR_FUTURE, FEW_KEYS, LEASES, MANY_KEYS, Requests, contains

STREAMS_MAX = 4


class Numbering:
    """etcd's revision N is Cairn's starts[N - 1]. In Cairn's headers, it lasts until the next one starts."""

    def __init__(self, first):
        self.starts = [first]
        self.latest = first  # of all headers

    def note(self, reference, own):
        """The revisions in the headers of a response."""
        if reference > len(self.starts):
            assert reference == len(self.starts) + 1 and own > self.latest, f"a write has revision {own} after {self.latest}"
            self.starts.append(own)
        self.latest = max(self.latest, own)

    def for_cairn(self, part, field=""):
        if isinstance(part, dict):
            return {name: self.for_cairn(member, name) for name, member in part.items()}
        if isinstance(part, list):
            return [self.for_cairn(item) for item in part]
        if not field.endswith("revision") or not 0 < part < FAR_FUTURE:
            return part
        return self.starts[part - 1] if part <= len(self.starts) else self.latest + 1

    def for_etcd(self, part, field=""):
        if isinstance(part, dict):
            return {name: self.for_etcd(member, name) for name, member in part.items()}
        if isinstance(part, list):
            return [self.for_etcd(item) for item in part]
        if not field.endswith("revision"):
            return part
        number = bisect.bisect_right(self.starts, part)
        return number if field == "revision" or self.starts[number - 1] == part else f"{part}, which no write has"


def comparable(response):
    """Without what identifies the server, and with the lists sorted that have no defined order."""
    header = response["header"]
    assert header["cluster_id"] and header["member_id"] and header["raft_term"], header
    response = {**response, "header": {"revision": header.get("revision", 0)}}
    if "keys" in response:
        response["keys"].sort()
    if "leases" in response:
        response["leases"].sort(key=lambda lease: lease["ID"])
    return response


def outcome(client, method, request):
    try:
        if method == "LeaseKeepAlive":
            return comparable(client.keep_alive(request["ID"]))
        return comparable(client.call(method, **request))
    except etcd.Error as error:
        # The HTTP status for FailedPrecondition depends on the build of etcd.
        return {"code": error.code, "message": error.message,
                "status": None if error.code == etcd.FAILED_PRECONDITION else error.status}


def check_equal(reference, own, what):
    def shown(part):
        return pprint.pformat(part, width=160).replace("v" * 100, "v")[:6000]

    assert reference == own, f"{what}:\netcd:\n{shown(reference)}\nCairn, in etcd's numbering:\n{shown(own)}\nthey differ"


class Watcher:
    """One server's side of a stream of watches."""

    def __init__(self, stream, is_cairn):
        self.stream = stream
        self.is_cairn = is_cairn
        self.events = collections.defaultdict(list)  # by watch id
        self.complete = {}  # watch id: the revision up to which all its events were sent
        self.notices = collections.deque()  # messages that create or cancel a watch
        self.progress = 0

    def read(self, **timeout):
        message = self.stream.receive(**timeout)
        assert message is not None, "the stream ended"
        watch, revision = message.get("watch_id", 0), message["header"].get("revision", 0)
        if message.get("created") or message.get("canceled"):
            self.notices.append(comparable(message))
            if watch != -1:
                self.complete[watch] = 0
        elif "events" in message:
            first, last = (message["events"][at]["kv"]["mod_revision"] for at in (0, -1))
            # etcd 3.4 sends progress too early.
            assert not self.is_cairn or self.complete[watch] < first <= last <= revision, (self.complete, message)
            self.complete[watch] = last
            self.events[watch] += message["events"]
        elif watch == -1:
            self.progress = revision
            self.complete = {each: max(complete, revision) for each, complete in self.complete.items()}

    def notice(self):
        while not self.notices:
            self.read()
        return self.notices.popleft()

    def take_events(self, watch, count):
        while len(self.events[watch]) < count:
            self.read()
        return self.events.pop(watch)

    def wait_for_progress(self, revision):
        """A server doesn't answer while one of the watches is catching up."""
        deadline = time.monotonic() + 15 * harness.slowness
        self.progress = 0
        while self.progress < revision:
            assert time.monotonic() < deadline, f"progress is at {self.progress}, not at {revision}"
            self.progress = 0
            self.stream.send({"progress_request": {}})
            with contextlib.suppress(TimeoutError):
                while not self.progress:
                    self.read(timeout=0.05)


class Watches:
    """A stream to etcd and one to Cairn, with the same watches. JSON streams have one watch."""

    def __init__(self, run, clients, request):
        self.run = run
        self.client = clients[1]
        self.takes_requests = isinstance(self.client, Grpc)
        self.active = {}  # watch id: its request, and the first revision that wasn't compared yet
        self.with_events = set()  # ids of active watches
        self.client.revision()
        self.sides = [Watcher(client.stream("Watch", {"create_request": sent}), client is self.client)
                      for client, sent in zip(clients, (request, run.numbering.for_cairn(request)))]
        self.note_created(request)

    def send(self, request):
        self.client.revision()  # a follower may be behind
        self.sides[0].stream.send(request)
        self.sides[1].stream.send(self.run.numbering.for_cairn(request))

    def compare_notices(self, what):
        reference, own = self.sides[0].notice(), self.run.numbering.for_etcd(self.sides[1].notice())
        if "compact_revision" in reference:
            del reference["header"], own["header"]  # etcd leaves its revision out
        check_equal(reference, own, what)
        return reference

    def note_created(self, request):
        created = self.compare_notices(f"creating {request}")
        start = request.get("start_revision", self.run.requests.revision + 1)
        if created.get("canceled"):
            self.run.seen[created["cancel_reason"]] += 1
        elif start < self.run.requests.compacted:
            assert self.compare_notices(f"the compacted {request}")["canceled"]
            if self.takes_requests:
                # Until then, etcd keeps the id in use and sends no progress for the stream.
                self.sides[0].stream.send({"cancel_request": {"watch_id": created.get("watch_id", 0)}})
                assert self.sides[0].notice()["canceled"]
            self.run.seen["compacted watch"] += 1
        else:
            self.active[created.get("watch_id", 0)] = request, start

    def create(self, request):
        self.send({"create_request": request})
        self.note_created(request)

    def compare_events(self):
        for watch, (request, start) in self.active.items():
            count = sum(contains(request, event["kv"]["key"]) and f"NO{event.get('type', 'PUT')}" not in
                        request.get("filters", ()) for event in self.run.events_from(start))
            reference, own = (side.take_events(watch, count) for side in self.sides)
            check_equal(reference, self.run.numbering.for_etcd(own), f"events of {request}")
            self.active[watch] = request, max(start, self.run.requests.revision + 1)
            self.run.seen["events"] += count
            if count:
                self.with_events.add(watch)

    def cancel(self, watch):
        self.compare_events()
        self.send({"cancel_request": {"watch_id": watch}})
        assert self.compare_notices(f"canceling {watch}")["canceled"]
        assert not self.sides[1].events[watch], f"more events than etcd: {self.sides[1].events[watch]}"
        del self.active[watch]
        self.with_events.discard(watch)
        self.run.seen["cancel"] += 1

    def compare_progress(self):
        revision = self.run.requests.revision
        if any(request.get("start_revision", 0) > revision for request, _ in self.active.values()):
            return
        self.sides[0].wait_for_progress(revision)
        self.sides[1].wait_for_progress(self.client.revision())
        check_equal(self.sides[0].progress, self.run.numbering.for_etcd(self.sides[1].progress, "revision"), "progress")
        self.compare_events()
        self.run.seen["progress"] += 1

    def close(self):
        for side in self.sides:
            side.stream.close()


class Run:
    def __init__(self, reference, cluster, seed, keys):
        self.dice = random.Random(seed)
        self.requests = Requests(self.dice, keys)
        self.references = {kind: kind(reference.etcd_port) for kind in (Grpc, etcd.Json)}
        self.clients = [etcd.client(node, kind) for node in cluster.nodes for kind in self.references]
        self.numbering = Numbering(self.clients[0].revision())
        self.journal = self.references[Grpc].watch(**etcd.prefix(""))
        self.events = []  # all of etcd's
        self.streams = []
        self.seen = collections.Counter()
        self.last_calls = collections.deque(maxlen=3)

    def events_from(self, revision):
        return self.events[bisect.bisect_left(self.events, revision, key=lambda event: event["kv"]["mod_revision"]):]

    def pair(self):
        client = self.dice.choice(self.clients)
        return self.references[type(client)], client

    def call(self, method, request):
        reference_client, client = self.pair()
        if method == "Compact":
            self.prepare_compaction(request["revision"])
        if "'serializable'" in str(request):
            client.revision()
        self.last_calls.append(f"{type(client).__name__} {method} {request}".replace("v" * 100, "v")[:4000])
        own = outcome(client, method, self.numbering.for_cairn(request))
        if method == "LeaseGrant" and not request["ID"]:
            assert own["ID"] > 0, own
            request["ID"] = own["ID"]
            self.requests.leases = [*LEASES, own["ID"]]
        reference = outcome(reference_client, method, request)
        if "header" in reference and "header" in own:
            self.numbering.note(reference["header"]["revision"], own["header"]["revision"])
        if method == "LeaseTimeToLive" and "grantedTTL" in own and abs(own["TTL"] - reference["TTL"]) < 30:
            own["TTL"] = reference["TTL"]
        # Cairn can't tell a put from a transaction of only that put. If key and lease are missing, it names the lease.
        if (method == "Txn" and not request.get("compare") and reference.get("message") == "etcdserver: key not found"
                and own.get("message") == "etcdserver: requested lease not found"):
            own = reference
        check_equal(reference, self.numbering.for_etcd(own), method)
        self.seen[reference.get("message", method)] += 1
        if method == "Compact" and "header" in reference:
            self.requests.compacted = request["revision"]
        if len(self.numbering.starts) > self.requests.revision:
            self.note_write()

    def prepare_compaction(self, revision):
        """etcd reads the past for a watch up to 100 ms later. Only an event shows that it has done so."""
        for watches in list(self.streams):
            watches.compare_events()
            if any(request.get("start_revision", revision) < revision and watch not in watches.with_events
                   for watch, (request, _) in watches.active.items()):
                self.streams.remove(watches)
                watches.close()

    def note_write(self):
        self.requests.revision += 1
        for event in self.journal.events(1):
            self.events.append(event)
            self.requests.stored[event["kv"]["key"]] = {} if "type" in event else event["kv"]

    def change_watches(self):
        watches = self.dice.choice(self.streams) if self.streams else None
        action = self.dice.choice(["open", "create", "create", "cancel", "progress"])
        if action == "open" or watches is None or not watches.takes_requests:
            if len(self.streams) == STREAMS_MAX:
                self.streams[0].compare_events()
                self.streams.pop(0).close()
            self.streams.append(Watches(self, self.pair(), self.requests.watch()))
        elif action == "create" or not watches.active:
            watches.create(self.requests.watch())
        elif action == "cancel":
            watches.cancel(self.dice.choice(list(watches.active)))
        else:
            watches.compare_progress()

    def steps(self, count):
        for _ in range(count):
            if self.requests.chance(0.08):
                self.change_watches()
            else:
                self.call(*self.requests.call())
        self.call("Range", etcd.prefix(""))
        self.call("DeleteRange", etcd.prefix(""))
        for watches in self.streams:
            watches.compare_events()

    def close(self):
        for each in (*self.streams, self.journal, *self.clients, *self.references.values()):
            each.close()


def compare(make_cluster, seed, steps, keys):
    """Returns how often it saw each method, error and kind of watch message."""
    cluster = make_cluster(etcd=True, options=["--unsafe-no-fsync"])
    with etcd.Reference("--unsafe-no-fsync") as reference, contextlib.closing(Run(reference, cluster, seed, keys)) as run:
        try:
            run.steps(steps)
        except Exception:
            print(f"    seed {seed}, etcd {reference.version}; the last calls:", *run.last_calls, sep="\n    ")
            raise
    cluster.stop()
    return run.seen


def test_random_requests(make_cluster):
    seen = compare(make_cluster, 1, 650, FEW_KEYS)
    wanted = {"Range", "Put", "DeleteRange", "Txn", "Compact", "LeaseGrant", "LeaseRevoke", "LeaseKeepAlive", "LeaseLeases",
              "LeaseTimeToLive", "events", "cancel", "progress", "compacted watch", "mvcc: watcher range is empty",
              "etcdserver: mvcc: required revision has been compacted", "etcdserver: duplicate key given in txn request"}
    assert wanted <= set(+seen), f"never seen: {wanted - set(+seen)}"


@harness.long
def test_many_seeds(make_cluster):
    first = int(os.environ.get("TEST_ETCD_SEED") or time.time())
    seen = collections.Counter()
    for seed in range(first, first + 4):
        seen += compare(make_cluster, seed, 3000, MANY_KEYS if seed % 4 == 0 else FEW_KEYS)
    print(f"    seeds {first} to {first + 3}: {dict(seen)}")


test_many_seeds.deadline_seconds = 600


@contextlib.contextmanager
def single_nodes(make_cluster):
    """One of etcd and one of Cairn, with progress messages every 100 ms."""
    cluster = make_cluster(1, etcd=True, options=["--unsafe-no-fsync", "--etcd-progress-interval-ms=100"])
    with etcd.Reference("--unsafe-no-fsync", "--experimental-watch-progress-notify-interval=100ms") as reference:
        yield reference, cluster.nodes[0]


def observe_scenario(scenario, kind, server):
    with kind(server.etcd_port) as client:
        return scenario(client, f"/{scenario.__name__}/{kind.__name__}/")


def compare_scenarios(reference, node, scenarios):
    """All at once, since they mostly wait."""
    results = [(scenario, kind, *(harness.in_background(functools.partial(observe_scenario, scenario, kind, server))
                                  for server in (reference, node)))
               for scenario, kind in scenarios]
    for scenario, kind, of_reference, own in results:
        check_equal(of_reference(), own(), f"{scenario.__name__} over {kind.__name__}")


def test_progress_messages_and_ends_of_streams(make_cluster):
    with single_nodes(make_cluster) as (reference, node):
        compare_scenarios(reference, node, [(etcd_streams.headers_of_old_events, Grpc)])
        compare_scenarios(reference, node, [
            *((scenario, Grpc) for scenario in etcd_streams.OVER_GRPC),
            *((scenario, kind) for scenario in etcd_streams.OVER_BOTH for kind in (Grpc, etcd.Json))])


@harness.long
def test_progress_of_watches_that_start_in_the_future(make_cluster):
    with single_nodes(make_cluster) as (reference, node):
        for scenario, expected in etcd_streams.SINCE_3_5_22.items():
            for server in (reference, node) if reference.version >= (3, 5, 22) else (node,):
                check_equal(expected, observe_scenario(scenario, Grpc, server), scenario.__name__)


@harness.long
def test_streams_without_a_leader(make_cluster):
    def observe(server, lose_leader):
        with Grpc(server.etcd_port, needs_leader=True) as strict, Grpc(server.etcd_port) as patient:
            ending, lasting = etcd_streams.idle_streams(strict), etcd_streams.idle_streams(patient)
            lose_leader()
            ends = {name: etcd_streams.rest(stream) for name, stream in ending.items()}
            ends |= {f"new {method}": etcd_streams.rest(strict.stream(method)) for method in ("Watch", "LeaseKeepAlive")}
            return ends, {name: etcd_streams.is_silent(stream) for name, stream in lasting.items()}

    cluster = make_cluster(etcd=True)
    with etcd.Reference() as reference, etcd.Json(reference.etcd_port) as client:
        absent = {"peerURLs": [f"http://127.0.0.1:{harness.free_port()}"]}
        expected = observe(reference, lambda: client.call("cluster/member/add", **absent))
    check_equal(expected, observe(cluster.nodes[0], lambda: [node.kill() for node in cluster.nodes[1:]]), "without a leader")


@harness.long
def test_streams_of_a_server_that_stops(make_cluster):
    """Clients open a stream again if it ends with this code, whatever the text."""
    def observe(server, stop):
        with Grpc(server.etcd_port) as client:
            streams = etcd_streams.idle_streams(client)
            stop()
            return {name: etcd.error_of(stream.receive).code for name, stream in streams.items()}

    with single_nodes(make_cluster) as (reference, node):
        check_equal(observe(reference, reference.process.terminate), observe(node, node.terminate), "stopping")
