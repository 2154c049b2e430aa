"""`cairn delete --prefix --dry-run` agrees with the deletion. Its other rules are in tests/scripts/commands."""
import cluster as harness
from commands import cairn, done
from folders import prepare, refused


def put_all(client, puts):
    for at in range(0, len(puts), 128):
        operations = [{"put": {"value": "", **put}} for put in puts[at:at + 128]]
        reply = client.request("POST", "/v1/txn", {"operations": operations})
        assert reply.status == 200, reply.json


def check_same_status(ports, words, status):
    """Returns the result of the dry run."""
    preview = cairn(ports, "delete", "--prefix", *words, "--dry-run")
    real = cairn(ports, "delete", "--prefix", *words)
    assert preview.returncode == real.returncode == status and (status == 0 or not preview.stdout), (preview, real)
    if status == 0:
        assert real.stdout.split()[1] == preview.stdout.splitlines()[-1].split()[2], (preview, real)
    return preview


def test_it_counts_what_the_deletion_deletes(cluster, name):
    client, ports = prepare(cluster)
    put_all(client, [{"name": f"{name}/a"}, {"name": f"{name}/b"}])
    assert check_same_status(ports, [f"{name}/"], 0).stdout.endswith(b"would delete 2 values\n")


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
