#!/bin/sh
# Fills the empty volume of an initial member from the backup in REMOTE.
set -eu
: "${REMOTE:?}" "${CAIRN_ID:?}" "${CAIRN_INITIAL_CLUSTER:?}" "${CAIRN_JOIN:?}" "${CAIRN_DATA_DIR:?}"

if [ -e "$CAIRN_DATA_DIR/identity" ]; then
    echo "The volume has data; not restoring."
elif ! echo ",$CAIRN_INITIAL_CLUSTER" | grep -q ",$CAIRN_ID="; then
    echo "This node isn't an initial member; it will join."
elif cairn whoami --endpoint "$CAIRN_JOIN" --token-file /etc/cairn/admin.token --timeout 3s; then
    echo "The cluster is running; this node will join."
else
    rclone sync "$REMOTE" /download/backup
    cairn restore /download/backup ${MOMENT:+--to "$MOMENT"} --id "$CAIRN_ID" --initial-cluster "$CAIRN_INITIAL_CLUSTER" \
        --keep-tokens
    rm -r /download/backup
fi
