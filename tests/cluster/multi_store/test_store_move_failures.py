"""However `cairn store move` ends before its decision, the store serves again."""
import contextlib
import fcntl
import os
import signal
import subprocess
import threading

import cluster as harness
import stores
from cluster_backups import new_store
from moves import SOURCE_SERVES, Clusters, is_restore, is_step
from stores import eventually


@contextlib.contextmanager
def moving(both, name, *options, output=subprocess.PIPE):
    def reset_signals():
        for number in (signal.SIGINT, signal.SIGHUP, signal.SIGQUIT):
            signal.signal(number, signal.SIG_DFL)

    with subprocess.Popen([harness.binary, "store", "move", name, "--context", "a", "--to-context", "b", *options],
                          env=both.environment, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT,
                          text=True, cwd=both.a.directory, preexec_fn=reset_signals) as both.process:
        try:
            yield both.process
        finally:
            both.process.kill()


def test_every_signal_cancels_the_move(make_cluster, directory):
    def interrupt(_side, request):
        is_cancellation = is_step("cancelled")(request)
        if "/uploads/" in request.path or is_cancellation:
            both.process.stdout.close()  # as when Ctrl-C has ended the reader of a pipe
            both.process.send_signal(signal.SIGTSTP)
            both.process.send_signal(number)
        return "/uploads/" in request.path and both.process.wait()

    with Clusters(make_cluster, directory) as both:
        new_store(both.a, "shop")
        both.intervene = interrupt
        for number in (signal.SIGINT, signal.SIGHUP, signal.SIGQUIT, signal.SIGRTMIN, signal.SIGPIPE):
            with moving(both, "shop") as process:
                assert process.wait() == -number and both.serving("shop") == [both.a]


def test_a_stalled_request_cancels_the_move(make_cluster, directory):
    timeout = f"--timeout={int(700 * harness.slowness)}ms"
    with Clusters(make_cluster, directory) as both:
        new_store(both.a, "shop")
        for stalls in (lambda request: "/backup" in request.path, is_restore):
            both.intervene = lambda _side, request, stalls=stalls: stalls(request) and both.process.wait()
            output = both.move("shop", timeout, status=5)
            assert SOURCE_SERVES in output and both.serving("shop") == [both.a], output
            assert ("may still have a suspended copy" in output) == (stalls is is_restore), output
        both.intervene = lambda side, request: None
        both.move("shop")


def test_a_failed_read_after_the_restore_cancels_the_move(make_cluster, directory):
    def lose_response(side, request):
        if is_restore(request):
            is_restored.set()
        return is_restored.is_set() and side is both.b and request.command == "GET" and request.path.startswith(path)

    with Clusters(make_cluster, directory) as both:
        new_store(both.a, "shop")
        both.intervene = lose_response
        for path in ("/v1/stores/", "/v1/cluster"):
            is_restored = threading.Event()
            output = both.move("shop", f"--timeout={int(700 * harness.slowness)}ms", status=5)
            assert is_restored.is_set() and SOURCE_SERVES in output and both.serving("shop") == [both.a], output
            assert "shop" not in both.run("store", "list", "--context", "b"), "the target has kept its copy"


def test_a_failed_read_keeps_the_outcome_of_a_step_unknown(make_cluster, directory):
    def lose_response(_side, request):
        if is_step("leaving")(request):
            is_lost.set()
        return is_lost.is_set()

    def refuse(node, request):
        if not is_lost.is_set():
            pass_on(node, request)
        elif is_step("leaving")(request):
            request.answer(403, {"status": 403, "detail": "The proxy refuses."})
        else:
            request.answer(503, {"status": 503, "detail": "No leader.", "outcome": "not_applied"})

    is_lost = threading.Event()
    with Clusters(make_cluster, directory) as both:
        new_store(both.a, "shop")
        pass_on, both.pass_on, both.intervene = both.pass_on, refuse, lose_response
        output = both.move("shop", f"--timeout={int(700 * harness.slowness)}ms", status=6)
        assert "may be suspended" in output and both.serving("shop") == [], output


def test_a_failed_read_after_a_refused_step_cancels_the_move(make_cluster, directory):
    def refuse_decision(node, request):
        if is_step("left")(request):
            is_refused.set()
            request.answer(403, {"status": 403, "detail": "The proxy refuses."})
        elif is_refused.is_set() and request.command == "GET" and not is_cancelled.is_set():
            request.answer(403, {"status": 403, "detail": "The proxy refuses."})
        else:
            if is_step("cancelled")(request):
                is_cancelled.set()
            pass_on(node, request)

    is_refused, is_cancelled = threading.Event(), threading.Event()
    with Clusters(make_cluster, directory) as both:
        new_store(both.a, "shop")
        pass_on, both.pass_on = both.pass_on, refuse_decision
        output = both.move("shop", status=None)
        assert is_refused.is_set() and SOURCE_SERVES in output and both.serving("shop") == [both.a], output


def test_a_target_that_refuses_the_upload_has_no_copy(make_cluster, directory):
    def refuse_from_upload_on(node, request):
        if "/uploads/" in request.path:
            is_refused.set()
        if is_refused.is_set() and node.cluster is both.b:
            request.answer(403, {"status": 403, "detail": "The proxy refuses."})
        else:
            pass_on(node, request)

    is_refused = threading.Event()
    with Clusters(make_cluster, directory) as both:
        new_store(both.a, "shop")
        pass_on, both.pass_on = both.pass_on, refuse_from_upload_on
        output = both.move("shop", status=1)
        assert is_refused.is_set() and SOURCE_SERVES in output and "suspended copy" not in output, output


def test_blocked_output_cancels_the_move(make_cluster, directory):
    def fill_pipe(_side, request):
        if is_step("leaving")(request):
            os.read(reader, 4096)
            os.write(writer, b"x" * size)
            is_suspended.set()

    (reader, writer), is_suspended = os.pipe(), threading.Event()
    size = fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 4096)
    with Clusters(make_cluster, directory) as both, open(reader, "rb"), open(writer, "wb"):
        new_store(both.a, "shop")
        both.intervene = fill_pipe
        with moving(both, "shop", f"--timeout={int(700 * harness.slowness)}ms", output=writer) as process:
            assert is_suspended.wait(30)
            eventually(lambda: both.serving("shop") == [both.a], "the source serves again")
            assert process.poll() is None
            eventually(lambda: process.terminate() or process.poll() == -signal.SIGTERM, "the command can be ended")


def test_a_stalled_run_finds_that_another_has_finished(make_cluster, directory):
    def overtake(_side, request):
        if is_stalled(request):
            both.intervene = lambda side, request: None
            both.move(name)
            stores.Store(both.b, name).write("later", "1")
            if name == "deleted":
                both.run("store", "delete", name, "--context", "a", "--if-moved")

    with Clusters(make_cluster, directory) as both:
        for name, is_stalled in (("checking", lambda request: b"dry_run" in request.body),
                                 ("suspending", is_step("leaving")),
                                 ("uploading", lambda request: "/uploads/" in request.path), ("deleted", is_restore)):
            new_store(both.a, name)
            both.intervene = overtake
            with moving(both, name) as process:
                output = process.communicate()[0]
            assert process.returncode == 0 and "another run" in output and "still has the store" not in output, output


def test_a_target_that_would_refuse_the_clients_is_refused(make_cluster, directory):
    origins = ["--allowed-origin", "https://a.example.com,https://b.example.com", "--lease-reads",
               "--allowed-host", "kv.example.com"]
    with Clusters(make_cluster, directory, source_options=origins, with_tokens="b", target_options=[
            "--allowed-origin", "https://b.example.com", "--max-connections-per-address", "500"]) as both:
        new_store(both.a, "shop")
        output = both.move("shop", status=1)
        assert "--lease-reads, --allowed-origin https://a.example.com, --max-connections-per-address 1000000" in output
        assert "warning: the target lacks the source's --allowed-host kv.example.com," in output

        def report(target_requires_cert):
            both.stand_in_for = lambda side, request: request.path.startswith("/v1/cluster?") and {
                **side.nodes[0].status(),
                "client_settings": {"require-client-cert": {"equals": target_requires_cert and side is both.b}}}

        report(True)
        assert "--require-client-cert=false" in both.move("shop", status=1)
        report(False)
        assert "the target requires one" in both.move("shop", status=1) and both.serving("shop") == [both.a]
        both.move("shop", "--force")
