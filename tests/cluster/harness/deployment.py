"""The scripts in deploy, and the package and the image that they make."""
import ctypes
import filecmp
import hashlib
import io
import json
import os
import shutil
import subprocess
import tarfile
import unittest

import cluster as harness
import greedy
import once
from program import needs

DEPLOY = os.path.join(harness.ROOT, "deploy")
CLONE_NEWNS, CLONE_NEWNET = 0x00020000, 0x40000000
libc = ctypes.CDLL(None, use_errno=True)


def free_ports_in_a_row(count):
    """Returns the first."""
    while True:
        first = harness.free_port()
        if all(harness.reserve_port(port) for port in range(first + 1, first + count)):
            return first


def two_free_ports():
    return free_ports_in_a_row(2)


class Scripts:
    """The scripts in a tree whose build is done."""

    def __init__(self, directory):
        self.directory = directory
        self.state = os.path.join(directory, "state")
        os.makedirs(os.path.join(directory, "deploy"))
        for name in ("up", "down", "local-cluster.sh", "dependencies.sh", "environment.yml", "image", "licenses.py"):
            shutil.copy(os.path.join(DEPLOY, name), os.path.join(directory, "deploy"))
        for name in ("build", "install-packages"):
            os.symlink("/bin/true", os.path.join(directory, "deploy", name))
        os.makedirs(os.path.join(directory, "build", "server"))
        os.symlink(harness.binary, os.path.join(directory, "build", "server", "cairn"))
        os.symlink("build", os.path.join(directory, "build-optimized"))

    def run(self, name, *arguments, status=0, through=None, **variables):
        """`through` is another path to the tree. With the status None, any is right."""
        ended = subprocess.run([os.path.join(through or self.directory, "deploy", name), *map(str, arguments)],
                               capture_output=True, text=True, timeout=150 * harness.slowness, check=False,
                               env=harness.clean_environment(**{"CAIRN_STATE_DIR": self.state, **variables}))
        assert status in (None, ended.returncode), ended
        return ended.stdout + ended.stderr


def path_with(directory, *programs):
    """Returns a value for PATH that has only these programs."""
    folder = os.path.join(directory, "only")
    os.makedirs(folder, exist_ok=True)
    for program in programs:
        os.symlink(shutil.which(program), os.path.join(folder, program))
    return folder


def skip_with_shared_libraries():
    if greedy.has_sanitizer():
        raise unittest.SkipTest("a build with a sanitizer uses shared libraries")
    with open(harness.binary, "rb") as file:
        if b"libabsl_" in file.read(greedy.MIB):
            raise unittest.SkipTest("a build with a current protobuf uses shared libraries; releases are built on Debian")


def build_package(directory, *options, compressor="none"):
    skip_with_shared_libraries()
    needs("dpkg-deb", "llvm-strip-22")
    made = subprocess.run([os.path.join(DEPLOY, "package"), "--program", harness.binary, "--output", directory, *options],
                          stdout=subprocess.PIPE, text=True, check=True,
                          env=harness.clean_environment(DPKG_DEB_COMPRESSOR_TYPE=compressor)).stdout
    return made.strip()


def make_package(directory, *options, compressor="none"):
    """Returns the path of a copy in `directory`. A run builds each kind of package once."""
    (built,) = once.made("-".join(["package", compressor, *options]),
                         lambda shared: build_package(shared, *options, compressor=compressor)).iterdir()
    os.makedirs(directory, exist_ok=True)
    return shutil.copy(built, directory)


def make_package_twice(directory, *options):
    first = make_package(os.path.join(directory, "first"), *options)
    second = build_package(os.path.join(directory, "second"), *options)
    assert filecmp.cmp(first, second, shallow=False), "two packages of one program differ"
    return first


def check(result):
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def _build_image(directory):
    scripts = Scripts(os.path.join(directory, "tree"))
    shutil.copy(os.path.join(DEPLOY, "..", "LICENSE"), scripts.directory)
    archive, again = (os.path.join(directory, name) for name in ("image.tar", "again.tar"))
    scripts.run("image", archive)
    if harness.is_long_run:
        scripts.run("image", again)
        assert filecmp.cmp(archive, again, shallow=False), "the image isn't reproducible"


def unpack_image(directory):
    """Returns the path of the root file system and the configuration of the image."""
    if greedy.has_sanitizer():
        raise unittest.SkipTest("a build with a sanitizer uses the compiler's shared libraries, which may be in no package")
    return unpack_archive(once.made("image", _build_image) / "image.tar", directory)


def unpack_archive(archive, directory):
    """The same for an image that deploy/image has made."""
    with tarfile.open(archive) as image:
        def blob(part):
            content = image.extractfile("blobs/" + part["digest"].replace(":", "/")).read()
            assert part["digest"] == "sha256:" + hashlib.sha256(content).hexdigest()
            return content

        manifest = json.loads(blob(json.load(image.extractfile("index.json"))["manifests"][0]))
        root = os.path.join(directory, "root")
        with tarfile.open(fileobj=io.BytesIO(blob(manifest["layers"][0]))) as layer:
            layer.extractall(root, numeric_owner=True)
        return root, json.loads(blob(manifest["config"]))["config"]
