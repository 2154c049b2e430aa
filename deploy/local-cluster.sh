# Shared by deploy/up and deploy/down: where a local cluster lives and which processes are its own.
# Sourced, not run. A node is recognised by its data directory on its command line, never by name.
# shellcheck shell=bash

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
state=$(readlink -m -- "${CAIRN_STATE_DIR:-$root/.cairn}")
# Certificates, keys and tokens, if the cluster is secure.
certs=$state/certs

fail() {
    echo "$(basename "$0"): $*" >&2
    exit 1
}

node_directory() {
    echo "$state/node-$1"
}

# The ids of the nodes that have a directory.
node_ids() {
    local directory
    for directory in "$state"/node-[1-9]; do
        [ ! -d "$directory" ] || echo "${directory##*-}"
    done
}

# The pid of node ID when it runs, else nothing: a pid file may be stale, and the pid somebody else's.
running_pid() {
    local directory pid argument
    directory=$(node_directory "$1")
    pid=$(cat "$directory/pid" 2>/dev/null) || return 0
    [[ $pid =~ ^[0-9]+$ ]] || return 0
    # The node may have been started by another path to the same directory.
    while IFS= read -r -d '' argument; do
        if [[ $argument == */node-$1/data ]] && [ "${argument%/data}" -ef "$directory" ]; then
            echo "$pid"
            break
        fi
    done 2>/dev/null <"/proc/$pid/cmdline" || true
}

# Whether node ID has got SIGTERM, but must repair its files first. A second signal would lose its data.
delays_stop() {
    grep -qsE 'not stopping: |repairing the damaged files before shutting down' "$(node_directory "$1")/log"
}

# Arguments: the id and the pid of a node that delays its stop.
explain_delay() {
    local address
    address=$(tr '\0' '\n' <"/proc/$2/cmdline" | grep -A 1 -x -- --http | tail -n 1) || true
    [ ! -d "$certs" ] || address="https://$address --ca $certs/ca.crt --token-file $certs/admin.token"
    echo "Node $1 (pid $2) keeps running: its files are damaged, and only its memory has the data."
    echo "Free some space or fix the disk. The node then repairs its files and stops."
    echo "Until then, save the data on another disk with: cairn backup FILE --consistency local --endpoint $address"
    echo "To give the data up instead, run: kill -KILL $2"
} >&2

# Ends all nodes that run: SIGTERM first, SIGKILL for those that are still there after ten seconds.
# It fails instead of killing a node that delays its stop.
stop_nodes() {
    local id pid deadline has_spared=false
    local -A pids=()
    for id in $(node_ids); do
        pid=$(running_pid "$id")
        [ -n "$pid" ] || continue
        pids[$id]=$pid
        delays_stop "$id" || kill -TERM "$pid" 2>/dev/null || true
    done
    deadline=$((SECONDS + 10))
    for id in "${!pids[@]}"; do
        while [ "$(running_pid "$id")" = "${pids[$id]}" ]; do
            if [ "$SECONDS" -ge "$deadline" ] && delays_stop "$id"; then
                explain_delay "$id" "${pids[$id]}"
                has_spared=true
                continue 2
            elif [ "$SECONDS" -ge "$deadline" ]; then
                echo "Node $id (pid ${pids[$id]}) did not stop within 10 seconds; killing it" >&2
                kill -KILL "${pids[$id]}" 2>/dev/null || true
                deadline=$((SECONDS + 5))
            fi
            sleep 0.05
        done
        rm -f "$(node_directory "$id")/pid"
    done
    ! $has_spared || fail "not all nodes have stopped; no data was deleted"
    stopped=${#pids[@]}
}

# One up or down at a time. The nodes must not inherit the lock: they are started with 9>&-.
lock_state() {
    local tool
    for tool in flock setsid awk find; do
        command -v "$tool" >/dev/null || fail "$tool was not found; install util-linux, awk and findutils"
    done
    mkdir -p "$state"
    exec 9>"$state/lock"
    flock -w 60 9 || fail "another deploy/up or deploy/down is still running"
}
