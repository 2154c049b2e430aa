"""The Python client on a machine that sleeps or is paused."""
import threading

from client import wait_until
from process_clock import HOUR, SLEEP, SLEEP_AND_CORRECTION, STANDSTILLS, ProcessClock, losing_first_response
from python_programs import output_of, program
from stand_in import StandIn

WRITE = """
try:
    cairn.set("a", "old", timeout="1d")
except cairn_client.UnavailableError as error:
    print(error.outcome)
"""


def running(node, clock, text):
    return program([], text, CAIRN_ENDPOINT=f"127.0.0.1:{node.port}", **clock.environment)


def test_a_write_is_not_retried_after_a_standstill(directory):
    for standstill, expected in (((0, 0), ([], 2)), *((each, (["unknown"], 1)) for each in STANDSTILLS)):
        clock = ProcessClock(directory)
        with losing_first_response(clock, standstill) as node, running(node, clock, WRITE) as process:
            assert (output_of(process), len(node.asked)) == expected, standstill


def test_a_retry_is_not_sent_after_sleep_while_connecting(directory):
    clock = ProcessClock(directory)
    stopping = 'sys.addaudithook(lambda event, _: event == "socket.connect" and input("connecting\\n"))'
    with losing_first_response(clock, (0, 0)) as node, running(node, clock, stopping + WRITE) as process:
        print(file=process.stdin, flush=True)
        assert process.stdout.readline() == process.stdout.readline() == "connecting\n"
        clock.shift(*SLEEP)
        assert (output_of(process), len(node.asked)) == (["unknown"], 1)


def test_a_lock_is_invalid_after_sleep(cluster, name, directory):
    for number, standstill in enumerate((SLEEP, SLEEP_AND_CORRECTION)):
        clock = ProcessClock(directory)
        with program(cluster.nodes, f"""
                with cairn.lock("{name}/{number}", ttl="10m") as lock:
                    input("held\\n")
                    print(lock.is_valid())
                    os._exit(0)""", **clock.environment) as process:
            process.stdout.readline()
            clock.shift(*standstill)
            assert output_of(process) == ["False"], standstill


def test_a_jump_of_the_wall_clock_ends_a_lock_only_if_it_is_gone(cluster, name, directory):
    clock, client = ProcessClock(directory), cluster.leader().client()
    with program(cluster.nodes, f"""
            with cairn.lock("{name}", ttl="10m") as lock:
                print("held", flush=True)
                print(lock.wait_lost(60), flush=True)
                os._exit(0)""", **clock.environment) as process:
        process.stdout.readline()
        expire = client.get(name).json["expire"]
        clock.shift(HOUR)
        wait_until(lambda: client.get(name).json["expire"] != expire, 30, "the lock is renewed")
        client.delete(name)
        clock.shift(2 * HOUR)
        assert process.stdout.readline().strip() == "True"


def test_a_heartbeat_from_before_sleep_confirms_nothing(directory):
    clock, is_awake, is_read = ProcessClock(directory), threading.Event(), threading.Event()

    def respond(request):
        if len(node.asked) == 1:
            request.answer(200, b'{"type":"synced"}\n', length=1000)
            is_awake.wait(30)
            request.wfile.write(b'{"type":"progress"}\n')
            is_read.wait(30)

    with StandIn(respond) as node, running(node, clock, """
            cairn_client._errors.log.disabled = True
            folder = cairn.follow("app/")
            while sys._current_frames()[folder._thread.ident].f_code.co_name != "do_poll":
                os.sched_yield()
            input("loaded\\n")
            while not (is_current := folder.is_current()) and not folder.error:
                os.sched_yield()
            print(is_current)""") as process:
        process.stdout.readline()
        clock.shift(*SLEEP)
        is_awake.set()
        assert output_of(process) == ["False"]
        is_read.set()


def test_later_pages_keep_the_moment(directory):
    def respond(request):
        clock.shift(*SLEEP)
        request.answer(200, {"changes": [], "next": "7" if len(node.asked) == 1 else None})

    clock = ProcessClock(directory)
    with StandIn(respond) as node, running(node, clock, 'list(cairn.changes(since="10m"))') as process:
        output_of(process)
    assert "since=42" in node.asked[1], node.asked
