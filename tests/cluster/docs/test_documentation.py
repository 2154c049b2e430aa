"""Every command of the manual is run by a test; manual.py has the rules. Here: the pages for developers, on a local cluster.

test_manual.py follows the pages for operators, test_manual_containers.py those for containers, and test_manual_etcd.py
those for the etcd API.
"""
import glob
import importlib
import os
import re
import shutil
import unittest
import urllib.parse

import cluster as harness
import issuers
import manual
from manual_pages import GUIDES, REFERENCE, install_client

STORES = [f"stores.md#{heading}" for heading in ("Create and use a store", "Back up and restore a store",
                                                 "Suspend a store", "Delete a store")]
LOCAL = "examples.md#On your machine"
QUICK_START_TOOLS = ("bash", "awk", "sed", "curl")  # Debian always has all but curl, which the README asks for


def test_every_command_is_run_by_a_test():
    files = glob.glob("test_*.py", root_dir=os.path.dirname(os.path.abspath(__file__)))
    modules = [importlib.import_module(f"{__package__}.{name[:-3]}") for name in files]
    places = [place for module in modules for test in vars(module).values() for place in getattr(test, "places", ())]
    covered = {block for place in places for block in manual.runnable(place)}
    for page in manual.PAGES:
        prose = manual.PIECE.sub("", manual.read(page))
        assert not re.search(r"```|~~~|\n\n(    |\t)", prose), f"{page} has code outside of a fenced block"
        for block in manual.blocks(page):
            where = f"{page}:{block.line}"
            if block.language in manual.LANGUAGES:
                assert block.reason or block in covered, f"{where}: no test runs this block, and it doesn't say why"
            else:
                assert block.language in ("text", "json", "toml"), f"{where}: write commands in one of {manual.LANGUAGES}"
                assert not re.search(r"^(cairn|curl|ssh|systemctl) ", block.text, re.MULTILINE), f"{where} has commands"


def test_no_command_has_an_index_that_the_reader_cannot_know():
    for wrong in ("cairn undo 7", "cairn revert a --to 12", "curl -H 'If-Match: \"5\"'", "curl $BASE/v1/watch/a?cursor=4.1",
                  '{"prev_index":5}', "{ at: 3 }", "etcdctl get a --rev=4"):
        assert manual.Block("page", 1, "", "sh", wrong, "").literal_indexes(), wrong
    for page in manual.PAGES:
        for block in manual.blocks(page):
            if block.language in manual.LANGUAGES:
                assert not block.literal_indexes(), f"{page}:{block.line}: use a variable in {block.literal_indexes()}"


def test_wrong_pages_are_noticed(directory):
    def passes(text):
        with manual.Shell(directory) as shell:
            try:
                manual.follow([manual.Block("page", 1, "", "sh", text, "")], shell)
            except AssertionError:
                return False
        return True

    seven = "echo '{\"index\":7}'\n"
    assert passes(f'{seven}#> {{"index":5}}\nword=b\necho a $word c\n#> a … c\n')
    for wrong in ("false\ntrue\n", "for i in 1 2; do false | cat; done\n", "echo a\n#> b\n", "echo a; echo b\n#> b\n#> a\n",
                  f'{seven}#> {{"index":5,"name":"a"}}\n', "echo '{\"type\":\"about:blank\"}'\n",
                  f'{seven}#> {{"index":5}}\necho \'{{"index":8}}\'\n#> {{"index":5}}\n'):
        assert not passes(wrong), wrong


def test_every_request_is_listed(cluster):
    listed = re.findall(r"`([A-Z]+) (/[^`?]*)", manual.read("http.md") + manual.read("cluster-api.md"))
    paths = cluster.nodes[0].client().request("GET", "/openapi.json").json["paths"]
    offered = {(method.upper(), re.sub(r"\{(\w+)\}", lambda part: part[1].upper(), path))
               for path, methods in paths.items() for method in methods}
    assert set(listed) == offered, set(listed) ^ offered


def test_valid_names(cluster):
    client = cluster.nodes[0].client()
    for kind, status in (("valid", 201), ("invalid: 400", 400)):
        (row,) = re.findall(rf"^\| {kind} \| (.*)", manual.read("http.md"), re.MULTILINE)
        for name in re.findall("`(.+?)`", row):
            answer = client.request("PUT", "/v1/raw/" + urllib.parse.quote(name), b"x")
            assert answer.status == status, (name, answer)


def test_http_details(cluster, name):
    """What http.md says without an example."""
    client = cluster.nodes[0].client()
    index = client.put(f"{name}/a/1", "red").json["index"]
    client.put(f"{name}/b", "blue")
    target = f"/v1/values/{name}/a/1"
    head = client.request("HEAD", target)
    assert (head.status, head.body, head.headers["ETag"]) == (200, b"", f'"{index}"'), head
    assert client.request("OPTIONS", target).headers["Allow"] == "GET, HEAD, PUT, DELETE, PATCH, POST, OPTIONS"
    assert client.request("GET", target, headers={"If-None-Match": f'"{index}"'}).status == 304
    assert "time" in client.request("GET", f"{target}?details=true").json

    def listed(query):
        page = client.request("GET", f"/v1/values?prefix={name}/&{query}").json
        return [value["name"] for value in page["values"]], page.get("folders")

    assert listed("delimiter=/") == ([f"{name}/b"], [f"{name}/a/"])
    assert listed("search=A/1+RED") == listed(f"at_index={index}") == ([f"{name}/a/1"], None)


def follow_locally(cluster, directory, pages, **variables):
    """The directory is like the repository after deploy/up, but the nodes have other ports. Nothing else is adapted."""
    if pages != [manual.README]:  # the README needs no client, which -Ddashboard=disabled leaves out
        served = cluster.nodes[0].client().request("GET", "/cairn.js")
        if served.status == 404:
            raise unittest.SkipTest("the program was built without its dashboard")
        assert served.status == 200, served
        install_client(directory, served.body.decode())
    os.makedirs(os.path.join(directory, ".cairn", "bin"))
    os.symlink(harness.binary, os.path.join(directory, ".cairn", "bin", "cairn"))

    def with_ports(script):
        return re.sub(r":808(\d)", lambda port: f":{cluster.nodes[int(port[1])].http_port}", script)

    for page in pages:
        environment = harness.clean_environment(LC_ALL="C.UTF-8", CAIRN_ENDPOINT=with_ports("127.0.0.1:8080"),
                                                XDG_CONFIG_HOME=directory, **variables)
        with manual.Shell(directory, environment=environment) as shell:
            preparation = [] if page in (manual.README, manual.NPM_README) else manual.runnable(LOCAL)
            manual.follow(preparation + manual.runnable(page), shell, with_ports)


@harness.quick
@manual.covers(manual.README)
def test_readme(make_cluster, directory):
    """The reader has a new cluster, and hasn't installed the tools of examples.md."""
    tools = os.path.join(directory, "bin")
    os.mkdir(tools)
    for tool in QUICK_START_TOOLS:
        os.symlink(shutil.which(tool), os.path.join(tools, tool))
    cluster = make_cluster()
    follow_locally(cluster, directory, [manual.README], PATH=tools)
    assert cluster.nodes[0].client().get("greeting").json["value"] == "hello again"


@harness.quick
@manual.covers(manual.NPM_README)
def test_readme_of_the_npm_package(make_cluster, directory):
    follow_locally(make_cluster(), directory, [manual.NPM_README])


@manual.covers(LOCAL, *REFERENCE)
def test_reference(cluster, directory):
    follow_locally(cluster, directory, REFERENCE)


@manual.covers(*GUIDES)
def test_guides(cluster, directory):
    follow_locally(cluster, directory, GUIDES)
    with open(os.path.join(directory, "web.json"), encoding="utf-8") as file:
        assert file.read() == '{"log":"debug"}'


@manual.covers(*STORES)
def test_stores(make_cluster, directory):
    """It has its own cluster, because stores change what `cairn backup` does on the other pages."""
    cluster = make_cluster(3)
    follow_locally(cluster, directory, STORES)
    client = cluster.nodes[0].client()
    assert [store["name"] for store in client.request("GET", "/v1/stores").json["stores"]] == ["default", "shop"]
    assert client.get("greeting").status == 404


def test_changing_a_token(make_cluster, directory):
    cluster = make_cluster(3).require_tokens()
    for heading in ("Create a token", "Change a token's rights"):
        os.mkdir(own := os.path.join(directory, heading[:6]))
        follow_locally(cluster, own, [f"tokens.md#{heading}"], CAIRN_TOKEN=cluster.token)
    tokens = cluster.nodes[0].client().request("GET", "/v1/tokens").json["tokens"]
    (web,) = (token for token in tokens if token["name"] == "web")
    assert {grant["prefix"]: grant["access"] for grant in web["grants"]} == {"flags/": "read", "sessions/": "write"}


@manual.covers("identities.md")
def test_identities(make_cluster, directory):
    with issuers.StandInIssuer() as github, issuers.StandInIssuer() as pods, issuers.StandInIssuer() as company:
        file = issuers.write_issuers(directory, github=github.settings(), kubernetes=pods.settings(),
                                     company=company.settings())
        cluster = make_cluster(3, options=["--issuers", file]).require_tokens()
        jwt = github.sign({"sub": "repo:acme/app:ref:refs/heads/main", "repository_id": "456", "ref": "refs/heads/main"})
        follow_locally(cluster, directory, ["identities.md"], CAIRN_TOKEN=cluster.token, jwt=jwt)
        client = cluster.nodes[0].client()
        for other in (pods.sign({"sub": "system:serviceaccount:shop:web"}), company.sign({"groups": ["dev", "ops"]})):
            assert client.request("GET", "/v1/raw/app/color", headers={"Authorization": f"Bearer {other}"}).body == b"blue"


@manual.covers("history.md")
def test_history(cluster, directory):
    """It comes last, because it erases history that the guides read."""
    follow_locally(cluster, directory, ["history.md"])
