"""Builds the manual as a web site, with a reference of all commands, server options, routes and metrics.

DIR/index.html is the first page. Open it as a file, or serve DIR at any path; the site loads nothing from other hosts.
DIR must be new, empty, or an earlier output of this command. A failure, such as a broken link, leaves it as it was.
The first run installs MkDocs if necessary, and gets Mermaid and Lunr from npm. Later runs need no network.
"""
import argparse
import html
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from . import links, pages, reference, routes, running
from .links import ManualError

PARTS = Path(__file__).resolve().parent
DEPLOY = PARTS.parent
ROOT = DEPLOY.parent
FILE_LIST = ".cairn-manual"  # in DIR: the files that a later run may replace
LIBRARIES = (("mermaid", "@mermaid-js/tiny", ("dist/mermaid.tiny.js", "LICENSE", "THIRD_PARTY_NOTICES")),
             ("lunr", "lunr", ("lunr.min.js", "LICENSE")))
REFERENCE_INDEX = """
## From the program

These pages are generated from Cairn {version}.

| page | contents |
|---|---|
| [All commands](reference/commands.md) | each command of `cairn`, with its options |
| [All server options](reference/options.md) | each option of `cairn serve`, with its default and its variable |
| [All routes](reference/routes.md) | parameters, bodies and responses of the HTTP API |
| [All schemas](reference/schemas.md) | the fields of each JSON body |
| [All metrics](reference/metrics.md) | type, labels and meaning |
"""


def check_output(directory: Path) -> None:
    if directory.is_relative_to(ROOT / pages.MANUAL):
        raise ManualError(f"{directory} is among the sources of the manual; choose another directory")
    if not directory.exists():
        return
    if not directory.is_dir():
        raise ManualError(f"{directory} is not a directory")
    own = (directory / FILE_LIST).read_text("utf-8").splitlines() if (directory / FILE_LIST).is_file() else []
    known = {path for name in own for path in (Path(name), *Path(name).parents)}
    for path in directory.rglob("*"):
        if path.relative_to(directory) not in known:
            raise ManualError(f"{directory} has {path.relative_to(directory)}, which deploy/manual didn't write; "
                              "choose a new or empty directory")


def install_tools() -> None:
    probe = [sys.executable, "-c", "import cmarkgfm, mkdocs, pygments"]
    if not shutil.which("npm") or subprocess.run(probe, capture_output=True).returncode != 0:
        subprocess.run([DEPLOY / "install-packages", "manual"], stdout=sys.stderr, check=True)


def build_program() -> Path:
    subprocess.run([DEPLOY / "install-packages", "build"], stdout=sys.stderr, check=True)
    subprocess.run([str(DEPLOY / "build"), "build", "--", "server/cairn"], stdout=sys.stderr, check=True)
    return ROOT / "build" / "server" / "cairn"


def add_reference(program: running.Program, docs: Path, work: Path) -> None:
    openapi, metrics = program.routes_and_metrics(work)
    api = routes.Api(openapi)
    (docs / "reference").mkdir()
    for name, text in (("commands", reference.commands_page(program)), ("options", reference.options_page(program)),
                       ("routes", api.routes_page()), ("schemas", api.schemas_page()),
                       ("metrics", reference.metrics_page(metrics))):
        (docs / "reference" / f"{name}.md").write_text(text, "utf-8")
    with (docs / pages.INDEX).open("a", encoding="utf-8") as index:
        index.write(REFERENCE_INDEX.format(version=program.version))


def run_mkdocs(docs: Path, site: Path, version: str) -> None:
    settings = {
        "site_name": "Cairn manual", "docs_dir": str(docs), "site_dir": str(site), "nav": pages.contents_of(docs),
        "use_directory_urls": False, "plugins": ["search"], "hooks": [str(PARTS / "hooks.py")],
        "extra": {"release": version},
        "theme": {"name": None, "custom_dir": str(PARTS / "theme"), "search_index_only": True}}
    file = docs.parent / "mkdocs.yml"
    file.write_text(json.dumps(settings, ensure_ascii=False), "utf-8")
    # Not --quiet, which would hide the warnings from --strict.
    ended = subprocess.run([sys.executable, "-B", "-m", "mkdocs", "build", "--strict", "-f", str(file)], cwd=DEPLOY,
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, encoding="utf-8", check=False)
    if ended.returncode != 0:
        raise ManualError(f"MkDocs failed:\n{ended.stdout}")
    for sitemap in site.glob("sitemap.xml*"):  # it has today's date, and is useless without the address of the site
        sitemap.unlink()


def convert_search_index(site: Path) -> None:
    """Into a script, which a page can also load when it is opened as a file."""
    sections = []
    titles: dict[str, str] = {}
    for entry in json.loads((site / "search" / "search_index.json").read_text("utf-8"))["docs"]:
        page, _, anchor = entry["location"].partition("#")
        is_source_code = page.startswith(f"{pages.OTHER_FILES}/") and len(Path(page).suffixes) > 1
        if anchor and not is_source_code:
            title = html.unescape(entry["title"])
            sections.append({"location": entry["location"], "title": title, "page": titles.setdefault(page, title),
                             "text": re.sub(r" (?=[,.;:)]( |$))", "", " ".join(entry["text"].split()))})
    shutil.rmtree(site / "search")
    (site / "assets" / "sections.js").write_text(f"window.manual_sections = {json.dumps(sections)};\n", "utf-8")


def add_libraries(site: Path, work: Path) -> None:
    for name in ("package.json", "package-lock.json"):
        shutil.copy(PARTS / name, work)
    # Only browsers run them, so the version of Node.js doesn't matter.
    if subprocess.run(["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--no-engine-strict",
                       "--no-update-notifier", "--loglevel=error"], cwd=work, stdin=subprocess.DEVNULL,
                      stdout=subprocess.DEVNULL, check=False).returncode != 0:
        raise ManualError("can't get Mermaid and Lunr; check that Node.js 26 is installed, and that npm works")
    for folder, package, names in LIBRARIES:
        (site / "assets" / folder).mkdir()
        for name in names:
            shutil.copy(work / "node_modules" / package / name, site / "assets" / folder)


def publish(site: Path, directory: Path) -> None:
    """Replaces the contents and not the directory, which may be a mount point or a shell's working directory."""
    (site / FILE_LIST).write_text("".join(f"{name}\n" for name in [FILE_LIST, *links.files_in(site)]), "utf-8")
    check_output(directory)  # again, because a build takes minutes
    directory.mkdir(parents=True, exist_ok=True)
    earlier = list(directory.iterdir())
    with tempfile.TemporaryDirectory(dir=directory) as staging:
        shutil.copytree(site, Path(staging, "new"))
        # Only renames follow, which a full disk or a signal must not interrupt.
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT, signal.SIGTERM, signal.SIGHUP})
        moves = [(path, Path(staging, path.name)) for path in earlier]
        moves += [(path, directory / path.name) for path in Path(staging, "new").iterdir()]
        for done, (source, target) in enumerate(moves):
            try:
                source.rename(target)
            except OSError:
                for original, moved in reversed(moves[:done]):
                    moved.rename(original)
                raise


def build(directory: Path, program_path: Path | None) -> None:
    check_output(directory)
    with tempfile.TemporaryDirectory(prefix="cairn-manual-") as temporary:
        work = Path(temporary)
        docs, site = work / "docs", work / "site"
        pages.copy_manual(ROOT, docs, sources_as_pages=True)
        install_tools()
        program = running.Program((program_path or build_program()).absolute())
        add_reference(program, docs, work)
        run_mkdocs(docs, site, program.version)
        convert_search_index(site)
        add_libraries(site, work)
        links.check(site)
        publish(site, directory)


def main() -> None:
    parser = argparse.ArgumentParser(prog="deploy/manual", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", metavar="DIR", help="directory for the site")
    parser.add_argument("--program", metavar="FILE", type=Path, help="describe this `cairn` instead of building one")
    arguments = parser.parse_args()
    if not arguments.directory:
        parser.error("DIR is empty")
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):  # so that the nodes are stopped
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    directory = Path(os.path.realpath(arguments.directory))
    try:
        build(directory, arguments.program)
    except (ManualError, OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"manual: {error}")
    print(directory / "index.html")


if __name__ == "__main__":
    main()
