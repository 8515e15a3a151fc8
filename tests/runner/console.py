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
# The files in e2e that take longest. Only `all-console` runs them.
SLOW_SPECS = ("config-approval", "config-beta", "config-random", "incidents", "plugins", "script-check")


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


def quick_browser_tests() -> Totals:
    return browser_tests(omitted=SLOW_SPECS)


def browser_tests(omitted: tuple[str, ...] = ()) -> Totals:
    stopwatch = Stopwatch()
    results = LOGS / "console.json"
    env = {"MUSTER_BIN": str(MUSTER), "CARGO_TARGET_DIR": str(TARGET), "PLAYWRIGHT_JSON_OUTPUT_FILE": str(results)}
    env["CONSOLE_OMIT"] = " ".join(f"{name}.spec.ts" for name in omitted)
    run("npm", "test", "--silent", "--", "--reporter=list,json", env=env, cwd=CONSOLE)
    counts = json.loads(results.read_text())["stats"]
    totals = Totals(passed=counts["expected"], skipped=counts["skipped"])
    report("browser_tests", stopwatch.read(), summary=str(totals))
    return totals
