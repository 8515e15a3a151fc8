"""Commands, waiting, and the artefacts that all tests share."""

import functools
import os
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Mapping
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DEPLOY = ROOT / "examples" / "deploy"
SCRATCH = Path(os.environ["SCRATCH"])
PACKAGES = Path(os.environ["PACKAGES"])
PLUGIN_CACHE = Path(os.environ["PLUGIN_CACHE"])
TIMEOUT = 180
ENVIRONMENT = {"PATH": os.environ["PATH"], "HOME": str(SCRATCH), "TMPDIR": str(SCRATCH), "LC_ALL": "C.UTF-8"}

Command = str | Path


def attempt(*command: Command, env: Mapping[str, str] | None = None, stdin: str = "") -> subprocess.CompletedProcess[str]:
    environment = {**ENVIRONMENT, **(env or {})}
    return subprocess.run(
        command, cwd=SCRATCH, env=environment, input=stdin, capture_output=True, text=True, timeout=2 * TIMEOUT, check=False
    )


def run(*command: Command, env: Mapping[str, str] | None = None, stdin: str = "") -> str:
    """Returns the standard output of a command that must succeed."""
    done = attempt(*command, env=env, stdin=stdin)
    assert done.returncode == 0, f"exit status {done.returncode} of {command}:\n{done.stdout}{done.stderr}"
    return done.stdout


def refusal(*command: Command, env: Mapping[str, str] | None = None) -> str:
    """Returns all output of a command that must fail."""
    done = attempt(*command, env=env)
    assert done.returncode != 0, f"{command} succeeded:\n{done.stdout}"
    return done.stdout + done.stderr


def eventually(condition: Callable[[], object], describe: Callable[[], str]) -> None:
    deadline, pause = time.monotonic() + TIMEOUT, 0.05
    while not condition():
        assert time.monotonic() < deadline, f"timed out:\n{describe()}"
        time.sleep(pause)
        pause = min(1.5 * pause, 0.5)


def new_directory(prefix: str) -> Path:
    return Path(tempfile.mkdtemp(prefix=f"{prefix}-", dir=SCRATCH))


def http(url: str, form: str | None = None) -> tuple[int, str]:
    """Returns the status and body, or status 0 if there is no response."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(url, form.encode() if form else None, timeout=60) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError as error:
        return 0, str(error)


def artefact(suffix: str) -> Path:
    (path,) = PACKAGES.glob(f"*{suffix}")
    return path


def version() -> str:
    return artefact(".tar.gz").name.removeprefix("muster-").rpartition("-linux-")[0]


@functools.cache
def set_up_network() -> None:
    """Creates the bridge that containers attach to. Its network is reserved for documentation (RFC 5737)."""
    assert os.getpid() == 1, "use tests/deploy/run, which creates the namespaces"
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    commands = ["link set lo up", "link add name br0 type bridge", "address add 192.0.2.1/24 dev br0", "link set br0 up"]
    run("ip", "-batch", "-", stdin="\n".join(commands))
