"""deploy/manual, and the manual in the packages. tests/browser/scenarios_manual.mjs looks at the site in a browser."""
import functools
import html
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import cluster as harness
import once
from deployment import DEPLOY, make_package
from documented_metrics import expected_types
from program import MissingTool, needs

sys.path.append(DEPLOY)
from manual_site import links, pages, routes as route_pages  # noqa: E402

SAMPLE = """# Sample

A list right after a paragraph:
- outer
  - inner
1. step
   ```sh
   echo '[not](a-link.md) <b>'
   # not a heading
   ```

| a | b |
|---|---|
| `x\\|y` | [one](#cairn-sync---dry-run--more), [two](#größe_1), [three](#größe_1-1) |

## `cairn sync --dry-run` & more
## Größe_1
## Größe_1

```js
await sample.call("a/b");
```

[A folder](../../deploy/monitoring), [a file](../../proto/cairn/server/v1/stream.proto) and `[code](none.md)`.
"""

# Runs the site's scripts on a page without elements. Prints each text that doesn't find a section with its word.
# With STRIDE=N, it types only every Nth word.
TYPE_EACH_WORD = r"""
const { readFileSync } = require("node:fs");
const { runInThisContext } = require("node:vm");
const inert = { addEventListener() {} };
globalThis.window = globalThis;
globalThis.document = { ...inert, getElementById: () => inert, querySelector: () => null };
globalThis.lunr = require("./lunr/lunr.min.js");
for (const name of ["sections.js", "manual.js"]) runInThisContext(readFileSync(name, "utf8"));

const section_with = new Map(manual_sections.flatMap((section) =>
  (`${section.title} ${section.text}`.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? []).map((word) => [word, section])));
const missed = new Set();
let typed = [];
for (const [number, [word, section]] of [...section_with].sort(([a], [b]) => (a < b ? -1 : 1)).entries()) {
  if (number % (process.env.STRIDE ?? 1) !== 0) continue;
  // The words are sorted, so the previous word has the results for the beginnings that they share.
  typed = [...word].map((_, last, letters) => {
    const text = letters.slice(0, last + 1).join("");
    return typed[last]?.text === text ? typed[last] : { text, found: search(manual_sections, text) };
  });
  for (const { text, found } of typed) if (!found.includes(section)) missed.add(text);
}
const first = Object.fromEntries(process.argv.slice(1).map((text) => [text, search(manual_sections, text)[0]?.title]));
console.log(JSON.stringify({ words: section_with.size, missed: [...missed], first }));
"""


@functools.cache
def needs_mkdocs() -> None:
    needs("npm", "/usr/bin/python3")
    if subprocess.run(["/usr/bin/python3", "-c", "import cmarkgfm, mkdocs, pygments"], capture_output=True).returncode:
        raise MissingTool("MkDocs is not installed")


def checkout(directory: str, sample: str) -> Path:
    """The repository with one more page in its manual."""
    tree = Path(directory, "tree")
    for folder in ("deploy", "server/docs"):
        shutil.copytree(Path(harness.ROOT, folder), tree / folder)
    for folder in ("", "server"):
        for path in Path(harness.ROOT, folder).iterdir():
            if not (tree / folder / path.name).exists():
                (tree / folder / path.name).symlink_to(path)
    (tree / "server/docs/sample.md").write_text(sample, "utf-8")
    with (tree / "server/docs/README.md").open("a", encoding="utf-8") as index:
        index.write("\n## Samples\n\n| page | contents |\n|---|---|\n| [A sample](sample.md) | Markdown |\n")
    return tree


def build(tree: Path, site: Path, status: int) -> str:
    ended = subprocess.run([tree / "deploy/manual", "--program", harness.binary, site], capture_output=True,
                           text=True, check=False, env=harness.clean_environment(CAIRN_ID="not for the manual's nodes"))
    assert ended.returncode == status and "Traceback" not in ended.stderr, ended
    return ended.stderr


def contents(directory: Path) -> dict[str, bytes]:
    return {name: (directory / name).read_bytes() for name in links.files_in(directory)}


def earlier_site(directory: str) -> Path:
    site = Path(directory, "site")
    site.mkdir()
    (site / "old.html").write_text("earlier")
    (site / ".cairn-manual").write_text(".cairn-manual\nold.html\n")
    return site


def sample_site() -> Path:
    """The site with SAMPLE, which has replaced an earlier site."""
    needs_mkdocs()
    return once.made("site", lambda directory: build(checkout(directory, SAMPLE), earlier_site(directory), 0)) / "site"


def sections_of(page: Path) -> dict[str, str]:
    """The text below each heading."""
    body = page.read_text("utf-8").partition("<main")[2].partition("</main>")[0]
    parts = [html.unescape(re.sub(r"<[^>]*>", "", part)) for part in re.split(r"<h[1-4] [^>]*>|</h[1-4]>", body)]
    return dict(zip(parts[1::2], parts[2::2]))


def help_of(*command: str) -> str:
    return subprocess.run([harness.binary, *command, "--help"], capture_output=True, text=True, check=True).stdout


def check_command(sections: dict[str, str], *command: str) -> None:
    text, section = help_of(*command), sections[" ".join(["cairn", *command])]
    missing = set(re.findall(r"--[a-z][\w-]*", text)) - set(re.findall(r"--[a-z][\w-]*", section))
    assert command == ("serve",) or not missing, (command, missing)
    if "SUBCOMMAND" in text:
        for inner in re.findall(r"(?m)^  ([a-z][a-z-]*)(?:, [a-z]+)* {2,}[A-Z]", text):
            check_command(sections, *command, inner)


def check_reference(reference: Path) -> None:
    check_command(sections_of(reference / "commands.html"))
    options = sections_of(reference / "options.html")
    assert {name for name in options if name.startswith("--")} == set(re.findall(r"(?m)^  (--[\w-]+)", help_of("serve")))
    assert "Default: info · Variable: CAIRN_LOG_LEVEL" in options["--log-level"], options["--log-level"]
    metrics = sections_of(reference / "metrics.html")
    types = {name: re.findall(r"Type: (\w+)", text)[0] for name, text in metrics.items() if name != "All metrics"}
    assert types == expected_types(), types.items() ^ expected_types().items()
    assert "Labels: store" in metrics["cairn_store_data_bytes"]
    api = json.loads(Path(harness.ROOT, "server/gateway/routes/openapi.json").read_text("utf-8"))
    routes, schemas = sections_of(reference / "routes.html"), sections_of(reference / "schemas.html")
    for path, operations in api["paths"].items():
        for method, operation in operations.items():
            names = [each.get("name") or api["components"]["parameters"][each["$ref"].split("/")[-1]]["name"]
                     for each in operation.get("parameters", [])]
            for word in [*names, *operation["responses"].keys() - {"default"}]:
                assert f"\n{word}" in routes[f"{method.upper()} {path}"], (method, path, word)
    assert routes["POST /v1/txn"].count("operations (required)") == 1, "two media types share one table of fields"
    for name, schema in api["components"]["schemas"].items():
        assert all(f"\n{field}" in schemas[name] for field in schema.get("properties", {})), name


def test_the_site_replaces_an_earlier_one_and_has_everything() -> None:
    site = sample_site()
    assert sorted((site / ".cairn-manual").read_text().splitlines()) == links.files_in(site)
    assert not (site / "old.html").exists() and not any(path.is_symlink() for path in site.rglob("*"))
    assert '<li><a href="sample.html">A sample</a>' in (site / "index.html").read_text("utf-8"), "not in the navigation"
    sample = (site / "sample.html").read_text("utf-8").replace("\n", "")
    for expected in ("paragraph:</p><ul><li>outer<ul><li>inner</li></ul>", "<ol><li>step<pre>", "[not](a-link.md) &lt;b&gt;",
                     "<td><code>x|y</code></td>", 'id="cairn-sync---dry-run--more"', 'id="größe_1"', 'id="größe_1-1"',
                     'href="repository/deploy/monitoring/index.html"', "<code>[code](none.md)</code>"):
        assert expected in sample, expected
    assert "proto3" in (site / "repository/proto/cairn/server/v1/stream.proto.html").read_text("utf-8")
    assert '<span class="k">await</span>' in sample, "code is not highlighted"
    assert "await sample.call(" in (site / "assets/sections.js").read_text("utf-8"), "the search can't find code as typed"
    check_reference(site / "reference")


def check_search(site: Path, stride: int) -> None:
    needs("node")
    in_first_title = {"authenti": "authentication", "certifica": "certificate", "installat": "installation",
                      "--log-l": "--log-level", "renew certifica": "renew certificates",
                      "certifica renew": "renew certificates", "restore a back": "restore a backup"}
    report = json.loads(subprocess.run(["node", "-e", TYPE_EACH_WORD, "--", *in_first_title], cwd=site / "assets",
                                       env={**os.environ, "STRIDE": str(stride)}, stdout=subprocess.PIPE, check=True).stdout)
    assert report["words"] > 2000, report["words"]
    assert not report["missed"], (len(report["missed"]), report["missed"][::len(report["missed"]) // 30 + 1])
    for text, expected in in_first_title.items():
        assert expected in report["first"].get(text, "").lower(), report["first"]


def test_the_search_finds_some_words_after_each_of_their_letters() -> None:
    check_search(sample_site(), 10)


@harness.long
def test_the_search_finds_each_word_after_each_of_its_letters(directory: str) -> None:
    needs_mkdocs()
    site = Path(directory, "site")
    build(Path(harness.ROOT), site, 0)
    check_search(site, 1)


test_the_search_finds_each_word_after_each_of_its_letters.deadline_seconds = 240


def test_the_search_finds_each_of_many_numbers(directory: str) -> None:
    """Lunr's index can mix up words with digits, depending on all other words."""
    needs("node")
    site = Path(directory, "site")
    shutil.copytree(sample_site() / "assets", site / "assets")
    for seed in (34, 40):
        numbers = [str(seed * pow(48271, count, 2**31 - 1) % (2**31 - 1) % 100_000) for count in range(1, 401)]
        sections = [{"location": "", "title": "", "page": "", "text": number} for number in numbers]
        (site / "assets/sections.js").write_text(f"window.manual_sections = {json.dumps(sections)};")
        report = json.loads(subprocess.run(["node", "-e", TYPE_EACH_WORD], cwd=site / "assets", stdout=subprocess.PIPE,
                                           check=True).stdout)
        assert (report["words"], report["missed"]) == (len(set(numbers)), [])


def test_a_node_understands_the_example_of_each_route(make_cluster, directory: str) -> None:
    needs("curl")
    node = make_cluster(1).nodes[0]
    page = route_pages.Api(node.client().request("GET", "/openapi.json").body.decode()).routes_page()
    commands = re.findall(r"```sh\n(.*)", page)
    assert len(commands) == page.count("\n## `") - 1, "only /v1/stream has no example"
    Path(directory, "shop.backup").write_text("x")
    variables = {"BASE": f"http://127.0.0.1:{node.http_port}", "id": "0123456789abcdef", "password": "x",
                 "index": str(node.client().put("app/color", "red").json["index"]), "PATH": os.environ["PATH"]}
    # The first token would lock out the other commands, and nothing may contact the member of the example.
    for command in sorted(commands, key=lambda each: '"grants"' in each):
        script = command.replace("node-4.example:7080", f"127.0.0.1:{harness.free_port()}")
        limit = "--max-time 1" if " -N " in command else ""
        output = subprocess.run(["bash", "-c", f"{script} -s {limit} -w '\\n%{{http_code}}'"], cwd=directory,
                                env=variables, capture_output=True, check=False).stdout
        is_misunderstood = output[-3:] in (b"000", b"400", b"405", b"415") or b'"reason":"no_such_path"' in output
        assert not is_misunderstood, (command, output[-300:])


def test_a_broken_link_fails_and_leaves_the_earlier_site(directory: str) -> None:
    broken = {"none.md": "file", "#none": "heading", "http.md#none": "heading", "../../none.proto": "file",
              "../../README.md#none": "heading", "pictures/none.png": "file", "/etc/passwd": "file"}
    site = earlier_site(directory)
    before = contents(site)
    errors = build(checkout(directory, SAMPLE + "".join(f"[a]({link})\n" for link in broken)), site, 1)
    for link, what in broken.items():
        assert re.search(rf"sample\.md: \S*{re.escape(link.lstrip('./'))} leads to no {what}", errors), (link, errors)
    assert len(errors.splitlines()) == 1 + len(broken), errors
    assert contents(site) == before


@harness.long
def test_a_picture_from_another_host_fails_after_the_build(directory: str) -> None:
    needs_mkdocs()
    site = earlier_site(directory)
    before = contents(site)
    errors = build(checkout(directory, "# Sample\n\n![a](https://pictures.example/a.png)\n"), site, 1)
    assert "sample.html: https://pictures.example/a.png would be loaded from another host" in errors, errors
    assert contents(site) == before


def test_the_files_of_others_stay(directory: str) -> None:
    site = earlier_site(directory)
    (site / "mine.txt").write_text("mine")
    before = contents(Path(directory))
    for target, message in ((site, "has mine.txt"), (Path(directory), "didn't write"),
                            (site / "mine.txt", "not a directory")):
        assert message in build(Path(harness.ROOT), target, 1)
    assert contents(Path(directory)) == before


def test_a_page_must_be_in_the_index(directory: str) -> None:
    pages.copy_manual(Path(harness.ROOT), Path(directory))
    Path(directory, "forgotten.md").write_text("# Forgotten\n")
    try:
        pages.contents_of(Path(directory))
    except links.ManualError as error:
        assert str(error).endswith("README.md: forgotten.md"), error
    else:
        raise AssertionError("the page isn't missed")


def test_the_manual_of_the_packages_has_no_dead_link(directory: str) -> None:
    """The Debian package has the same files as the archive."""
    with tarfile.open(make_package(directory, "--format", "tar")) as archive:
        archive.extractall(directory, [member for member in archive if "/doc/cairn/manual/" in member.name])
    (manual,) = Path(directory).glob("*/share/doc/cairn/manual")
    assert set(os.listdir(manual)) > set(os.listdir(Path(harness.ROOT, "server/docs")))
    links.check(manual)
