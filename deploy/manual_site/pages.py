"""A copy of the manual that needs no checkout, and its table of contents."""
import functools
import posixpath
import re
from pathlib import Path
from urllib.parse import quote

from . import links
from .links import ManualError

MANUAL = "server/docs"
INDEX = "README.md"
OTHER_FILES = "repository"  # the folder for what the manual links to outside server/docs
PICTURES = (".png", ".jpg", ".gif", ".svg", ".webp")
LANGUAGES = {".cc": "cpp", ".h": "cpp", ".py": "python", ".proto": "protobuf", ".yml": "yaml"}
Contents = list[dict[str, "str | Contents"]]  # as in the setting `nav` of MkDocs


def fenced(text: str, language: str = "text") -> str:
    fence = "`" * max([3, *(len(ticks) + 1 for ticks in re.findall("`+", text))])
    return f"{fence}{language}\n{text.rstrip()}\n{fence}\n"


class Copy:
    """Copies server/docs and all that its links reach. Paths are relative to the repository."""

    def __init__(self, root: Path, sources_as_pages: bool) -> None:
        self.root = root
        self.sources_as_pages = sources_as_pages  # browsers would download such files instead of showing them
        self.paths = [f"{MANUAL}/{name}" for name in links.files_in(root / MANUAL)]

    def is_wrapped(self, path: str) -> bool:
        return self.sources_as_pages and not path.endswith((".md", *PICTURES))

    def name_of(self, path: str) -> str:
        name = path.removeprefix(f"{MANUAL}/")
        if name == path:
            name = f"{OTHER_FILES}/{path}".replace("/.", "/")  # web servers and MkDocs hide names that start with a dot
        return f"{name}.md" if self.is_wrapped(path) else name

    def follow(self, page: str, link: str) -> str:
        """The link as the copy has it. A broken one stays, for the check to report."""
        target, _ = links.resolve(page, link)
        if links.is_external(link) or link.startswith(("#", "/")) or target.startswith(".."):
            return link
        if not (self.root / target).exists():
            return link
        if (self.root / target).is_dir():
            target = posixpath.normpath(f"{target}/{INDEX}")
        if target not in self.paths:
            self.paths.append(target)
        relative = posixpath.relpath(self.name_of(target), posixpath.dirname(self.name_of(page)) or ".")
        return quote(relative) + "".join(link.partition("#")[1:])

    def listing(self, folder: str) -> str:
        """Stands in for the README of a folder that has none."""
        names = sorted(path.name for path in (self.root / folder).iterdir() if path.is_file())
        return f"# {folder}\n\n" + "".join(f"- [`{name}`]({quote(name)})\n" for name in names)

    def content_of(self, path: str) -> bytes:
        source = self.root / path
        if path.endswith(".md"):
            text = source.read_text("utf-8") if source.exists() else self.listing(posixpath.dirname(path))
            return links.replace_links(text, functools.partial(self.follow, path)).encode()
        if self.is_wrapped(path):
            language = LANGUAGES.get(source.suffix, source.suffix[1:])
            return f"# `{path}`\n\n{fenced(source.read_text('utf-8'), language)}".encode()
        return source.read_bytes()


def copy_manual(root: Path, directory: Path, sources_as_pages: bool = False) -> None:
    """Fills the directory from the repository at `root`. Fails on a broken link."""
    copy = Copy(root, sources_as_pages)
    for path in copy.paths:  # grows by each file that a page links to
        target = directory / copy.name_of(path)
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(copy.content_of(path))
    links.check(directory)


def pages_in(page: str, text: str) -> dict[str, str]:
    """The pages that this text links to, each with the words of its link."""
    found = re.findall(r"\[([^\]]+)\]\(([^)#:\s]+\.md)[^)]*\)", text)
    return {links.resolve(page, link)[0]: words.replace("`", "") for words, link in found}


def contents_of(directory: Path) -> Contents:
    """From the tables of the index. A row's first cell has pages; its other cells, or a folder's index, have subpages."""
    def read(page: str) -> str:
        return (directory / page).read_text("utf-8")

    sections = {part.partition("\n")[0]: re.findall(r"(?m)^\|(.*?)\|(.*)", part)
                for part in re.split(r"(?m)^## ", read(INDEX))[1:]}
    listed = {INDEX, *(page for rows in sections.values() for first, _ in rows for page in pages_in(INDEX, first))}
    contents: Contents = [{"Overview": INDEX}]
    for section, rows in sections.items():
        entries: Contents = []
        for first, others in rows:
            for page, title in pages_in(INDEX, first).items():
                below = list(pages_in(INDEX, others))
                if page.endswith(f"/{INDEX}") and not page.startswith(f"{OTHER_FILES}/"):
                    below += [each for each in pages_in(page, read(page)) if each.startswith(page.removesuffix(INDEX))]
                subpages: Contents = [{"Overview": page}]
                for each in below:
                    if each not in listed:
                        listed.add(each)
                        subpages.append({[*links.headings_in(read(each)), each][0].replace("`", ""): each})
                entries.append({title: subpages if len(subpages) > 1 else page})
        if entries:
            contents.append({section: entries})
    pages = [name for name in links.files_in(directory) if name.endswith(".md") and not name.startswith(f"{OTHER_FILES}/")]
    if missing := [name for name in pages if name not in listed]:
        raise ManualError(f"add these pages to a table of {MANUAL}/{INDEX}: {', '.join(missing)}")
    return contents
