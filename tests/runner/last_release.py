"""Builds the last release, and runs the tests that need it."""

import shutil

from . import programs
from .commands import ROOT, TARGET, run
from .programs import Totals

# The rolling-upgrade drill starts from this commit.
LAST_RELEASE = "b0af70af"
BINARY = TARGET / "releases" / LAST_RELEASE / "muster"
UPGRADE_PROGRAMS = ("clients", "conformance", "cluster", "primary", "production")


def build_last_release() -> None:
    """Builds the last release once, from its own sources."""
    if BINARY.exists():
        return
    source = BINARY.parent
    target = source / "target"
    source.mkdir(parents=True, exist_ok=True)
    run("git", "archive", f"--output={source}.tar", LAST_RELEASE)
    run("tar", "-xf", f"{source}.tar", cwd=source)
    # Its own toolchain may not be installed.
    shutil.copy(ROOT / "rust-toolchain.toml", source)
    run("cargo", "build", "--locked", cwd=source, env={"CARGO_TARGET_DIR": str(target)})
    shutil.move(target / "debug" / "muster", BINARY)
    shutil.rmtree(target)


def rolling_upgrade() -> Totals:
    """Runs the end-to-end tests that are ignored because they need the last release."""
    selection = ["--package=muster-tests", *(f"--test={name}" for name in UPGRADE_PROGRAMS)]
    command = ["cargo", "test", "--locked", "--no-fail-fast", *selection, "--", "--ignored", "--test-threads=1"]
    return programs.run_logged(command, ROOT, {"MUSTER_RELEASE_BIN": str(BINARY)}, "upgrade", expected=None)
