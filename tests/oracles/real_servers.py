"""Starts the servers of `servers.sh`."""

import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from cases import GO_CLIENT, Endpoint

WEB = ("nginx", "apache", "haproxy", "caddy", "tomcat", "node", "python")
HAND_MADE = ("clustercheck", "echo", "netcat")
GRPC = ("grpc-serving", "grpc-not-serving", "grpc-unimplemented", "grpc-nginx", "grpc-haproxy")
CASES = tuple(f"real:{name}" for name in (*WEB, *HAND_MADE, *GRPC))
HEALTHY_CASES = set(CASES) - {"real:grpc-not-serving", "real:grpc-unimplemented"}
DEADLINE_SECONDS = 180


@contextmanager
def reserved_port() -> Iterator[int]:
    """Yields a closed port that the system gives to nobody else, but on which a server with SO_REUSEADDR can listen."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        yield holder.getsockname()[1]


def is_listening(port: int) -> bool:
    """Looks without connecting, which a server would count."""
    return f"0100007F:{port:04X} 00000000:0000 0A" in Path("/proc/net/tcp").read_text()


@contextmanager
def running(*command: str | Path, **environment: str) -> Iterator[Callable[[Callable[[str], bool]], None]]:
    """Runs a server in a new directory, and yields a function that waits for a condition, which gets the log."""
    directory = Path(tempfile.mkdtemp(dir=Path.cwd()))
    with (
        (directory / "log").open("w") as log,
        subprocess.Popen(command, cwd=directory, env=os.environ | environment, stdout=log, stderr=log) as process,
    ):

        def wait_until(condition: Callable[[str], bool]) -> None:
            deadline = time.monotonic() + DEADLINE_SECONDS
            while not condition(text := (directory / "log").read_text()):
                if process.poll() is not None or time.monotonic() > deadline:
                    raise RuntimeError(f"{command} ended or timed out:\n{text[-2000:]}")
                time.sleep(0.25)

        try:
            yield wait_until
        finally:
            process.terminate()


@contextmanager
def start(name: str, backend: int = 0) -> Iterator[tuple[int, int]]:
    """Yields the server's port, and its port for TLS."""
    script = Path(__file__).with_name("servers.sh")
    with (
        reserved_port() as port,
        reserved_port() as tls_port,
        running(script, name, PORT=str(port), TLS_PORT=str(tls_port), BACKEND=str(backend), GO_CLIENT=str(GO_CLIENT)) as wait,
    ):
        wait(lambda _: is_listening(port) and (name not in WEB or is_listening(tls_port)))
        yield port, tls_port


@contextmanager
def serve(name: str) -> Iterator[list[Endpoint]]:
    if name in GRPC:
        with start("grpc-serving") as (backend, _), start(name, backend) as (port, _):
            yield [Endpoint("grpc", f"127.0.0.1:{port}")]
        return
    with start(name) as (port, tls_port):
        sites = {f"127.0.0.1:{port}": None, f"localhost:{tls_port}": "ca"} if name in WEB else {f"127.0.0.1:{port}": None}
        paths = ("/up", "/down") if name in WEB else ("/up",)
        yield [Endpoint("http", address, path, trust) for address, trust in sites.items() for path in paths]
