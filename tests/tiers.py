"""The tiers of tests, and the options with which every runner selects them. `tests/run --help` describes the tiers."""
import argparse

QUICK, REGULAR, LONG = "quick", "regular", "long"
# Each nightly part is a tier of its own.
NIGHTLY = ("all-loads", "each-load", "memory", "kubernetes", "etcd-programs", "packages", "benchmarks")
UPGRADE = "upgrade"  # these tests need the program of an earlier release
ALL = (QUICK, REGULAR, LONG, *NIGHTLY, UPGRADE)


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--tier", choices=ALL, help="only this tier or nightly part (default: quick and regular)")
    parser.add_argument("--long", action="store_true", help="also the long tests, and limits for wall-clock time")
    parser.add_argument("--filter", default="", help="only tests whose name contains this, from any tier")


def selected(options: argparse.Namespace) -> tuple[str, ...]:
    if options.tier:
        return (options.tier,)
    if options.filter:
        return ALL
    return (QUICK, REGULAR, LONG) if options.long else (QUICK, REGULAR)
