"""The Python client's calls, arguments, credentials and packages."""
import os
import pathlib
import pickle
import re
import shutil
import subprocess
import sys
from datetime import datetime, timedelta, timezone
from unittest import mock

import cluster as harness
import commands
import etcd
import stores
import users
from deployment import make_package_twice
from python_programs import PYTHONPATH, SOURCE, cairn_client, connect, failure, output_of, program, raises, urls
from stand_in import StandIn


@harness.store_variant
def test_values_and_conditions(cluster, name):
    cluster.wait_for_transactions()
    cairn = connect(cluster.nodes)
    assert cairn.get(name) is None and cairn.delete(name) is None and failure(cairn.update, name, "x").status == 412
    index = cairn.set(name, "1", ttl=timedelta(minutes=5)).index
    cairn.renew(name, "1h30m", index)
    assert cairn.get(name).expire > datetime.now(timezone.utc) + timedelta(hours=1)
    cairn.set(f"{name}/tied", "", lease=name)
    assert cairn.update(f"{name}/tied", "x", keep_expiry=True).previous.value == ""
    assert cairn.get(f"{name}/tied").lease == name
    error = pickle.loads(pickle.dumps(failure(cairn.set, name, "2", index=index + 1)))
    assert (type(error), error.current_index, error.outcome) == (cairn_client.ConflictError, index, "not_applied")
    assert failure(cairn.txn, [{"delete": {"name": name, "index": index + 1}}]).failed[0]["name"] == name
    assert cairn.txn([{"delete": {"name": name, "index": index}}, {"get": {"name": name}}]).results == [True, None]
    assert [(version.name, version.value) for version in cairn.history(name)] == [(name, None), (name, "1")]
    assert failure(cairn.get, name, at=datetime(2001, 1, 1)).status == 410
    assert failure(cairn.set, name, b"x" * 30_000_000).status == 413
    assert failure(cairn.delete_prefix, "").status == 400
    index = cairn.request("PUT", f"/v1/raw/{name}", b"\xff")["index"]
    assert cairn.request("GET", f"/v1/raw/{name}") == b"\xff"
    assert cairn.request("GET", f"/v1/values/{name}?after={index}&wait=10ms") is None


def test_any_name_and_bytes(cluster):
    cairn = connect(cluster.nodes)
    for name in (b"a/../b", b"app/", b"/x//y", b".", b"id\xff", b"a b+%2F?&#", b"line\n", "größe".encode(), b"n" * 4096):
        for value in (b"", bytes(range(256)), "\0é".encode()):
            cairn.set(name, value)
            found = cairn.get(name)
            assert (found.name.encode(errors="surrogateescape"), found.data) == (name, value)
        assert cairn.txn([{"get": {"name": found.name}}]).results == list(cairn.list(name)) == [found]
        with cairn.watch(name) as watch, cairn.follow(name) as folder:
            assert next(watch).value == folder.values[""] == found.text
        assert cairn.delete(found.name) == found


@harness.store_variant
def test_pages_are_of_one_moment(cluster, name):
    cairn = connect(cluster.nodes)
    names = [f"{name}/\udcff{number:04}" for number in range(1100)]
    for start in range(0, len(names), 100):
        index = cairn.txn({"put": {"name": each, "value": ""}} for each in names[start:start + 100]).index
    listed = cairn.names(name)
    first = next(listed)
    assert cairn.delete_prefix(name) == len(names)
    assert [first, *listed] == list(cairn.names(name, at=index)) == names
    for since, count in ((index, 1100), (timedelta(minutes=10), 2200)):
        assert len(list(cairn.changes(name, since=since))) == count


def test_wrong_arguments(cluster, name, directory):
    cairn = connect(cluster.nodes)
    for wrong in ({"index": 0}, {"index": True}, {"index": "1"}, {"ttl": 0}, {"ttl": "5"}, {"ttl": float("nan")},
                  {"value": 7}, {"value": None}, {"name": ""}, {"create": "no"}, {"create": True, "index": 1}):
        raises((TypeError, ValueError), cairn.set, **{"name": name, "value": "x", **wrong})
    put = {"name": name, "value": "x"}
    for wrong in ({"put": put | {"indx": 1}}, {"put": put | {"index": 0}}, {"put": put | {"index": None}}, {"set": put},
                  {"put": put, "check": {}}, {"check": {"name": name}}, "put"):
        raises((TypeError, ValueError), cairn.txn, [wrong])
    raises(TypeError, cairn.delete_prefix, None)
    assert cairn.get(name) is None
    for call in (lambda: connect(cluster.nodes, token="secret\nx"), lambda: connect("http://a:secret@127.0.0.1"),
                 lambda: connect("node.invalid:1", token="secret"),
                 lambda: cairn.request("GET", "/", headers={"Authorization": "secret\n"})):
        with raises(ValueError) as caught:
            call()
        assert "secret" not in repr(caught.exception)
    pathlib.Path(directory, "cairn").mkdir()
    pathlib.Path(directory, "cairn", "contexts.toml").write_text("current = 'prod'\n")
    for variables in ({"CAIRN_CONTEXT": "prod", "CAIRN_ENDPOINT": urls(cluster.nodes)}, {"XDG_CONFIG_HOME": directory}):
        with mock.patch.dict(os.environ, variables, clear=True):
            raises(ValueError, cairn_client.connect)


def test_certificates_and_stores(make_cluster, directory):
    secure = stores.Certified(make_cluster, directory, 1, ["shop"])
    secure.add_tenant("shop")
    url, (certificate, key) = urls(secure.cluster.nodes, "https"), secure.files("shop")
    content = os.urandom(500_000)
    connect(url, ca=secure.ca, client_cert=certificate, client_key=key).set("a", content)
    shop, default, missing = (connect(url, ca=secure.ca, token=lambda: secure.token + "\n", store=store)
                              for store in ("shop", "", "missing"))
    assert shop.get("a").data == next(shop.watch("a")).value == content and default.get("a") is None
    assert failure(missing.get, "a").reason == "no_such_store"
    for untrusting in (connect(url, ca=""), connect(url.replace("127.0.0.1", "localhost"), ca=secure.ca)):
        error = failure(untrusting.set, "a", "1")
        assert (error.reason, error.outcome) == ("tls_failed", "not_applied"), error


def test_replaced_ca_and_certificate(make_cluster, directory):
    secure = stores.Certified(make_cluster, directory, 1, ["shop"])
    secure.add_tenant("shop")
    (node,), (certificate, key) = secure.cluster.nodes, secure.files("shop")
    cairn = connect(urls([node], "https"), ca=secure.ca, client_cert=certificate, client_key=key)
    cairn.set("a", "1")
    shutil.rmtree(secure.certs)
    assert next(cairn.watch("a")).value == "1", "the last usable files still count"
    node.kill()
    for arguments in (["127.0.0.1"], ["--client", "shop"]):
        assert stores.run("certs", secure.certs, *arguments).returncode == 0
    node.start()
    assert cairn.get("a").value == "1"


def test_passwords(make_cluster):
    cluster, password = make_cluster(1, etcd=True), users.password_of("root")
    (node,) = cluster.nodes
    writer, watcher = (connect([node], user="root", password=password) for _ in range(2))
    writer.set("a", "1")
    assert watcher.get("a").value == "1"
    with etcd.Json(node.etcd_port, node.host) as admin:
        users.enable(admin)
    assert writer.set("a", "2").index == next(watcher.watch("a")).index
    error = failure(connect([node], user="root", password="wrong").set, "a", "3")
    assert (error.reason, error.outcome) == ("invalid_password", "not_applied")
    result = commands.cairn([node.http_port], "lock", "job", "--user", "root", "--", "env", "-u", "CAIRN_PASSWORD",
                            sys.executable, "-Bc", "import cairn_client; print(cairn_client.connect().get('a').value)",
                            environment={"PYTHONPATH": PYTHONPATH, "CAIRN_PASSWORD": password})
    assert result.stdout == b"2\n", result


def test_response_for_another_name():
    with StandIn(lambda request: request.answer(200, {"name": names.pop(), "value": "", "index": 1})) as node:
        names = ["mine", "other"]
        assert connect(f"127.0.0.1:{node.port}").get("mine").name == "mine"


def test_a_post_that_only_reads_moves_on_and_has_no_outcome(cluster, name):
    index = connect(cluster.nodes).set(f"flags/{name}", "true").index
    operations = [{"get": {"name": name}}]
    reads = (lambda cairn: cairn.txn(operations), lambda cairn: cairn.request("POST", "/v1/txn", {"operations": operations}),
             lambda cairn: cairn.request("POST", f"/ofrep/v1/evaluate/flags/{name}", {}),
             lambda cairn: cairn.request("POST", "/v1/undo", {"indexes": [index], "dry_run": True}))
    with StandIn(lambda request: request.answer(504, {"outcome": "unknown"})) as broken:
        alone, both = f"127.0.0.1:{broken.port}", f"127.0.0.1:{broken.port},127.0.0.1:{cluster.leader().http_port}"
        for read in reads:
            read(connect(both))
            assert failure(read, connect(alone, timeout=0.1)).outcome is None
        assert failure(connect(both).request, "POST", "/v1/undo", {"indexes": [index]}).outcome == "unknown"


def check_installation(cluster, directory, source):
    target = os.path.join(directory, "installed")
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--no-index", "--no-deps", "--no-build-isolation",
                    "--no-cache-dir", "--target", target, source], check=True)
    assert {"py.typed", "LICENSE"} <= {path.name for path in pathlib.Path(target).rglob("*")}
    with program(cluster.nodes, "print(cairn_client.__path__[0], cairn.get('none'))", PYTHONPATH=target) as process:
        assert output_of(process) == [f"{target}/cairn_client None"]


def test_install_from_wheel(cluster, directory):
    check_installation(cluster, directory, make_package_twice(directory, "--format", "wheel"))


@harness.long
def test_install_from_git(cluster, directory):
    shutil.copytree(SOURCE, os.path.join(directory, "server/client/python"), symlinks=True)
    shutil.copy(os.path.join(harness.ROOT, "LICENSE"), directory)
    subprocess.run(["sh", "-ec", "git init -q; git add .; git -c user.name=test -c user.email=t@localhost commit -qm all"],
                   cwd=directory, env=harness.clean_environment(GIT_CONFIG_GLOBAL="/dev/null"), check=True)
    page = pathlib.Path(harness.ROOT, "server/docs/python.md").read_text(encoding="utf-8")
    plain, with_extra = re.findall(r'pip install "(.*git\+file.*)"', page)
    for source in (plain, with_extra):
        check_installation(cluster, directory, source.replace("$PWD", directory))
        shutil.rmtree(os.path.join(directory, "installed"))


@harness.long
def test_pip_upgrades_to_a_newer_commit(directory):
    source, prefix = pathlib.Path(directory, "server/client/python"), pathlib.Path(directory, "prefix")
    shutil.copytree(SOURCE, source, symlinks=True)
    shutil.copy(os.path.join(harness.ROOT, "LICENSE"), directory)
    environment = harness.clean_environment(GIT_CONFIG_GLOBAL="/dev/null", PYTHONUSERBASE=str(prefix),
                                            PIP_BREAK_SYSTEM_PACKAGES="1")
    for mark in ("first", "second"):
        (source / "cairn_client/mark.py").write_text(mark)
        commit = "git init -q; git add server LICENSE; git -c user.name=test -c user.email=t@localhost commit -qm all"
        subprocess.run(["sh", "-ec", commit], cwd=directory, env=environment, check=True)
        subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--no-index", "--no-deps", "--no-build-isolation",
                        "--no-cache-dir", "--user", "--upgrade",
                        f"git+file://{directory}#subdirectory=server/client/python"],
                       env=environment, check=True)
        assert [path.read_text() for path in prefix.rglob("mark.py")] == [mark]
