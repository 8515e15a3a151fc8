"""Builds the workspace's test programs, lists their tests, and runs a selection of them once."""

import json
import re
import subprocess
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from .commands import ENVIRONMENT, ROOT, CheckError, output, output_lines
from .report import LOGS, report
from .timing import Stopwatch, wait

END_TO_END = "muster-tests"
# A program that takes longer than this hangs.
TIMEOUT_SECONDS = 20 * 60
DOC_EXAMPLE = re.compile(r"^\s*//[/!] *```|doc = include_str!", re.MULTILINE)
RESULT = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored", re.MULTILINE)


@dataclass(frozen=True)
class Program:
    """A test executable."""

    # `conformance` for tests/tests/conformance; `muster-raft/lib` or `muster-raft/kill` in other packages
    name: str
    executable: Path
    directory: Path
    tests: tuple[str, ...]

    def matching(self, patterns: Sequence[str]) -> list[str]:
        """Returns the tests whose `PROGRAM::TEST` matches one of the shell patterns."""
        return [test for test in self.tests if any(fnmatchcase(f"{self.name}::{test}", p) for p in patterns)]


@dataclass
class Totals:
    """Counts of tests and checks."""

    passed: int = 0
    failed: int = 0
    skipped: int = 0

    def add(self, other: Totals) -> None:
        self.passed += other.passed
        self.failed += other.failed
        self.skipped += other.skipped

    def __str__(self) -> str:
        return f"{self.passed} passed, {self.failed} failed" + (f", {self.skipped} skipped" if self.skipped else "")


def packages() -> list[dict[str, Any]]:
    """Returns Cargo's description of each package of the workspace."""
    return list(json.loads(output("cargo", "metadata", "--no-deps", "--format-version=1"))["packages"])


def program_name(package: str, target: Mapping[str, Any]) -> str:
    name: str = target["name"] if target["kind"] == ["test"] else "lib"
    return name if package == END_TO_END and name != "lib" else f"{package}/{name}"


def is_end_to_end(name: str) -> bool:
    """Returns whether this program is in tests/tests, and so tests the binary."""
    return "/" not in name


def integration_test_names() -> list[str]:
    """Returns the programs in the packages' `tests` directories."""
    targets = ((package["name"], target) for package in packages() for target in package["targets"])
    return [program_name(package, target) for package, target in targets if target["kind"] == ["test"]]


def build_node() -> None:
    output("cargo", "build", "--locked")


def build_named(names: Sequence[str]) -> list[Program]:
    """Builds these integration tests."""
    targets: dict[str, list[str]] = {}
    for name in names:
        package, _, target = name.rpartition("/")
        targets.setdefault(package or END_TO_END, []).append(f"--test={target}")
    built = (program for package, tests in targets.items() for program in build_tests(f"--package={package}", *tests))
    return sorted(built, key=lambda program: program.name)


def build_crate_tests(on_built: Callable[[Program], None]) -> None:
    """Builds all programs but the end-to-end tests, and those of the benchmarks, which the suite `bench` runs."""
    for selection in (
        ("--workspace", f"--exclude={END_TO_END}", "--exclude=muster-bench", "--tests"),
        (f"--package={END_TO_END}", "--lib"),
    ):
        for program in build_tests(*selection):
            on_built(program)


def build_tests(*selection: str) -> Iterator[Program]:
    """Yields each program as soon as it is built."""
    names = {package["id"]: package["name"] for package in packages()}
    messages = output_lines("cargo", "test", "--locked", "--no-run", "--message-format=json-render-diagnostics", *selection)
    for message in map(json.loads, messages):
        if message.get("executable") and message["profile"]["test"]:
            name = program_name(names[message["package_id"]], message["target"])
            executable = Path(message["executable"])
            directory = Path(message["manifest_path"]).parent
            yield Program(name, executable, directory, list_tests(executable, directory))


def list_tests(executable: Path, directory: Path) -> tuple[str, ...]:
    lines = output(executable, "--list", "--format=terse", cwd=directory).splitlines()
    return tuple(line.removesuffix(": test") for line in lines if line.endswith(": test"))


def run_tests(
    program: Program,
    tests: Sequence[str],
    threads: int,
    label: str,
    env: Mapping[str, str],
    timeout_seconds: int = TIMEOUT_SECONDS,
) -> Totals:
    """Runs each of `tests` once, and prints one line; after a failure, also the output of the failed tests."""
    command = [str(program.executable), f"--test-threads={threads}", "--exact", *tests]
    # Cargo sets this for tests. Cargo itself must not get it, or it compiles ring and all that depends on it again.
    environment = {**env, "CARGO_MANIFEST_DIR": str(program.directory)}
    return run_logged(command, program.directory, environment, label, len(tests), timeout_seconds)


def run_doc_tests() -> Totals:
    """Runs rustdoc only on the packages that have a code block in a doc comment: it takes seconds for each."""

    def has_examples(target: dict[str, Any]) -> bool:
        sources = Path(target["src_path"]).parent.rglob("*.rs")
        return bool(target["doctest"]) and any(DOC_EXAMPLE.search(path.read_text()) for path in sources)

    selection = [f"--package={package['name']}" for package in packages() if any(map(has_examples, package["targets"]))]
    return run_logged(["cargo", "test", "--locked", "--doc", *selection], ROOT, {}, "doc-tests", expected=None)


def run_logged(
    command: Sequence[str],
    directory: Path,
    env: Mapping[str, str],
    label: str,
    expected: int | None,
    timeout_seconds: int = TIMEOUT_SECONDS,
) -> Totals:
    """Runs a command that prints libtest's summary. A crash, or a test without a result, counts as a failure."""
    LOGS.mkdir(parents=True, exist_ok=True)
    log = LOGS / f"{re.sub('[^a-zA-Z0-9_-]+', '.', label)}.log"
    stopwatch = Stopwatch()
    with log.open("w") as file:
        process = subprocess.Popen(
            command, cwd=directory, env={**ENVIRONMENT, **env}, stdin=subprocess.DEVNULL, stdout=file, stderr=subprocess.STDOUT
        )
        status = wait(process, timeout_seconds)
        if stopwatch.read().wall >= timeout_seconds:
            file.write(f"\nkilled after {timeout_seconds} s\n")
    text = log.read_text(errors="replace")
    results = RESULT.findall(text)
    totals = Totals()
    # Failed tests may quote the summaries of programs that they ran; a program's own comes last.
    for counts in results if expected is None else results[-1:]:
        totals.add(Totals(*map(int, counts)))
    is_complete = expected in (None, totals.passed + totals.failed + totals.skipped)
    if status != 0 or not is_complete:
        totals.failed = max(totals.failed, 1)
    details = ""
    if totals.failed:
        lines = [line for line in text.splitlines() if not line.endswith(" ... ok")]
        details = "\n".join([*lines, f"exit status {status}; full output in {log}", ""])
    report(label, stopwatch.read(), bool(totals.failed), str(totals), details)
    return totals


def require_matches(programs: Sequence[Program], not_built: Collection[str], patterns: Sequence[str]) -> None:
    """Raises `CheckError` for a pattern that names no test, so that a renamed test cannot change its suite unnoticed."""
    for pattern in patterns:
        if pattern.partition("::")[0] not in not_built and not any(program.matching([pattern]) for program in programs):
            raise CheckError(f"tests/runner/suites.py: no test matches {pattern}")
