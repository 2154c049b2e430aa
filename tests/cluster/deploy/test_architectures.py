"""The release's program for the other architecture, arm64 on an amd64 machine, emulated by qemu-user."""
import glob
import os
import platform
import shlex
import subprocess

import cluster as harness
from deployment import DEPLOY, skip_with_shared_libraries, unpack_archive
from sample_users import protect

OTHER = "amd64" if platform.machine() == "aarch64" else "arm64"


def emulated_program(directory):
    """Builds and unpacks the .tar.gz. Returns a script that runs its program."""
    command = [os.path.join(DEPLOY, "package"), "--format", "tar", "--architecture", OTHER, "--output", directory]
    archive = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()
    subprocess.run(["tar", "-xzf", archive, "-C", directory], check=True)
    [program] = glob.glob(os.path.join(directory, f"cairn-*-linux-{OTHER}", "bin", "cairn"))
    emulator = os.path.join(DEPLOY, "..", f"build-{OTHER}-sysroot", "run")
    script = os.path.join(directory, "cairn")
    with open(script, "w", encoding="utf-8") as file:
        file.write(f'#!/bin/sh\nexec {shlex.join([emulator, program])} "$@"\n')
    os.chmod(script, 0o755)
    return script


@harness.nightly("packages")
def test_mixed_cluster(make_cluster, directory):
    """Both architectures form one cluster and read each other's data directories, so their checksums agree."""
    skip_with_shared_libraries()
    emulated = emulated_program(directory)
    cluster = make_cluster(3, options=["--election-timeout-ms", "2000"], start=False)
    values = {}
    for programs in ((emulated, emulated, None), (None, None, emulated)):
        for node, program in zip(cluster.nodes, programs):
            node.program = program
        cluster.start()
        for node in cluster.nodes:
            for size in (1, 767, 768, 5000, 100_000):
                name = f"value-{len(values)}"
                values[name] = "".join(chr(0x20 + (i * i + len(values)) % 0x200) for i in range(size))
                assert node.client().put(name, values[name]).status == 201
        harness.check_same_everywhere(cluster, values)
        for node in cluster.nodes:
            assert {name: node.client().get(name).json["value"] for name in values} == values
        for node in cluster.nodes:
            node.terminate()
    for node in cluster.nodes:
        for program in (emulated, harness.binary):
            subprocess.run([program, "verify", "--data-dir", node.data_dir], stdout=subprocess.DEVNULL, check=True)


test_mixed_cluster.deadline_seconds = 3600  # it builds the program


@harness.nightly("packages")
def test_a_password_works_in_the_other_image(make_cluster, directory):
    skip_with_shared_libraries()
    emulated_program(directory)
    archive, program = os.path.join(directory, "image.tar"), os.path.join(harness.ROOT, f"build-{OTHER}", "server", "cairn")
    subprocess.run([os.path.join(DEPLOY, "image"), "--program", program, "--architecture", OTHER, archive],
                   stdout=subprocess.DEVNULL, check=True)
    root, _ = unpack_archive(archive, directory)
    assert glob.glob("**/libcrypt.so.1", root_dir=root, recursive=True)
    cluster = make_cluster(1, start=False, etcd=True)
    node = cluster.nodes[0]
    node.run(["qemu-aarch64" if OTHER == "arm64" else "qemu-x86_64", "-L", root, f"{root}/usr/bin/cairn", "serve",
              "--data-dir", node.data_dir, "--http", f"{node.host}:{node.http_port}", "--raft", node.raft_address,
              "--etcd", node.etcd_address], harness.clean_environment())
    cluster.wait_ready(timeout=60)
    cluster.wait_for_etcd()
    assert protect(cluster).nodes[0].client().request("GET", "/v1/whoami").json["token"]["name"] == "root"


test_a_password_works_in_the_other_image.deadline_seconds = 3600
