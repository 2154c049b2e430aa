"""The manual's limits and defaults are those that the program reports. Limits that it doesn't report aren't checked."""
import functools
import re
import resource

import manual
import program

MIB = 1 << 20
UNITS = {"KiB": 1 << 10, "MiB": MIB, "GiB": 1 << 30, "s": 1000, "seconds": 1000, "h": 3_600_000, "": 1}
NUMBER = re.compile(rf"(\d[\d,]*(?:\.\d+)?) ?({'|'.join(UNITS)})\b")


def numbers_after(words, text):
    """The numbers between the words, which must occur once, and the end of the line. Sizes are in bytes, times in ms."""
    found = re.findall(re.escape(words) + "(.*)", text)
    assert len(found) == 1, f"{words!r} occurs {len(found)} times"
    return [float(digits.replace(",", "")) * UNITS[unit] for digits, unit in NUMBER.findall(found[0])]


def test_the_manual_has_the_limits_of_the_help_and_the_openapi_document(cluster):
    options = re.sub(r"\n {3,}", " ", program.run("serve", "--help").stdout)  # one line for each option
    schemas = cluster.nodes[0].client().request("GET", "/openapi.json").json["components"]["schemas"]

    def in_help(words):
        return numbers_after(words, options)[0]

    timeout = in_help("CAIRN_CLIENT_TIMEOUT_MS, default")
    for page, words, reported in (
            ("limits.md", "| size of a value (`--max-value-bytes`) |", in_help("CAIRN_MAX_VALUE_BYTES, default")),
            ("limits.md", "(`--max-value-bytes`) | 1 MiB, or", in_help("With --etcd, the default is")),
            ("limits.md", "| operations in a transaction |", schemas["Transaction"]["properties"]["operations"]["maxItems"]),
            ("limits.md", "| size of a [comment](history.md#comments) |", schemas["NewComment"]["maxLength"]),
            ("limits.md", "| grants of one token |", schemas["Grants"]["maxItems"]),
            ("limits.md", "`--max-connections`, whose default is", in_help("connections, 1 to 1000000. The default is")),
            ("limits.md", "the timeouts for its default of", timeout),
            ("limits.md", "| completing a TLS handshake |", timeout),
            ("limits.md", "| sending headers |", timeout),
            ("limits.md", "| sending a body |", timeout),
            ("limits.md", "| sending a gRPC request |", timeout),
            ("limits.md", "| silence on a WebSocket |", timeout * in_help("to read a response,")),
            ("limits.md", "| an HTTP/1.1 connection without requests or streams |", timeout * in_help("silent WebSocket,")),
            ("etcd.md", "raises the default of `--max-value-bytes` to", in_help("With --etcd, the default is")),
            ("etcd.md", "By default, a transaction can have", in_help("CAIRN_MAX_TXN_OPS, default")),
            ("etcd.md", "times out after `--default-timeout-ms`,", in_help("CAIRN_DEFAULT_TIMEOUT_MS, default")),
            ("history.md", "(`--history-bytes`) | by default", in_help("history on disk. The default is")),
            ("upgrade.md", "`--upgrade-delay`. The default is", in_help("CAIRN_UPGRADE_DELAY, default"))):
        assert numbers_after(words, manual.read(page))[0] == reported, (page, words, reported)


def test_the_manual_has_the_limits_that_a_node_logs_for_its_memory(make_cluster):
    page = manual.read("limits.md")
    for column, memory in enumerate(map(int, numbers_after("| limit | with", page))):
        cluster = make_cluster(1, start=False)
        (node,) = cluster.nodes
        node.enter = functools.partial(resource.setrlimit, resource.RLIMIT_RSS, (memory, memory))
        cluster.start()
        node.wait_for_log("this node may use")
        budget, data, pool, connections = numbers_after("this node may use", node.log_tail())
        assert budget == memory
        for row, reported in (("| data limit |", data), ("| pool for clients |", pool)):
            assert abs(numbers_after(row, page)[column] - reported) < MIB, (row, memory, reported)
        promised = numbers_after("(`--max-connections`) |", page)[column]
        may_lack_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1] < 1.5 * promised
        assert connections == promised or (may_lack_files and connections < promised), (memory, connections)
