"""Every way to lose access, for every kind of credential that it applies to, in `default` and in a tenant's store.

check() runs each row against requests, open streams, new streams and sign-ins, in both APIs, on a current node and on
one that hasn't heard of the change. To cover a new way or credential, add it to WAYS or HOLDERS.
"""
import contextlib
import dataclasses
import itertools
from collections.abc import Callable

import cluster as harness
import etcd
import stores
import users
from access_probes import DENIED, MISSING, OPEN, SECRET, SERVED, THROTTLED, UNAVAILABLE, UNKNOWN, Credential, Prober, Site
from stores import StoreClient, eventually, expect

ROW_NUMBERS = itertools.count()


class Row:
    """One credential in one store. `name` is that of its token, user, role, certificate and value.

    A visitor uses a tenant's store with rights from `default`.
    """

    def __init__(self, site, is_tenant, is_visitor):
        self.site, self.name = site, f"row-{next(ROW_NUMBERS)}"
        self.store = self.name if is_tenant else "default"
        self.home = "default" if is_visitor else self.store  # the store that has the credential
        self.role = "root" if is_visitor else self.name
        self.permission = users.on_prefix(users.READWRITE, self.name)
        self.grant = {"access": "admin"} if is_visitor else {"access": "write", "prefix": self.name}
        self.chosen = self.store if is_visitor else None
        self.is_visit = is_visitor
        self.token_id = self.cookie = self.backup = self.ttl = None
        if is_tenant:
            self.create_store()
            self.backup = expect(site.admin(self.store).request("GET", "/v1/cluster/backup"), 200).body

    def create_store(self):
        expect(stores.add_store(self.site.admin(), self.store), 201)
        self.site.write(self.store, "first", "")

    def change(self, method, path, body=None, store="default"):
        answer = self.site.admin(store).request(method, path, body)
        assert answer.status < 300, answer
        return answer

    def call(self, method, **request):
        self.site.etcd_admin(self.home).call(method, **request)

    # Credentials

    def token(self, **fields):
        body = {"name": self.name, "grants": [self.grant], **fields, **({"ttl": self.ttl} if self.ttl else {})}
        created = self.change("POST", "/v1/tokens", body, self.home).json
        self.token_id = created["id"]
        return Credential(created["token"], store=self.chosen)

    def bound_certificate(self):
        self.site.make_certificate("--client", self.name)
        self.token(certificate=self.name)
        return Credential(certificate=self.name)

    def password(self):
        admin = self.site.etcd_admin(self.home)
        if self.home != "default":
            users.enable(admin)
        users.add_role(admin, self.name, self.permission)
        users.add_user(admin, self.name, roles=[self.role])
        return Credential(self.site.sign_in(self.name, self.home), password=users.password_of(self.name), store=self.store)

    def user_certificate(self):
        self.site.make_certificate("--client", self.name)
        self.password()
        return Credential(certificate=self.name)

    def session_of(self, credential):
        client = StoreClient(self.site.node, credential.token, tls=self.site.tls())
        started = expect(client.request("POST", "/v1/session"), 201)
        self.cookie = {"Cookie": started.headers["Set-Cookie"].partition(";")[0]}
        return Credential(started.json["token"], cookie=self.cookie)

    def nothing(self):
        return Credential(password="no-such-password", store=self.store)

    # Losses

    def has_token(self):
        return self.token_id in [token["id"] for token in self.change("GET", "/v1/tokens", store=self.home).json["tokens"]]

    def sign_out(self):
        expect(StoreClient(self.site.node, None, self.cookie, tls=self.site.tls()).request("DELETE", "/v1/session"), 204)

    def add_user_again(self):
        self.call("UserDelete", name=self.name)
        users.add_user(self.site.etcd_admin(self.home), self.name, roles=[self.role])

    def narrow_role(self):
        admin = self.site.etcd_admin(self.home)
        users.grant(admin, self.name, users.on_prefix(users.READWRITE, f"{self.name}/other"))
        users.revoke(admin, self.name, self.permission)

    def bind_elsewhere(self):
        """The certificate goes to a token of another store, which leaves the users of `default` as they are."""
        self.change("PUT", f"/v1/certificates/{self.name}")
        expect(stores.add_store(self.site.admin(), self.name), 201)
        body = {"name": self.name, "certificate": self.name, "grants": [{"access": "read", "prefix": "other"}]}
        self.change("POST", "/v1/tokens", body, self.name)

    def delete_store(self):
        self.change("DELETE", f"/v1/stores/{self.store}?force=true")

    def create_store_again(self):
        self.delete_store()
        self.create_store()

    def replace_store(self):
        expect(stores.restore(self.site.admin(), self.store, self.backup, replace=True, keep_tokens=True), 200)

    def switch_off_and_on(self):
        self.site.etcd_admin().call("AuthDisable")
        self.site.protect()

    def create_first_token(self):
        self.site.token = self.change("POST", "/v1/tokens", {"name": "first", "grants": [{"access": "admin"}]}).json["token"]


@dataclasses.dataclass
class Holder:
    make: Callable[[Row], Credential]
    kinds: set[str]  # which WAYS apply
    places: tuple[str, ...] = ("default", "tenant")
    long_in: tuple[str, ...] = ()  # the places in which a regular test takes nearly the same path


@dataclasses.dataclass
class Way:
    kind: str
    lose: Callable[[Row], object]
    request: int = UNKNOWN  # the outcomes afterwards
    password: int = UNKNOWN  # of a sign-in with it
    is_in_catalog: bool = False  # `default` logs the change, whichever store has the credential
    leaves_store: bool = True  # the administrator can still write there


HOLDERS = {
    "token": Holder(Row.token, {"token", "store"}),
    "session_of_a_token": Holder(lambda row: row.session_of(row.token()), {"token", "session", "store"},
                                 long_in=("default", "tenant")),
    "bound_certificate": Holder(Row.bound_certificate, {"token", "store"}, long_in=("tenant",)),
    "password": Holder(Row.password, {"user", "password", "role", "store"}, long_in=("default",)),
    "session_of_a_user": Holder(lambda row: row.session_of(row.password()), {"user", "password", "role", "session"},
                                long_in=("default", "tenant")),
    "certificate_of_a_user": Holder(Row.user_certificate, {"user", "role", "certificate"}, ("default",)),
    "administrator_token": Holder(Row.token, {"token", "visit"}, ("visit",), long_in=("visit",)),
    "administrator_password": Holder(Row.password, {"user", "password", "root", "visit"}, ("visit",)),
    "password_of_a_cluster_without_tokens": Holder(Row.password, {"switch"}, ("default", "visit"), long_in=("visit",)),
    "no_credential": Holder(Row.nothing, {"open"}, ("default", "visit"))}

WAYS = {
    "token revoked": Way("token", lambda row: row.change("DELETE", f"/v1/tokens/{row.token_id}", store=row.home)),
    "token expired": Way("token", lambda row: eventually(lambda: not row.has_token(), "the token expires", 60)),
    "signed out": Way("session", Row.sign_out),
    "new password": Way("password", lambda row: row.call("UserChangePassword", name=row.name,
                                                         hashedPassword=users.hashed("new"))),
    "user deleted": Way("user", lambda row: row.call("UserDelete", name=row.name)),
    "user deleted and added again": Way("password", Row.add_user_again, password=SERVED),
    "role revoked": Way("role", lambda row: row.call("UserRevokeRole", name=row.name, role=row.role), DENIED, SERVED),
    "role deleted": Way("role", lambda row: row.call("RoleDelete", role=row.role), DENIED, SERVED),
    "role narrowed": Way("role", Row.narrow_role, DENIED, SERVED),
    "root revoked": Way("root", lambda row: row.call("UserRevokeRole", name=row.name, role=row.role), DENIED),
    "name reserved for tokens": Way("certificate", lambda row: row.change("PUT", f"/v1/certificates/{row.name}")),
    "name bound to a token": Way("certificate", Row.bind_elsewhere, DENIED),
    "store deleted": Way("store", Row.delete_store, is_in_catalog=True, leaves_store=False),
    "store deleted and created again": Way("store", Row.create_store_again, is_in_catalog=True),
    "store replaced": Way("store", Row.replace_store, is_in_catalog=True),
    "store suspended": Way("store", lambda row: row.change("PATCH", f"/v1/stores/{row.store}", {"suspended": True}),
                           UNAVAILABLE, leaves_store=False),
    "visited store deleted": Way("visit", Row.delete_store, MISSING, SERVED, leaves_store=False),
    "authentication disabled and enabled": Way("switch", Row.switch_off_and_on, password=SERVED),
    "authentication enabled": Way("open", lambda row: row.site.protect(), is_in_catalog=True),
    "first token": Way("open", Row.create_first_token, is_in_catalog=True)}


def allowed_outcomes(way, credential, what, api, is_lagging):
    if api == "etcd" and credential.certificate and way.request == UNKNOWN:
        allowed = {DENIED}  # as on etcd
    elif what in ("read", "write"):
        allowed = {way.request}
    elif way.request == UNAVAILABLE:  # a suspended store keeps its credentials
        allowed = {UNAVAILABLE, SERVED}
    elif credential.password:
        allowed = {way.password}
    else:
        allowed = {SERVED if way.request == DENIED else way.request}
    if api == "etcd" and allowed == {MISSING}:
        allowed = {OPEN}  # FailedPrecondition
    if UNKNOWN in allowed | {way.request}:
        allowed |= {THROTTLED}
    if is_lagging:
        # A token that is given as the password is only handed back, so that needs no leader.
        allowed |= {UNAVAILABLE, SERVED} if what == "token as password" else {UNAVAILABLE}
    return allowed


def wrong_outcomes(way, prober, seconds, is_lagging=False):
    outcomes = prober.attempts(SECRET, seconds)
    return {key: outcome for key, outcome in outcomes.items()
            if outcome not in allowed_outcomes(way, prober.credential, *key, is_lagging)}


def prepare(row, holder, nodes, closing):
    """Returns a Prober for each node, and their open streams. Everything must work."""
    credential = holder.make(row)
    index = row.site.write(row.store, row.name, "before")
    probers = [closing.enter_context(contextlib.closing(Prober(row.site, node, credential, row.name))) for node in nodes]
    for prober in probers:
        outcomes = prober.attempts("before", 10 * harness.slowness)
        expected = {key: OPEN if key[0] == "sign-in" and not row.site.token else SERVED for key in outcomes}
        assert outcomes == expected, outcomes
    return index, probers, [prober.streams(index, must_open=True) for prober in probers]


def prepare_expiring(row, holder, nodes, closing):
    """On a busy machine, a token can expire before its streams are open. Then the next one lasts longer."""
    for seconds in (1, 4, int(16 * harness.slowness)):
        row.ttl = f"{seconds}s"
        try:
            return prepare(row, holder, nodes, closing)
        except (AssertionError, etcd.Error):
            if row.has_token():
                raise
        row.name += "-again"
        row.grant = {**row.grant, "prefix": row.name} if "prefix" in row.grant else row.grant
    raise AssertionError("each token expired too early")


def check(row, holder, way, closing):
    site, seconds = row.site, 10 * harness.slowness
    leader, behind, site.node = site.choose_nodes(row.store, "default" if way.is_in_catalog else row.home)
    begin = prepare_expiring if way is WAYS["token expired"] else prepare
    index, (current, lagging), (current_streams, lagging_streams) = begin(row, holder, (site.node, behind), closing)

    site.relay.part(leader.id, behind.id)
    way.lose(row)
    if row.is_visit and row.ttl:  # unlike a revocation, an expiry doesn't wait out the nodes' leases
        eventually(lambda: lagging.attempts("before", 0.3)["read", "HTTP"] != SERVED, "the node's lease ends")
        eventually(lambda: lagging.attempts("before", 1.5)["read", "HTTP"] != SERVED, "that was no slow response")
    if way.leaves_store:
        site.write(row.store, row.name, SECRET)
    finish = harness.in_background(lambda: wrong_outcomes(way, lagging, 0.3, is_lagging=True))
    late_streams = lagging.streams(index, must_open=False)
    assert not (wrong := wrong_outcomes(way, current, seconds)), f"on the current node: {wrong}"
    assert not (wrong := finish()), f"on the lagging node: {wrong}"
    site.relay.heal()

    for where, streams in {"current": current_streams, "lagging": lagging_streams, "new, lagging": late_streams}.items():
        for kind, leaks in streams.items():
            if where != "current" and row.is_visit:
                list(leaks)  # the node still got the store's changes; the last test limits how long
            assert not (message := next(leaks, None)), f"{kind} ({where}): {message}"
    assert not (wrong := wrong_outcomes(way, lagging, seconds, is_lagging=True)), f"while it catches up: {wrong}"

    def has_caught_up():
        wrong.clear()
        wrong.update(wrong_outcomes(way, lagging, seconds))
        return not wrong

    try:
        eventually(has_caught_up, "the lagging node refuses like the current one", 60)
    except AssertionError as error:
        raise AssertionError(f"on the node that lagged: {wrong}") from error
    if way.leaves_store:
        assert SECRET.encode() not in site.admin(row.store).get(f"{row.name}/own").body, "a write was applied"


def make_test(holder, place):
    def test(make_cluster, directory):
        with Site(make_cluster, directory) as site:
            if "open" not in holder.kinds:
                site.protect()
            for title, way in WAYS.items():
                if way.kind not in holder.kinds or (way.kind == "store" and place == "default"):
                    continue
                try:
                    with contextlib.ExitStack() as closing:
                        check(Row(site, place != "default", place == "visit"), holder, way, closing)
                except Exception as error:
                    raise AssertionError(f"in the row: {title}") from error
                if title == "authentication enabled":
                    site.etcd_admin().call("AuthDisable")
                    site.token = None

    test.deadline_seconds = 180
    return harness.long(test) if place in holder.long_in else test


globals().update({f"test_{name}_in_{'default' if place == 'default' else 'a_tenant'}": make_test(holder, place)
                  for name, holder in HOLDERS.items() for place in holder.places})


def test_streams_of_a_visitor_end_on_a_node_that_misses_only_default(make_cluster, directory):
    with Site(make_cluster, directory) as site:
        site.protect()
        row = Row(site, is_tenant=True, is_visitor=True)
        leader, behind, site.node = site.choose_nodes(row.store, "default")
        with contextlib.closing(Prober(site, behind, row.token(), row.name, needs_leader=True)) as prober:
            index = site.write(row.store, row.name, "before")
            assert set(prober.attempts("before", 10 * harness.slowness).values()) == {SERVED}
            streams = prober.http_stream(f"/v1/watch/{row.name}", True), prober.etcd_stream(index, True)
            site.relay.part(leader.id, behind.id)
            WAYS["token revoked"].lose(row)
            assert harness.in_background(lambda: [list(leaks) for leaks in streams])(20) == [[], []]


def test_a_lost_store_does_not_make_a_lagging_node_refuse_a_new_sign_in(make_cluster, directory):
    with Site(make_cluster, directory) as site:
        site.protect()
        expect(stores.add_store(site.admin(), "damaged"), 201)
        index = site.write("damaged", "a", "x")
        for node in site.cluster.nodes:
            admin = site.admin("damaged", node)
            eventually(lambda a=admin: a.request("GET", "/v1/cluster").json.get("applied_index", 0) >= index,
                       "it has the write")
            expect(admin.request("POST", "/v1/cluster/snapshot"), 200)
        for node in site.cluster.nodes:
            node.terminate()
        for node in site.cluster.nodes:
            stores.flip_bit(stores.directories(node)[0])
            node.start()
        site.write("default", "a", "x")
        row = Row(site, is_tenant=True, is_visitor=False)
        leader, behind, site.node = site.choose_nodes(row.store, row.store)

        def read(token):
            return StoreClient(behind, token, tls=site.tls()).get(row.name)

        eventually(lambda: "damaged" in str(read("cairn_" + "0" * 43).json), "the store counts as lost")
        site.relay.part(leader.id, behind.id)
        token = row.password().token
        assert (answer := read(token)).status in (404, 503, 504), answer
        site.relay.heal()
        eventually(lambda: read(token).status == 404, "the node knows the token")
