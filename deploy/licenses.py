"""The licenses of the libraries in the program and in the image, which must accompany every copy of them."""
import json
import os

# Debian keeps the license of each package in its copyright file.
DEBIAN_PACKAGES = {
    "cjose": "libcjose-dev",
    "CLI11": "libcli11-dev",
    "fmt": "libfmt-dev",
    "Jansson": "libjansson-dev",
    "jemalloc": "libjemalloc-dev",
    "JSON for Modern C++": "nlohmann-json3-dev",
    "LibYAML": "libyaml-dev",
    "nghttp2": "libnghttp2-dev",
    "liburing": "liburing-dev",
    "Protocol Buffers": "libprotobuf-dev",
    "spdlog": "libspdlog-dev",
    "toml++": "libtomlplusplus-dev",
    "zlib": "zlib1g-dev",
}
INTRODUCTION = """\
Cairn contains the following libraries. It also contains parts of Boost (Boost
Software License 1.0) and of GCC's libstdc++ and libgcc (GPL 3 with the GCC
Runtime Library Exception), whose licenses ask for no notice in programs.
"""
SHARED_LIBRARIES = """\
The shared libraries in this image are unchanged files of the packages below.
`apt-get source PACKAGE` gets their source, and /usr/share/doc/PACKAGE/copyright
has their licenses. glibc and libxcrypt are under the GNU Lesser General Public
License, whose text is in /usr/share/common-licenses/LGPL-2.1.

"""


def has_dashboard(program: str) -> bool:
    with open(program, "rb") as file:
        return b"font/woff2\0" in file.read()


def node_modules(program: str) -> str:
    """Where the build of this program has installed the dashboard's packages."""
    return os.path.join(os.path.dirname(os.path.realpath(program)), "dashboard", "work", "node_modules")


def license_in(package: str) -> str:
    markdown = os.path.join(package, "LICENSE.md")
    return markdown if os.path.exists(markdown) else os.path.join(package, "LICENSE")


def dashboard_licenses(program: str) -> dict[str, str]:
    """The license file of each package that the dashboard needs at run time, directly or not."""
    work = os.path.dirname(node_modules(program))
    try:
        with open(os.path.join(work, "package-lock.json"), encoding="utf-8") as file:
            packages = json.load(file)["packages"]
    except FileNotFoundError as error:
        raise SystemExit(f"can't pack {program} without the dashboard's licenses: {error.filename} is missing") from error
    return {path.removeprefix("node_modules/"): license_in(os.path.join(work, path))
            for path, package in packages.items() if path and not package.get("dev")}


def shared_library_licenses(packages: list[str]) -> dict[str, bytes]:
    """The files, by their paths without the first slash, for an image with the libraries of these Debian packages."""
    files = {"usr/share/doc/cairn/shared-libraries": (SHARED_LIBRARIES + "".join(f"{name}\n" for name in packages)).encode()}
    for path in ("usr/share/common-licenses/LGPL-2.1", *(f"usr/share/doc/{name}/copyright" for name in packages)):
        with open(f"/{path}", "rb") as file:
            files[path] = file.read()
    return files


def third_party_licenses(program: str) -> bytes:
    """One text for a program that was built on this machine and is still in its build directory."""
    paths = {name: f"/usr/share/doc/{package}/copyright" for name, package in DEBIAN_PACKAGES.items()}
    if has_dashboard(program):
        paths |= dashboard_licenses(program)
    parts = [INTRODUCTION.encode()]
    for name, path in paths.items():
        try:
            with open(path, "rb") as file:
                parts += [f"{name}\n{'=' * len(name)}\n".encode(), file.read()]
        except FileNotFoundError as error:
            raise SystemExit(f"can't pack {program} without the license of {name}: {path} is missing") from error
    return b"\n".join(parts)
