"""Command line of the test runner."""

import argparse
import signal
import time
from collections.abc import Sequence

from . import suites
from .commands import CheckError, run
from .passes import Passes
from .programs import Totals
from .schedule import SuiteResult, install_tools, run_suites
from .suites import Suite
from .timing import clock_time

DESCRIPTION = """\
Installs what the chosen suites need, builds, and runs them. Each test runs once: nothing is retried.

  tests/run             the default suites, which need neither root nor a server
  tests/run extended    the other suites of CI, which install servers with apt-get
  tests/run release     all that a release needs, except those that have passed with the same files; also named `full`
  tests/run weekly      third-party servers and benchmarks, which block no release
  tests/run SUITE...    only these"""


def main() -> int:
    # Otherwise Ctrl-C would end only the running programs, and the waiting suites would start.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    chosen, arguments = parse_arguments()
    if arguments.list:
        print("\n".join(suite.name for suite in chosen))
        return 0
    try:
        run("tests/install", "base")
        if arguments.install:
            install_tools(chosen)
            return 0
        if "release" in arguments.names:
            return run_release(chosen, Passes())
        return run_and_summarise(chosen, Passes())
    except CheckError as error:
        print(f"FAILED {error}\n{Totals(failed=1)}")
        return 1


def run_release(chosen: Sequence[Suite], passes: Passes) -> int:
    """Runs the suites that have not passed with the current files. Succeeds only if each has a recorded pass afterwards."""
    if obstacle := passes.obstacle():
        raise CheckError(f"a release is tested as a commit: {obstacle}")
    remaining = [suite for suite in chosen if not passes.has_passed(suite)]
    print(f"{len(remaining)} of {len(chosen)} suites have not passed with the current files", flush=True)
    if remaining:
        run_and_summarise(remaining, passes)
    if missing := [suite.name for suite in chosen if not passes.has_passed(suite)]:
        print(f"\nFAILED, or the checkout changed during the run: {' '.join(missing)}")
        print("Commit the fix, and continue with: tests/run release")
        return 1
    print(f"\nAll {len(chosen)} suites have passed with the current files.")
    return 0


def run_and_summarise(chosen: Sequence[Suite], passes: Passes) -> int:
    began = time.monotonic()
    results = run_suites(chosen, passes)
    return summarise(results, time.monotonic() - began)


def summarise(results: list[SuiteResult], seconds: float) -> int:
    """Prints the times of each suite and the totals, and returns the exit code."""
    totals = Totals()
    print("\nsuite           wall    CPU  cores")
    for result in results:
        times = result.times
        columns = f"{clock_time(times.wall):>6}{clock_time(times.cpu):>7}{times.cpu / max(times.wall, 1):>7.1f}"
        print(f"{result.name:14}{columns}  {'FAILED' if result.totals.failed else 'ok'}")
        totals.add(result.totals)
    print(f"{'in all':14}{clock_time(seconds):>6}  with installing and building; suites overlap\n")
    if failed := [result.name for result in results if result.totals.failed]:
        print(f"FAILED: tests/run {' '.join(failed)}")
    print(totals)
    return 1 if totals.failed else 0


def parse_arguments() -> tuple[list[Suite], argparse.Namespace]:
    tiers = {"default": suites.DEFAULT, "extended": suites.EXTENDED, "release": suites.RELEASE, "weekly": suites.WEEKLY}
    groups = {
        "default": suites.DEFAULT,
        "extended": suites.EXTENDED,
        "other release": suites.OTHERS,
        "weekly": suites.WEEKLY,
        "other": suites.ON_REQUEST,
    }
    listing = "\n\n".join(
        f"{group} suites:\n" + "\n".join(f"  {suite.name:15}{suite.summary}" for suite in members)
        for group, members in groups.items()
    )
    parser = argparse.ArgumentParser(
        prog="tests/run", description=DESCRIPTION, epilog=listing, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="SUITE", help="a suite or a tier")
    parser.add_argument("--install", action="store_true", help="only install what the suites need")
    parser.add_argument("--list", action="store_true", help="only print the names of the suites")
    known = {suite.name: [suite] for members in groups.values() for suite in members} | tiers
    arguments = parser.parse_args()
    names = ["release" if name == "full" else name for name in arguments.names] or ["default"]
    arguments.names = names
    for name in names:
        if name not in known:
            parser.error(f"unknown suite {name!r}; choose from {', '.join(known)}")
    if "release" in names and len(names) > 1:
        parser.error("run `release` on its own: it would skip the other suites if they have passed")
    return list(dict.fromkeys(suite for name in names for suite in known[name])), arguments
