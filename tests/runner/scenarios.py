"""Steps that need more than running a test program."""

import functools
import shutil

from . import programs
from .commands import MUSTER, ROOT, TARGET, run
from .programs import Program, Totals

# The rolling-upgrade drill starts from this commit.
LAST_RELEASE = "d1fc8dab"
LAST_RELEASE_BINARY = TARGET / "releases" / LAST_RELEASE / "muster"


def clear_sdk_results() -> None:
    shutil.rmtree(TARGET / "clients" / "results", ignore_errors=True)


def compatibility_matrix() -> None:
    run("tests/matrix", "--check")


def example_probes() -> None:
    run("examples/probes/build", env={"CARGO_TARGET_DIR": str(TARGET)})


@functools.cache
def tour_program() -> Program:
    return programs.build_end_to_end(["readme"])[0]


def build_tour() -> None:
    """Builds it before the suites start. Later, Cargo would wait for clippy, which holds its lock for minutes."""
    tour_program()


def deployment() -> None:
    run("tests/deploy/run", env={"README_TEST": str(tour_program().executable)})


def drill_table() -> None:
    run("tests/drills")


def simulation_seeds() -> Totals:
    command = ["cargo", "test", "--locked", "--package=muster-core", "--test=cluster"]
    return programs.run_logged(command, ROOT, {"SEEDS": "200"}, "seeds", expected=None)


def accident_seeds() -> Totals:
    command = ["cargo", "test", "--locked", "--package=muster-tests", "--test=production", "accidents"]
    return programs.run_logged(command, ROOT, {"SEEDS": "healthy,0,1,2,3,4,5,6,20"}, "accidents", expected=None)


def build_benchmarks() -> None:
    run("cargo", "build", "--quiet", "--locked", "--workspace", "--bin", "muster-bench")


def build_benchmark_tests() -> None:
    benchmark_programs()


@functools.cache
def benchmark_programs() -> list[Program]:
    return programs.build_tests("--package=muster-bench")


def benchmark_tests() -> Totals:
    totals = Totals()
    for program in benchmark_programs():
        totals.add(programs.run_tests(program, program.tests, 2, f"bench {program.name}"))
    return totals


def short_benchmarks() -> None:
    run(MUSTER.with_name("muster-bench"), "--quick", "--muster", MUSTER)


def build_last_release() -> None:
    """Builds the last release once, from its own sources."""
    if LAST_RELEASE_BINARY.exists():
        return
    source = LAST_RELEASE_BINARY.parent
    source.mkdir(parents=True, exist_ok=True)
    run("git", "archive", f"--output={source}.tar", LAST_RELEASE)
    run("tar", "-xf", f"{source}.tar", cwd=source)
    run("cargo", "build", "--locked", cwd=source, env={"CARGO_TARGET_DIR": str(source / "target")})
    shutil.move(source / "target" / "debug" / "muster", LAST_RELEASE_BINARY)


def rolling_upgrade() -> Totals:
    """Runs the end-to-end tests that are ignored because they need the last release."""
    selection = ["--package=muster-tests", "--test=clients", "--test=conformance", "--test=cluster"]
    command = ["cargo", "test", "--locked", "--no-fail-fast", *selection, "--", "--ignored", "--test-threads=1"]
    return programs.run_logged(command, ROOT, {"MUSTER_RELEASE_BIN": str(LAST_RELEASE_BINARY)}, "upgrade", expected=None)
