"""Reads the program's help, for the man pages, cairn.toml and the reference of the site."""
import re
from typing import Protocol

HELP_COLUMN = 34  # where the help explains an option


class Program(Protocol):
    def output(self, *arguments: str) -> str:
        """What the program prints with these arguments."""


class Help:
    """The help of a command: a summary, its usage, groups of (term, lines of explanation), and the text below them."""

    def __init__(self, program: Program, *command: str) -> None:
        head, _, rest = program.output(*command, "--help").partition("\n\n")
        self.summary, self.usage = head.split("\nUsage: ")
        listed = re.search(r"(?m)^Connection \(see .*\n(.*)", rest)
        self.connection_options = listed[1].split() if listed else []
        rest = re.sub(r"(?m)^Connection \(see .*\n.*",
                      f"Connection:\n{'  --endpoint and others':{HELP_COLUMN}}See cairn-connection(1)", rest)
        self.groups: dict[str, list[tuple[str, list[str]]]] = {}
        # Groups have two columns; an example below them has one.
        while (found := re.match(r"(\S.*):\n((?:  .*\n)+)\n?", rest)) and re.search(r"\S {2,}\S", found[2]):
            rest = rest[found.end():]
            entries = self.groups[found[1]] = []
            for line in found[2].splitlines():
                # A long term has a line of its own.
                width = HELP_COLUMN if line[HELP_COLUMN - 1:HELP_COLUMN].isspace() else len(line)
                if term := line[:width].strip():
                    entries.append((term, []))
                entries[-1][1].extend([line[width:]] if line[width:] else [])
        self.footer = rest.strip("\n")

    def commands(self) -> list[str]:
        return [term.split(",")[0] for entries in self.groups.values() for term, _ in entries if term[0].islower()]
