"""What the tests of a user's program need: a node on free ports, waiting for a write, freezegun and vcrpy."""
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import time

import cluster as harness
import manual
from manual_pages import install_client
from python_programs import PYTHONPATH, connect, eventually, failure, needs_module, output_of, program


def test_the_fixtures_of_the_guide(cluster, directory):
    needs_module("pytest")
    install_client(directory, cluster.nodes[0].client().request("GET", "/cairn.js").body.decode())
    path = os.path.dirname(os.path.abspath(harness.binary)) + os.pathsep + os.environ["PATH"]
    runs = (("test_settings.py", [sys.executable, "-Bm", "pytest", f"--basetemp={directory}/tmp"], "2 passed"),
            ("settings.test.mjs", ["node", "--test"], "pass 2"))
    for block, (file, command, summary) in zip(manual.blocks("guides/testing.md"), runs, strict=True):
        pathlib.Path(directory, file).write_text(block.text)
        result = subprocess.run(command, cwd=directory, capture_output=True, text=True,
                                env=harness.clean_environment(PATH=path, PYTHONPATH=PYTHONPATH))
        assert result.returncode == 0 and summary in result.stdout, result


def test_only_a_single_node_picks_its_ports(make_cluster, directory):
    log = pathlib.Path(directory, "log")
    command = [harness.binary, "serve", *(f"--{option}=127.0.0.1:0" for option in ("http", "raft", "etcd")), "--data-dir"]
    for run in range(2):
        with log.open("w") as output, subprocess.Popen([*command, f"{directory}/data"], stderr=output,
                                                       env=harness.clean_environment()) as node:
            try:
                eventually(lambda: "data in" in log.read_text())
                ports = re.findall(r"(?:HTTP|Raft|API) on 127.0.0.1:(\d+)", log.read_text())
                assert len(set(ports)) == 3
                for port in ports:
                    socket.create_connection(("127.0.0.1", port)).close()
                with connect(f"127.0.0.1:{ports[0]}", store="") as cairn:
                    cairn.set(str(run), "1")
                    assert len(list(cairn.names())) == run + 1
            finally:
                node.terminate()
    member = make_cluster(3).node(1)
    member.terminate()
    refused = subprocess.run([*command, member.data_dir], capture_output=True, env=harness.clean_environment(), timeout=30)
    assert refused.returncode == 2 and b"single node" in refused.stderr, refused


def test_wait_for_returns_after_the_callback(cluster, name):
    seen = []

    def on_change(values):
        if values.get("a") == "inner":
            folder.wait_for(cairn.set(f"{name}/a", "after").index)
        time.sleep(0.005)
        seen.append(values.get("a"))

    with connect(cluster.nodes) as cairn, cairn.follow(f"{name}/", on_change) as folder:
        for value in map(str, range(20)):
            folder.wait_for(cairn.set(f"{name}/a", value).index)
            assert seen[-1] == value
        cairn.set(f"{name}/a", "inner")
        eventually(lambda: seen[-1] == "after")
        assert folder.error is None


def test_a_folder_waits_for_a_write(cluster, name):
    with connect(cluster.nodes[:1]) as cairn, connect(cluster.nodes[1:]) as writer:
        old = writer.set(f"{name}/a", "old").index
        with cairn.follow(f"{name}/") as folder:
            folder.wait_for(old)
            for value in "0112233445":
                folder.wait_for(writer.set(f"{name}/a", value).index)
                assert folder.values == {"a": value}
            folder.wait_for(writer.set(name, "outside").index)
            outside, reached = writer.set(name, "outside a busy folder").index, []
            finish = harness.in_background(lambda: reached.append(folder.wait_for(outside)))
            eventually(lambda: writer.set(f"{name}/a", "busy") and reached)
            finish()
            assert failure(folder.wait_for, 2**60, timeout=0.05).code == "UNAVAILABLE"
        assert failure(folder.wait_for, 2**60).code == "CLOSED"


def test_an_update_proves_only_its_own_index():
    def send():
        connection, _ = listener.accept()
        connection.sendall(b'HTTP/1.0 200 OK\r\n\r\n{"type":"synced","cursor":"1"}\n'
                           b'{"type":"value","name":"a","value":"1","index":5,"cursor":"5"}\n')
        connections.append(connection)

    connections = []
    with socket.create_server(("127.0.0.1", 0)) as listener, connect(f"127.0.0.1:{listener.getsockname()[1]}") as cairn:
        finish = harness.in_background(send)
        folder = cairn.follow("")
        finish()
        with connections[0]:
            folder.wait_for(5)
            assert failure(folder.wait_for, 4, timeout=0.01).code == "UNAVAILABLE", "the node may have skipped that write"


def test_a_folder_waits_for_a_write_to_a_new_cluster(make_cluster):
    cluster = make_cluster(1)
    with connect(cluster.nodes) as cairn:
        for _ in range(20):
            old = cairn.set("app/a", "old").index
        folder = cairn.follow("app/")
        cluster.nodes[0].kill()
        eventually(lambda: folder.error)
        assert failure(folder.wait_for, old, timeout=0.01).code == "UNAVAILABLE", "the next cluster may reuse the index"
        shutil.rmtree(cluster.nodes[0].data_dir)
        cluster.start()
        folder.wait_for(cairn.set("app/a", "new").index)
        assert folder.values == {"a": "new"}


def test_freezegun_and_vcrpy_change_nothing(cluster, name, directory):
    for module, context in (("freezegun", 'freeze_time("2001-01-01")'), ("freezegun", 'freeze_time("2101-01-01")'),
                            ("vcr", f'use_cassette("{directory}/cassette")')):
        needs_module(module)
        enter = f"import {module}; context = {module}.{context}; context.__enter__()"
        for before_import, afterwards in ((enter, ""), ("", enter)):
            with program(cluster.nodes, f"""
                    folders = [cairn.follow("{name}/")]
                    {afterwards}
                    folders.append(cairn_client.connect().follow("{name}/"))
                    with cairn.lock("{name}") as lock:
                        for folder in folders * 2:
                            folder.wait_for(cairn.set("{name}/a", "1").index)
                        print(all(folder.is_current() for folder in folders), lock.wait_lost(0.01))
                    """, before_import) as process:
                assert output_of(process) == ["True False"], (before_import, afterwards)
