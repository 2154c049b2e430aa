"""`cairn delete --prefix --dry-run` changes nothing, and fails exactly when the deletion would."""
import json

import cluster as harness
from commands import cairn, done
from folders import prepare, refused


def put_all(client, puts):
    for at in range(0, len(puts), 128):
        operations = [{"put": {"value": "", **put}} for put in puts[at:at + 128]]
        reply = client.request("POST", "/v1/txn", {"operations": operations})
        assert reply.status == 200, reply.json


def check_same_status(ports, words, status, token=""):
    """Returns the result of the dry run."""
    environment = {"CAIRN_TOKEN": token}
    preview = cairn(ports, "delete", "--prefix", *words, "--dry-run", environment=environment)
    real = cairn(ports, "delete", "--prefix", *words, environment=environment)
    assert preview.returncode == real.returncode == status and (status == 0 or not preview.stdout), (preview, real)
    if status == 0:
        assert real.stdout.split()[1] == preview.stdout.splitlines()[-1].split()[2], (preview, real)
    return preview


def test_it_shows_the_names(cluster, name):
    client, ports = prepare(cluster)
    put_all(client, [{"name": name}, {"name": f"{name}/a\n", "lease": name}, {"name": f"tied-{name}", "lease": name}])
    assert done(cairn(ports, "delete", "--prefix", name, "--dry-run")).decode() == (
        f"delete {name}\ndelete {name}/a\\n\nwould delete 2 values, and 1 others whose lease is one of them\n")
    lines = done(cairn(ports, "delete", "--prefix", name, "--dry-run", "--json")).splitlines()
    assert list(map(json.loads, lines[1:])) == [{"change": "delete", "name": f"{name}/a\n"}, {"deleted": 2, "tied": 1}]
    refused(cairn(ports, "delete", name, "--dry-run"), "--prefix", status=2)
    refused(cairn(ports, "delete", name, "--prefix", "--dry-run", "--curl"), "--curl", status=2)
    assert client.get(name).status == 200
    check_same_status(ports, [name], 0)
    check_same_status(ports, [f"{name}/none/"], 0)
    check_same_status(ports, [""], 1)


@harness.long
def test_limits(make_cluster):
    cluster = make_cluster(1)
    client, ports = prepare(cluster)
    put_all(client, [{"name": "lease/0"}, {"name": "lease/1"}])
    put_all(client, [{"name": f"many/{i}", "lease": f"lease/{i % 2}"} for i in range(10_001)])
    for prefix in ("many/", "lease/"):
        refused(check_same_status(ports, [prefix], 1), "--batches")
    printed = done(cairn(ports, "delete", "--prefix", "many/", "--batches", "--dry-run"))
    assert printed.endswith(b"would delete 10001 values\n")
    assert client.delete("many/0").status == 200
    done(cairn(ports, "delete", "--prefix", "lease/", "--dry-run"))
    check_same_status(ports, ["many/"], 0)


def test_rights(make_cluster):
    cluster = make_cluster(1)
    client, ports = prepare(cluster)
    put_all(client, [{"name": "lease/0"}, {"name": "lease/1"}])
    cluster.require_tokens()
    for grant, status in (("read lease/", 1), ("write lease/0", 1), ("write lease/", 0)):
        check_same_status(ports, ["lease/"], status, cluster.create_token(grant)[0])
