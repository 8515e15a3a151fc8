"""Static checks. Each function raises `CheckError` when it finds a problem."""

import platform
import re
import sys
from pathlib import Path

from .commands import ROOT, TARGET, CheckError, output, run, source_files
from .programs import packages

LINT = ROOT / "tests" / "lint"
# Each plugin is a component of its own, so two of them may use different versions of a crate.
PLUGIN_EXCEPTIONS = (
    "--allow=duplicate",
    "--allow=unmatched-skip",
    "--allow=unmatched-skip-root",
    "--allow=unnecessary-skip",
    "--allow=license-not-encountered",
)


def rustfmt() -> None:
    run("cargo", "fmt", "--all", "--check")


def clippy() -> None:
    run("cargo", "clippy", "--quiet", "--workspace", "--all-targets", "--locked", "--", "-D", "warnings")
    # Its native build is empty.
    run("cargo", "clippy", "--quiet", "-p", "muster-script-check", "--target", "wasm32-wasip2", "--", "-D", "warnings")


def rustdoc(selection: str = "--workspace") -> None:
    run("cargo", "doc", "--quiet", selection, "--no-deps", "--lib", "--locked", env={"RUSTDOCFLAGS": "-D warnings"})


def sdk_rustdoc() -> None:
    """Checks the one crate whose documentation users read."""
    rustdoc("--package=muster-sdk")


def core_without_io() -> None:
    """Checks that host/core compiles for a target without files, sockets and clocks."""
    run("cargo", "check", "--quiet", "--locked", "--package", "muster-core", "--target", "wasm32-unknown-unknown")


def sanitized_memops() -> None:
    """Runs the tests of host/memops under AddressSanitizer. On other processors the crate is empty."""
    if platform.machine() != "x86_64":
        return
    # Sanitizers are unstable. The variable unlocks them in the pinned compiler, which ships their runtime.
    environment = {"RUSTC_BOOTSTRAP": "1", "RUSTFLAGS": "-Zsanitizer=address", "ASAN_OPTIONS": "detect_leaks=0"}
    build = ("--target=x86_64-unknown-linux-gnu", f"--target-dir={TARGET / 'sanitized'}")
    run("cargo", "test", "--quiet", "--locked", "--package=muster-memops", *build, env=environment)


def frozen_interfaces() -> None:
    """Checks that released WIT folders are unchanged (wit/README.md)."""
    run("sha256sum", "--check", "--strict", "--quiet", "wit/frozen.sha256")
    listed = {line.split()[1] for line in (ROOT / "wit/frozen.sha256").read_text().splitlines()}
    unlisted = [name for name in source_files() if name.startswith("wit/since_") and name not in listed]
    if unlisted:
        raise CheckError(f"not in wit/frozen.sha256: {', '.join(unlisted)}")


def unified_features() -> None:
    """Checks that building one package enables the same third-party features as building the workspace."""

    def features(*selection: str) -> set[str]:
        lines = output("cargo", "tree", "--locked", "--prefix=none", "--format={p} [{f}]", *selection).splitlines()
        return {line.removesuffix(" (*)") for line in lines if line and not line.startswith("muster")}

    workspace = features("--workspace")
    selections = [["--package", package["name"]] for package in packages()] + [["--edges=no-dev"]]
    rebuilt = {line.split()[0] for selection in selections for line in features(*selection) - workspace}
    if rebuilt:
        wanted = "\n".join(sorted(line for line in workspace if line.split()[0] in rebuilt))
        raise CheckError(f"enable these in host/features/Cargo.toml, and make it a dev-dependency of new crates:\n{wanted}")


def module_cycles() -> None:
    run("tests/modules")


def statements() -> None:
    print(output("tests/statements", "--check").splitlines()[-1], flush=True)


def runner_tests() -> None:
    run(sys.executable, "-B", "-m", "unittest", "--quiet", "--buffer", "runner.test_runner", cwd=ROOT / "tests")


def cargo_deny(*checks: str) -> None:
    """Checks the crates of the node, and those of the bundled plugins, which a nested build compiles."""
    plugins = [path.parent.name for path in sorted(ROOT.glob("plugins/*/plugin.toml"))]
    others = {package["name"] for package in packages()} - {f"muster-{plugin}" for plugin in plugins}
    node = ["--manifest-path=host/cli/Cargo.toml", "--target=x86_64-unknown-linux-gnu"]
    only_in_plugins = "--allow=license-exception-not-encountered"
    run("cargo-deny", "--locked", *node, "check", "--config", LINT / "deny.toml", only_in_plugins, *checks)
    bundled = ["--workspace", "--target=wasm32-wasip2", *(f"--exclude={name}" for name in sorted(others - {"muster-sdk"}))]
    run("cargo-deny", "--locked", *bundled, "check", "--config", LINT / "deny.toml", *PLUGIN_EXCEPTIONS, *checks)


def dependencies() -> None:
    cargo_deny("licenses", "bans", "sources")


def crate_advisories() -> None:
    cargo_deny("advisories")


def new_files(suffixes: tuple[str, ...], interpreter: str | None = None) -> list[str]:
    """Returns the files of a language, by suffix or `#!` line, except those in tests/lint/exempt.txt."""

    def is_script(name: str) -> bool:
        with (ROOT / name).open("rb") as file:
            return bool(re.match(rf"#!.*\b({interpreter})\b", file.readline(100).decode(errors="replace")))

    exempt = (LINT / "exempt.txt").read_text().splitlines()
    names = (name for name in source_files() if name not in exempt)
    return [name for name in names if name.endswith(suffixes) or (interpreter and is_script(name))]


def is_test(name: str) -> bool:
    """Returns whether a file is a test, which is linted but needs no type annotations."""
    return bool(re.search(r"^test_|[._](test|spec)\.", Path(name).name))


def python() -> None:
    files = new_files((".py",), "python3?")
    run("ruff", "check", "--config", LINT / "ruff.toml", *files)
    run("ruff", "format", "--check", "--config", LINT / "ruff.toml", *files)
    sources = [name for name in files if not is_test(name)]
    # Scripts in different directories have the same name, which mypy rejects within one run.
    for directory in sorted({Path(name).parts[0] for name in sources}):
        group = [name for name in sources if Path(name).parts[0] == directory]
        run("mypy", "--strict", "--scripts-are-modules", "--cache-dir=/dev/null", *group)


def shell() -> None:
    run("shellcheck", *new_files((".sh",), "sh|bash"))


def go() -> None:
    """Checks the format of all Go files, and vets the oracles' client. The plugins in Go need generated bindings to compile."""
    if unformatted := output("gofmt", "-l", *new_files((".go",))):
        raise CheckError(f"run `gofmt -w` on these files:\n{unformatted}")
    run("go", "vet", ".", cwd=ROOT / "tests/oracles/go", env={"CGO_ENABLED": "0", "GOTOOLCHAIN": "local"})


def typescript() -> None:
    """Lints TypeScript files, and type-checks the sources: by their tsconfig.json, or on their own.

    The console has its own linter and compiler, which the suite `console` runs.
    """
    files = [name for name in new_files((".ts", ".tsx", ".mts")) if not name.startswith("host/console/")]
    if not files:
        print("no TypeScript files", flush=True)
        return
    run("tests/install", "typescript")
    tools = LINT / "node_modules" / ".bin"
    run(tools / "eslint", "--max-warnings=0", "--config", LINT / "eslint.config.mjs", *files)
    projects = [Path(name).parent for name in source_files() if Path(name).name == "tsconfig.json"]
    projects.remove(Path("host/console"))
    for project in projects:
        if (ROOT / project / "package-lock.json").exists():
            run("npm", "ci", "--no-audit", "--no-fund", "--silent", cwd=ROOT / project)
        run(tools / "tsc", "--noEmit", "--strict", "--project", project)
    others = [name for name in files if not is_test(name) and not set(Path(name).parents) & set(projects)]
    if others:
        run(tools / "tsc", "--noEmit", "--strict", "--target", "esnext", "--module", "nodenext", *others)


def alert_rules() -> None:
    run("promtool", "test", "rules", "examples/prometheus/alerts.test.yml")


def workflows() -> None:
    run("actionlint", *sorted(ROOT.glob(".github/workflows/*.yml")))


def links() -> None:
    """Checks links between files, with their anchors. Templates link to files of the projects made from them."""
    pages = [name for name in source_files() if name.endswith(".md") and not name.startswith("sdk/templates/")]
    run("lychee", "--offline", "--include-fragments", "--no-progress", *pages)
