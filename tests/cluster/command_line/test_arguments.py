"""Every word of a command line arrives byte for byte, or the command line is refused."""
import base64
import json
import os
import random

from commands import cairn, done, transact
from folders import prepare, refused
from processes import side_by_side

ONE_NODE_IS_ENOUGH = True

# Words that mean something to argument parsers, to shells or to cairn.
TRICKY = [word.encode() for word in (
    "", " ", "[0-9]", "[]", '["a","b"]', "[[a]]", "[,]", "a,b", ",", "{}", "%%", "++", "--", "-", "=", "a=b",
    "'q'", '"q"', "`q`", r'"a\nb"', r"\x41", r"""'B"(\x41)"'""", "$HOME", "*", "\n", "-5", "---", "-----BEGIN", "-!", "- x",
    "-h", "-hello", "--help", "--version", "--json", "--ttl", "--ttl=1s", "--timeout=", "--restart", "--a.b", "help",
    "version", "get", "list", "run", "token.create", "members", "complete", ":", ":a", "/?")]
TRICKY += [b"\xff", b"[\xff]", b"-\xc3"]


def arbitrary_words(seed, count):
    generator = random.Random(seed)

    def piece():
        if generator.random() < 0.5:
            return generator.choice(TRICKY)
        return bytes(generator.randrange(1, 256) for _ in range(generator.randrange(4)))

    return [b"".join(piece() for _ in range(generator.randint(1, 3))) for _ in range(count)]


def bytes_of(entry, member):
    return entry[member].encode() if member in entry else base64.b64decode(entry[member + "_base64"])


def test_a_command_gets_its_arguments(cluster, name):
    _, ports = prepare(cluster)
    transact(ports, name, a="1")
    printer = ("printf", r"%s\0")

    def check(*start):
        for words in (TRICKY + arbitrary_words(" ".join(start[:1] + start[2:]), 500), [b"{}"], [b"[]"], [b""], [b"--"]):
            assert done(cairn(ports, *start, "--", *printer, *words)).split(b"\0")[:-1] == words, start
        plain = [word for word in TRICKY + arbitrary_words(1, 500) if not word.startswith(b"-")] + [b"-", b"-5", b"---"]
        assert done(cairn(ports, "--timeout", "1m", *start, *printer, *plain)).split(b"\0")[:-1] == plain, start
        for word in ("--", "-h", "--help", "--json", "--ttl=5s", "--restart", "-x"):
            result = cairn(ports, *start, *printer, word)
            refused(result, "follows COMMAND", status=2)
            assert not result.stdout

    side_by_side(lambda: check("run", name), lambda: check("run", name, "--restart"), lambda: check("lock", f"{name}-lock"),
                 lambda: check("elect", f"{name}-leader", "[me]"))


def test_a_missing_operand_starts_no_other_command(cluster, name):
    _, ports = prepare(cluster)
    for start, cause in ((("lock",), "NAME is missing"), (("elect", name), "VALUE is missing"),
                         (("Lock",), "unknown command"),
                         (("elect",), "NAME and VALUE are missing"), (("run",), "PREFIX is missing")):
        result = cairn(ports, *start, "--", "nice", "env", "echo", "hi")
        refused(result, cause, status=2)
        assert not result.stdout and b"try:" not in result.stderr.lower(), result
    for start in (("lock", "--", f"-{name}"), ("elect", name, "--", "-v"), ("elect", "--", name, "-v"),
                  ("elect", "--", f"-{name}", "v"), ("run", "--allow-empty", "--", f"-{name}")):
        result = cairn(ports, *start, "echo", "hi")
        assert (result.returncode, result.stdout) == (0, b"hi\n"), result


def test_messages_for_empty_and_unquoted_arguments(cluster, name):
    _, ports = prepare(cluster)
    for more in ((), ("--batches",), ("--dry-run",), ("--json",)):
        refused(cairn(ports, "delete", "--prefix", "", *more), "--prefix: the prefix is empty")
    refused(cairn(ports, "set", "--file", "", name), "--file: the path is empty", status=2)
    for words in (("echo", "hi"), ("ls", "-r")):
        result = cairn(ports, "watch", name, "--exec", *words)
        refused(result, "needs quotes", status=2)
        assert b"try:" not in result.stderr, result


def test_exec_gets_its_script(cluster, name, directory):
    client, ports = prepare(cluster)
    client.put(name, "x")
    words = TRICKY + arbitrary_words(2, 200)
    quoted = b" ".join(b"'" + word.replace(b"'", b"'\\''") + b"'" for word in words)
    script = b"[ a ] && printf '%s\\0' " + quoted + b" && [ a,b ]"
    for given in (("--exec", script), (b"--exec=" + script,)):
        assert done(cairn(ports, "watch", name, "--count", "1", *given)).split(b"\0")[:-1] == words
    os.symlink("/bin/echo", os.path.join(directory, "-x"))
    assert done(cairn(ports, "watch", name, "--count", "1", "--exec", "-x ran", environment={"PATH": directory})) == b"ran\n"


def test_names_and_values(cluster, name):
    _, ports = prepare(cluster)
    values = {f"{name}/{i}".encode() + word: word for i, word in enumerate(TRICKY + arbitrary_words(3, 20)) if word != b"-"}

    def store(pairs):
        for key, value in pairs:
            dashes = ("--",) if value.startswith(b"-") else ()
            done(cairn(ports, "set", key, *dashes, value))

    side_by_side(*(lambda part=part: store(list(values.items())[part::4]) for part in range(4)))
    listed = map(json.loads, done(cairn(ports, "export", f"{name}/")).splitlines())
    assert {bytes_of(entry, "name"): bytes_of(entry, "value") for entry in listed} == values
    refused(cairn(ports, "set", name, "-hello"), "-- before one that starts with a dash", status=2)
    for word, encoded in (("++", b"%2B%2B"), ("[a,b]", b"%5Ba%2Cb%5D"), ("get", b"get"), ("{}", b"%7B%7D")):
        assert b"prefix=" + encoded + b"&" in done(cairn(ports, "list", word, "--curl")), word


def test_values_of_options(make_cluster):
    cluster = make_cluster(1).require_tokens()
    ports = [cluster.nodes[0].http_port]

    def granted(*words):
        token = json.loads(done(cairn(ports, "--json", "token", "create", os.urandom(4).hex(), *words,
                                      environment={"CAIRN_TOKEN": cluster.token})))
        return {bytes_of(grant, "prefix") for grant in token["grants"]}

    words = TRICKY + arbitrary_words(4, 20)
    for some in [[b"{}"]] + [words[at:at + 16] for at in range(0, len(words), 16)]:
        assert granted(*(part for word in some for part in ("--read", word))) == set(some)
        assert granted(*(b"--write=" + word for word in some)) == set(some)


def test_addresses_in_brackets(directory):
    result = cairn([1], "certs", directory, "[::1],[fd00::2]")
    assert result.returncode == 0 and "::1.crt" in os.listdir(directory), result
