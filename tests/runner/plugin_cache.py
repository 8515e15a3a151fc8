"""Fills the caches of compiled plugins that all test nodes and commands share."""

import json
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Iterable
from pathlib import Path

from .commands import ENVIRONMENT, MUSTER, TARGET, CheckError, run
from .timing import wait

# The same directory as in tests/src/node.rs.
CACHE = TARGET / "tmp" / "muster" / "plugin-cache"
TIMEOUT_SECONDS = 10 * 60

# With second opinions a node compiles all health checks before it is ready, and SCRIPT if the settings use it.
SETTINGS = """\
filter = [{{ plugin = "same-cluster-first" }}, {{ plugin = "canary" }}, {{ plugin = "version-match" }}]
validator = [{{ plugin = "json-schema" }}]
node = {{ address = "127.0.0.1", data-dir = "data" }}
http = {{ bind = "127.0.0.1:0" }}
grpc = {{ enabled = false }}
health = {{ second-opinions = 1, targets = ["loopback"], checks.s = {{ type = "SCRIPT", settings.script = "true" }} }}
plugins = {{ cache-dir = {cache}, directory = "plugins" }}
"""


def fill(binary: Path = MUSTER, components: Iterable[Path] = ()) -> None:
    """Compiles the common bundled plugins and `components` once.

    Otherwise dozens of nodes compile them at once, and their requests time out.
    """
    with tempfile.TemporaryDirectory() as directory:
        plugins = Path(directory, "plugins")
        plugins.mkdir(mode=0o700)
        for component in components:
            shutil.copy(component, plugins)
        Path(directory, "muster.toml").write_text(SETTINGS.format(cache=json.dumps(str(CACHE))))
        command = [str(binary), "serve", "--config", "muster.toml"]
        with subprocess.Popen(
            command, cwd=directory, env=ENVIRONMENT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as node:
            watchdog = threading.Timer(TIMEOUT_SECONDS, node.kill)
            watchdog.start()
            try:
                log = ""
                for line in node.stdout or ():
                    if line.startswith("muster ready "):
                        wait(node, timeout_seconds=0)
                        return
                    log += line
                raise CheckError(f"the node that compiles the bundled plugins did not start:\n{log}")
            finally:
                watchdog.cancel()
                node.kill()


def fill_for_commands() -> None:
    """Compiles the script interpreter for `probe run`, which has the user's cache instead of a node's."""
    arguments = ["probe", "run", "SCRIPT", '--settings={"script":"true"}', "--target=127.0.0.1:1", "--deadline=30s"]
    run(MUSTER, *arguments, env={"XDG_CACHE_HOME": str(CACHE.parent)})
