"""Command line of the test runner."""

import argparse
import time

from . import suites
from .commands import CheckError, run
from .programs import Totals
from .schedule import SuiteResult, clock_time, install_tools, run_suites
from .suites import Suite

DESCRIPTION = """\
Installs what the chosen suites need, builds, and runs them. Each test runs once: nothing is retried.

  tests/run             the default suites
  tests/run extended    the extended suites
  tests/run full        both, with all SDKs and plugin languages, and the long suites
  tests/run SUITE...    only these"""


def main() -> int:
    chosen, only_install = parse_arguments()
    began = time.monotonic()
    try:
        run("tests/install", "base")
        if only_install:
            install_tools(chosen)
            return 0
        results = run_suites(chosen)
    except CheckError as error:
        print(f"FAILED {error}\n{Totals(failed=1)}")
        return 1
    return summarise(results, time.monotonic() - began)


def summarise(results: list[SuiteResult], seconds: float) -> int:
    """Prints the time of each suite and the totals, and returns the exit code."""
    totals = Totals()
    print("\nsuite           time")
    for result in results:
        print(f"{result.name:14}{clock_time(result.seconds):>6}  {'FAILED' if result.totals.failed else 'ok'}")
        totals.add(result.totals)
    print(f"{'in all':14}{clock_time(seconds):>6}  with installing and building; suites overlap\n")
    if failed := [result.name for result in results if result.totals.failed]:
        print(f"FAILED: tests/run {' '.join(failed)}")
    print(totals)
    return 1 if totals.failed else 0


def parse_arguments() -> tuple[list[Suite], bool]:
    tiers = {"default": suites.DEFAULT, "extended": suites.EXTENDED, "other": suites.ON_REQUEST}
    listing = "\n\n".join(
        f"{tier} suites:\n" + "\n".join(f"  {suite.name:15}{suite.summary}" for suite in members)
        for tier, members in tiers.items()
    )
    parser = argparse.ArgumentParser(
        prog="tests/run", description=DESCRIPTION, epilog=listing, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="SUITE", help="a suite, a tier, or `full`")
    parser.add_argument("--install", action="store_true", help="only install what the suites need")
    known = {suite.name: [suite] for members in tiers.values() for suite in members}
    known |= {**tiers, "full": suites.FULL}
    arguments = parser.parse_args()
    names = arguments.names or ["default"]
    for name in names:
        if name not in known:
            parser.error(f"unknown suite {name!r}; choose from {', '.join(known)}")
    return list(dict.fromkeys(suite for name in names for suite in known[name])), arguments.install
