"""Starts and stops the three nodes."""

import secrets
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

HOSTS = ("127.0.1.11", "127.0.1.12", "127.0.1.13")

SETTINGS = """\
[node]
data-dir = "{host}"

[http]
bind = "{host}:{port}"

[health]
targets = ["loopback"]

[lookup]
type = "file"
settings = {{ file = "cluster.conf" }}

[cluster]
secret = "secret:cluster"

[access]
clients = "login"
token-ttl = "24h"
bootstrap-password = "secret:administrator"

[plugins]
directory = "plugins"
unsigned = "warn"

[secrets]
cluster = {{ file = "cluster.secret" }}
administrator = {{ file = "password" }}
"""


@contextmanager
def run_nodes(muster: str, directory: Path, port: int, password: str) -> Iterator[list[subprocess.Popen[bytes]]]:
    """Runs the nodes in `directory`, where each has the files HOST.toml, HOST.log and HOST.pid."""
    for name, secret in (("cluster.secret", secrets.token_urlsafe(32)), ("password", password)):
        (directory / name).touch(mode=0o600)
        (directory / name).write_text(secret)
    (directory / "plugins").mkdir(exist_ok=True)
    (directory / "cluster.conf").write_text("".join(f"{host}:{port}\n" for host in HOSTS))
    nodes: list[subprocess.Popen[bytes]] = []
    try:
        for host in HOSTS:
            settings = directory / f"{host}.toml"
            settings.write_text(SETTINGS.format(host=host, port=port))
            with (directory / f"{host}.log").open("wb") as log:
                nodes.append(subprocess.Popen([muster, "serve", "--config", settings], stdout=log, stderr=log))
            (directory / f"{host}.pid").write_text(str(nodes[-1].pid))
        yield nodes
    finally:
        # The data is thrown away, so there is nothing to drain.
        for node in nodes:
            node.kill()
            node.wait()
