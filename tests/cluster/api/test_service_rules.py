"""Every rule of server/service against every transport, on a leader and on a follower.

A rule is a function in RULES, and a transport is a class in transports.py. Each pair of them is a Case.
"""
import concurrent.futures
import contextlib
import itertools
import traceback

import cluster as harness
from audit_log import AuditLog
from client import wait_until
from transports import ENDED, READERS, TRANSACTIONS, WRITERS, Caller, patience

VALUE_BYTES_MAX = 1024
DATA_BYTES_MAX = 400_000
WRONG_TOKEN = "cairn_" + "0" * 64
LONG_NAME = "app/" + "n" * 4093


class Rig:
    """Two voters with tokens and audit logs. While one is paused, the other commits nothing and keeps its role."""

    def __init__(self, make_cluster):
        options = ("--max-value-bytes", str(VALUE_BYTES_MAX), "--max-data-bytes", str(DATA_BYTES_MAX),
                   "--election-timeout-ms", "30000")
        self.cluster = make_cluster(1, options, start=False)
        leader, follower = self.cluster.nodes[0], harness.Node(self.cluster, 2)
        self.logs = {node: AuditLog(node) for node in (leader, follower)}
        self.cluster.start().require_tokens()
        follower.joins = leader
        self.cluster.nodes.append(follower)
        follower.start()
        wait_until(lambda: [one["role"] for one in leader.status()["members"]] == ["voter"] * 2, patience(), "two voters")
        self.cluster.wait_ready()
        self.cluster.wait_for_transactions()
        self.writer = self.cluster.create_token("write app/")
        self.reader = self.cluster.create_token("read app/")
        self.outsider = self.cluster.create_token("write other/")
        self.numbers = itertools.count(1)


class Case:
    """Has a value of its own, and an address of its own by which it finds its lines in the audit log."""

    def __init__(self, rig, node, transport):
        number = next(rig.numbers)
        self.rig, self.node, self.transport = rig, node, transport
        self.name = f"app/{number}/value"
        self.address = f"127.1.{number // 250}.{number % 250 + 1}"
        self.admin = node.client()
        self.connections = []
        self.token_id = None
        self.lines_seen = 0
        self.index = self.before = None

    def set_value(self, value="before"):
        self.index = self.admin.put(self.name, value).json["index"]
        self.before = {"name": self.name, "value": value, "index": self.index}

    def is_changed(self):
        answer = self.admin.get(self.name)
        assert answer.status in (200, 404), answer
        return answer.json != self.before

    def connect(self, token):
        secret, self.token_id = token
        self.connections.append(self.transport(Caller(self.node, secret, self.address)))
        return self.connections[-1]

    def write(self, token=None, name=None, value="after", **options):
        writer = self.connect(token or self.rig.writer)
        writer.send(name or self.name, value, **options)
        return writer.answer()

    def follow(self, token=None, name=None):
        reader = self.connect(token or self.rig.reader)
        reader.follow(name or self.name, self.index)
        return reader

    def revoke(self):
        answer = self.admin.request("DELETE", f"/v1/tokens/{self.token_id}")
        assert answer.status == 200, answer

    def new_lines(self):
        """Doesn't wait: a line is on disk before its answer is sent."""
        lines = self.rig.logs[self.node].lines_from(self.address)[self.lines_seen:]
        self.lines_seen += len(lines)
        return lines

    def check_any_line(self, status):
        """There is one new line, about the last request."""
        lines, last = self.new_lines(), self.connections[-1]
        seen = [(line["method"], line["route"], line["status"], line.get("token")) for line in lines]
        assert seen == [(last.method, last.route, status, self.token_id)], lines
        return lines[0]

    def check_line(self, status, name=None):
        """The same, and it has the names."""
        line, name = self.check_any_line(status), name or self.name
        operation = getattr(self.transport, "operation", None)
        assert (line["name"], line.get("operations")) == (name, operation and [{"type": operation, "name": name}]), line
        return line

    def check_refused(self, answer, status, code, reason=None):
        assert (answer.status, answer.code, answer.outcome) == (status, code, "not_applied"), answer
        assert reason in (None, answer.reason), answer
        assert not self.is_changed(), "it was refused, and applied"

    def close(self):
        for connection in (self.admin, *self.connections):
            connection.close()


# ---- rules for writes


def a_write_has_its_line(case):
    answer = case.write(value="v" * VALUE_BYTES_MAX)
    assert answer.status == 200 and not answer.is_replayed and case.is_changed(), answer
    assert case.check_line(200)["index"] > case.index


def a_write_needs_a_valid_token(case):
    for secret in (None, WRONG_TOKEN):
        case.check_refused(case.write((secret, None)), 401, "UNAUTHORIZED")
        case.check_any_line(401)


def a_write_needs_the_right(case):
    for token in (case.rig.reader, case.rig.outsider):
        case.check_refused(case.write(token), 403, "FORBIDDEN", "not_permitted")
        assert "index" not in case.check_line(403)


def an_open_connection_cannot_write_with_a_revoked_token(case):
    writer = case.connect(case.rig.cluster.create_token("write app/", node=case.node))
    case.revoke()
    with contextlib.suppress(ConnectionError):  # the node may have closed it already
        writer.send(case.name, "after")
        answer = writer.answer()
        assert answer.status == ENDED or (answer.status, answer.outcome) == (401, "not_applied"), answer
    assert not case.is_changed()


def a_write_needs_a_valid_name(case):
    case.check_refused(case.write(name=LONG_NAME), 400, "INVALID")
    assert case.check_any_line(400)["name"] == LONG_NAME[:4096] + "…"


def a_value_has_a_limit(case):
    case.check_refused(case.write(value="v" * (VALUE_BYTES_MAX + 1)), 413, "TOO_LARGE", "value_too_large")
    case.check_line(413)


def a_grant_limits_the_data(case):
    prefix, filler = case.name.removesuffix("value"), f"{case.name}-filler"
    assert case.admin.put(filler, "").status == 201
    usage = case.admin.request("GET", f"/v1/usage?prefix={prefix}").json
    grant = {"prefix": prefix, "access": "write", "max_bytes": usage["bytes"]}
    created = case.admin.request("POST", "/v1/tokens", {"name": "small", "grants": [grant]}).json
    token = created["token"], created["id"]
    answer = case.write(token, value="before+", key=case.name)
    if not case.transport.has_value:  # it doesn't grow the data
        assert answer.status == 200 and case.is_changed(), answer
        return
    case.check_refused(answer, 507, "QUOTA_EXCEEDED", "grant_full")
    assert f'{grant["max_bytes"]} bytes under "{prefix}"' in answer.detail, answer
    case.check_line(507)
    assert case.admin.delete(filler).status == 200
    answer = case.write(token, value="before+", key=case.name)
    assert answer.status == 200 and not answer.is_replayed and case.is_changed(), answer


def a_full_store_refuses_growth(case):
    answer = case.write(value="v" * VALUE_BYTES_MAX)
    case.check_refused(answer, 507, "QUOTA_EXCEEDED", "store_full")
    assert "--max-data-bytes" in answer.detail, answer
    case.check_line(507)


def a_full_store_takes_what_does_not_grow(case):
    assert case.write(value="BEFORE").status == 200 and case.is_changed()


def an_idempotency_key_applies_a_write_once(case):
    first = case.write(key=case.name)
    assert first.status == 200 and not first.is_replayed and case.is_changed(), first
    case.check_line(200)
    case.set_value()
    assert case.write(key=case.name) == first._replace(is_replayed=True)
    assert not case.is_changed()
    case.check_line(200)


def an_idempotency_key_is_for_one_request(case):
    case.write(name=f"{case.name}-2", key=case.name)
    case.new_lines()
    case.check_refused(case.write(key=case.name), 422, "IDEMPOTENCY_MISMATCH", "idempotency_key_reused")
    case.check_line(422)


def an_idempotency_key_must_be_valid(case):
    for key in ("two words", "k" * 256):
        case.check_refused(case.write(key=key), 400, "INVALID")
        case.check_line(400)


def a_timeout_must_be_valid(case):
    case.check_refused(case.write(timeout="61s"), 400, "INVALID")
    case.check_any_line(400)  # the request is refused before its names are read


def a_write_that_times_out_has_an_unknown_outcome(case):
    answer = case.write(timeout="300ms")
    assert (answer.status, answer.code, answer.outcome) == (504, "TIMEOUT", "unknown"), answer
    case.check_line(504)


def a_write_outlives_its_connection(case):
    writer = case.connect(case.rig.writer)
    writer.send(case.name, "after")
    writer.reset()
    wait_until(case.is_changed, patience(), "the write is applied")
    wait_until(lambda: case.rig.logs[case.node].lines_from(case.address), patience(), "the write has a line")
    case.check_line(200)


def no_write_begins_without_its_line(case):
    case.check_refused(case.write(), 503, "UNAVAILABLE", "audit_log_failed")


# ---- rules for transactions that only read


def reading_stays_out_of_the_log(case):
    indexes = []
    for _ in range(4):
        assert case.write(case.rig.reader, value=None).status == 200
        indexes.append(case.check_any_line(200)["index"])
    # The leader adds an entry for its clock now and then.
    assert indexes[0] >= case.index and len(set(indexes)) < len(indexes), indexes


def reading_is_never_replayed(case):
    first = case.write(value=None, key=case.name)
    case.set_value("after")
    second = case.write(value=None, key=case.name)
    assert (first.status, second.status, second.is_replayed) == (200, 200, False) and second != first, (first, second)


def reading_needs_the_right(case):
    case.check_refused(case.write(case.rig.outsider, value=None), 403, "FORBIDDEN")
    case.check_any_line(403)


def reading_needs_a_majority(case):
    answer = case.write(value=None, timeout="300ms")
    assert answer.status in (503, 504) and answer.outcome == "not_applied", answer


# ---- rules for reads


def a_read_gets_the_change_and_has_no_line(case):
    reader = case.follow()
    case.set_value("after")
    answer = reader.answer()
    assert (answer.status, answer.result) == (200, "after"), answer
    assert not case.new_lines()


def a_read_needs_a_valid_token(case):
    for secret in (None, WRONG_TOKEN):
        answer = case.follow((secret, None)).answer()
        assert answer.status == 401, answer
        case.check_any_line(401)


def a_read_needs_the_right(case):
    answer = case.follow(case.rig.outsider).answer()
    assert answer.status == 403, answer
    case.check_line(403)


def a_read_needs_a_valid_name(case):
    answer = case.follow(name=LONG_NAME).answer()
    assert answer.status == 400, answer
    assert not case.new_lines()


def a_revoked_token_ends_a_read(case):
    reader = case.follow(case.rig.cluster.create_token("read app/", node=case.node))
    case.revoke()
    answer = reader.answer()
    assert answer.status in (401, ENDED), answer


def no_read_is_denied_without_its_line(case):
    answer = case.follow(case.rig.outsider).answer()
    assert answer.status == getattr(case.transport, "unavailable", 503), answer


def a_read_needs_no_audit_log(case):
    reader = case.follow()
    other = next(node for node in case.rig.cluster.nodes if node is not case.node)
    with contextlib.closing(other.client()) as client:
        assert client.put(case.name, "after").status == 200
    answer = reader.answer()
    assert (answer.status, answer.result) == (200, "after"), answer


# ---- what goes on meanwhile


def nothing(_rig, _node):
    return contextlib.nullcontext()


@contextlib.contextmanager
def no_majority(rig, node):
    other = next(one for one in rig.cluster.nodes if one is not node)
    other.pause()
    try:
        yield
    finally:
        other.resume()


@contextlib.contextmanager
def store_is_full(_rig, node):
    """No room is left for one more value with VALUE_BYTES_MAX, or for growing one that far."""
    with contextlib.closing(node.client()) as client:
        numbers = itertools.count()
        for count, size in ((64, VALUE_BYTES_MAX), (8, VALUE_BYTES_MAX), (1, 0)):
            while client.request("POST", "/v1/txn", {"operations": [
                    {"put": {"name": f"filler/{next(numbers)}", "value": "v" * size}} for _ in range(count)]}).status == 200:
                pass
        yield
        assert client.request("DELETE", "/v1/values?prefix=filler/").status == 200


def audit_log_fails(rig, node):
    return rig.logs[node].failing()


RULES = (
    (a_write_has_its_line, WRITERS, nothing),
    (a_write_needs_a_valid_token, WRITERS, nothing),
    (a_write_needs_the_right, WRITERS, nothing),
    (an_open_connection_cannot_write_with_a_revoked_token, WRITERS, nothing),
    (a_write_needs_a_valid_name, WRITERS, nothing),
    (a_value_has_a_limit, [writer for writer in WRITERS if writer.has_value], nothing),
    (a_grant_limits_the_data, WRITERS, nothing),
    (a_full_store_refuses_growth, [writer for writer in WRITERS if writer.has_value], store_is_full),
    (a_full_store_takes_what_does_not_grow, WRITERS, store_is_full),
    (an_idempotency_key_applies_a_write_once, WRITERS, nothing),
    (an_idempotency_key_is_for_one_request, WRITERS, nothing),
    (an_idempotency_key_must_be_valid, WRITERS, nothing),
    (a_timeout_must_be_valid, WRITERS, nothing),
    (a_write_that_times_out_has_an_unknown_outcome, WRITERS, no_majority),
    (a_write_outlives_its_connection, WRITERS, nothing),
    (no_write_begins_without_its_line, WRITERS, audit_log_fails),
    (reading_stays_out_of_the_log, TRANSACTIONS, nothing),
    (reading_is_never_replayed, TRANSACTIONS, nothing),
    (reading_needs_the_right, TRANSACTIONS, nothing),
    (reading_needs_a_majority, TRANSACTIONS, no_majority),
    (a_read_gets_the_change_and_has_no_line, READERS, nothing),
    (a_read_needs_a_valid_token, READERS, nothing),
    (a_read_needs_the_right, READERS, nothing),
    (a_read_needs_a_valid_name, READERS, nothing),
    (a_revoked_token_ends_a_read, READERS, nothing),
    (no_read_is_denied_without_its_line, READERS, audit_log_fails),
    (a_read_needs_no_audit_log, READERS, audit_log_fails),
)


def failure_of(rule, case):
    try:
        rule(case)
    except Exception as error:  # so that one run shows the whole table
        line = next(frame.lineno for frame in traceback.extract_tb(error.__traceback__) if frame.name == rule.__name__)
        return f"{rule.__name__}:{line} [{case.transport.__name__}, node {case.node.id}]: {repr(error)[:400]}"
    finally:
        case.close()
    return None


def test_every_rule_holds_on_every_transport(make_cluster):
    rig = Rig(make_cluster)
    failures = []
    with concurrent.futures.ThreadPoolExecutor(len(WRITERS)) as pool:
        for (rule, transports, meanwhile), node in itertools.product(RULES, rig.cluster.nodes):
            cases = [Case(rig, node, transport) for transport in transports]
            list(pool.map(Case.set_value, cases))
            with meanwhile(rig, node):
                failures += filter(None, pool.map(failure_of, itertools.repeat(rule), cases))
    assert not failures, "\n".join(["", *failures, f"{len(failures)} cases break their rule"])
