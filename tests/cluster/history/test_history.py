"""The history on disk: changes, earlier moments, copies between nodes, limits and damage."""
import contextlib
import datetime
import glob
import os
import pathlib
import random
import subprocess
import urllib.parse

import cluster as harness
import etcd
import metrics
from client import Client, wait_until
from disks import MEBIBYTE, small_disk
from etcd_grpc import Grpc
from etcd_setup import create_token

LARGE = "x" * MEBIBYTE


def ask(client, path, **parameters):
    return client.request("GET", f"{path}?{urllib.parse.urlencode(parameters)}")


def pages(client, path, member, **parameters):
    while True:
        answer = ask(client, path, **parameters)
        assert answer.status == 200, answer
        yield from answer.json[member]
        if "next" not in answer.json:
            return
        parameters["after"] = answer.json["next"]


def changes(client, **parameters):
    return list(pages(client, "/v1/changes", "changes", **parameters))


def values_at(client, moment, **parameters):
    return {value["name"]: value["value"] for value in pages(client, "/v1/values", "values", at=moment, **parameters)}


def write_randomly(client, count, state=None):
    """Returns {index: all values under "r/" after it}."""
    chance, state, states = random.Random(count), dict(state or {}), {}
    for number in range(count):
        names = chance.sample([f"r/{folder}/{leaf}" for folder in "abc" for leaf in range(6)], chance.randint(1, 3))
        operations = []
        for name in names:
            if name in state and chance.random() < 0.4:
                del state[name]
                operations.append({"delete": {"name": name}})
            else:
                state[name] = f"{count}-{number}"
                operations.append({"put": {"name": name, "value": state[name]}})
        states[client.request("POST", "/v1/txn", {"operations": operations}).json["index"]] = dict(state)
    return states


def check_states(node, states):
    for index, state in states.items():
        assert values_at(node.client(), index, prefix="r/", limit=7) == state, (node.id, index)


def displace(node):
    """Afterwards, a snapshot has no earlier events, and the log no earlier entries."""
    for _ in range(10):
        assert node.client().put("large", LARGE).status in (200, 201)
    node.take_snapshot()


def restart(cluster, node):
    node.kill()
    node.start()
    cluster.wait_ready()


def history_files(node):
    return sorted(glob.glob(os.path.join(node.data_dir, "history", "*")))


def contains(paths, text):
    for path in paths:
        try:
            with open(path, "rb") as file:
                if text.encode() in file.read():
                    return True
        except FileNotFoundError:
            return True  # the node is still at work
    return False


def now_text():
    return datetime.datetime.now(datetime.timezone.utc).isoformat()


@harness.quick
def test_every_api_reads_the_past_after_a_restart(make_cluster):
    cluster = make_cluster(size=1, etcd=True)
    node = cluster.nodes[0]
    states = write_randomly(node.client(), 30)
    written = changes(node.client(), prefix="r/")
    displace(node)
    later = write_randomly(node.client(), 5, states[max(states)])
    restart(cluster, node)
    check_states(node, {**states, **later})
    first, last = min(states), max(states)
    assert changes(node.client(), prefix="r/", until=last, limit=4) == written
    for change in written[::7]:
        value = node.client().get(change["name"], f"?at={change['index']}")
        assert value.json.get("value") == states[change["index"]].get(change["name"]), value
    folders = ask(node.client(), "/v1/values", prefix="r/", at=last, delimiter="/").json
    assert (folders["folders"], folders["index"]) == (sorted({name[:4] for name in states[last]}), last)

    expected = [change for change in reversed(written) if change["index"] > first]
    stream = node.stream("/v1/events/r/?prefix=true", transport="sse", cursor=str(first))
    assert stream.next()["type"] == "subscribed"
    for change in expected:
        event = stream.next()
        assert (event["type"], event["name"], event["value"]) == (change["type"], change["name"], change["value"])
    stream.close()
    with etcd.client(node, Grpc) as client:
        with client.watch(**etcd.prefix("r/"), start_revision=first + 1) as watch:
            events = watch.events(len(expected))[:len(expected)]
        assert [event["kv"]["mod_revision"] for event in events] == [change["index"] for change in expected]
        for index, state in list(states.items())[::5]:
            assert client.values("r/", revision=index) == {name.encode(): value.encode() for name, value in state.items()}
            assert client.call("Range", **etcd.prefix("r/"), revision=index, limit=1).get("count", 0) == len(state)
        client.call("Compact", revision=last)
        assert "compacted" in str(etcd.error_of(client.values, "r/", revision=first))
    check_states(node, {first: states[first]})


def test_a_waiter_of_etcdctl_lock_outlasts_many_writes_and_a_restart(make_cluster):
    cluster = make_cluster(size=1, etcd=True)
    node = cluster.nodes[0]
    command = harness.dying_with_parent([etcd.program("etcdctl"), "--endpoints", node.etcd_address,
                                         "lock", "--ttl=60", "job"])
    with contextlib.ExitStack() as stack:
        def contend(count):
            process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
            stack.callback(process.kill)
            wait_until(lambda: len(node.values("job/")) == count, 15, "it has its key")
            return process
        holder, waiter = contend(1), contend(2)
        wait_until(lambda: any(client["watches"] for client in node.client().request("GET", "/v1/clients").json["clients"]),
                   15, "the waiter watches")
        for _ in range(2):
            displace(node)
        restart(cluster, node)
        holder.terminate()
        assert waiter.stdout.readline().startswith(b"job/")


def test_times_authors_and_rights(make_cluster):
    cluster = make_cluster(size=1).require_tokens()
    node = cluster.nodes[0]
    admin = node.client()
    team = Client(node.http_port, token=create_token(node, "team", ("write", "team/")))
    before = now_text()
    first = team.put("team/a", "1").json["index"]
    between = now_text()
    wait_until(lambda: now_text()[:21] > between[:21], 5, "the clock has moved on")
    both = admin.request("POST", "/v1/txn", {"operations": [{"put": {"name": name, "value": "2"}}
                                                            for name in ("team/a", "secret")]}).json["index"]
    other = admin.put("secret", "3").json["index"]
    for is_from_disk in (False, True):
        assert [change["index"] for change in changes(admin, by="team")] == [first]
        assert [change["name"] for change in changes(team)] == ["team/a", "team/a"]
        assert [change["index"] for change in changes(team, since="1h")] == [both, first]
        assert [change["index"] for change in changes(team, since=between)] == [both]
        assert values_at(team, changes(team)[-1]["time"], prefix="team/") == {"team/a": "1"}
        assert values_at(team, before, prefix="team/") == {}
        one = ask(team, "/v1/changes", since=both - 1, until=both).json
        assert (len(one["changes"]), one["hidden"]) == (1, 1)
        assert ask(team, "/v1/changes", since=other - 1, until=other).json == {"changes": []}
        assert ask(team, "/v1/changes", prefix="secret").status == ask(team, "/v1/values/secret", at=both).status == 403
        too_old = ask(admin, "/v1/values", at="2020-01-01T00:00:00Z")
        assert too_old.status == 410 and "oldest moment is index 0, at 20" in too_old.json["detail"], too_old
        assert ask(admin, "/v1/changes").json["oldest"]["time"] <= changes(team)[-1]["time"]
        if not is_from_disk:
            node.take_snapshot()
            restart(cluster, node)
            admin.close()
            team.close()
    assert team.request("POST", "/v1/cluster/forget", {"before": both}).status == 403
    assert team.request("GET", "/v1/cluster/history?after=0").status == 403
    for wrong in ({"since": "yesterday"}, {"until": "-1"}, {"by": ""}, {"after": "x"}):
        assert ask(admin, "/v1/changes", **wrong).status == 400, wrong
    assert admin.request("POST", "/v1/cluster/forget", {"before": both + 1000}).status == 400


def test_nodes_copy_what_they_lack_and_all_forget(make_cluster):
    cluster = make_cluster(options=["--snapshot-entries", "20"])
    leader, away = cluster.leader(), cluster.followers()[0]
    states = write_randomly(leader.client(), 10)
    cluster.wait_caught_up()
    away.kill()
    states.update(write_randomly(leader.client(), 60, states[max(states)]))
    away.start()
    cluster.wait_ready()
    joined = cluster.join(4)
    cluster.wait_caught_up()
    for node in (away, joined):
        node.wait_for_log("installed the leader's snapshot")
        check_states(node, dict(list(states.items())[::4]))
        assert changes(node.client()) == changes(leader.client())

    damaged = history_files(away)[0]
    with open(damaged, "r+b") as file:
        file.seek(40)
        file.write(b"damage")
    check_states(away, {min(states): states[min(states)]})
    assert changes(away.client()) == changes(leader.client())
    away.wait_for_log("the history is shorter")

    leader.client().put("password", "a secret by mistake")
    gone = leader.client().put("password", "removed").json["index"]
    kept = leader.client().put("kept", "1").json["index"]
    cluster.wait_caught_up()
    away.take_snapshot()
    assert contains(history_files(away), "a secret by mistake")
    away.kill()
    assert joined.client().request("POST", "/v1/cluster/forget", {"before": str(gone)}).json == {"index": gone}
    away.start()
    cluster.wait_ready()
    for node in cluster.nodes:
        assert [change["index"] for change in changes(node.client())] == [kept]
        assert ask(node.client(), "/v1/values", at=gone - 1).status == 410
        assert node.client().get("password", f"?at={gone}").json["value"] == "removed"
        versions = node.client().request("GET", "/v1/history/password").json["versions"]
        assert [each["value"] for each in versions] == ["removed"]
        wait_until(lambda n=node: not contains(history_files(n) + glob.glob(n.data_dir + "/snapshot/*"), "a secret by"),
                   15, f"the files of node {node.id} are clean")


def test_a_damaged_file_shortens_the_history_of_a_single_node(make_cluster):
    cluster = make_cluster(size=1)
    node = cluster.nodes[0]
    early = write_randomly(node.client(), 10)
    displace(node)
    late = write_randomly(node.client(), 11, early[max(early)])
    displace(node)
    node.kill()
    os.truncate(history_files(node)[0], 100)
    node.start()
    cluster.wait_ready()
    assert ask(node.client(), "/v1/values", at=min(early)).status == 410
    check_states(node, late)
    node.wait_for_log("the history is shorter")


def disk_bytes(node):
    return metrics.of(node)["cairn_history_disk_bytes"].value()


def test_the_limits_of_time_and_size(make_cluster):
    cluster = make_cluster(size=1, options=["--history-bytes", "8MiB"])
    node = cluster.nodes[0]
    first = node.client().put("small", "1").json["index"]
    displace(node)
    wait_until(lambda: 0 < sum(map(os.path.getsize, history_files(node))) <= 8 * MEBIBYTE, 10, "it is within its size")
    last = node.client().put("small", "2").json["index"]
    restart(cluster, node)
    assert ask(node.client(), "/v1/values", at=first).status == 410
    assert node.client().get("small", f"?at={last - 1}").json["value"] == "1"
    for duration in ("1s", "0"):
        node.client().put("small", duration)
        node.kill()
        node.start("--history", duration)
        cluster.wait_ready()
        wait_until(lambda: not history_files(node) and disk_bytes(node) == 0, 10, "all files are gone")
    assert changes(node.client(), limit=1)[0]["value"] == "0"
    assert node.client().request("GET", f"/v1/cluster/history?after={last}").status == 409


def test_the_history_gives_way_on_a_full_disk(make_cluster):
    cluster = make_cluster(size=1, options=["--history-bytes", "1GiB"], start=False)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs") as disk:
        cluster.start()
        for _ in range(8):
            displace(node)
        assert disk_bytes(node) > 70 * MEBIBYTE
        node.pause()  # or the filler would also take the room that the node makes
        disk.fill()
        node.resume()
        node.wait_for_log("of the oldest history")
        wait_until(lambda: node.client().put("large", LARGE).status == 200, 10, "writes work")
        displace(node)
        disk.empty()
        check_states(node, write_randomly(node.client(), 3))


def test_a_backup_that_is_ahead_of_the_store_gets_no_changes(make_cluster):
    client = make_cluster(size=1).nodes[0].client()
    index = client.put("a", "1").json["index"]
    assert ask(client, "/v1/cluster/history", after=index - 1).status == 200
    ahead = ask(client, "/v1/cluster/history", after=index + 1000)
    assert ahead.status == 410 and "ahead of this cluster" in ahead.json["detail"], ahead


def test_a_large_value_is_stored_once_and_every_reader_gets_it(make_cluster, directory):
    cluster = make_cluster(size=1, etcd=True)
    node = cluster.nodes[0]
    client, dice = node.client(), random.Random(1)
    written = [(f"big/{number % 4}", dice.randbytes(3000).hex()) for number in range(60)]
    backup = os.path.join(directory, "backup")
    target = ["--endpoint", f"127.0.0.1:{node.http_port}"]
    follow = [harness.binary, "backup", "--follow", backup, "--store", harness.store or "default", *target]
    with subprocess.Popen(follow, env=harness.clean_environment(), stdout=subprocess.DEVNULL) as follower:
        try:
            wait_until(lambda: glob.glob(backup + "/*.backup"), 30, "the first backup")
            indexes = []
            for name, value in written:
                indexes.append(client.put(name, value).json["index"])
                if len(indexes) % 4 == 0:  # this ends a file, so each old value is in an earlier one
                    node.take_snapshot()
            deletions = [{"delete": {"name": name}} for name in dict(written)]
            deleted = client.request("POST", "/v1/txn", {"operations": deletions}).json["index"]
            wait_until(lambda: any(float(path.split("-")[-2]) >= deleted for path in glob.glob(backup + "/*.changes")),
                       30, "the backup has the deletion")
        finally:
            follower.terminate()
    displace(node)
    restart(cluster, node)
    stored = b"".join(pathlib.Path(path).read_bytes() for path in history_files(node))
    assert [stored.count(value.encode()) for _, value in written[30:]] == [1] * 30

    def check(reader, first):
        found = changes(reader.client(), prefix="big/")[:3:-1]
        assert [(each["name"], each["value"]) for each in found] == written[first:]
        assert [each["prev_value"]["value"] for each in found if "prev_value" in each] == [
            value for _, value in written[max(first - 4, 0):-4]]
        assert values_at(reader.client(), indexes[40], prefix="big/") == dict(written[:41])
        wanted = {"start_revision": indexes[50], "prev_kv": True, **etcd.prefix("big/")}
        with etcd.client(reader) as other, other.watch(**wanted) as watch:
            assert [event["prev_kv"]["value"].decode() for event in watch.events(14)[:10]] == [
                value for _, value in written[46:56]]

    check(node, 0)
    subprocess.run([harness.binary, "store", "restore", "restored", backup, "--to", str(indexes[30]), *target],
                   env=harness.clean_environment(), capture_output=True, check=True)
    assert node.client().get("big/0", "?store=restored").json["value"] == written[28][1]
    joined = cluster.join(2)
    cluster.wait_caught_up()
    check(joined, 0)

    assert node.client().request("POST", "/v1/cluster/forget", {"before": str(indexes[29])}).status == 200
    for each in cluster.nodes:
        wait_until(lambda n=each: not any(contains(history_files(n), value) for _, value in written[:26]), 30, "the erasure")
        check(each, 30)
    assert node.client().request("POST", "/v1/undo", {"indexes": [deleted]}).status == 200
    restored = pages(node.client(), "/v1/values", "values", prefix="big/")
    assert {each["name"]: each["value"] for each in restored} == dict(written)
