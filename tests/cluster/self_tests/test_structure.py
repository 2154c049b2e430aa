"""tests/check_structure finds violations of the layers, and import cycles."""
import runpy
import tempfile
from pathlib import Path

import cluster as harness

CLIENT = "../../client/javascript/src/"
IMPORTS = ('import { a } from "%s";', 'import type {\n  A,\n} from "%s";', 'export * from "%s";', "import '%s';",
           'const load = () => import("%s");')


def problems_of(files):
    """`files` maps paths, relative to the dashboard's sources, to their text."""
    check = runpy.run_path(str(Path(harness.ROOT, "tests/check_structure")))["check_typescript"]
    with tempfile.TemporaryDirectory() as root:
        for name, text in files.items():
            path = Path(root, "server/dashboard/src", name).resolve()
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, encoding="utf-8")
        return "\n".join(check(root))


def test_typescript_imports_no_higher_layer():
    for form in IMPORTS:
        assert problems_of({"past/a.ts": form % "../parts/b", "parts/b.tsx": form % "cairn-client/c"}) == ""
        assert "past/a.ts is in a higher layer" in problems_of({"past/a.ts": "", "parts/b.tsx": form % "../past/a"})
        assert "higher layer" in problems_of({CLIENT + "c.ts": form % "../../../dashboard/src/base/a"})
    assert "in no layer" in problems_of({"new/a.ts": ""})


def test_the_client_includes_no_higher_layer():
    wrong_include = runpy.run_path(str(Path(harness.ROOT, "tests/check_structure")))["wrong_include"]
    assert wrong_include("server/client/import/a.cc", '"server/client/values/b.h"') is None
    assert "higher layer" in wrong_include("server/client/values/a.cc", '"server/client/import/b.h"')
    assert "in no layer" in wrong_include("server/client/new/a.cc", "<string>")


def test_typescript_has_no_import_cycle():
    for form in IMPORTS:
        assert "import cycle" in problems_of({"parts/a.ts": form % "./b", "parts/b.tsx": form % "./a"})
        assert "import cycle" in problems_of({CLIENT + "a.ts": form % "./b.js", CLIENT + "b.ts": form % "./a.js"})
