"""A browser's EventSource gives up after any status but 200, so no passing failure may give it one."""
import contextlib
import http.client

import cluster as harness
import sicknesses
from all_clients import nginx
from stores import eventually

PAGE = "https://app.example.com"


def first_event(port, target, **headers):
    """Returns None if the stream only tells the browser to reconnect."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, 30 * harness.slowness)) as connection:
        connection.request("GET", target,
                           headers={"Accept": "text/event-stream", "Sec-Fetch-Site": "same-origin", **headers})
        response = connection.getresponse()
        assert (response.status, response.headers["Content-Type"]) == (200, "text/event-stream"), response.read()
        assert "Origin" not in headers or response.headers["Access-Control-Allow-Origin"] in ("*", PAGE)
        assert response.readline().startswith(b"retry: ")
        return next((line for line in response if line.startswith(b"data: ")), None)


def test_it_reconnects_to_a_node_that_waits_for_the_other_members(make_cluster):
    cluster = make_cluster(3, ["--allowed-origin", PAGE], start=False)
    node, *others = cluster.nodes
    node.start()
    node.wait_for_log("not a member of a cluster")
    for target in ("/v1/watch/k", "/v1/events?prefix=true"):
        assert first_event(node.http_port, target, Origin=PAGE) is None
    assert node.client().request("GET", "/v1/watch/k").status == 503
    for other in others:
        other.start()
    eventually(lambda: first_event(node.http_port, "/v1/watch/k"), "the stream opens")


def test_nginx_takes_it_to_a_healthy_node(make_cluster, directory):
    cluster = make_cluster(start=False)
    sick = cluster.nodes[0]
    target = "/v1/watch/settings.json"  # nginx would derive a media type from this ending
    with sicknesses.cut_off(cluster, [sick]):
        eventually(lambda: sick.status()["leader"] == 0, "the node has lost the leader")
        cluster.leader(cluster.nodes[1:])
        assert first_event(sick.http_port, target) is None
        # A browser stays with one of the three places.
        for place in range(3):
            with nginx(cluster.nodes[place:] + cluster.nodes[:place], directory) as port:
                assert first_event(port, target)
        with nginx(cluster.nodes, directory) as port:
            for node in cluster.nodes:
                node.kill()
            assert first_event(port, target, Origin=PAGE) is None
