"""Command line of the test runner."""

import argparse
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from . import programs, suites
from .background import Background
from .commands import CheckError, run
from .programs import Program, Totals
from .suites import Step, Suite

DESCRIPTION = """\
Installs what the chosen suites need, builds, and runs them. Each test runs once: nothing is retried.

  tests/run             the default suites
  tests/run extended    the extended suites
  tests/run full        the default, extended and slow suites
  tests/run SUITE...    only these"""


def main() -> int:
    chosen, only_install = parse_arguments()
    tools = list(dict.fromkeys(tool for suite in chosen for tool in suite.tools))
    began = time.monotonic()
    totals, results, background = Totals(), [], Background()
    try:
        announce("install", began)
        run("tests/install", "base", *tools)
        if only_install:
            return 0
        built: list[Program] = []
        if any(suite.needs_build for suite in chosen):
            announce("build", began)
            built = programs.build()
            programs.require_matches(built, suites.all_patterns())
        for suite in chosen:
            for step in suite.background:
                background.submit(suite.name, partial(run_step, step))
        with ThreadPoolExecutor() as pool:
            idle = []
            for suite in chosen:
                announce(suite.name, began)
                if suite.is_idle:
                    idle.append((suite.name, pool.submit(run_suite, suite, built, background)))
                else:
                    results.append((suite.name, run_suite(suite, built, background)))
            results += [(name, future.result()) for name, future in idle]
        results += background.results()
    except CheckError as error:
        print(f"FAILED {error}", flush=True)
        totals.failed += 1
    finally:
        background.cancel()
    for _, result in results:
        totals.add(result)
    failed = dict.fromkeys(name for name, result in results if result.failed)
    announce(f"FAILED: tests/run {' '.join(failed)}" if failed else "finished", began)
    print(totals)
    return 1 if totals.failed else 0


def parse_arguments() -> tuple[list[Suite], bool]:
    tiers = {"default": suites.DEFAULT, "extended": suites.EXTENDED, "slow": suites.SLOW, "other": suites.ON_REQUEST}
    listing = "\n\n".join(
        f"{tier} suites:\n" + "\n".join(f"  {suite.name:12}{suite.summary}" for suite in members)
        for tier, members in tiers.items()
    )
    parser = argparse.ArgumentParser(
        prog="tests/run", description=DESCRIPTION, epilog=listing, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="SUITE", help="a suite, a tier, or `full`")
    parser.add_argument("--install", action="store_true", help="only install what the suites need")
    known = {suite.name: [suite] for members in tiers.values() for suite in members}
    known |= {**tiers, "full": suites.DEFAULT + suites.EXTENDED + suites.SLOW}
    arguments = parser.parse_args()
    names = arguments.names or ["default"]
    for name in names:
        if name not in known:
            parser.error(f"unknown suite {name!r}; choose from {', '.join(known)}")
    return list(dict.fromkeys(suite for name in names for suite in known[name])), arguments.install


def announce(title: str, began: float) -> None:
    minutes, seconds = divmod(int(time.monotonic() - began), 60)
    print(f"\n==> [{minutes:2}:{seconds:02}] {title}", flush=True)


def run_suite(suite: Suite, built: Sequence[Program], background: Background) -> Totals:
    totals = Totals()
    for step in suite.before:
        totals.add(run_step(step))
    for program in built:
        tests = suites.select(suite, program)
        if tests and program.name in suites.AFTER_BACKGROUND:
            background.wait()
        heavy = set(program.matching(suites.CPU_HEAVY))
        label = f"{suite.name} {program.name}"
        if light := [test for test in tests if test not in heavy]:
            totals.add(programs.run_tests(program, light, suites.THREADS.get(program.name, suites.DEFAULT_THREADS), label))
        if rest := [test for test in tests if test in heavy]:
            totals.add(programs.run_tests(program, rest, suites.HEAVY_THREADS, f"{label} (heavy)"))
    for step in suite.after:
        totals.add(run_step(step))
    return totals


def run_step(step: Step) -> Totals:
    began = time.monotonic()
    try:
        totals = step()
    except CheckError as error:
        print(f"FAILED {step.__name__}: {error}", flush=True)
        return Totals(failed=1)
    if totals is None:
        print(f"ok     {step.__name__} ({time.monotonic() - began:.0f} s)", flush=True)
    return totals or Totals(passed=1)
