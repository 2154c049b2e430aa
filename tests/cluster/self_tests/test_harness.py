"""A crash of a node is noticed, whatever the test looks at."""
import signal

from client import wait_until


def test_a_node_that_aborts_is_a_problem(make_cluster):
    cluster = make_cluster(size=1)
    assert not cluster.problems()
    node = cluster.nodes[0]
    node.process.send_signal(signal.SIGABRT)
    wait_until(lambda: not node.running, 10, "it has ended")
    found = cluster.problems()
    assert len(found) == 1 and "node 1 ended with SIGABRT" in found[0], found
    node.start()
    node.process.send_signal(signal.SIGSEGV)
    wait_until(lambda: not node.running, 10, "it has ended")
    node.kill()  # too late to hide it
    found = cluster.problems()
    assert len(found) == 1 and "node 1 ended with SIGSEGV" in found[0], found


def test_a_report_of_a_sanitizer_is_a_problem(make_cluster):
    cluster = make_cluster(size=1)
    with open(cluster.nodes[0].log_path, "a", encoding="ascii") as log:
        log.write("../server/main.cc:1:2: runtime error: null pointer\n")
    assert len(cluster.problems()) == 1
    assert not cluster.problems()
