"""Links and anchors in Markdown and HTML, as GitHub understands them, and the check that none is broken."""
import html
import posixpath
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from urllib.parse import unquote

FENCED = r"^[ >]*(?P<fence>```+|~~~+)[^`\n]*\n(?s:.*?)^[ >]*(?P=fence)[`~]* *$"
NO_LINKS = rf"{FENCED}|<!--(?s:.*?)-->|\\.|(?P<ticks>`+)[^\n]*?(?P=ticks)"
LINK = re.compile(rf"""{NO_LINKS}|(?P<before>\]\(|^\[[^\]^\n]+\]: +|\b(?:src|href)=")(?P<target>[^\s)"]+)""", re.MULTILINE)
HEADING = re.compile(rf"{FENCED}|^#{{1,6}} +(?P<text>.+?)(?: +#+)? *$", re.MULTILINE)
ATTRIBUTE = re.compile(r'<\w+\b[^<>]*?\s(href|src)="([^"]*)"')
NAMED_TAG = re.compile(r'<\w+\b[^<>]*?\s(?:id|name)="([^"]*)"')


class ManualError(Exception):
    """Ends the script with this message."""


class Anchors:
    """Gives each heading of one page the anchor that it has on GitHub."""

    def __init__(self) -> None:
        self.given: set[str] = set()

    def add(self, heading: str) -> str:
        anchor = first = re.sub(r"[^\w\- ]", "", heading.strip().lower()).replace(" ", "-")
        number = 0
        while anchor in self.given:
            number += 1
            anchor = f"{first}-{number}"
        self.given.add(anchor)
        return anchor


def is_external(link: str) -> bool:
    return re.match(r"[a-zA-Z][a-zA-Z\d+.-]*:|//", link) is not None


def resolve(page: str, link: str) -> tuple[str, str]:
    """The path and the anchor that a link on this page leads to."""
    path, _, anchor = link.partition("#")
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), unquote(path))) if path else page, unquote(anchor)


def replace_links(markdown: str, change: Callable[[str], str]) -> str:
    return LINK.sub(lambda found: found["before"] + change(found["target"]) if found["target"] else found[0], markdown)


def links_in(markdown: str) -> list[str]:
    return [found["target"] for found in LINK.finditer(markdown) if found["target"]]


def headings_in(markdown: str) -> list[str]:
    return [re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", found["text"]) for found in HEADING.finditer(markdown) if found["text"]]


def anchors_in(name: str, text: str) -> set[str]:
    anchors = Anchors()
    for heading in headings_in(text) if name.endswith(".md") else []:
        anchors.add(heading)
    return anchors.given | set(NAMED_TAG.findall(text))


def files_in(directory: Path) -> list[str]:
    return sorted(path.relative_to(directory).as_posix() for path in directory.rglob("*") if not path.is_dir())


def problems_in(directory: Path) -> Iterator[str]:
    files = set(files_in(directory))
    texts = {name: (directory / name).read_text("utf-8") for name in sorted(files) if name.endswith((".md", ".html"))}
    anchors = {name: anchors_in(name, text) for name, text in texts.items()}
    for name, text in texts.items():
        if name.endswith(".md"):
            links = [("href", link) for link in links_in(text)]
        else:
            links = [(attribute, html.unescape(link)) for attribute, link in ATTRIBUTE.findall(text)]
        for attribute, link in dict.fromkeys(links):
            target, anchor = resolve(name, link)
            if is_external(link):
                if attribute == "src":
                    yield f"{name}: {link} would be loaded from another host"
            elif target not in files:
                yield f"{name}: {link} leads to no file"
            elif anchor and anchor not in anchors.get(target, ()):
                yield f"{name}: {link} leads to no heading"


def check(directory: Path) -> None:
    """Fails unless each relative link of the Markdown and HTML files leads to a file in the directory, and to its anchor."""
    if problems := list(problems_in(directory)):
        raise ManualError("the manual has broken links:\n  " + "\n  ".join(problems))
