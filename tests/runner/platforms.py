"""Steps for the platforms and ways of installing that CI has no time for. All use the dev profile."""

import shlex
import shutil
import tempfile
from pathlib import Path

from . import plugin_cache
from .commands import ENVIRONMENT, MUSTER, ROOT, TARGET, run

WORK = TARGET / "platforms"
ARM64_TARGET = "aarch64-unknown-linux-musl"
# cargo-zigbuild finds Zig through the Python of its virtual environment.
WITH_ZIG = {"PATH": f"{TARGET / 'tools' / 'zigbuild' / 'bin'}:{ENVIRONMENT['PATH']}"}
# QEMU keeps a record of every page that a program reserves, and the plugin pool reserves 4 TiB unless it is limited.
EMULATED_ADDRESS_SPACE_KIB = 32 << 20


def build_for_arm64() -> None:
    run("cargo", "zigbuild", "--locked", "--package=muster", f"--target={ARM64_TARGET}", env=WITH_ZIG)


def install_with_cargo() -> None:
    """Installs the last commit, as the manual does."""
    source = ["--locked", f"--git={ROOT.as_uri()}", "muster"]
    run("cargo", "install", *source, "--debug", "--force", f"--root={WORK / 'cargo'}", f"--target-dir={WORK / 'target'}")


def check_for_macos() -> None:
    """Only checks the types, because linking needs Apple's frameworks."""
    run("cargo-zigbuild", "check", "--locked", "--package=muster", "--target=aarch64-apple-darwin", env=WITH_ZIG)


def tour_after_cargo_install() -> None:
    run("tests/deploy/tour", WORK / "cargo" / "bin" / "muster")


def tour_on_arm64() -> None:
    """Packages both architectures, and runs the binary of the arm64 package under QEMU."""
    directory = WORK / "arm64"
    shutil.rmtree(directory, ignore_errors=True)
    binaries = [f"--binary={MUSTER}", f"--binary={TARGET / ARM64_TARGET / 'debug' / 'muster'}"]
    run("examples/deploy/build", *binaries, "--no-compression", f"--out={directory}")
    (package,) = directory.glob("*_arm64.deb")
    run("dpkg-deb", "--extract", package, directory / "root")
    emulated = directory / "muster"
    binary = shlex.quote(str(directory / "root/usr/bin/muster"))
    emulated.write_text(f'#!/bin/sh\nulimit -v {EMULATED_ADDRESS_SPACE_KIB}\nexec qemu-aarch64 {binary} "$@"\n')
    emulated.chmod(0o755)
    # Three emulated members that compile the README's lookup at once would outlast the time limit of a switch.
    with tempfile.TemporaryDirectory() as project:
        run(MUSTER, "plugin", "new", "inventory", "--kind=member-lookup", cwd=Path(project))
        run(MUSTER, "plugin", "build", "inventory", cwd=Path(project))
        plugin_cache.fill(emulated, [Path(project, "inventory/dist/inventory.wasm")])
    run("tests/deploy/tour", emulated)
