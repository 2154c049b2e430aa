"""The examples of the Python client, on a cluster with TLS and tokens."""
import cluster as harness
import manual
import stores
from python_programs import output_of, program, urls

PLACES = [*(f"python.md#{block.heading}" for block in manual.blocks("python.md") if block.language == "python"),
          "guides/distributed-lock.md#Python", "guides/service-discovery.md#Python"]


@harness.quick
@manual.covers(*PLACES)
def test_python_client_examples(make_cluster, directory):
    secure = stores.Certified(make_cluster, directory, 1, [])
    stores.eventually(lambda: secure.admin().request("GET", "/v1/values").status == 200, "the token works")
    stores.expect(secure.admin().put("counter", "0"), 201)  # the lock guide creates it on the command line
    blocks = [block for place in PLACES for block in manual.runnable(place)]
    with program([], "".join(block.text for block in blocks), CAIRN_ENDPOINT=urls(secure.cluster.nodes, "https"),
                 CAIRN_TOKEN=secure.token, CAIRN_CA=secure.ca) as process:
        printed = output_of(process)
    assert printed == [line for block in blocks for _, lines in block.steps() for line in lines], printed
    manual.followed.update(blocks)
