"""The options of releases are still accepted, apart from the removed ones. Add those of each new release to the table."""
import pathlib
import re

from program import refused, run

CLIENT = "endpoint ca token-file timeout json curl "
LISTED = {  # in the help of each command
    "serve": "config id data-dir http raft advertise-http initial-cluster join tls-cert tls-key peer-cert peer-key peer-ca "
             "admin-token-file audit-log insecure heartbeat-ms election-timeout-ms snapshot-entries max-value-bytes "
             "lease-reads unsafe-no-fsync log-level log-format access-log allowed-host allowed-origin gateway-threads "
             "max-connections max-connections-per-address default-timeout-ms client-timeout-ms max-buffered-bytes",
    "get": CLIENT + "consistency min-index output after wait",
    **dict.fromkeys(("list", "ls"), CLIENT + "consistency min-index limit keys-only"),
    "history": CLIENT + "restore",
    **dict.fromkeys(("set", "put"), CLIENT + "file ttl idempotency-key create"),
    "update": CLIENT + "file ttl idempotency-key index",
    **dict.fromkeys(("delete", "del", "rm"), CLIENT + "index prefix idempotency-key"),
    "txn": CLIENT + "idempotency-key",
    "watch": CLIENT + "prefix cursor exec count",
    "events": CLIENT + "prefix cursor count",
    "import": CLIENT + "replace",
    "lock": CLIENT + "wait ttl",
    "elect": CLIENT + "ttl",
    "members add": CLIENT + "learner",
    "token create": CLIENT + "read write admin ttl",
    **dict.fromkeys(("edit", "export", "backup", "status", "members", "members remove", "members lead", "token list",
                     "token revoke"), CLIENT),
    "verify": "data-dir json",
    "dump": "data-dir from to limit snapshot values json",
    "recover": "data-dir raft yes",
    "restore": "data-dir id raft initial-cluster keep-tokens",
    "certs": "",
    "completion": "",
}
REMOVED = ("header-timeout-ms body-timeout-ms write-timeout-ms idle-timeout-ms linger-timeout-ms websocket-idle-timeout-ms "
           "large-body-timeout-ms min-bytes-per-second max-stream-queue-bytes max-large-body-bytes "
           "max-large-body-work-bytes max-large-bodies-waiting max-long-polls max-header-bytes max-message-bytes "
           "max-socket-subscriptions max-socket-commands").split()


def variable(option):
    return "CAIRN_" + option.upper().replace("-", "_")


def listed(command):
    shown = run(*command.split(), "--help")
    assert shown.returncode == 0 and "Usage: cairn " in shown.stdout and "Usage: cairn [" not in shown.stdout, shown
    named = "".join(re.findall(r"see cairn help connection\):\n(.*)", shown.stdout)).replace("--", "").split()
    return {*re.findall(r"^  (?:-\w,)?--([\w-]+)", shown.stdout, re.MULTILINE), *named}


def test_the_help_has_every_released_option_but_the_deprecated_ones():
    for command, options in LISTED.items():
        assert set(options.split()) <= listed(command), command


def test_every_option_is_also_a_variable_and_a_line_of_the_file(directory):
    """Each is read from there: an invalid value is refused with its place."""
    path = pathlib.Path(directory, "cairn.toml")
    for option in sorted(listed("serve") - {"help"}):
        # Half of a pair, so that no node starts if the value is ignored.
        serve = ("serve", "--peer-key=none" if option.startswith("tls") else "--tls-key=none")
        refused(run(*serve, environment={variable(option): "-?"}), variable(option))
        path.write_text(f'{option} = "-?"\n', encoding="ascii")
        refused(run(*serve, "--config", str(path)), "unknown option" if option == "config" else f"line 1: {option}: ")


def test_a_removed_option_is_never_ignored_silently(make_cluster, directory):
    path = pathlib.Path(directory, "cairn.toml")
    for option in REMOVED:
        refused(run("serve", "--tls-key=none", f"--{option}=2000"), "unexpected argument", f"--{option}")
        path.write_text(f"{option} = 2000\n", encoding="ascii")
        refused(run("serve", "--tls-key=none", "--config", str(path)), "line 1: unknown option", option)
    node = make_cluster(1, start=False).nodes[0]
    node.environment = {variable(option): "2000" for option in REMOVED}
    node.start()
    for option in REMOVED:
        node.wait_for_log(f"ignoring the unknown variable {variable(option)}")
