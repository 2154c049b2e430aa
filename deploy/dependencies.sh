# Finds the compiler, libraries and tools that the build and the quick tests need, wherever they came from.
# It installs nothing; deploy/install-packages does that. Source it after setting `root`.
# shellcheck shell=bash

# The conda environment lies outside the checkout, because its packages don't work in a path with spaces.
read -r environment_checksum _ < <(cksum <"${root:?}/deploy/environment.yml")
environment=${XDG_CACHE_HOME:-${HOME:-$root}/.cache}/cairn/environment-$environment_checksum

has() {
    command -v "$1" >/dev/null
}

# Arguments: a compiler, a condition of the preprocessor, and the header that the condition needs.
compiler_meets() {
    local -a command
    read -ra command <<<"$1"
    printf '#include <%s>\n#if !(%s)\n#error\n#endif\n' "$3" "$2" |
        "${command[@]}" ${BOOST_ROOT:+"-I$BOOST_ROOT" "-I$BOOST_ROOT/include"} -std=c++23 -E -x c++ - >/dev/null 2>&1
}

# Prints $CXX, or else the first compiler in PATH that is recent enough. Fails if there is none.
find_compiler() {
    local -a directories
    local directory path
    if [ -n "${CXX:-}" ]; then
        has "${CXX%% *}" && echo "$CXX"
        return
    fi
    IFS=: read -ra directories <<<"$PATH"
    for directory in "${directories[@]}"; do
        for path in "$directory"/{g++,g++-[1-9][0-9],clang++,clang++-[2-9][0-9]}; do
            if [ -x "$path" ] && [ "$(command -v "${path##*/}")" -ef "$path" ] &&
                compiler_meets "${path##*/}" '(__GNUC__ >= 16 || __clang_major__ >= 22) && _GLIBCXX_RELEASE >= 12' version; then
                echo "${path##*/}"
                return
            fi
        done
    done
    return 1
}

# Prints the first Python that has the modules of the quick tests. Fails if there is none.
find_python() {
    local python
    for python in "$(command -v python3)" /usr/bin/python3 "$environment/bin/python3"; do
        if [ -x "$python" ] && "$python" -c 'import sys, aiohttp, google.protobuf, grpc, hpack, jsonschema, urllib3, websocket, yaml
sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then
            echo "$python"
            return
        fi
    done
    return 1
}

# Prints $CHROMIUM, or else the first Chromium or Chrome in PATH that starts. Fails if there is none.
find_browser() {
    local name names=(chromium-headless-shell chromium chromium-browser google-chrome google-chrome-stable)
    [ -z "${CHROMIUM:-}" ] || names=("$CHROMIUM")
    for name in "${names[@]}"; do
        # Ubuntu's chromium-browser is a script that only says how to install a snap.
        if has "$name" && "$name" --version >/dev/null 2>&1; then
            command -v "$name"
            return
        fi
    done
    return 1
}

# The following functions print a line for each thing that is missing or too old. meson.build has the same versions.
missing_to_compile() {
    local compiler program library header version
    compiler=$(find_compiler) || echo "${CXX:+the compiler in CXX, }${CXX:-GCC 16 or Clang 22, or newer, with libstdc++ 12 or newer}"
    version=$(meson --version 2>/dev/null) && [[ $version != 0.* ]] || echo 'Meson 1.0 or newer'
    python3 -c 'import sys; sys.exit(sys.version_info < (3, 9))' >/dev/null 2>&1 || echo 'Python 3.9 or newer'
    for program in ninja pkg-config protoc; do
        has "$program" || echo "$program"
    done
    for library in protobuf 'openssl >= 3.0' 'libnghttp2 >= 1.52' 'liburing >= 2.1' 'yaml-0.1 >= 0.2.5' \
        zlib spdlog nlohmann_json CLI11; do
        pkg-config --exists "$library" 2>/dev/null || echo "the library $library, with its headers"
    done
    compiler=${compiler:-c++}
    compiler_meets "$compiler" 'BOOST_VERSION >= 108100' boost/version.hpp || echo 'the headers of Boost 1.81 or newer'
    for header in jemalloc/jemalloc.h toml++/toml.h doctest/doctest.h; do
        compiler_meets "$compiler" "__has_include(<$header>)" version || echo "the library ${header%/*}, with its headers"
    done
    compiler_meets "$compiler" '(__has_include(<cjose/cjose.h>) && __has_include(<jansson.h>)) || __has_include(<jwt-cpp/jwt.h>)' \
        version || echo 'the libraries cjose and jansson, or jwt-cpp, with their headers'
}

missing_to_test() {
    local program
    find_python >/dev/null ||
        echo 'Python 3.11 or newer, with aiohttp, grpcio, hpack, jsonschema, protobuf, PyYAML, urllib3 and websocket-client'
    for program in curl jq git openssl ps uuidgen; do
        has "$program" || echo "$program"
    done
}

# Without Node.js, Cairn is built without its dashboard.
missing_for_dashboard() {
    local version
    version=$(node --version 2>/dev/null) && [[ $version =~ ^v([0-9]+) ]] && [ "${BASH_REMATCH[1]}" -ge 26 ] && has npm ||
        echo 'Node.js 26 or newer, with npm'
}

# Puts the conda environment into PATH, if deploy/install-packages has made it. The system's compiler and libraries come
# first if they are complete, or if CXX names the compiler. Each side has its own C++ library, so the two can't be mixed.
use_environment() {
    [ -f "$environment/complete" ] && [[ :$PATH: != *":$environment/bin:"* ]] || return 0
    if [ -z "${CXX:-}" ] && [ -n "$(missing_to_compile)" ]; then
        PATH=$environment/bin:$PATH
        unset PKG_CONFIG_PATH BOOST_ROOT
    else
        [ -z "$(missing_for_dashboard)" ] || PATH=$environment/node-only:$PATH
        PATH=$PATH:$environment/bin
    fi
}
