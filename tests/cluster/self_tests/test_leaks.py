"""The harness notices secrets in logs."""
import pathlib

import leaks
import program
import users


def test_a_secret_in_a_log_is_found(make_cluster, directory):
    cluster, log = make_cluster(1, etcd=True), pathlib.Path(directory, "log")
    users.add_user(users.protect(cluster), "alice", password="chosen-by-the-test")
    for secret in (cluster.token, cluster.create_token("read a")[0], users.password_of("root"), "chosen-by-the-test"):
        with open(cluster.nodes[0].log_path, "a", encoding="ascii") as file:
            print(secret, file=file)
        assert not cluster.problems() and len(leaks.take()) == 1
        program.run("verify", f"{directory}/{secret}")
        assert len(leaks.take()) == 1
        leaks.watch(log).write_text(secret)
        assert len(leaks.take()) == 1
        log.unlink()


def test_ordinary_text_is_no_secret():
    for password in ("", "root", "of the cluster", "x" * 72):
        leaks.check(leaks.mark(password), "a log")
    leaks.check("cairn_store_backup_last_success_timestamp_seconds", "a log")
    assert not leaks.take()
