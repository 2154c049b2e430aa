"""With default options, a backup has all stores, and a restore opens nothing and replaces no other store."""
import pathlib
import subprocess
import time

import cluster as harness
from client import bearer
from cluster_backups import cairn, following, listed, new_store, now, restore, try_restore, wait_saved
from stores import Store, eventually


def status_with(cluster, token):
    return cluster.nodes[0].client().get("password", headers=bearer(token) if token else {"Authorization": ""}).status


def test_a_backup_with_tokens_needs_a_choice(make_cluster, directory):
    cluster = make_cluster(1).require_tokens()
    file, every, target = (pathlib.Path(directory, name) for name in ("file", "all", "data"))
    Store(cluster, "default").write("password", "hunter2")
    new_store(cluster, "shop")
    cairn(cluster, "backup", file)
    cairn(cluster, "backup", "--all-stores", every)
    for backup in (file, every):
        error = cairn(cluster, "restore", backup, "--data-dir", target, status=2).stderr
        assert "--keep-tokens" in error and "--drop-tokens" in error and not target.exists(), error
    try_restore(cluster, file, "--keep-tokens", "--drop-tokens", status=2)
    kept, dropped = (restore(make_cluster, cluster, every, option) for option in ("--keep-tokens", "--drop-tokens"))
    assert [status_with(kept, None), status_with(kept, cluster.token), status_with(dropped, None)] == [401, 200, 200]

    # Only the tokens of its cluster protect this store.
    shop = pathlib.Path(f"{file}.stores/shop.backup")
    for options in ((), ("--keep-tokens",)):
        assert "--drop-tokens" in try_restore(cluster, shop, *options, status=2).stderr
    try_restore(cluster, shop, "--drop-tokens")


def test_a_moment_before_the_first_token_needs_a_choice(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "all")
    cairn(cluster, "backup", "--all-stores", path)
    then = now()
    cairn(cluster.require_tokens(), "backup", "--all-stores", path)
    for source, options in ((path, ()), (path, ("--keep-tokens",)), (f":local:{path}", ("--keep-tokens",))):
        refused = cairn(cluster, "restore", source, "--data-dir", f"{directory}/data", "--to", then, *options, status=2)
        assert "first token only after" in refused.stderr
    try_restore(cluster, path, "--to", then, "--drop-tokens")


def test_protected_data_goes_to_an_open_cluster_or_to_etcd_only_on_request(make_cluster, directory):
    closed, opened = make_cluster(1).require_tokens(), make_cluster(1)
    file, snapshot = pathlib.Path(directory, "file"), pathlib.Path(directory, "etcd.db")
    new_store(closed, "blog").with_token()
    cairn(closed, "backup", file)
    for number, backup in enumerate((file, f"{file}.stores/blog.backup")):
        name = f"copy-{number}"
        assert "--allow-open" in cairn(opened, "store", "restore", name, backup, status=1).stderr
        assert name not in listed(opened.nodes[0], "name")
        cairn(opened, "store", "restore", name, backup, "--allow-open")
        cairn(closed, "store", "restore", name, backup)

        convert = ("convert", backup, snapshot, "--format", "etcd")
        assert "--allow-open" in cairn(closed, *convert, status=2).stderr and not snapshot.exists()
        cairn(closed, *convert, "--allow-open")
        snapshot.unlink()


def test_a_token_that_has_expired_since_the_backup_stays_expired(make_cluster, directory):
    cluster, file = make_cluster(1).require_tokens(), pathlib.Path(directory, "file")
    shop = new_store(cluster, "shop")
    lasting = cairn(cluster, "token", "create", "lasting", "--read", "", "--store", "shop", "--ttl", "1h").stdout.strip()
    brief = [cairn(cluster, "token", "create", "brief", "--read", "", "--store", store, "--ttl", "3s").stdout.strip()
             for store in ("default", "shop")]
    expired_at = time.time() + 3
    cairn(cluster, "backup", file)
    eventually(lambda: time.time() > expired_at and {status_with(cluster, token) for token in brief} == {401},
               "the tokens expire")
    copy = restore(make_cluster, cluster, file, "--keep-tokens")
    cairn(copy, "store", "restore", "shop", f"{file}.stores/shop.backup", "--keep-tokens")
    assert [status_with(copy, token) for token in (*brief, lasting)] == [401, 401, 404]
    assert Store(copy, "shop").contents() == shop.contents()


def test_a_script_replaces_a_store_only_with_its_own_backup(make_cluster, directory):
    cluster, other = make_cluster(1).require_tokens(), make_cluster(1)
    shop = new_store(cluster, "shop")
    new_store(other, "shop").write("name", "another shop")
    blog_file, other_file = pathlib.Path(directory, "blog"), pathlib.Path(directory, "other")
    blog_file.write_bytes(new_store(cluster, "blog").backup())
    other_file.write_bytes(Store(other, "shop").backup())
    replace = ("store", "restore", "shop", "--replace")
    for words in ((blog_file,), (other_file,), (other_file, "--from", "shop")):
        assert "add --yes" in cairn(cluster, *replace, *words, status=1).stderr
        assert shop.contents() == {"name": "shop"}
    for words, name in (((blog_file, "--yes"), "blog"), ((other_file, "--yes"), "another shop"),
                        ((blog_file, "--from", "blog"), "blog")):
        cairn(cluster, *replace, *words)
        assert shop.contents() == {"name": name}


def test_a_script_replaces_no_store_with_etcd_or_a_stale_backup(make_cluster, directory):
    cluster, path, snapshot = make_cluster(1), pathlib.Path(directory, "all"), pathlib.Path(directory, "etcd.db")
    shop = new_store(cluster, "shop")
    with subprocess.Popen([harness.binary, "backup", "--follow", path, "--timeout", "2s"], stderr=subprocess.DEVNULL,
                          env=harness.clean_environment(CAIRN_ENDPOINT=f"127.0.0.1:{cluster.node(1).http_port}")) as service:
        try:
            wait_saved(cluster)
            cluster.node(1).terminate()
        finally:
            service.terminate()
    cluster.start()
    shop.write("later", "x")
    cairn(cluster, "convert", path, snapshot, "--from", "shop", "--format", "etcd")
    for backup, doubt in ((snapshot, "keys of etcd"), (path, "lack the last changes")):
        error = cairn(cluster, "store", "restore", "shop", backup, "--replace", status=1).stderr
        assert doubt in error and "add --yes" in error and "later" in shop.contents(), error
    cairn(cluster, "store", "restore", "shop", path, "--replace", "--yes")
    assert shop.contents() == {"name": "shop"}


def test_a_continuous_backup_has_all_stores(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "backup")
    with following(cluster, path):
        wait_saved(cluster)
        first = Store(cluster, "default").write("a", "1")
        Store(cluster, "default").write("a", "2")
    assert Store(restore(make_cluster, cluster, path, "--to", first), "default").contents() == {"a": "1"}
    with following(cluster, path):
        new_store(cluster, "shop")
    with following(cluster, path.with_name("second")):
        wait_saved(cluster)
    for each in (path, path.with_name("second")):
        assert "store shop: 1 value" in try_restore(cluster, each).stdout


def test_a_backup_of_only_default_goes_on_only_on_request(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "backup")
    default = Store(cluster, "default")
    with following(cluster, path, "--store", "default"):
        wait_saved(cluster)
    with following(cluster, path):  # a service that is running keeps saving
        index = default.write("a", "0")
        eventually(lambda: f"index {index}" in cairn(cluster, "verify", path, "--quick").stdout, "it follows")
        new_store(cluster, "shop")
        default.write("a", "1")
    error = cairn(cluster, "backup", "--follow", path, status=1).stderr
    assert "leaves out shop" in error and "--store default" in error, error
    with following(cluster, path, "--store", "default"):
        default.write("b", "2")
    cairn(cluster, "verify", path)
    assert Store(restore(make_cluster, cluster, path), "default").contents() == {"a": "1", "b": "2"}


def test_a_token_of_one_store_leaves_no_other_out_unasked(make_cluster, directory):
    cluster, own = make_cluster(1).require_tokens(), pathlib.Path(directory, "own")
    shop = new_store(cluster, "shop")
    of_default, of_shop = (cairn(cluster, "token", "create", "backups", "--backup", "--store", store).stdout.strip()
                           for store in ("default", "shop"))
    error = cairn(cluster, "backup", "--follow", f"{directory}/partial", token=of_default, status=1).stderr
    assert "leaves out shop" in error and "--backup --all-stores" in error, error
    with following(cluster, own, token=of_shop):
        index = shop.write("a", "1")
        eventually(lambda: any(own.glob("*.backup")), "the backup has begun")
        later = shop.write("b", "2")
        eventually(lambda: any(float(file.stem.split("-")[-2]) >= later for file in own.glob("*-*.*[ps]")), "it goes on")
    assert "2 values" in cairn(cluster, "store", "restore", "copy", own, "--to", index).stdout


def test_a_bare_name_is_no_copy_off_site(make_cluster, directory):
    command = ("backup", "--all-stores", f"{directory}/all", "--copy-to", "offsite")
    error = cairn(make_cluster(1), *command, wrapper=("env", "-C", directory), status=2).stderr
    assert "offsite:" in error and "./offsite" in error and not any(pathlib.Path(directory).iterdir()), error
