"""Checks and tests of the web console."""

import filecmp
import json
import tempfile
from pathlib import Path

from .commands import MUSTER, ROOT, TARGET, CheckError, run
from .programs import Totals
from .report import LOGS, report
from .timing import Stopwatch

CONSOLE = ROOT / "host" / "console"


def console_sources() -> None:
    """Generates the API types from the OpenAPI document, and runs Biome and tsc."""
    run("npm", "run", "--silent", "check", cwd=CONSOLE)


def npm_advisories() -> None:
    """Checks the packages that end up in the console's assets."""
    run("npm", "audit", "--omit=dev", cwd=CONSOLE)


def files(directory: Path) -> set[Path]:
    return {path.relative_to(directory) for path in directory.rglob("*") if path.is_file()}


def console_assets() -> None:
    """Checks that the committed assets are what the sources build to."""
    committed = CONSOLE / "dist"
    with tempfile.TemporaryDirectory() as directory:
        run("npm", "run", "--silent", "build", "--", "--logLevel=error", f"--outDir={directory}", cwd=CONSOLE)
        built = Path(directory)
        if files(built) != files(committed) or not all(
            filecmp.cmp(built / name, committed / name, False) for name in files(built)
        ):
            raise CheckError("host/console/dist is outdated: run `npm run build` in host/console, and commit the result")


def browser_scenario() -> Totals:
    """Creates, checks and deletes a service. `npm test` would first build a program that only other scenarios need."""
    return playwright("npx", "playwright", "test", "e2e/services.spec.ts", "--no-deps")


def browser_tests() -> Totals:
    return playwright("npm", "test", "--silent", "--")


def playwright(*command: str) -> Totals:
    stopwatch = Stopwatch()
    results = LOGS / "console.json"
    env = {"MUSTER_BIN": str(MUSTER), "CARGO_TARGET_DIR": str(TARGET), "PLAYWRIGHT_JSON_OUTPUT_FILE": str(results)}
    run(*command, "--reporter=list,json", env=env, cwd=CONSOLE)
    counts = json.loads(results.read_text())["stats"]
    totals = Totals(passed=counts["expected"], skipped=counts["skipped"])
    report("browser_tests", stopwatch.read(), summary=str(totals))
    return totals
