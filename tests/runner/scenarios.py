"""Steps that need more than running a test program."""

import shutil

from .commands import MUSTER, ROOT, TARGET, run

# The rolling-upgrade drill starts from this commit.
LAST_RELEASE = "2651325"


def clear_sdk_results() -> None:
    shutil.rmtree(TARGET / "clients" / "results", ignore_errors=True)


def compatibility_matrix() -> None:
    run("tests/matrix", "--check")


def example_probes() -> None:
    run("examples/probes/build", env={"CARGO_TARGET_DIR": str(TARGET)})


def deployment() -> None:
    run("tests/deploy/run")


def drill_table() -> None:
    run("tests/drills")


def short_benchmarks() -> None:
    run("cargo", "build", "--quiet", "--locked", "--workspace", "--bin", "muster-bench")
    run(MUSTER.with_name("muster-bench"), "--quick", "--muster", MUSTER)


def rolling_upgrade() -> None:
    """Builds the last release once, with its own unoptimised profile, and upgrades a cluster of it under load."""
    source = TARGET / "releases" / LAST_RELEASE
    if not (source / "muster").exists():
        source.mkdir(parents=True, exist_ok=True)
        run("git", "archive", f"--output={source}.tar", LAST_RELEASE)
        run("tar", "-xf", f"{source}.tar", cwd=source)
        build = {"CARGO_TARGET_DIR": str(source / "target")}
        run("cargo", "build", "--locked", "--profile", "quick", cwd=source, env=build)
        shutil.copy(source / "target" / "quick" / "muster", source / "muster")
    programs = ["--test", "clients", "--test", "conformance", "--test", "cluster"]
    test = ["cargo", "test", "--locked", "--package", "muster-tests", *programs, "--"]
    names = ["drills::upgrade::", "overridden_plugins::", "facts::"]
    run(*test, "--ignored", *names, env={"MUSTER_RELEASE_BIN": str(source / "muster")}, cwd=ROOT)
