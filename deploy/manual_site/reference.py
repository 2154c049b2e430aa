"""The pages about commands, server options and metrics, in Markdown."""
import re
from collections.abc import Iterable, Iterator, Sequence

from .links import Anchors
from .pages import fenced
from .program_help import Help, Program


def plain(text: str) -> str:
    """Text of the program as Markdown. Options become code, and so does what has backticks."""
    parts = re.split(r"(`[^`]+`|(?<![\w-])--[a-z][a-z\d-]*)", text)
    return "".join(f"`{part.strip('`')}`" if i % 2 else re.sub(r"([\\*_<>\[\]&~#]|:(?=//))", r"\\\1", part)
                   for i, part in enumerate(parts))


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Leaves out empty columns. Without rows, there is no table."""
    body = list(rows)
    used = [i for i in range(len(head)) if any(row[i] for row in body)]
    lines = ["| " + " | ".join(row[i].replace("|", r"\|").replace("\n", " ") for i in used) + " |\n"
             for row in [head, ["---"] * len(head), *body]]
    return "".join(lines) if body else ""


def link_to(heading: str, words: str = "", page: str = "") -> str:
    return f"[{words or heading}]({page}#{Anchors().add(heading)})"


def explained(lines: list[str]) -> tuple[str, str, str]:
    """The meaning, the default and the environment variable of an option."""
    text = " ".join(line.strip() for line in lines)
    found = re.fullmatch(r"(.*?) ?\[(CAIRN_\w+)?(?:, )?(?:default (.*))?\]", text)
    if not found:
        return plain(text), "", ""
    return plain(found[1]), plain(found[3] or ""), f"`{found[2]}`" if found[2] else ""


def option_row(term: str, lines: list[str]) -> list[str]:
    name, *rules = re.split(r" (?=REQUIRED|Needs:|Excludes:)", term)
    meaning, default, variable = explained(lines)
    notes = [plain(rule.replace("REQUIRED", "Required")) for rule in rules]
    return [f"`{name}`", ". ".join(filter(None, [meaning, *notes])), default, variable]


def command_sections(program: Program, *command: str) -> Iterator[str]:
    shown = Help(program, *command)
    name = " ".join(["cairn", *command])
    yield f"{'#' * max(2, len(command) + 1)} {name}\n\n{plain(shown.summary.rstrip('.'))}.\n\n{fenced(shown.usage)}"
    if command == ("serve",):
        yield "See [All server options](options.md).\n"
        return
    options = []
    for title, entries in shown.groups.items():
        commands = [(link_to(f"{name} {term.split(',')[0]}", f"`{term}`"), explained(lines)[0])
                    for term, lines in entries if term[0].islower()]
        if commands:
            yield ("" if command else f"**{title}**\n\n") + table(("command", "meaning"), commands)
        if title != "Connection" or not shown.connection_options:
            options += [option_row(term, lines) for term, lines in entries if not term[0].islower()]
    yield table(("argument", "meaning", "default", "variable"), options)
    if shown.connection_options:
        yield f"{link_to('Connection options')}: {', '.join(f'`{option}`' for option in shown.connection_options)}.\n"
    if shown.footer:
        yield fenced(shown.footer)
    for inner in shown.commands():
        yield from command_sections(program, *command, inner)


def commands_page(program: Program) -> str:
    connection = Help(program, "connection")
    rows = [option_row(term, lines) for entries in connection.groups.values() for term, lines in entries]
    return "\n".join([
        "# All commands\n\nThis is the help of each command. [Command line](../command-line.md) explains what they share.\n",
        *command_sections(program), f"## Connection options\n\n{plain(connection.summary)}.\n",
        table(("argument", "meaning", "default", "variable"), rows), fenced(connection.footer) if connection.footer else ""])


def options_page(program: Program) -> str:
    shown = Help(program, "serve")
    parts = ["# All server options\n\nThese are the options of `cairn serve`. "
             "[Configuration](../configuration.md) explains how to set them.\n", fenced(shown.footer)]
    for title, entries in shown.groups.items():
        parts.append(f"## {title}\n")
        for term, lines in entries:
            name, _, value = term.partition(" ")
            meaning, default, variable = explained(lines)
            facts = (("Value", value and f"`{value}`"), ("Default", default), ("Variable", variable))
            listed = " · ".join(f"{what}: {fact}" for what, fact in facts if fact)
            parts.append(f"### `{name}`\n\n{meaning}.\n\n{listed}\n")
    return "\n".join(parts)


def metrics_page(metrics: str) -> str:
    helps = dict(re.findall(r"(?m)^# HELP (\S+) (.*)", metrics))
    parts = ["# All metrics\n\nThese are the metrics of `GET /metrics`. "
             "[Metrics](../metrics.md) explains how to read them.\n"]
    for name, kind in sorted(dict(re.findall(r"(?m)^# TYPE (\S+) (\w+)", metrics)).items()):
        series = re.findall(rf"(?m)^{name}{'_count' if kind == 'histogram' else ''}(\{{.*\}})", metrics)
        labels = sorted({label for each in series for label in re.findall(r'[{,](\w+)="', each)})
        listed = " · Labels: " + ", ".join(f"`{label}`" for label in labels) if labels else ""
        parts.append(f"## `{name}`\n\n{plain(helps[name])}\n\nType: {kind}{listed}\n")
    return "\n".join(parts)
