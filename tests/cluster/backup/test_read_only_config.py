"""rclone saves what it learns in rclone.conf, which the package's unit and the chart make read-only."""
import contextlib
import os
import pathlib
import socket
import subprocess
import unittest

import cluster as harness
import leaks
from cluster_backups import cairn, new_store
from program import needs
from stores import Store, eventually

# Stands in for a remote with OAuth: it records its configuration, and replaces the token in it.
RENEWING_RCLONE = """#!/bin/sh
echo "$RCLONE_CONFIG $(stat -c %a "${RCLONE_CONFIG%/*}") $(cat "$RCLONE_CONFIG")" >> "$0.calls"
sed -i s/first/renewed/ "$RCLONE_CONFIG"
[ ! -e "$0.next" ] || { cat "$0.next" > "$0.original"; rm "$0.next"; }
"""


def read_only(path, *settings):
    """Returns a wrapper for a command that can't write to `path`."""
    needs("unshare")
    mount = ["unshare", "--mount", *([] if os.geteuid() == 0 else ["--map-root-user"]),
             "sh", "-c", 'mount --bind -o ro "$0" "$0" && exec "$@"', str(path)]
    if subprocess.run([*mount, "true"], capture_output=True, check=False).returncode:
        raise unittest.SkipTest("it needs a mount namespace")
    return [*mount, "env", "-u", "RCLONE_CONFIG", *settings]


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def sftp_remote(home):
    """Yields the file that describes the remote `offsite`. The key for the server is beside it."""
    needs("rclone", "openssl")
    config, served, port = home / "rclone" / "rclone.conf", home / "served", harness.free_port()
    config.parent.mkdir()
    served.mkdir()
    key = config.with_name("key")
    subprocess.run(["openssl", "ecparam", "-genkey", "-noout", "-name", "prime256v1", "-out", key], check=True)
    config.write_text(f"[offsite]\ntype = sftp\nhost = 127.0.0.1\nport = {port}\nuser = backup\n"
                      "key_file = ${RCLONE_CONFIG_DIR}/key\n")
    serve = ["rclone", "serve", "sftp", str(served), f"--addr=127.0.0.1:{port}", "--no-auth", f"--key={key}",
             "--config=/dev/null", "--log-level=ERROR"]
    with subprocess.Popen(harness.dying_with_parent(serve), stderr=subprocess.DEVNULL) as server:
        try:
            eventually(lambda: is_listening(port), "the SFTP server listens")
            yield config
        finally:
            server.kill()


def encrypt(config, password):
    """rclone drops what it reads beyond a line, so each answer is a packet of its own."""
    answers, keyboard = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with answers, keyboard:
        for answer in ("s", "a", password, password, "q", "q"):
            answers.send(f"{answer}\n".encode())
        answers.shutdown(socket.SHUT_WR)
        subprocess.run(["rclone", "config", "--config", config], stdin=keyboard, capture_output=True, check=True)


def test_sftp_needs_no_writable_configuration(make_cluster, directory):
    cluster, home = make_cluster(1), pathlib.Path(directory)
    new_store(cluster, "shop")

    def run(wrapper, *words):
        result = cairn(cluster, *words, wrapper=wrapper)
        assert "Failed to save" not in result.stderr and "warning" not in result.stderr, result

    with sftp_remote(home) as config:
        text, chosen = config.read_text(), f"RCLONE_CONFIG={config}"
        # The chart's backup has no TMPDIR that it can write to.
        run(read_only(config.parent, chosen, f"TMPDIR={config.parent}"),
            "backup", "--all-stores", home / "backup", "--copy-to", "offsite:cairn")
        run(read_only(config.parent, f"XDG_CONFIG_HOME={home}"), "verify", "offsite:cairn")
        run(read_only(config, chosen), "restore", "offsite:cairn", "--data-dir", home / "restored")
        secret = leaks.mark("password-of-the-configuration")
        assert config.read_text() == text
        encrypt(config, secret)
        assert "RCLONE_ENCRYPT" in config.read_text()
        result = cairn(cluster, "store", "restore", "copy", "offsite:cairn", "--from", "shop",
                       wrapper=read_only(config.parent, chosen, f"RCLONE_CONFIG_PASS={secret}"))
        assert "Failed to save" not in result.stderr and result.stderr.count("can't save its changes") == 1, result
    assert Store(cluster, "copy").contents() == {"name": "shop"}


def test_a_renewed_token_is_kept_or_reported(make_cluster, directory):
    cluster, home = make_cluster(1), pathlib.Path(directory)
    config, program = home / "etc" / "rclone.conf", home / "rclone"
    config.parent.mkdir()
    config.write_text('token = {"refresh_token":"first"}')
    os.link(config, f"{program}.original")  # a way to change the file from outside of its mount
    program.write_text(RENEWING_RCLONE)
    program.chmod(0o755)
    settings = (f"RCLONE_CONFIG={config}", f"PATH={home}:{os.environ['PATH']}")

    def run(wrapper):
        calls = pathlib.Path(f"{program}.calls")
        calls.write_text("")
        errors = cairn(cluster, "verify", "offsite:", wrapper=wrapper, status=2).stderr
        return errors, [line.split(" ", 2) for line in calls.read_text().splitlines()]

    errors, calls = run(read_only(config.parent, *settings))
    assert errors.count("can't save a new OAuth token") == 1 and "renewed" not in errors, errors
    assert "first" in calls[0][2] and "renewed" in calls[1][2], calls
    assert all(mode == "700" and not os.path.exists(path) for path, mode, _ in calls), calls

    pathlib.Path(f"{program}.next").write_text("a new key")
    assert run(read_only(config.parent, *settings))[1][1][2] == "a new key"

    config.write_text('token = {"refresh_token":"first"}')
    errors, _ = run(["env", *settings])
    assert "OAuth" not in errors and "renewed" in config.read_text(), errors
