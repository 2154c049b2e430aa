"""Prints how many lines of each folder the tests have reached, for `tests/run --coverage`. It is no gate.

  coverage_report.py BUILD_DIR PROGRAM...
"""
import collections
import json
import pathlib
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent


def tool(name):
    return shutil.which(f"{name}-22") or shutil.which(name) or sys.exit(f"coverage: {name} was not found; install LLVM")


def folder_of(path):
    parts = pathlib.Path(path).resolve().relative_to(ROOT).parent.parts
    return "/".join(parts[:2] if parts[0] == "server" else parts[:1])


def main(build, programs):
    output = build / "coverage"
    merged = output / "all.profdata"
    subprocess.run([tool("llvm-profdata"), "merge", "-sparse", "-o", merged, *output.glob("*.profraw")], check=True)
    inputs = [f"-instr-profile={merged}", *(f"-object={build / name}" for name in programs),
              "-sources", *(ROOT / name for name in ("raft", "fsm", "server"))]
    subprocess.run([tool("llvm-cov"), "show", "-show-instantiations=false", f"-output-dir={output}", *inputs], check=True)
    summary = json.loads(subprocess.check_output([tool("llvm-cov"), "export", "-summary-only", *inputs]))
    reached, total = collections.Counter(), collections.Counter()
    for file in summary["data"][0]["files"]:
        reached[folder_of(file["filename"])] += file["summary"]["lines"]["covered"]
        total[folder_of(file["filename"])] += file["summary"]["lines"]["count"]
    for folder, count in sorted((+total).items()):
        print(f"{folder:20}{reached[folder] / count:7.1%} of {count:6} lines")
    print(f"Each line and its count is in {output / 'coverage'}")


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]), sys.argv[2:])
