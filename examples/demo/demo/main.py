"""Command line of the demo."""

import argparse
import os
import secrets
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from . import story
from .api import Api, ApiError
from .cluster import HOSTS, run_nodes


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="examples/demo/run",
        description="Runs three nodes with a simulated shop and one incident, until Ctrl-C. Nothing is kept.",
        epilog="MUSTER=/path/to/muster runs that program instead of building one.",
    )
    parser.add_argument("--port", type=int, default=8848, help="HTTP port of the nodes (default: 8848)")
    parser.add_argument("--shop-port", type=int, default=8080, help="port of the simulated instances (default: 8080)")
    parser.add_argument(
        "--incident", choices=story.INCIDENTS, default="beta", help="a bad beta release, or a zone's outage (default: beta)"
    )
    return parser.parse_args()


def build() -> str:
    script = Path(__file__).resolve().parents[2] / "standalone" / "run"
    return subprocess.run([script, "--build-only"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def run(muster: str, directory: Path, port: int, shop_port: int, incident: str) -> None:
    password = secrets.token_urlsafe(12)
    print(f"Starting three nodes. Their settings, logs and process ids are in {directory}", flush=True)
    with run_nodes(muster, directory, port, password) as nodes:
        api = Api(HOSTS[0], port)

        def is_ready() -> bool:
            for host, node in zip(HOSTS, nodes, strict=True):
                if node.poll() is not None:
                    raise SystemExit(f"{host} did not start:\n{(directory / f'{host}.log').read_text()[-2000:]}")
                Api(host, port).call("GET", "/v3/admin/core/state/readiness")
            return bool(api.login("nacos", password))

        story.wait_for("the nodes", is_ready)
        story.create_accounts(api.login("nacos", password), password)
        operator = api.login("dana", password)
        applications = story.open_shop(operator, api.login("shop", password), shop_port)
        print(f"\n  Console:  http://{HOSTS[0]}:{port}/nacos/\n  User:     nacos\n  Password: {password}\n")
        print("Something will go wrong within a minute.", flush=True)
        story.INCIDENTS[incident](operator, applications)
        print("The incident has begun. Ctrl-C ends the demo.", flush=True)
        signal.pause()


def main() -> int:
    arguments = parse_arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        muster = os.environ.get("MUSTER") or build()
        with tempfile.TemporaryDirectory(prefix="muster-demo-") as directory:
            run(muster, Path(directory), arguments.port, arguments.shop_port, arguments.incident)
    except KeyboardInterrupt:
        pass
    except (ApiError, subprocess.CalledProcessError) as error:
        print(f"The demo failed: {error}", file=sys.stderr)
        return 1
    except OSError as error:
        print(f"The demo failed: {error}. It needs all of 127.0.0.0/8, and free ports: see --help.", file=sys.stderr)
        return 1
    return 0
