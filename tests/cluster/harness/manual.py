"""Reads the pages of the manual, and follows them in a shell as a reader does. The rules for a page:

- Commands are in blocks of `sh`, `js`, `python`, `go` or `java`. `<!-- not run: REASON -->` before a block exempts it.
- A block runs on the reader's machine, unless its first line is `# On ADDRESS, as root`. Every command must succeed.
- Lines that begin with `#> ` must occur in the output of the commands before them, in their order. `…` matches any text.
  JSON must have the same members and values, but indexes and ids only need to be consistent within a page.
- A command takes an index, ETag or cursor from a variable, because these differ between clusters. Only 0 is the same.
- JavaScript prints what the comments after console.log() say. A block without `import` continues the one before it.
- So do Python, Go and Java, after their print calls. They are in sections of their own, and some need etcd-libraries.md.
- A command that never ends, such as `curl -N`, is ended when it has printed its lines.
- A command that shows progress, such as `cairn status`, is repeated until it succeeds and prints its lines.
"""
import dataclasses
import functools
import glob
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import textwrap

import cluster as harness
from client import wait_until

ROOT = harness.ROOT
MANUAL = os.path.join(ROOT, "server", "docs")
README, NPM_README = "../../README.md", "../client/javascript/README.md"
MANIFESTS = "../../deploy/kubernetes/README.md"
PAGES = [README, NPM_README, MANIFESTS, *sorted(glob.glob("**/*.md", root_dir=MANUAL, recursive=True))]
PIECE = re.compile(r"^#+ (?P<heading>[^\n]+)$|^(?: *<!-- not run: (?P<reason>[^\n]+) -->\n)?"
                   r"(?P<indent> *)```(?P<language>\w*)\n(?P<text>.*?)^(?P=indent)```$", re.MULTILINE | re.DOTALL)
ENDLESS = re.compile(r"^(curl -N|cairn watch|cairn serve|exec) ", re.MULTILINE)
REPEATED = re.compile(r"^.*(cairn status|promtool query)", re.MULTILINE)
LANGUAGES = ("sh", "js", "python", "go", "java")
NUMBERED = {"index", "cursor", "current_index", "deleted_index", "id"}
LITERAL_INDEX = re.compile(r"""(\bundo|--(to|from|before|restore)|\b(at|after|since|until|before|compact(ion)?)
                               |index|cursor|etag|rev(ision)?|-match|last-event-id)
                               [ =:("'\\]+ [1-9]\d* (?![\w:/-])""", re.IGNORECASE | re.VERBOSE)

followed = set()  # the blocks that this process has run


@dataclasses.dataclass(frozen=True)
class Block:
    page: str
    line: int
    heading: str
    language: str
    text: str
    reason: str  # why it isn't run, or empty

    @property
    def machine(self):
        found = re.match(r"# On (\S+), as root\n", self.text)
        return found[1] if found else None

    def literal_indexes(self):
        commands = re.sub(r"(^| )(#|//).*", "", self.text, flags=re.MULTILINE)
        return [found[0] for found in LITERAL_INDEX.finditer(commands)]

    def steps(self):
        """Pairs of a shell script and the lines that it prints."""
        if self.language == "js":
            is_endless = re.search(r"cairn\.(watch|follow)\(", self.text) and not re.search(r"break;|\.close\(", self.text)
            start = "exec node" if is_endless else "node"
            printed = re.findall(r"console\.log\(.*\); +// (.*)", self.text)
            return [(f"printf %s {shlex.quote(self.text)} > example.mjs\n{start} example.mjs\n", printed)]
        if self.language == "java" or (self.language == "go" and "go.etcd.io" not in self.text):
            return [self._standalone_step()]
        if self.language in ("python", "go"):
            return [self._library_step()]
        found = re.findall(r"((?:^(?!#> ).*\n)+)((?:^#> .*\n)*)", self.text, re.MULTILINE)
        return [(script, [line[3:] for line in printed.splitlines()]) for script, printed in found]

    def _standalone_step(self):
        file, start = ("Example.java", "java") if self.language == "java" else ("example.go", "go run")
        printed = re.findall(r"[Pp]rintln\(.*\);? +// (.*)", self.text)
        return f"printf %s {shlex.quote(self.text)} > {file}\n{start} {file}\n", printed

    def _library_step(self):
        is_python = self.language == "python"
        shared, own = ("connection.py", "example.py") if is_python else ("main.go", "run.go")
        if self.page == "etcd-libraries.md":
            return f"printf %s {shlex.quote(self.text)} > {shared}\n", []
        build = "" if is_python else f"go build -o example {shared} {own}\n"
        start = "exec " if re.search(r"range client\.Watch", self.text) else ""
        start += f"{shlex.quote(sys.executable)} -Bu {own}" if is_python else "./example"
        printed = re.findall(r"(?:print|Println)\(.*\) +(?:#|//) (.*)", self.text)
        return f"printf %s {shlex.quote(self.text)} > {own}\n{build}{start}\n", printed


def read(page):
    with open(os.path.join(MANUAL, page), encoding="utf-8") as file:
        return file.read()


def blocks(page):
    found, heading, text = [], "", read(page)
    for piece in PIECE.finditer(text):
        if piece["heading"]:
            heading = piece["heading"]
            continue
        code = textwrap.dedent(piece["text"])
        if piece["language"] == "js" and not code.startswith("import ") and not piece["reason"]:
            found[-1] = dataclasses.replace(found[-1], text=found[-1].text + code)
        else:
            line = text.count("\n", 0, piece.start("text"))
            found.append(Block(page, line, heading, piece["language"], code, piece["reason"] or ""))
    return found


def runnable(place):
    """The blocks to run in "PAGE" or "PAGE#HEADING". Python, Go and Java need the heading."""
    page, _, heading = place.partition("#")
    languages = LANGUAGES if heading else ("sh", "js")
    found = [block for block in blocks(page)
             if block.language in languages and not block.reason and heading in ("", block.heading)]
    assert found or not heading, f"{place} has no commands"
    return found


def covers(*places):
    """A decorator for a test that runs all blocks of these places. It fails if the test leaves one out."""
    def decorate(test):
        @functools.wraps(test)
        def checked(**fixtures):
            followed.clear()
            test(**fixtures)
            left = [f"{block.page}:{block.line}" for place in places for block in runnable(place) if block not in followed]
            assert not left, f"not run: {left}"
        checked.places = places
        return checked
    return decorate


def is_alike(wanted, seen, numbers, key=""):
    if isinstance(wanted, dict) and isinstance(seen, dict):
        return wanted.keys() == seen.keys() and all(is_alike(wanted[k], seen[k], numbers, k) for k in wanted)
    if isinstance(wanted, list) and isinstance(seen, list):
        return len(wanted) == len(seen) and all(is_alike(w, s, numbers, key) for w, s in zip(wanted, seen))
    if wanted == "…" or (key == "expire" and isinstance(seen, str)):
        return True
    if key in NUMBERED and type(wanted) is type(seen):
        return numbers.setdefault(str(wanted), str(seen)) == str(seen)
    return wanted == seen


def json_at(text, start):
    """The object that begins there and its end, or None and 0."""
    try:
        return json.JSONDecoder().raw_decode(text, start) if text.startswith("{", start) else (None, 0)
    except json.JSONDecodeError:
        return None, 0


def end_of(line, output, numbers):
    """Where the first match of the line ends in the output, or None. Adds its indexes to `numbers`."""
    wanted, end = json_at(line, 0)
    if end != len(line):
        pattern = " +".join(re.escape(word) for word in line.split()).replace("…", ".*?")
        found = re.search(pattern.removeprefix(".*? +").removesuffix(" +.*?"), output)
        return found and found.end()
    for brace in re.finditer("{", output):
        seen, end = json_at(output, brace.start())
        tried = dict(numbers)
        if is_alike(wanted, seen, tried):
            numbers.update(tried)
            return end
    return None


def has_lines(output, lines, numbers):
    tried = dict(numbers)
    for line in lines:
        end = end_of(line, output, tried)
        if end is None:
            return False
        output = output[end:]
    numbers.update(tried)
    return True


class Shell:
    """A bash that keeps its variables from one script to the next, and ends with the first command that fails."""

    # A function in place of a program: it hands its arguments and input to the test, and prints the answer.
    FORWARD = """forward() {
        local call; call=$(mktemp -d -p "$forward_directory")
        printf '%s\\0' "$@" > "$call/arguments"; cat > "$call/input"; mkfifo "$call/output"
        echo "$call" >&3; cat "$call/output"
    }"""

    def __init__(self, directory, prefix=(), environment=None):
        """`directory` must have the same path for the shell as for the test. `prefix` is the command that starts bash."""
        self.directory = tempfile.mkdtemp(dir=directory)
        self.output_path = None
        self.programs = {}
        self.process = subprocess.Popen([*prefix, "bash"], cwd=directory, env=environment, stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True, start_new_session=True)
        self.send("export GIT_CONFIG_GLOBAL=/dev/null GIT_AUTHOR_NAME=test GIT_COMMITTER_NAME=test EMAIL=test@localhost")
        self.send(f"exec 3>&1; set -e -o pipefail; forward_directory={shlex.quote(self.directory)}; {self.FORWARD}\n"
                  "trap 'for job in $(jobs -p); do kill -KILL -- -$job || kill $job || true; done 2> /dev/null; wait' EXIT")

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if failure and self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGTERM)  # it may be in a command that hangs
        self.process.stdin.close()
        self.process.wait()

    def stand_in(self, name, program):
        """program(arguments, input) returns the output of the command `name`."""
        self.programs[name] = program
        self.send(f'{name}() {{ forward {name} "$@"; }}')

    def send(self, script):
        self.process.stdin.write(script + "\necho done\n")
        self.process.stdin.flush()
        while (line := self.process.stdout.readline().strip()) != "done":
            assert line, f"failed: {script}\n{self.output()}"
            name, *arguments = read(os.path.join(line, "arguments")).split("\0")[:-1]
            output = self.programs[name](arguments, read(os.path.join(line, "input")))
            with open(os.path.join(line, "output"), "w", encoding="utf-8") as file:
                file.write(output)

    def output(self):
        """Of the last script: standard output, then standard error."""
        text = ""
        for path in (f"{self.output_path}.out", f"{self.output_path}.err") if self.output_path else ():
            if os.path.exists(path):
                with open(path, encoding="utf-8", errors="replace") as file:
                    text += file.read()
        return text

    def redirected(self, script):
        self.output_path = os.path.join(tempfile.mkdtemp(dir=self.directory), "script")
        path = shlex.quote(self.output_path)
        return f"eval {shlex.quote(script)} < /dev/null > {path}.out 2> {path}.err"

    def run(self, script):
        self.send(self.redirected(script))
        return self.output()

    def run_until(self, script, is_done):
        """Ends the script when is_done(output) is true."""
        self.send(f"set -m; ({self.redirected(script)}) 3>&- & set +m; endless=$!")
        try:
            wait_until(lambda: is_done(self.output()), 15 * harness.slowness, "it prints its lines")
        except AssertionError as error:
            raise AssertionError(f"{error}: {script}\n{self.output()}") from None
        self.send("{ kill -KILL -- -$endless; wait $endless || true; } 2> /dev/null")


def run_step(shell, script, lines, numbers):
    def is_printed(output):
        return has_lines(output, lines, numbers)

    if endless := ENDLESS.search(script):
        assert lines, f"nothing says when to end {script}"
        shell.run(script[:endless.start()])
        shell.run_until(script[endless.start():], is_printed)
        return
    if lines and (repeated := REPEATED.search(script)):
        shell.run(script[:repeated.start()])
        again = f"printed=$({script[repeated.start():]}) && echo \"$printed\" || true"
        wait_until(lambda: is_printed(shell.run(again)), 40 * harness.slowness, f"{script}succeeds and prints {lines}")
        return
    output = shell.run(script)
    assert is_printed(output), f"{script}should print {lines}, but printed\n{output}"
    # curl succeeds whatever the response is.
    assert output.count("about:blank") == "".join(lines).count("about:blank"), f"{script}got an error:\n{output}"


def follow(chosen, shell, edit=str):
    """Runs blocks of one page. `edit` adapts their text, for a cluster that doesn't have the ports of the page."""
    numbers = {}
    for block in chosen:
        try:
            for script, lines in block.steps():
                run_step(shell, edit(script), lines, numbers)
        except AssertionError as error:
            raise AssertionError(f"{block.page}:{block.line}: {error}") from None
        followed.add(block)
