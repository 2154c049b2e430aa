#!/bin/sh
# Runs `cairn backup` with the given options, and mirrors its directory to REMOTE.
set -eu
: "${REMOTE:?}"
directory=/var/lib/cairn/backup

# Uploads require this file, so that a new or emptied volume can't erase the bucket. It names the remote that was fetched.
mkdir -p $directory
if ! grep -qsxF "$REMOTE" $directory/.fetched; then
    rclone mkdir "$REMOTE"
    rclone copy "$REMOTE" $directory --exclude=.fetched
    echo "$REMOTE" >$directory/.fetched
fi
exec cairn "$@" --after "grep -q . $directory/.fetched &&
    rclone sync $directory \"\$REMOTE\" --size-only --exclude='*.tmp' --exclude=.fetched"
