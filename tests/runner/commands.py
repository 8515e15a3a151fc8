"""Paths of the checkout, and running commands in it."""

import os
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

from .timing import wait

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
MUSTER = TARGET / "debug" / "muster"
ENVIRONMENT = {
    "PROPTEST_RNG_SEED": "1",
    # rustc is faster when its allocator uses huge pages.
    **({"MALLOC_CONF": "thp:always,metadata_thp:always"} if sys.platform == "linux" else {}),
    **os.environ,
    "PATH": f"{TARGET / 'tools' / 'bin'}:{os.environ['PATH']}:/usr/sbin",
}


class CheckError(Exception):
    """A command or check failed; the message says which and why."""


def run(*command: str | Path, env: Mapping[str, str] | None = None, cwd: Path = ROOT) -> None:
    """Runs a command with its output passed through. Raises `CheckError` unless it succeeds."""
    status = wait(subprocess.Popen(command, cwd=cwd, env={**ENVIRONMENT, **(env or {})}))
    if status != 0:
        raise CheckError(f"`{' '.join(map(str, command))}` exited with {status}")


def output(*command: str | Path, cwd: Path = ROOT) -> str:
    """Returns the standard output of a command. Raises `CheckError` unless it succeeds."""
    return "".join(output_lines(*command, cwd=cwd))


def output_lines(*command: str | Path, cwd: Path = ROOT) -> Iterator[str]:
    """Like `output`, but yields each line as soon as it is printed."""
    with subprocess.Popen(command, cwd=cwd, env=ENVIRONMENT, stdout=subprocess.PIPE, text=True) as process:
        yield from process.stdout or ()
        status = wait(process)
    if status != 0:
        raise CheckError(f"`{' '.join(map(str, command))}` exited with {status}")


def source_files() -> list[str]:
    """Returns the files of the checkout that git tracks or would add."""
    names = output("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
    return [name for name in names if (ROOT / name).is_file()]
