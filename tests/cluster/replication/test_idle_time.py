"""TTLs and moments of idle stores, across restarts, frozen nodes and wrong clocks. Hours pass by shifting the clocks."""
import contextlib
import pathlib
import struct
import time

import metrics
import stores
from client import parse_time
from process_clock import HOUR, ProcessClock
from stores import eventually, expect

MINUTE = 60


class Machines:
    """A cluster with tokens and two stores, whose nodes share their clocks."""

    def __init__(self, make_cluster, size):
        self.cluster = make_cluster(size=size, start=False)
        self.clock, self.passed = ProcessClock(self.cluster.directory), 0
        for node in self.cluster.nodes:
            node.environment.update(self.clock.environment)
        self.cluster.start().require_tokens()
        self.stores = [stores.Store(self.cluster, "default"), stores.create(self.cluster, "idle")]

    def wait(self, seconds, wall_error=0):
        self.passed += seconds
        self.clock.shift(self.passed + wall_error, self.passed)

    def start(self, nodes):
        for node in nodes:
            node.start()
        self.cluster.wait_ready()

    def wait_for_time(self, wall_error=0):
        def follows(store):
            now = read(store, "/v1/values?details=true").headers.get("Cairn-Now")
            return now and abs(parse_time(now) - time.time() - self.passed - wall_error) < 20

        eventually(lambda: all(map(follows, self.stores)), "the stores have the time of the wall clock")

    def add_locks(self):
        """Returns a client with a token for each store. Locks and tokens last an hour."""
        for store in self.stores:
            expect(store.client().put("lock", "held", ttl="1h"), 201)
        tokens = [store.create_token("write", ttl="1h")[0] for store in self.stores]
        self.cluster.wait_on_all_disks("default", "idle")
        return [stores.Store(self.cluster, store.name, token) for store, token in zip(self.stores, tokens)]

    def check_left(self, holders, seconds):
        self.wait(seconds - 2 * MINUTE)
        for holder in holders:
            holder.write("other", "moves the store's time")
            expect(read(holder, "/v1/values/lock"), 200)
        self.wait(2 * MINUTE + 5)
        for store, holder in zip(self.stores, holders):
            eventually(lambda s=store: s.client().get("lock").status == 404, "the lock expires")
            eventually(lambda h=holder: h.client().put("other", "x").status == 401, "the token expires")


def read(store, target):
    return eventually(lambda: (response := store.client().request("GET", target)).status < 500 and response, "a leader")


def saved_uptime(node):
    with contextlib.suppress(FileNotFoundError, struct.error):
        return struct.unpack_from("<q", pathlib.Path(node.data_dir, "clock").read_bytes(), 16)[0] / 1e9
    return 0


def count_ticks(node):
    return metrics.of(node)["cairn_raft_thread_delay_seconds"].value("_count")


def test_a_restart_keeps_the_idle_time_and_an_outage_adds_none(make_cluster):
    machines = Machines(make_cluster, 1)
    holders, node = machines.add_locks(), machines.cluster.nodes[0]
    machines.wait(20 * MINUTE)
    node.terminate()
    machines.wait(72 * HOUR)
    machines.start([node])
    machines.check_left(holders, 40 * MINUTE)


def test_crashes_keep_the_idle_time_even_after_the_file_was_deleted(make_cluster):
    machines = Machines(make_cluster, 1)
    holders, node = machines.add_locks(), machines.cluster.nodes[0]
    eventually(lambda: saved_uptime(node), "the time is saved")
    pathlib.Path(node.data_dir, "clock").unlink()
    for _ in range(2):
        machines.wait_for_time()
        machines.wait(20 * MINUTE)
        eventually(lambda: saved_uptime(node) > machines.passed, "the time is saved")
        first = saved_uptime(node)
        eventually(lambda: saved_uptime(node) > first, "that write has ended")
        node.kill()
        machines.start([node])
    machines.check_left(holders, 20 * MINUTE)


def test_the_time_is_saved_rarely_for_a_distant_deadline_and_often_for_a_near_one(make_cluster):
    machines = Machines(make_cluster, 1)
    node, (default, idle) = machines.cluster.nodes[0], machines.stores

    def saves_in(steps, seconds):
        seen = set()
        for _ in range(steps):
            machines.wait(seconds)
            ticks = count_ticks(node)
            eventually(lambda: count_ticks(node) > ticks + 10, "two heartbeat intervals have passed")
            seen.add(saved_uptime(node))
        return len(seen) - 1

    default.create_token("write", ttl="90d")
    saves_in(3, 10)
    assert 1 <= saves_in(24, 5 * MINUTE) <= 5
    expect(idle.client().put("lock", "held", ttl="10h"), 201)
    saves_in(3, 10)
    for _ in range(5):
        machines.wait(5 * MINUTE)  # less than 1 % of what remains
        eventually(lambda: saved_uptime(node) > machines.passed, "the time is saved")
    node.kill()
    machines.start([node])
    machines.wait(10 * HOUR - 30 * MINUTE)
    idle.write("other", "moves the store's time")
    expect(read(idle, "/v1/values/lock"), 200)
    machines.wait(5 * MINUTE)
    eventually(lambda: idle.client().get("lock").status == 404, "the lock expires")


def test_each_write_and_election_saves_the_time_even_for_a_distant_deadline(make_cluster):
    """After a crash, a reading from before the last entry would count for nothing."""
    cluster = make_cluster()
    leader, follower = cluster.leader(), cluster.followers()[0]

    def has_saved_since(before):
        return all(now != old for now, old in zip(saved_readings(), before))

    def saved_readings():
        return [pathlib.Path(node.data_dir, "clock").read_bytes()[64:] for node in cluster.nodes]

    expect(leader.client().put("a", "x", ttl="90d"), 201)
    eventually(lambda: all(map(saved_uptime, cluster.nodes)), "the time is saved")
    for request in [("PUT", "/v1/values/b", {"value": "x"})] * 4 + [("POST", "/v1/cluster/leader", {"id": follower.id})]:
        before = saved_readings()
        assert leader.client().request(*request).status in (200, 201)
        eventually(lambda: has_saved_since(before), "all nodes save their time")


def test_a_damaged_clock_file_shortens_no_ttl(make_cluster):
    machines = Machines(make_cluster, 1)
    holders, node = machines.add_locks(), machines.cluster.nodes[0]
    node.terminate()
    with pathlib.Path(node.data_dir, "clock").open("r+b") as file:
        file.seek(16)
        file.write(struct.pack("<q", 2 * HOUR * 10**9))
    machines.start([node])
    machines.check_left(holders, HOUR)


def test_ttls_run_while_one_node_of_three_runs(make_cluster):
    machines = Machines(make_cluster, 3)
    holders, down = machines.add_locks(), machines.cluster.nodes[:2]
    for node in down:
        node.pause()
    for node in down:
        node.kill()
    machines.wait(40 * MINUTE)
    machines.start(down)
    machines.check_left(holders, 20 * MINUTE)


def test_a_heartbeat_that_waited_does_not_set_the_time_back(make_cluster):
    machines = Machines(make_cluster, 3)
    holders, leader, frozen = machines.add_locks(), machines.cluster.leader(), machines.cluster.followers()
    for node in frozen:
        node.pause()
    eventually(lambda: leader.status()["state"] != "leader", "the leader steps down")
    leader.kill()
    machines.wait(40 * MINUTE)
    for node in frozen:
        node.resume()
    machines.cluster.wait_ready(frozen)
    machines.check_left(holders, 20 * MINUTE)


def test_ttls_run_while_only_a_node_that_lacks_the_last_write_runs(make_cluster):
    """Its time may include a pause of the leader, so it counts only as far as the others were surely down."""
    machines = Machines(make_cluster, 3)
    holders, (survivor, *others) = machines.add_locks(), machines.cluster.nodes
    for store in machines.stores:
        store.move_leader(others[0])
    machines.cluster.wait_on_all_disks("default", "idle")
    survivor.terminate()
    for store in machines.stores:
        store.write("missed", "so the survivor can't lead")
    machines.cluster.wait_on_all_disks("default", "idle")
    before = {node: saved_uptime(node) for node in others}
    machines.wait(10)
    eventually(lambda: all(saved_uptime(node) > before[node] + 10 for node in others), "the time is saved")
    for act in ("pause", "kill"):
        for node in others:
            getattr(node, act)()
    survivor.start()
    eventually(survivor.status, "the survivor runs")
    machines.wait(40 * MINUTE)
    machines.start(others)
    machines.check_left(holders, 20 * MINUTE + 20)


def test_a_survivor_whose_clock_races_shortens_no_ttl_after_a_reboot(make_cluster):
    machines = Machines(make_cluster, 3)
    machines.wait(HOUR)
    machines.wait_for_time()
    holders, (survivor, *others) = machines.add_locks(), machines.cluster.nodes
    for store in machines.stores:
        store.move_leader(others[0])
    machines.cluster.wait_on_all_disks("default", "idle")
    survivor.terminate()
    for store in machines.stores:
        store.write("missed", "so the survivor can't lead")
    machines.cluster.wait_on_all_disks("default", "idle")
    for node in others:
        first = saved_uptime(node)
        eventually(lambda: saved_uptime(node) > first + 1, "the time is saved")
    for act in ("pause", "kill"):
        for node in others:
            getattr(node, act)()
    racing = ProcessClock(machines.cluster.directory, name="racing")
    survivor.environment.update(racing.environment)
    survivor.start()
    survivor.wait_for_log("node 2")
    racing.shift(0, 5 * HOUR)
    machines.clock.shift(HOUR, 0)
    machines.start(others)
    for holder in holders:
        holder.write("other", "x")
        expect(read(holder, "/v1/values/lock"), 200)


def test_a_pause_of_the_leaders_machine_shortens_no_later_lock(make_cluster):
    for follower_crashes in (False, True):
        cluster = make_cluster(start=False)
        clocks = {node.id: ProcessClock(cluster.directory, name=f"clock-{node.id}") for node in cluster.nodes}
        for node in cluster.nodes:
            node.environment.update(clocks[node.id].environment)
        leader, (follower, absent) = cluster.start().leader(), cluster.followers()
        expect(leader.client().put("other", "makes the nodes save their clocks", ttl="1m"), 201)
        eventually(lambda: all(map(saved_uptime, cluster.nodes)), "the time is saved")
        absent.kill()
        leader.pause()
        clocks[follower.id].shift(HOUR, HOUR)
        eventually(lambda: saved_uptime(follower) > HOUR, "the follower has counted the pause")
        leader.resume()
        eventually(lambda: leader.client().put("lock", "held", ttl="30m").status < 300, "the lock is granted")
        leader.kill()
        if follower_crashes:
            follower.kill()
            follower.start()
        clocks[absent.id].shift(HOUR, HOUR)
        absent.start()
        cluster.wait_ready([follower, absent])
        expect(follower.client().put("later", "moves the store's time"), 201)
        expect(follower.client().get("lock"), 200)


def test_replacing_an_idle_store_does_not_extend_its_tokens(make_cluster):
    machines = Machines(make_cluster, 1)
    holder = machines.add_locks()[1]
    backup = machines.stores[1].backup()
    machines.wait(40 * MINUTE)
    machines.wait_for_time()
    expect(stores.restore(stores.admin(machines.cluster), "idle", backup, replace=True), 200)
    holder.write("other", "x")
    machines.wait(21 * MINUTE)
    eventually(lambda: holder.client().put("other", "x").status == 401, "the token expires")


def test_a_new_token_shows_its_expiry_on_the_clock_of_the_cluster(make_cluster):
    cluster = make_cluster(start=False)
    clocks = {node.id: ProcessClock(cluster.directory, name=f"clock-{node.id}") for node in cluster.nodes}
    for node in cluster.nodes:
        node.environment.update(clocks[node.id].environment)
    follower = cluster.start().require_tokens().followers()[0]
    clocks[follower.id].shift(-5 * HOUR)
    client = follower.client()
    created = client.request("POST", "/v1/tokens", {"name": "t", "grants": [{"access": "admin"}], "ttl": "1h"}).json
    listed, = (token for token in client.request("GET", "/v1/tokens").json["tokens"] if token["name"] == "t")
    assert abs(parse_time(created["expire"]) - parse_time(listed["expire"])) < MINUTE, (created, listed)


def test_a_duration_across_a_corrected_boot_clock_is_read_but_not_erased(make_cluster):
    for error in (-5 * HOUR, -HOUR):
        machines = Machines(make_cluster, 1)
        node, store = machines.cluster.nodes[0], machines.stores[1]

        def forget():
            return store.client().request("POST", "/v1/cluster/forget", {"before": "270m"})

        for hours_ago in (6, 5, 4, 3, 2):
            store.write("a", str(hours_ago))
            machines.wait(HOUR)
        store.write("a", "1")
        node.terminate()
        machines.wait(HOUR, error)
        machines.start([node])
        machines.wait_for_time(error)
        store.write("a", "0")
        assert error == -HOUR or forget().status == 400
        machines.wait(MINUTE)
        machines.wait_for_time()
        expect(forget(), 400)
        # The last write has the stamp of the wrong clock.
        assert [read(store, f"/v1/values/a?at={at}").json["value"] for at in ("260m", "150m", "30m", "30s")] == list("5300")


def test_forget_refuses_a_duration_across_a_jump_but_not_across_drift(make_cluster):
    machines = Machines(make_cluster, 1)
    store = machines.stores[0]
    for error, status in ((4, 200), (8 * HOUR, 400)):
        for _ in range(10):
            store.write("a", "x")
            machines.wait(3, 4 if status == 400 else 0)
        machines.wait(HOUR, error)
        machines.wait_for_time(error)
        store.write("a", "x")
        machines.wait(0, 2 * error)
        store.write("a", "x")
        expect(store.client().request("POST", "/v1/cluster/forget", {"before": "3615s"}), status)


def test_a_resumed_watch_has_the_present_expiry_time(make_cluster):
    machines = Machines(make_cluster, 1)
    node = machines.cluster.nodes[0]
    with contextlib.closing(node.stream("/v1/watch/lock")) as watch:
        cursor = watch.next()["cursor"]
    machines.add_locks()
    machines.wait(0, 72 * HOUR)
    machines.wait_for_time(72 * HOUR)
    with contextlib.closing(node.stream("/v1/watch/lock", cursor=cursor)) as watch:
        assert watch.next()["expire"] == node.client().get("lock").json["expire"]


def test_an_outage_does_not_move_expiry_times_of_the_past(make_cluster):
    machines = Machines(make_cluster, 1)
    node, store = machines.cluster.nodes[0], machines.stores[0]
    with contextlib.closing(node.stream("/v1/watch/lock")) as watch:
        cursor = watch.next()["cursor"]
    index = store.client().put("lock", "held", ttl="1m").json["index"]
    machines.wait(2 * MINUTE)
    eventually(lambda: store.client().get("lock").status == 404, "the lock expires")

    def past():
        with contextlib.closing(node.stream("/v1/events/lock", cursor=cursor)) as events:
            created = next(event for event in iter(events.next, None) if event["type"] == "created")
            return (created["expire"], read(store, f"/v1/values/lock?at={index}").json,
                    read(store, f"/v1/values?at={index}").json["values"], read(store, "/v1/changes").json["changes"])

    before = past()
    for is_from_disk in (False, True):
        if is_from_disk:
            node.take_snapshot()
        node.terminate()
        machines.wait(72 * HOUR)
        machines.start([node])
        machines.wait_for_time()
        assert past() == before
