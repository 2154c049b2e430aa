"""Settings whose meaning depends on their reader: placeholders, and Spring's active profiles."""
import pathlib

import plans
from commands import cairn, done
from folders import fill, prepare, refused


def test_a_placeholder_never_becomes_text_in_silence(cluster, name, directory):
    client, ports = prepare(cluster)
    path = pathlib.Path(directory, ".env")
    export = ("export", name, "--output", path)
    for old, new in (("${H:-a}", "${H:-b}"), ("$A", "$B")):
        path.write_text(f"# mine\nU={old}\n")
        plans.write(client, {f"{name}/U": new})
        refused(cairn(ports, *export, "--compose-quoting"), "--allow-placeholders")
        done(cairn(ports, *export, "--allow-placeholders"))
        assert path.read_text() == f'# mine\nU="{new}"\n'
    path.write_text('# mine\nU="a $B \\$B"\n')
    refused(cairn(ports, *export), "by hand")
    fill(directory, {"compose.prod.yaml": b"services:\n  db:\n    user: a\n"})
    plans.write(client, {f"{name}/U": None, f"{name}/services/db/user": "pa$word"})
    refused(cairn(ports, "export", name, "--template", f"{directory}/compose.prod.yaml", "--output", f"{directory}/a.yaml"),
            "new variable")


def test_sync_can_leave_out_the_active_profiles(cluster, name, directory):
    client, ports = prepare(cluster)
    path = pathlib.Path(directory, "application.yml")
    for active, more in (("dev", ("--exclude", "spring/profiles/active")), ("prod,metrics", ())):
        path.write_text(f"spring:\n  profiles:\n    active: {active}\n---\nspring.config.activate.on-profile: prod\na: 1\n")
        done(cairn(ports, "sync", path, name, "--profile", "prod", *more))
        assert plans.contents(client, f"{name}/") == {"a": "1", **({} if more else {"spring/profiles/active": active})}
