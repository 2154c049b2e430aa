"""The Python client inside application servers, daemons, and commands such as `cairn lock`."""
import contextlib
import http.client
import importlib.util
import json
import pathlib
import socket
import subprocess
import sys

import cluster as harness
import commands
import stores
from program import MissingTool, needs
from python_programs import PYTHONPATH, connect, eventually, output_of, program, urls

ONE_NODE_IS_ENOUGH = True
APPLICATION = """
import cairn_client, json, os
cairn, reported = cairn_client.connect(), {}
folder = cairn.follow(os.environ["FOLDER"], reported.update)
cairn.get("users/0")

def application(request, start):
    start("200 OK", [])
    name = request["PATH_INFO"][1:]
    value = cairn.get(name).value if "/" in name else (reported if name == "callback" else folder.values).get("n")
    return [json.dumps(value).encode()]
"""


@contextlib.contextmanager
def serving(cluster, name, directory, command):
    """Yields a function that sends a request, and returns the worker's value."""
    def get(path):
        with contextlib.closing(http.client.HTTPConnection(*listener.getsockname(), timeout=30)) as connection:
            connection.request("GET", f"/{path}")
            return json.load(connection.getresponse())

    needs(command.split()[0])
    pathlib.Path(directory, "app.py").write_text(APPLICATION)
    environment = harness.clean_environment(CAIRN_ENDPOINT=urls(cluster.nodes), PYTHONPATH=PYTHONPATH, FOLDER=f"{name}/",
                                            PYTHONDONTWRITEBYTECODE="1")
    with socket.create_server(("127.0.0.1", 0)) as listener, subprocess.Popen(
            harness.dying_with_parent([*command.split(), f"fd://{listener.fileno()}"]), env=environment, cwd=directory,
            pass_fds=[listener.fileno()], stdin=subprocess.DEVNULL) as host:
        try:
            yield get
        finally:
            host.terminate()


def check_workers(cluster, name, get, source):
    def read(user):
        assert {get(user) for _ in range(25)} == {user}

    cairn, users = connect(cluster.nodes), [f"users/{number}" for number in range(4)]
    for value in "12":
        cairn.set(f"{name}/n", value)
        eventually(lambda: all(get(source) == value for _ in range(20)))
    for user in users:
        cairn.set(user, user)
    for finish in [harness.in_background(lambda user=user: read(user)) for user in users]:
        finish()


def test_uwsgi(cluster, name, directory):
    for threads in ("--enable-threads", ""):
        with serving(cluster, name, directory, f"uwsgi_python3 --master --workers 4 {threads} --die-on-term --no-orphans "
                     "--worker-reload-mercy 1 --logto log --wsgi-file app.py --http-socket") as get:
            check_workers(cluster, name, get, "folder")


def test_callbacks_in_gunicorn(cluster, name, directory):
    with serving(cluster, name, directory, "gunicorn --preload --workers 2 --log-level error app --bind") as get:
        check_workers(cluster, name, get, "callback")


def needs_gevent():
    if importlib.util.find_spec("gevent") is None:
        raise MissingTool("python3-gevent is not installed")


def test_gevent_in_gunicorn(cluster, name, directory):
    needs_gevent()
    with serving(cluster, name, directory, "gunicorn --preload -k gevent --log-level error app --bind") as get:
        check_workers(cluster, name, get, "callback")
        check_workers(cluster, name, get, "folder")


def test_gevent_patches_at_any_time(cluster, name):
    needs_gevent()
    for moment in ("imported", "following", "forked", "resumed"):
        with program(cluster.nodes, """
                import gevent.monkey, time
                def reach(moment):
                    if moment == os.environ["MOMENT"]:
                        gevent.monkey.patch_all(ssl=False)
                reach("imported")
                prefix, seen = os.environ["FOLDER"], []
                cairn.follow(prefix, lambda values: seen.append(values.get("n")))
                reach("following")
                if child := os.fork():
                    os._exit(os.waitpid(child, 0)[1] != 0)
                reach("forked")
                time.sleep(0.3)
                reach("resumed")
                for value in "123":
                    cairn.set(prefix + "n", value)
                    deadline = time.monotonic() + 10
                    while value not in seen:
                        assert time.monotonic() < deadline, os.environ["MOMENT"]
                        time.sleep(0.01)
                print(*seen)""", MOMENT=moment, FOLDER=f"{name}/{moment}/") as process:
            assert output_of(process) == ["None 1 2 3"], moment


def test_all_threads_of_a_worker_catch_up(cluster, name):
    with program(cluster.nodes, """
            import concurrent.futures, ctypes, time
            prefix = os.environ["FOLDER"]
            folder = cairn_client.connect(token=lambda: time.sleep(0.1) or "").follow(prefix)
            time.sleep(0.05)
            if ctypes.PyDLL(None).fork():  # without Python's hooks, like uWSGI
                sys.exit(os.wait()[1] != 0)
            cairn.set(prefix + "n", "new")
            time.sleep(3.1)
            print(*concurrent.futures.ThreadPoolExecutor(4).map(lambda _: folder.values.get("n"), range(4)))
            """, FOLDER=f"{name}/") as process:
        assert output_of(process) == ["new new new new"]


def test_gevent_runs_work_once(cluster):
    needs_gevent()
    with program(cluster.nodes, """
            import gevent, queue, subprocess
            seen = queue.Queue()
            cairn.follow("gevent/", seen.put)
            work = gevent.spawn(print, "work")
            subprocess.run(["true"])
            work.join()
            if child := os.fork():
                cairn.set("gevent/n", "1")
            assert [seen.get(timeout=20) for _ in "12"] == [{}, {"n": "1"}]
            assert not child or os.waitpid(child, 0)[1] == 0
            """, prelude="from gevent import monkey; monkey.patch_all()") as process:
        assert output_of(process) == ["work"]


def test_a_daemon_keeps_its_descriptors(cluster):
    with program(cluster.nodes, """
            import ctypes, gc
            cairn.get("a")
            if ctypes.PyDLL(None).fork():
                sys.exit(os.wait()[1] != 0)
            os.closerange(3, 100)
            files = [os.open("/dev/null", os.O_RDONLY) for _ in range(10)]
            cairn.get("a")
            cairn.close()
            gc.collect()
            print({os.read(file, 1) for file in files})""") as process:
        assert output_of(process) == ["{b''}"]


def test_a_signal_handler_ends_a_wait(cluster):
    with program(cluster.nodes, """
            import signal
            def interrupt(*_):
                raise kind("alarm")
            signal.signal(signal.SIGALRM, interrupt)
            path = f"/v1/values/taken?wait=1m&after={cairn.set('taken', '').index}"
            for kind in (TimeoutError, ConnectionError, ValueError):
                for wait in (cairn.elect("taken", "me").__enter__, cairn.events("a").__next__,
                             lambda: cairn.request("GET", path)):
                    try:
                        signal.setitimer(signal.ITIMER_REAL, 0.15)
                        wait()
                    except kind as error:
                        print(error)""") as process:
        assert output_of(process) == ["alarm"] * 9


def test_settings_of_a_parent_command(make_cluster, directory):
    secure = stores.Certified(make_cluster, directory, 1, ["blue"])
    secure.add_tenant("blue")
    url, (certificate, key) = urls(secure.cluster.nodes, "https"), secure.files("blue")
    for store in ("blue", "default"):
        connect(url, ca=secure.ca, token=secure.token, store=store).set("store", store)
    code = "import cairn_client; print(cairn_client.connect().get('store').value)"
    admin = ["--store", "blue", "--token-file", f"{secure.certs}/admin.token", "--"]
    for options, variables, expected in ((admin, {"CAIRN_STORE": "other", "CAIRN_TOKEN": "x" * 40}, b"blue"),
                                         ([*admin, "env", "CAIRN_STORE=default"], {}, b"default"),
                                         (["--client-cert", certificate, "--client-key", key, "--"], {}, b"blue")):
        result = commands.cairn(commands.ports_of(secure.cluster), "lock", "job", "--endpoint", url, "--ca", secure.ca,
                                *options, sys.executable, "-Bc", code, environment={"PYTHONPATH": PYTHONPATH, **variables})
        assert result.stdout.strip() == expected, result


def test_unreadable_token_file_of_a_parent_command(directory):
    parent = json.dumps({"endpoints": ["127.0.0.1:1"], "token_file": str(directory)})  # even root can't read a directory
    with program([], """
            os.environ["CAIRN_PARENT"] = os.environ["PARENT"]
            del os.environ["CAIRN_ENDPOINT"]
            cairn_client.connect(token="x")
            try:
                cairn_client.connect()
            except ValueError as error:
                print(error)""", CAIRN_ENDPOINT="127.0.0.1:1", PARENT=parent) as process:
        (message,) = output_of(process)
        assert str(directory) in message and "pass token" in message, message


def test_no_writes_if_a_context_overruled_the_token(make_cluster, directory):
    def run(*arguments, **variables):
        environment = {"XDG_CONFIG_HOME": directory, "PYTHONPATH": PYTHONPATH, **variables}
        return commands.cairn([], *arguments, environment=environment)

    cluster, path = make_cluster(1), pathlib.Path(directory, "token")
    cluster.require_tokens()
    path.touch(0o600)
    path.write_text(cluster.token)
    admin = connect(cluster.nodes, token=cluster.token)
    admin.set("app/a", "old")
    run("context", "add", "admin", "--endpoint", urls(cluster.nodes), "--token-file", str(path))
    code = "import cairn_client; cairn = cairn_client.connect(); print(cairn.get('app/a').value); cairn.set('app/a', 'new')"
    result = run("run", "app/", "--", sys.executable, "-Bc", code, CAIRN_CONTEXT="admin",
                 CAIRN_TOKEN=cluster.create_token("read app/")[0])
    assert result.stdout.strip() == b"old" and b"CAIRN_TOKEN" in result.stderr.partition(b"Traceback")[2], result
    assert admin.get("app/a").value == "old"
