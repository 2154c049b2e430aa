"""Reads the help of every command from the program."""
import dataclasses
import functools
import re

from program import run

HIDDEN = (("connection",), ("kubernetes",))  # the program's help doesn't list them
COMMAND = re.compile(r"^  ([a-z][a-z-]*)(?:, [a-z]+)*  +\S", re.MULTILINE)
OPTION = re.compile(r"^  (?:-\w,)?(--[a-z0-9-]+)(?: (?!Needs:|Excludes:)(\S+))?(.*(?:\n {6,}.*)*)", re.MULTILINE)


@dataclasses.dataclass(frozen=True)
class Option:
    name: str
    type_name: str  # empty for a switch
    text: str


@functools.cache
def all_helps() -> dict[tuple[str, ...], str]:
    """Returns the texts by the words of their command."""
    found: dict[tuple[str, ...], str] = {}
    waiting: list[tuple[str, ...]] = [(), *HIDDEN]
    while waiting:
        path = waiting.pop()
        result = run(*path, "--help")
        assert result.returncode == 0 and result.stdout not in found.values(), result
        found[path] = result.stdout
        if "SUBCOMMAND" in result.stdout:
            waiting += [(*path, word) for word in COMMAND.findall(result.stdout)]
    return found


def options_of(path: tuple[str, ...]) -> list[Option]:
    """Leaves out the options that only `cairn help connection` describes."""
    text = re.sub(r"Connection \(see .*\n.*", "", all_helps()[path])
    return [Option(name, type_name, " ".join(rest.split())) for name, type_name, rest in OPTION.findall(text)]
