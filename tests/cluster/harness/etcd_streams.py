"""Scenarios with streams, for test_etcd_differential.py. Each takes a client and a prefix for its keys, and returns what
it saw, in terms that don't depend on the numbering of revisions or on the speed of the machine.

The servers send progress every 100 ms. A watch of a key that nobody writes serves as their clock.
"""
import collections

import etcd
from etcd import prefix

CLOCK = 1000  # its watch id


def create(watch_id, **fields):
    return {"create_request": {"watch_id": watch_id, **fields}}


def cancel(watch_id):
    return {"cancel_request": {"watch_id": watch_id}}


def summary(message):
    """The id of its watch or its TTL, and its flags or the keys of its events."""
    if message is None:
        return "end"
    flags = [flag for flag in ("created", "canceled", "fragment") if message.get(flag)]
    keys = [event["kv"]["key"] for event in message.get("events", ())]
    return message.get("watch_id", message.get("TTL", 0)), *flags, *keys


def take(stream, count):
    return [summary(stream.receive()) for _ in range(count)]


def rest(stream):
    """All messages, and how it ends."""
    seen = []
    try:
        while "end" not in seen:
            seen += take(stream, 1)
    except etcd.Error as error:
        seen.append(error.args)
    return seen


def is_silent(stream):
    try:
        stream.receive(timeout=0.1)
    except TimeoutError:
        return True
    return False


def read_ticks(stream, count):
    """The messages up to so many of the clock."""
    messages = []
    while count > 0:
        messages.append(stream.receive())
        count -= summary(messages[-1]) == (CLOCK,)
    return messages


def open_with_clock(client, start, requests):
    """Its watches have the ids 1, 2 and so on."""
    stream = client.stream("Watch", *(create(number, **request) for number, request in enumerate(requests, 1)),
                           create(CLOCK, key=f"{start}clock", progress_notify=True))
    while summary(stream.receive()) != (CLOCK, "created"):
        pass
    return stream


def idle_streams(client):
    """The server has all of them, since it has answered the last."""
    streams = {"no watch": client.stream("Watch"), "no renewal": client.stream("LeaseKeepAlive"),
               "half-closed watch": client.watch(key="idle"), "watch": client.watch(key="idle"),
               "renewed": client.stream("LeaseKeepAlive", {"ID": client.grant(600)})}
    streams["half-closed watch"].end_requests()
    streams["renewed"].receive()
    return streams


def progress_of_each_kind_of_watch(client, start):
    """One key gets 5 writes, in different intervals. A watch that sends an event leaves out one progress message."""
    written, writes = f"{start}b", 5
    past = client.put(f"{start}old", "")
    kinds = {
        "the key": {"key": written}, "another key": {"key": f"{start}a"},
        "the prefix": prefix(start), "another prefix": prefix(f"{start}a"),
        "a range with the key": {"key": f"{start}a", "range_end": f"{start}d"},
        "a range beside the key": {"key": f"{start}c", "range_end": f"{start}e"},
        "all after the keys": {"key": "~", "range_end": "\0"},
        "without puts": {"key": written, "filters": ["NOPUT"]},
        "without deletions": {"key": written, "filters": ["NODELETE"]},
        "previous values": {"key": written, "prev_kv": True}, "fragments": {"key": written, "fragment": True},
        "from the past": {"key": written, "start_revision": past},
        "another key from the past": {"key": f"{start}a", "start_revision": past},
        "not asked for": {"key": f"{start}a", "progress_notify": False}}
    with open_with_clock(client, start, [{"progress_notify": True, **request} for request in kinds.values()]) as stream:
        read_ticks(stream, 3)
        messages = []
        for _ in range(writes):
            client.put(written, "")
            while summary(message := stream.receive()) != (1, written.encode()):
                messages.append(message)
            messages += read_ticks(stream, 3)
    counts = collections.Counter(message["watch_id"] for message in messages if "events" not in message)
    # The messages of one interval are in any order, so each end of the count can be off by one.
    return {kind: "never" if counts[number] == 0 else "always" if counts[CLOCK] - counts[number] <= 2 else "when quiet"
            for number, kind in enumerate(kinds, 1)}


def progress_before_the_start(client, start):
    revision = client.put(start, "")
    requests = [{"key": f"{start}a", "progress_notify": True, "start_revision": revision + ahead} for ahead in (0, 1, 1000)]
    with open_with_clock(client, start, requests) as stream:
        read_ticks(stream, 2)
        before = {summary(message) for message in read_ticks(stream, 3)}
        revision = client.put(start, "")
        while stream.receive()["header"]["revision"] < revision:
            pass
        read_ticks(stream, 1)
        return before, {(summary(message), message["header"]["revision"] - revision) for message in read_ticks(stream, 3)}


def requests_for_progress(client, start):
    """A canceled watch shows that the server has read the request, and the clock that it has had time to answer."""
    def answers(*requests):
        for request in (*requests, {"progress_request": {}}, create(9, key=start), cancel(9)):
            stream.send(request)
        messages = [stream.receive()]
        while summary(messages[-1]) != (9, "canceled"):
            messages.append(stream.receive())
        messages += read_ticks(stream, 2)
        return [message["header"]["revision"] - revision for message in messages if summary(message) == (-1,)]

    revision = client.put(start, "")
    clock = create(CLOCK, key=f"{start}clock", progress_notify=True)
    with client.stream("Watch", {"progress_request": {}}, clock) as stream:
        return [take(stream, 2), answers(), answers(create(1, key=start, filters=["NOPUT"]), create(2, **prefix(start))),
                answers(create(3, key=start, start_revision=revision + 1)), answers(cancel(3))]


def headers_of_old_events(client, start):
    first, _, newest = (client.put(f"{start}{key}", "") for key in ("a1", "a2", "b"))
    with client.watch(**prefix(f"{start}a"), start_revision=first) as stream:
        old = stream.receive()
        written = client.put(f"{start}a3", "")
        new = stream.receive()
    return summary(old), old["header"]["revision"] - newest, summary(new), new["header"]["revision"] - written


def half_closed_watch(client, start):
    """Over JSON, every stream is."""
    with client.stream("Watch", create(1, key=start), create(2, key=f"{start}other")) as stream:
        if hasattr(stream, "end_requests"):
            stream.end_requests()
        seen = take(stream, 2)
        for _ in range(2):
            client.put(start, "")
            seen += take(stream, 1)
        return seen


def half_closed_watch_with_progress(client, start):
    with open_with_clock(client, start, []) as stream:
        if hasattr(stream, "end_requests"):
            stream.end_requests()
        return take(stream, 3)


def half_closed_renewals(client, _start):
    """An unknown lease doesn't end the stream, but the last request does."""
    lease = client.grant(600)
    with client.stream("LeaseKeepAlive", {"ID": lease}, {"ID": 1}, {"ID": 0}, {"ID": lease}) as stream:
        if hasattr(stream, "end_requests"):
            stream.end_requests()
        return rest(stream)


def half_closed_without_requests(client, _start):
    with client.stream("Watch") as watch, client.stream("LeaseKeepAlive") as renewals:
        watch.end_requests()
        renewals.end_requests()
        return rest(renewals), is_silent(watch)


def canceled_watches(client, start):
    """Only a watch that exists gets an answer. Its id is free then, and the stream outlasts its last watch."""
    with client.stream("Watch", cancel(1), create(1, key=start), cancel(2), cancel(-1), {}, cancel(1), cancel(1)) as stream:
        seen = take(stream, 2)
        client.put(start, "")
        stream.send(create(1, key=f"{start}other"))
        seen += take(stream, 1)
        client.put(start, "")
        client.put(f"{start}other", "")
        return seen + take(stream, 1)


def refused_watches(client, start):
    with client.stream("Watch", create(1, key="b", range_end="a"), create(1, key=start), create(1, key="a")) as stream:
        seen = take(stream, 3)
        client.put(start, "")
        return seen + take(stream, 1)


def canceled_streams(client, start):
    """The other streams of the connection go on, and so does the lease."""
    lease = client.grant(600)
    with client.watch(key=start) as lasting:
        with client.watch(key=start), client.stream("LeaseKeepAlive", {"ID": lease}) as renewals:
            seen = take(renewals, 1)
        client.put(start, "", lease=lease)
        return seen + take(lasting, 1)


def unreadable_requests(client, start):
    """The text depends on the library that parses them."""
    with client.watch(key=start) as watch, client.stream("LeaseKeepAlive") as renewals:
        for stream in (watch, renewals):
            stream.requests.put(b"\xff")
        return [etcd.error_of(stream.receive).code for stream in (watch, renewals)]


# Older versions of etcd send progress to a watch before its start, so these come with their results. Nobody else may write.
SINCE_3_5_22 = {
    progress_before_the_start: ({(1,), (CLOCK,)}, {((1,), 0), ((2,), 0), ((CLOCK,), 0)}),
    requests_for_progress: [[(CLOCK, "created"), (CLOCK,)], [0], [0], [], [0]]}
OVER_BOTH = [half_closed_watch, half_closed_watch_with_progress, half_closed_renewals, refused_watches, canceled_streams]
OVER_GRPC = [progress_of_each_kind_of_watch, half_closed_without_requests, canceled_watches, unreadable_requests]
