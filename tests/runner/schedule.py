"""Builds what the chosen suites need, and runs them: the lanes side by side, the suites of a lane in order."""

import os
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import TypeVar

from . import plugin_cache, programs, suites
from .commands import CheckError, run
from .programs import Program, Totals
from .suites import Lane, Load, Step, Suite

T = TypeVar("T")


@dataclass(frozen=True)
class SuiteResult:
    """The outcome of a suite, and how long it ran."""

    name: str
    totals: Totals
    seconds: float


class Machine:
    """Lets the programs of the two busy lanes share the cores, or one program have all."""

    SHARES = 1 + suites.CRATE_PROGRAMS

    def __init__(self) -> None:
        self._shares = threading.Semaphore(self.SHARES)
        # Held while waiting for shares, so that a later program cannot overtake.
        self._queue = threading.Lock()

    @contextmanager
    def occupy(self, shares: int) -> Iterator[None]:
        with ExitStack() as held:
            if shares:
                with self._queue:
                    for _ in range(shares):
                        held.enter_context(self._shares)
            yield


MACHINE = Machine()


def clock_time(seconds: float) -> str:
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


def install_tools(chosen: Sequence[Suite]) -> None:
    run("tests/install", *dict.fromkeys(tool for suite in chosen for tool in suite.tools))


def run_suites(chosen: Sequence[Suite]) -> list[SuiteResult]:
    """Raises `CheckError` if an installation or a build fails."""
    began = time.monotonic()
    end_to_end: list[Program] = []
    with ThreadPoolExecutor(1) as installer:
        installed = installer.submit(timed, "install", lambda: install_tools(chosen))
        if any(suite.needs_node for suite in chosen):
            timed("build the node", programs.build_node)
            timed("compile the bundled plugins", plugin_cache.fill)
        installed.result()
    names = programs.end_to_end_names()
    if needed := [name for name in names if any(suites.needs_program(suite, name) for suite in chosen)]:
        end_to_end = timed("build the end-to-end tests", lambda: programs.build_end_to_end(needed))
    programs.require_matches(end_to_end, set(names) - set(needed), suites.all_patterns())
    for step in (step for suite in chosen for step in suite.build):
        timed(step.__name__, step)

    def build_crate_tests() -> list[Program]:
        is_needed = any(suite.runs_crate_tests for suite in chosen)
        return timed("build the crates' tests", programs.build_crate_tests) if is_needed else []

    def run_lane(lane: Lane, crate_tests: Future[list[Program]]) -> list[SuiteResult]:
        if lane is Lane.BACKGROUND:
            # Cargo builds one thing at a time, and no test must wait for a linter.
            crate_tests.result()
            lower_priority()
        results = []
        for suite in (suite for suite in chosen if suite.lane is lane):
            built = crate_tests.result() if suite.runs_crate_tests else end_to_end
            print(f"==> [{clock_time(time.monotonic() - began)}] {suite.name}", flush=True)
            results.append(run_suite(suite, built))
        return results

    # The end-to-end tests need no crate of the node, so they run while the crates' tests compile.
    with ThreadPoolExecutor(1, initializer=lower_priority) as builder, ThreadPoolExecutor(len(Lane)) as pool:
        crate_tests = builder.submit(build_crate_tests)
        lanes = [pool.submit(run_lane, lane, crate_tests) for lane in Lane]
        return [result for lane in lanes for result in lane.result()]


def lower_priority() -> None:
    # On Linux a priority belongs to one thread, and the processes that it starts inherit it.
    if sys.platform == "linux":
        os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), 19)


def timed(label: str, work: Callable[[], T]) -> T:
    began = time.monotonic()
    result = work()
    print(f"ok     {label} ({time.monotonic() - began:.0f} s)", flush=True)
    return result


def run_suite(suite: Suite, built: Sequence[Program]) -> SuiteResult:
    began, totals = time.monotonic(), Totals()
    shares = int(suite.lane in (Lane.WAITING, Lane.COMPUTING))

    def run_tests(program: Program, load: Load) -> Totals:
        tests = suites.select(suite, program, load)
        if not tests:
            return Totals()
        label = f"{suite.name} {program.name}" + ("" if load is Load.LIGHT else f" ({load.name.lower()})")
        with MACHINE.occupy(shares if load is Load.LIGHT else Machine.SHARES):
            return programs.run_tests(program, tests, suites.threads(suite, program, load), label)

    def run_steps(steps: Sequence[Step]) -> None:
        for step in steps:
            with MACHINE.occupy(shares):
                totals.add(run_step(step))

    run_steps(suite.before)
    built = sorted(built, key=lambda program: program.name != suites.LONGEST_PROGRAM)
    with ThreadPoolExecutor(suites.CRATE_PROGRAMS if suite.runs_crate_tests else 1) as pool:
        for ran in [pool.submit(run_tests, program, load) for load in Load for program in built]:
            totals.add(ran.result())
    run_steps(suite.steps)
    return SuiteResult(suite.name, totals, time.monotonic() - began)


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
