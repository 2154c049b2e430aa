"""Values and history from before cluster version 26, which record neither locks nor moves."""
import contextlib

import previous_version
from cluster_backups import cairn
from commands import cairn as run, ports_of
from plans import carry_out, contents, listed, outline, preview, ready, send, transact, write
from stores import expect


@contextlib.contextmanager
def version_25():
    cluster = previous_version.Cluster(1)
    try:
        yield cluster.start()
    finally:
        cluster.stop()


def test_a_value_with_a_ttl_is_a_lock_until_it_is_written_again():
    with version_25() as cluster:
        client = ready(cluster)
        start = write(client, {"a/plain": "1"})
        expect(client.put("a/cert", "old", ttl="2160h", create=True, lock=False, type="string"), 201)
        expect(transact(client, [{"move": {"from": "a/plain", "to": "b"}}]), 503, "cluster_too_old")
        cairn(cluster, "upgrade", "finish")
        assert listed(client, "a/")["cert"].keys() == {"name", "value", "index", "expire", "lock"}
        assert outline(preview(client, "revert", prefix="a/", to=start)) == {"a/cert": "lock"}
        written = client.put("a/cert", "new", ttl="2160h").json["index"]
        assert outline(preview(client, "revert", prefix="a/", to=start)) == {"a/cert": "deleted"}
        assert outline(preview(client, "undo", indexes=[written])) == {"a/cert": "lock"}


def test_an_undo_refuses_to_delete_the_only_copy():
    with version_25() as cluster:
        client = ready(cluster)
        write(client, {"old/x": "x", "old/y": "y", "flags/a": "on", "flags/b": "off"})
        renamed = carry_out(client, "rename", source="old/", to="new/")["index"]
        flipped = write(client, {"flags/a": "off", "flags/b": "on", "flags/new": "1"})
        cairn(cluster, "upgrade", "finish")
        write(client, {"old/x": "other", "flags/a": "other"})
        for members, name in (({"skip_conflicts": True}, "new/x"), ({"names": ["new/y"]}, "new/y")):
            refused = expect(send(client, "undo", indexes=[renamed], **members), 409, "conflicting_changes")
            assert [(each["name"], each["reason"]) for each in refused.json["conflicts"]] == [(name, "only_copy")]
            assert outline(preview(client, "undo", indexes=[renamed], limit=1, **members))[name] == "!only_copy"
        ports = ports_of(cluster)
        refused = run(ports, "undo", str(renamed), "--skip-conflicts")
        assert refused.returncode == 4 and b'"new/x" may have the only copy of "old/x"' in refused.stderr, refused
        for name in ("old/y", "new/y"):
            carry_out(client, "undo", indexes=[renamed], names=[name])
        carry_out(client, "undo", indexes=[flipped], skip_conflicts=True)
        assert contents(client, "") == {"old/x": "other", "new/x": "x", "old/y": "y", "flags/a": "other", "flags/b": "off"}
