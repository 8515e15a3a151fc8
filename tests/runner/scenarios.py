"""Steps that need more than running a test program."""

import functools
import shutil

from . import programs
from .commands import MUSTER, ROOT, TARGET, run
from .programs import Program, Totals

# At the lowest priority, the seeds may get little CPU until all other suites have ended.
SEEDS_TIMEOUT_SECONDS = 4 * 60 * 60


def clear_sdk_results() -> None:
    shutil.rmtree(TARGET / "clients" / "results", ignore_errors=True)


def compatibility_matrix() -> None:
    run("tests/matrix", "--check")


def example_probes() -> None:
    run("examples/probes/build", env={"CARGO_TARGET_DIR": str(TARGET)})


@functools.cache
def tour_program() -> Program:
    return programs.build_named(["readme"])[0]


def build_tour() -> None:
    """Builds it before the suites start. Later, Cargo would wait for clippy, which holds its lock for minutes."""
    tour_program()


def deployment() -> None:
    run("tests/deploy/run", env={"README_TEST": str(tour_program().executable)})


def quick_oracles() -> None:
    run("tests/oracles/compare", env={"PYTHONDONTWRITEBYTECODE": "1"})


def all_oracles() -> None:
    run("tests/oracles/compare", "--full", env={"PYTHONDONTWRITEBYTECODE": "1"})


def drill_table() -> None:
    run("tests/drills")


def simulation_seeds() -> Totals:
    command = ["cargo", "test", "--locked", "--package=muster-core", "--test=cluster"]
    return programs.run_logged(command, ROOT, {"SEEDS": "300"}, "seeds", expected=None, timeout_seconds=SEEDS_TIMEOUT_SECONDS)


def build_benchmarks() -> None:
    run("cargo", "build", "--quiet", "--locked", "--workspace", "--bin", "muster-bench")


def build_benchmark_tests() -> None:
    benchmark_programs()


@functools.cache
def benchmark_programs() -> list[Program]:
    return list(programs.build_tests("--package=muster-bench"))


def benchmark_tests() -> Totals:
    totals = Totals()
    for program in benchmark_programs():
        totals.add(programs.run_tests(program, program.tests, 2, f"bench {program.name}", {}))
    return totals


def short_benchmarks() -> None:
    run(MUSTER.with_name("muster-bench"), "--quick", "--muster", MUSTER)
