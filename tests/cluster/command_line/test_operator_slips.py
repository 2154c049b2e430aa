"""Variables with typos, tokens as editors and shells leave them, and errors that name their real cause."""
import json
import os
import pathlib
import re
import stat
import subprocess
import time

import cluster as harness
from program import at, refused, run
from stand_in import StandIn


def test_a_node_warns_of_variables_that_it_ignores(make_cluster):
    node = make_cluster(1, ("--log-format", "json"), start=False).nodes[0]
    node.environment = {"CAIRN_DATADIR": "x", "CAIRN_LOG_LEVLE": "x", "CAIRN_FLAVOUR": "secret", "CAIRN_ENDPOINT": "a:1",
                        "CAIRN_SERVICE_HOST": "10.0.0.1", "CAIRN_PORT_8080_TCP": "x", "CAIRN_EMPTY": "",
                        "CAIRN_ETCD_VERSION": "3"}
    node.start("--log-level", "info")
    node.wait_for_log("started node 1")
    messages = [json.loads(line)["message"] for line in node.log_tail().splitlines()[1:]]
    assert [text.removeprefix("ignoring the unknown variable ") for text in messages if "CAIRN_" in text] == [
        "CAIRN_DATADIR; did you mean CAIRN_DATA_DIR?", "CAIRN_ETCD_VERSION; did you mean CAIRN_ETCD?", "CAIRN_FLAVOUR",
        "CAIRN_LOG_LEVLE; did you mean CAIRN_LOG_LEVEL?"]


def test_a_node_does_not_start_without_the_option_that_a_variable_means(directory):
    data = pathlib.Path(directory, "data")
    for variable, meant in (("CAIRN_ADMIN_TOKEN", "CAIRN_ADMIN_TOKEN_FILE"), ("CAIRN_AUDITLOG", "CAIRN_AUDIT_LOG"),
                            ("CAIRN_ADMIN_PASSWORD", "CAIRN_ADMIN_TOKEN_FILE")):
        result = run("serve", "--data-dir", data, "--http", "127.0.0.1:0", "--raft", "127.0.0.1:0",
                     environment={variable: "secret"})
        refused(result, f"{variable}: correct or unset", f"did you mean {meant}?")
        assert "secret" not in result.stderr and not data.exists(), result


def test_a_typo_is_named_with_the_error_that_it_causes(directory):
    result = run("serve", "--data-dir", directory, environment={"CAIRN_TLS_CERT": "a", "CAIRN_TLSKEY": "b"})
    assert result.returncode == 2 and "did you mean CAIRN_TLS_KEY?" in result.stderr and "both" in result.stderr, result
    settings = pathlib.Path(directory, "cairn.toml")
    settings.write_text('data_dir = "x"\n')
    refused(run("serve", "--config", settings), "did you mean data-dir?")


def test_commands_warn_only_of_variables_that_look_like_theirs():
    for variable, advice in (
            ("CAIRN_ENDPOINTS", "did you mean CAIRN_ENDPOINT?"),
            ("CAIRN_TOEKN", "did you mean CAIRN_TOKEN?"), ("CAIRN_CACERT", "did you mean CAIRN_CA?"),
            ("CAIRN_TIMEOUT", "use --timeout")):
        result = run("get", "a", "--curl", environment={variable: "x"})
        assert result.returncode == 0 and result.stderr == f"cairn: ignoring the unknown variable {variable}; {advice}\n"
    of_scripts = ("CAIRN_VERSION", "CAIRN_CI", "CAIRN_LOCK_INDEX", "CAIRN_DATA_DIR", "CAIRN_CA_OLD", "CAIRN_CA",
                  "CAIRN_KEY", "CAIRN_CERT")
    assert run("get", "a", "--curl", environment=dict.fromkeys(of_scripts, "x")).stderr == ""


def test_tokens_as_people_save_them(make_cluster, directory):
    cluster = make_cluster(1).require_tokens()
    node, token, path = cluster.nodes[0], cluster.token, pathlib.Path(directory, "token")
    path.touch(0o600)
    for encoding, text in (("utf-8-sig", token), ("utf-8", f"\r\n {token}\t\r\n\r\n"), ("utf-16", f"{token}\r\n"),
                           ("utf-16-be", f"\ufeff{token}\n")):
        path.write_bytes(text.encode(encoding))
        assert run("token", "list", *at(node), "--token-file", path).returncode == 0, encoding
    for text in (f"{token}\n", f"\ufeff{token}\r\n", f" {token} "):
        variables = {"CAIRN_TOKEN": text, "CAIRN_ENDPOINT": at(node)[1] + "\r\n"}
        assert run("token", "list", environment=variables).returncode == 0, repr(text)
    node.terminate()
    node.start("--admin-token-file", str(path))
    cluster.wait_ready()
    for text, cause in (("\n", "is empty"), (f"{token}\n{token}", "several words or lines"), ("short", "has 5 characters"),
                        (f'"{token}"', "another character at position 1"), (token * 2000, "large file")):
        path.write_text(text)
        result = run("status", *at(node), "--token-file", path)
        refused(result, path, cause)
        assert token not in result.stderr
    os.mkdir(f"{directory}/folder", 0o700)
    refused(run("status", *at(node), "--token-file", f"{directory}/folder"), "Is a directory")


def test_a_token_that_is_redirected_to_a_file_can_be_used(make_cluster, directory):
    node = make_cluster(1).nodes[0]
    node.cluster.wait_for_transactions()
    script = 'umask 022; "$0" token create admin --admin > admin.token && echo earlier > log && ' \
             '"$0" token create web --read "" --token-file admin.token >> log'
    subprocess.run(["sh", "-c", script, harness.binary], cwd=directory, check=True,
                   env=harness.clean_environment(CAIRN_ENDPOINT=at(node)[1]))
    modes = [stat.S_IMODE(os.stat(os.path.join(directory, name)).st_mode) for name in ("admin.token", "log")]
    assert modes == [0o600, 0o644]


@harness.store_variant
def test_without_a_majority_commands_blame_the_missing_leader(make_cluster, directory):
    cluster = make_cluster()
    assert cluster.leader().client().put("a", "b").status == 201
    cluster.wait_caught_up()
    survivor = cluster.followers()[0]
    dead = [node for node in cluster.nodes if node is not survivor]
    for node in dead:
        node.kill()
    harness.wait_until(lambda: survivor.status()["leader"] == 0, 10 * harness.slowness, "it misses the leader")
    file = os.path.join(directory, "backup")
    # The last attempt is at a node that is down.
    common = (*at(survivor, *dead), "--timeout", f"{int(1500 * harness.slowness)}ms")
    commands = [("get", "a"), ("set", "a", "c"), ("list",), ("watch", "a"), ("lock", "l", "true"), ("backup", file)]
    running = [subprocess.Popen([harness.binary, command[0], *common, *command[1:]], stdout=subprocess.DEVNULL,
                                stderr=subprocess.PIPE, text=True, env=harness.clean_environment()) for command in commands]
    errors = [process.communicate()[1] for process in running]
    for command, process, error in zip(commands, running, errors):
        assert process.returncode in (5, 6, 125) and "leader" in error and "refused" not in error, (command, error)
    assert f"wait until node {dead[0].id} is ready" in run("status", *at(survivor)).stdout
    assert "--consistency local" in errors[-1] and not os.listdir(directory)
    assert run("backup", file, *at(*dead, survivor), "--consistency", "local").returncode == 0
    assert "intact" in run("verify", file).stdout and " 1 value," in run("verify", file).stdout


def test_no_write_is_sent_without_time_for_its_response():
    """Its outcome would be unknown. This node uses all the time of a request, as one without a leader does."""
    deadlines_ms = []

    def respond(request):
        number, unit = re.search(r"timeout=([\d.]+)(m?s)", request.path).groups()
        deadlines_ms.append(float(number) * (1 if unit == "ms" else 1000))
        time.sleep(deadlines_ms[-1] / 1000)
        request.answer(503, {"detail": "There is no leader.", "outcome": "not_applied"})

    with StandIn(respond) as node:
        result = run("set", "a", "b", "--endpoint", f"127.0.0.1:{node.port}", "--timeout", "2s")
    assert result.returncode in (5, 6) and min(deadlines_ms) >= 190, (result, deadlines_ms)


def test_a_failed_export_prints_no_values(make_cluster):
    cluster = make_cluster(1).require_tokens()
    result = run("export", *at(cluster.nodes[0]))
    assert (result.returncode, result.stdout) == (1, "") and "token" in result.stderr, result
