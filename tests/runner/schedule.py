"""Builds what the chosen suites need, and runs as many of them at once as the cores allow."""

import os
import sys
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from queue import Queue

from . import plugin_cache, programs, suites
from .commands import CheckError, run
from .machine import Machine, available_cores
from .passes import Passes
from .programs import Program, Totals
from .report import report
from .suites import Load, Step, Suite
from .timing import Stopwatch, Times, clock_time


@dataclass(frozen=True)
class SuiteResult:
    """The outcome of a suite, and how long it ran, without its waits for cores."""

    name: str
    totals: Totals
    times: Times


def install_tools(chosen: Sequence[Suite]) -> None:
    run("tests/install", *dict.fromkeys(tool for suite in chosen for tool in suite.tools))


def prepare(chosen: Sequence[Suite]) -> list[Program]:
    """Installs the tools, and builds the node and the programs that the suites name."""
    with ThreadPoolExecutor(1) as installer:
        installed = installer.submit(timed, "install", lambda: install_tools(chosen))
        if any(not suite.is_background for suite in chosen):
            timed("build the node", programs.build_node)
            timed("compile the bundled plugins", plugin_cache.fill)
            timed("compile the script interpreter", plugin_cache.fill_for_commands)
        installed.result()
    names = programs.integration_test_names()
    needed = [name for name in names if any(suites.needs_program(suite, name) for suite in chosen)]
    built = timed("build the end-to-end tests", lambda: programs.build_named(needed)) if needed else []
    programs.require_matches(built, set(names) - set(needed), suites.all_patterns())
    for step in (step for suite in chosen for step in suite.build):
        timed(step.__name__, step)
    return built


def run_suites(chosen: Sequence[Suite], passes: Passes) -> list[SuiteResult]:
    """Raises `CheckError` if an installation or the build of the node or the end-to-end tests fails."""
    began = time.monotonic()
    named = prepare(chosen)
    machine = Machine(available_cores())
    crate_tests: Queue[Program | None] = Queue()

    def build_crate_tests() -> None:
        try:
            programs.build_crate_tests(crate_tests.put)
        finally:
            crate_tests.put(None)

    def run_suite(suite_run: SuiteRun, crate_build: Future[Totals] | None) -> SuiteResult:
        result = suite_run.run(iter(crate_tests.get, None) if crate_build else named, began)
        if crate_build:
            result.totals.add(crate_build.result())
        passes.record(suite_run.suite, has_passed=not result.totals.failed)
        return result

    # Cargo builds one thing at a time, so one thread builds the crates' tests and then runs the linters.
    with ThreadPoolExecutor(1, initializer=lower_priority) as background, ThreadPoolExecutor(len(chosen)) as foreground:
        builds = {suite: background.submit(run_step, build_crate_tests) for suite in chosen if suite.runs_crate_tests}
        results = [
            (background if suite.is_background else foreground).submit(run_suite, SuiteRun(suite, machine), builds.get(suite))
            for suite in chosen
        ]
        return [result.result() for result in results]


class SuiteRun:
    """One run of a suite. Creating it queues the suite's reservation, so that suites start in the order of their list."""

    def __init__(self, suite: Suite, machine: Machine) -> None:
        self.suite = suite
        self._machine = machine
        self._scale = machine.scale if suite.scales else 1
        self._reservation = None if suite.cores is None else machine.request(suite.cores * self._scale)
        self._totals = Totals()
        self._waited_seconds = 0.0
        self._program_cpu_seconds = 0.0

    def run(self, built: Iterable[Program], began: float) -> SuiteResult:
        stopwatch = Stopwatch()
        try:
            self._wait_for_cores(0)
            print(f"==> [{clock_time(time.monotonic() - began)}] {self.suite.name}\n", end="", flush=True)
            self._run_steps(self.suite.before)
            built = self._run_programs(built, Load.LIGHT)
            for load in (Load.HEAVY, Load.EXCLUSIVE):
                if any(suites.select(self.suite, program, load) for program in built):
                    self._wait_for_cores(suites.OWN_CORES)
                    self._run_programs(built, load)
            self._run_steps(self.suite.steps)
        finally:
            if self._reservation:
                self._machine.release(self._reservation)
        own = stopwatch.read()
        times = Times(own.wall - self._waited_seconds, own.cpu + self._program_cpu_seconds)
        return SuiteResult(self.suite.name, self._totals, times)

    def _wait_for_cores(self, at_least: float) -> None:
        if self._reservation:
            stopwatch = Stopwatch()
            self._machine.enlarge(self._reservation, at_least)
            self._reservation.granted.wait()
            self._waited_seconds += stopwatch.read().wall

    def _run_steps(self, steps: Sequence[Step]) -> None:
        for step in steps:
            self._totals.add(run_step(step))

    def _run_programs(self, built: Iterable[Program], load: Load) -> list[Program]:
        """Starts each program as soon as `built` yields it. Returns the programs."""
        with ThreadPoolExecutor(suites.CRATE_PROGRAMS if self.suite.runs_crate_tests else 1) as pool:
            runs = {program: pool.submit(self._run_program, program, load) for program in built}
        for ran in runs.values():
            totals, times = ran.result()
            self._totals.add(totals)
            self._program_cpu_seconds += times.cpu
        return list(runs)

    def _run_program(self, program: Program, load: Load) -> tuple[Totals, Times]:
        suite = self.suite
        stopwatch = Stopwatch()
        totals = Totals()
        if tests := suites.select(suite, program, load):
            label = f"{suite.name} {program.name}" + ("" if load is Load.LIGHT else f" ({load.name.lower()})")
            threads = suites.threads(suite, program, load, self._scale)
            totals = programs.run_tests(program, tests, threads, label, dict(suite.environment), suite.timeout_seconds)
        return totals, stopwatch.read()


def lower_priority() -> None:
    # On Linux a priority belongs to one thread, and the processes that it starts inherit it.
    if sys.platform == "linux":
        os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), 19)


def timed[T](label: str, work: Callable[[], T]) -> T:
    stopwatch = Stopwatch()
    result = work()
    report(label, stopwatch.read())
    return result


def run_step(step: Step) -> Totals:
    """Runs a step. One that returns totals has reported them itself."""
    stopwatch = Stopwatch()
    try:
        totals = step()
    except CheckError as error:
        report(step.__name__, stopwatch.read(), has_failed=True, summary=str(error))
        return Totals(failed=1)
    if totals is None:
        report(step.__name__, stopwatch.read())
    return totals or Totals(passed=1)
