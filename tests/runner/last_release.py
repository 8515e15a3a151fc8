"""Builds the last release, and runs the tests that need it."""

import shutil
from pathlib import Path

from . import programs
from .commands import ROOT, TARGET, run
from .programs import Totals

# The rolling-upgrade drill starts from this commit.
LAST_RELEASE = "b7e20847"
BINARY = TARGET / "releases" / LAST_RELEASE / "muster"
# Cargo's output for the node, the bundled plugins and their build scripts.
PROFILE_DIRECTORIES = ("debug", "plugins/wasm32-wasip2/plugin", "plugins/plugin")
UPGRADE_PROGRAMS = ("clients", "conformance", "cluster", "primary", "production")


def copy_dependencies(source: Path, destination: Path) -> None:
    """Copies the compiled third-party crates to another target directory.

    Two checkouts cannot share a directory: Cargo would take a crate of one for the other's, if the versions are equal.
    """
    for profile in PROFILE_DIRECTORIES:
        for pattern in (".fingerprint/*", "build/*", "deps/lib*.*", "deps/*.d"):
            for path in (source / profile).glob(pattern):
                if path.name.startswith(("muster", "libmuster")):
                    continue
                copy = destination / path.relative_to(source)
                copy.parent.mkdir(parents=True, exist_ok=True)
                if path.is_dir():
                    shutil.copytree(path, copy, dirs_exist_ok=True)
                else:
                    shutil.copy2(path, copy)


def build_last_release() -> None:
    """Builds the last release once, from its own sources."""
    if BINARY.exists():
        return
    source = BINARY.parent
    target = source / "target"
    source.mkdir(parents=True, exist_ok=True)
    run("git", "archive", f"--output={source}.tar", LAST_RELEASE)
    run("tar", "-xf", f"{source}.tar", cwd=source)
    copy_dependencies(TARGET, target)
    run("cargo", "build", "--locked", cwd=source, env={"CARGO_TARGET_DIR": str(target)})
    shutil.move(target / "debug" / "muster", BINARY)
    shutil.rmtree(target)


def rolling_upgrade() -> Totals:
    """Runs the end-to-end tests that are ignored because they need the last release."""
    selection = ["--package=muster-tests", *(f"--test={name}" for name in UPGRADE_PROGRAMS)]
    command = ["cargo", "test", "--locked", "--no-fail-fast", *selection, "--", "--ignored", "--test-threads=1"]
    return programs.run_logged(command, ROOT, {"MUSTER_RELEASE_BIN": str(BINARY)}, "upgrade", expected=None)
