"""Ports for the `TCP` check, and what a node's probes leave in a server's own counters."""

import json
import re
import socket
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager

import listener
from cases import MUSTER, TARGET, Endpoint
from clients import run
from real_servers import reserved_port, running, start

PORTS = ("fin", "reset", "never", "closed", "not-accepting", "deferred-accept", "full-backlog")
COUNTING = ("generated", "nginx", "redis", "mariadb")
PROBES = 1000
# Linux completes the handshake if the node stalls for 200 ms in a probe. Probes run one at a time, so a stall costs one
# connection. A check that connects leaves 1,000, and MariaDB blocks a host after 100.
MAX_STALLED_PROBES = 50
NODE_SETTINGS = """\
node = {{ address = "127.0.0.1", data-dir = "data" }}
http.bind = "127.0.0.1:{port}"
grpc.enabled = false
plugins.cache-dir = {cache}
[health]
targets = ["loopback"]
max-in-flight-per-host = 1
first-delay = "1ms"
first-spread = "1ms"
min-interval = "100ms"
max-interval = "100ms"
"""
# Each service has other settings, so that they share no probe. Without TLS, this one has no effect.
SERVICE_SETTINGS = """\
[health.checks.s{0}]
type = "TCP"
settings.certificate-warning-days = "{0}"
[[health.rule]]
service = "s{0}"
check = "s{0}"
"""
SERVICES = range(20)
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@contextmanager
def serve(state: str) -> Iterator[list[Endpoint]]:
    if state in ("fin", "reset", "never"):
        traits = {"tls": "off", "name": "127.0.0.1", "timing": "at-once", "close": state}
        with listener.serve("tcp", traits, lambda peer: peer.send(b"220 ready\r\n")) as endpoints:
            yield endpoints
        return
    with socket.socket() as server, socket.socket() as filler:
        server.bind(("127.0.0.1", 0))
        if state != "closed":
            server.listen(0 if state == "full-backlog" else 8)
        if state == "deferred-accept":
            server.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 30)
        if state == "full-backlog":
            filler.connect(server.getsockname())
        yield [Endpoint("tcp", f"127.0.0.1:{server.getsockname()[1]}")]


def fetch(port: int, path: str, form: str | None = None) -> str:
    with HTTP.open(f"http://127.0.0.1:{port}{path}", form.encode() if form else None, timeout=120) as response:
        return str(response.read().decode())


def number(pattern: str, text: str) -> int:
    if not (found := re.search(pattern, text)):
        raise RuntimeError(f"no {pattern} in {text!r}")
    return int(found[1])


def counting_server(name: str, stack: ExitStack) -> tuple[int, Callable[[], int]]:
    """Returns the port, and a function that reads the server's count of connections. Reading it adds at most one."""
    if name == "generated":
        endpoint = stack.enter_context(serve("never"))[0]
        return int(endpoint.address.split(":")[1]), lambda: len(endpoint.sent)
    port, _ = stack.enter_context(start(name))
    mariadb = ("mariadb", "--no-defaults", "-h127.0.0.1", f"-P{port}", "-Ne", "SHOW GLOBAL STATUS LIKE 'Aborted_connects'")
    return port, {
        "nginx": lambda: number(r"requests\s+(\d+)", fetch(port, "/status")),
        "redis": lambda: number(r"total_connections_received:(\d+)", run("redis-cli", "-p", port, "INFO").stdout),
        "mariadb": lambda: number(r"(\d+)", run(*mariadb).stdout),
    }[name]


def connections_from_probes(name: str) -> int:
    """Lets a node probe the server until it has passed `PROBES` times, and returns how many connections it counted."""
    with ExitStack() as stack, reserved_port() as node_port:
        port, count = counting_server(name, stack)
        before = count()
        settings = NODE_SETTINGS.format(port=node_port, cache=json.dumps(str(TARGET / "tmp/muster/plugin-cache")))
        settings += "".join(map(SERVICE_SETTINGS.format, SERVICES))
        script = 'echo "$SETTINGS" >muster.toml && exec "$0" serve --config muster.toml'

        def has_probed(_: str) -> bool:
            passes = re.findall(r'verdicts_total\{.*plugin="TCP".*outcome="passed".*\} (\d+)', fetch(node_port, "/metrics"))
            return sum(map(int, passes)) >= PROBES

        with running("sh", "-c", script, MUSTER, SETTINGS=settings) as wait_until:
            wait_until(lambda log: "muster ready " in log)
            for service in SERVICES:
                fetch(node_port, "/nacos/v1/ns/instance", f"serviceName=s{service}&ip=127.0.0.1&port={port}&ephemeral=false")
            wait_until(has_probed)
        return count() - before
