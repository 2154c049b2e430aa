# Finds the compiler, libraries and tools that the build and the quick tests need, wherever they came from.
# It installs nothing; deploy/install-packages does that. Source it after setting `root`.
# shellcheck shell=bash

# What comes from conda-forge lies outside the checkout, because its packages don't work in a path with spaces.
# GCC and Node.js each have a prefix, so that the compiler never finds the OpenSSL and zlib that come with Node.js.
cache=${XDG_CACHE_HOME:-${HOME:-${root:?}}/.cache}/cairn
gcc_prefix=$cache/gcc-16
node_prefix=$cache/node-26
read -r environment_checksum _ < <(cksum <"$root/deploy/environment.yml")
environment=$cache/environment-$environment_checksum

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

is_recent_gcc() {
    compiler_meets "$1" '!defined __clang__ && __GNUC__ >= 16 && _GLIBCXX_RELEASE >= 16' version
}

# Prints the command of GCC 16 or newer: $CXX, the first one in PATH, or the one in the cache. Fails if there is none.
find_gcc() {
    local -a directories
    local directory path
    if [ -n "${CXX:-}" ] && is_recent_gcc "$CXX"; then
        echo "$CXX"
        return
    fi
    IFS=: read -ra directories <<<"$PATH"
    for directory in "${directories[@]}"; do
        for path in "$directory"/{g++,g++-[1-9][0-9]}; do
            if [ -x "$path" ] && [ "$(command -v "${path##*/}")" -ef "$path" ] && is_recent_gcc "${path##*/}"; then
                # Meson records this command, and ninja may later run without the cache in PATH.
                [[ $path == "$cache"/* ]] && echo "$path" || echo "${path##*/}"
                return
            fi
        done
    done
    [ -f "$gcc_prefix/complete" ] && is_recent_gcc "$gcc_prefix/gcc-only/g++" && echo "$gcc_prefix/gcc-only/g++"
}

# Prints the arguments with which Clang and its tools use the C++ library of that GCC, one on each line.
# They suit both compiling and linking. Fails if there is no such GCC.
clang_arguments() {
    local -a gcc
    local library
    read -ra gcc < <(find_gcc) && library=$("${gcc[@]}" -print-libgcc-file-name) && clang_arguments_for "${library%/*}"
}

# The same for the GCC whose libgcc.a is in this directory.
clang_arguments_for() {
    local directory
    directory=$(readlink -f "$1") || return
    # Assertions name their headers, and a release must not depend on where GCC is installed.
    printf '%s\n' "--gcc-install-dir=$directory" "-fmacro-prefix-map=$directory=gcc"
}

# Prints the compiler's command: $CXX, or else GCC. Clang gets its arguments, unless $CXX already chooses a GCC for it.
# Fails if the compiler or its C++ library is missing or too old.
find_compiler() {
    local compiler=${CXX:-} arguments
    if [ -z "$compiler" ]; then
        find_gcc
        return
    fi
    if [[ $compiler == *clang++* && $compiler != *--gcc-* ]] && arguments=$(clang_arguments); then
        compiler+=" ${arguments//$'\n'/ }"
    fi
    compiler_meets "$compiler" '(__GNUC__ >= 16 || __clang_major__ >= 22) && _GLIBCXX_RELEASE >= 16' version && echo "$compiler"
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

# Prints the program that installs packages of conda-forge. Fails if there is none.
find_conda() {
    command -v micromamba || command -v mamba || command -v conda || command -v "${HOME:-}/.local/bin/micromamba"
}

# Prints conda-forge's name for Linux on this processor, such as x86_64 or aarch64.
conda_platform() {
    echo "linux-${1/x86_64/64}"
}

# Prints the command line that installs micromamba where find_conda looks for it.
micromamba_command() {
    local sudo='' url=https://github.com/mamba-org/micromamba-releases/releases/latest/download
    if ! has curl && has apt-get; then
        [ "$(id -u)" -eq 0 ] || sudo='sudo '
        printf %s "${sudo}apt-get update && ${sudo}apt-get install -y curl ca-certificates && "
    fi
    echo "curl -fsSL --create-dirs -o ~/.local/bin/micromamba $url/micromamba-$(conda_platform "$HOSTTYPE")" \
        '&& chmod +x ~/.local/bin/micromamba'
}

# The following functions print a line for each thing that is missing or too old. meson.build has the same versions.
# This one needs no compiler.
missing_tools_and_libraries() {
    local program library version
    version=$(meson --version 2>/dev/null) && [[ $version != 0.* ]] || echo 'Meson 1.0 or newer'
    python3 -c 'import sys; sys.exit(sys.version_info < (3, 9))' >/dev/null 2>&1 || echo 'Python 3.9 or newer'
    for program in ninja pkg-config protoc; do
        has "$program" || echo "$program"
    done
    for library in protobuf 'openssl >= 3.0' 'libnghttp2 >= 1.52' 'liburing >= 2.1' 'yaml-0.1 >= 0.2.5' \
        zlib spdlog nlohmann_json CLI11; do
        pkg-config --exists "$library" 2>/dev/null || echo "the library $library, with its headers"
    done
}

missing_to_compile() {
    local compiler header
    missing_tools_and_libraries
    if ! compiler=$(find_compiler); then
        echo "${CXX:+the compiler in CXX, $CXX: it must be }GCC 16${CXX:+ or Clang 22} or newer, with libstdc++ 16"
        return
    fi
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

missing_for_dashboard() {
    local version
    version=$(node --version 2>/dev/null) && [[ $version =~ ^v([0-9]+) ]] && [ "${BASH_REMATCH[1]}" -ge 26 ] && has npm ||
        echo 'Node.js 26 or newer, with npm'
}

# Puts into PATH what deploy/install-packages has taken from conda-forge, as far as the system lacks it.
use_environment() {
    local certificates
    # Node.js ignores the system's CAs, which npm needs behind a company's proxy.
    for certificates in /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt; do
        [ ! -r "$certificates" ] || export NODE_EXTRA_CA_CERTS=${NODE_EXTRA_CA_CERTS:-$certificates}
    done
    if [ -f "$gcc_prefix/complete" ] && [[ :$PATH: != *":$gcc_prefix/gcc-only:"* ]] &&
        [ "$(CXX='' find_gcc)" = "$gcc_prefix/gcc-only/g++" ]; then
        PATH=$gcc_prefix/gcc-only:$PATH
    fi
    if [ -f "$node_prefix/complete" ] && [ -n "$(missing_for_dashboard)" ]; then
        PATH=$node_prefix/node-only:$PATH
    fi
    [ -f "$environment/complete" ] && [[ :$PATH: != *":$environment/bin:"* ]] || return 0
    # The environment's libraries work only with its own compiler. The system's come first if they are complete.
    if [ -z "${CXX:-}" ] && [ -n "$(missing_to_compile)" ]; then
        PATH=$environment/bin:$PATH
        unset PKG_CONFIG_PATH BOOST_ROOT
    else
        [ -z "$(missing_for_dashboard)" ] || PATH=$environment/node-only:$PATH
        PATH=$PATH:$environment/bin
    fi
}
