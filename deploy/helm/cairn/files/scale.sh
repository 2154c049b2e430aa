#!/bin/sh
# The hooks around an upgrade. The pods FIRST_ID to LAST_ID stay.
#   pre_upgrade     removes the other members, which then idle. They rejoin if they restart before their pods are deleted,
#                   so the pods that stay must be a majority of the present voters.
#   post_upgrade    removes such members again, once they have stopped.
# The Job's deadline bounds the loops.
set -eu
: "${FIRST_ID:?}" "${LAST_ID:?}" "${DOMAIN:?}" "${CAIRN_CA:?}"
unavailable=5 unknown_outcome=6

members() {
    cairn members "$@" --token-file /etc/cairn/admin.token
}

# Sets `leaving` and `stopped` to ids, and `voters` and `remaining` to counts. Members outside of this release stay.
read_members() {
    table=$(members list) || return
    leaving='' stopped='' voters=0 remaining=0
    for row in $(echo "$table" | awk '$1 ~ /^[0-9]+$/ {
            ours = index($0, "." ENVIRON["DOMAIN"] ":")
            leaves = ours && ($1 < ENVIRON["FIRST_ID"] + 0 || $1 > ENVIRON["LAST_ID"] + 0)
            print $1 "," (leaves ? "leaves" : "stays") "," $2 "," $3 }'); do
        case $row in *,voter,*) voters=$((voters + 1)) ;; esac
        case $row in *,leaves,*) leaving="$leaving ${row%%,*}" ;; esac
        case $row in
            *,stays,voter,leader | *,stays,voter,follower) remaining=$((remaining + 1)) ;;
            *,leaves,*,unreachable) stopped="$stopped ${row%%,*}" ;;
        esac
    done
}

# Exits unless the exit status $1 of a command allows a retry.
check_temporary() {
    [ "$1" = $unavailable ] || [ "$1" = $unknown_outcome ] || exit "$1"
}

pre_upgrade() {
    # Argo CD also runs this hook before the installation.
    if [ ! -e "$CAIRN_CA" ] || [ ! -e /etc/cairn/admin.token ]; then
        echo "The cluster's secrets don't exist yet; skipping the check."
        return
    fi
    read_members || {
        check_temporary $?
        echo "No node is ready; allowing the upgrade, which may repair that."
        return
    }
    echo "$table"
    if [ -n "$leaving" ] && [ $((remaining * 2)) -le "$voters" ]; then
        echo "Without the nodes$leaving, only $remaining of $voters voters would run. Repair the others, or remove fewer." >&2
        exit 1
    fi
    [ -z "$leaving" ] || remove_members any
}

post_upgrade() {
    remove_members stopped
}

# Returns when only the members that stay are left. $1 says which may be removed: any, or only stopped ones.
remove_members() {
    while true; do
        if read_members; then
            [ -n "$leaving" ] || return 0
            echo "Members to remove:$leaving; stopped:${stopped:- none}"
            if [ "$1" = any ]; then ids=$leaving; else ids=$stopped; fi
            for id in $ids; do
                members remove "$id" || echo "Member $id wasn't removed; retrying." >&2
            done
        else
            check_temporary $?
        fi
        sleep 1
    done
}

"$1"
