"""Runs the clients and the checks against an endpoint."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from cases import GO_CLIENT, MUSTER, Endpoint

SCRIPT = 'let response = http_get("%s"); response.status == 200 && "UP" in response.body'


@dataclass(frozen=True)
class Result:
    """What a client got. `error` is empty if the whole response arrived."""

    status: int
    body: str
    error: str

    def passes(self, check: str) -> bool:
        if check == "HTTP":
            return self.status == 200
        if check in ("HTTP expect", "SCRIPT"):
            return self.status == 200 and "UP" in self.body and not self.error
        return not self.error and (check == "TCP" or self.body == "SERVING")

    def __str__(self) -> str:
        return f"status {self.status}, body {self.body[:40]!r}, error {self.error or None}"


@dataclass(frozen=True)
class Verdict:
    outcome: str
    message: str


def run(*command: object) -> subprocess.CompletedProcess[str]:
    return subprocess.run(list(map(str, command)), capture_output=True, text=True, errors="replace", timeout=300)


def curl(endpoint: Endpoint) -> Result:
    trust = "--insecure" if endpoint.trust in (None, "insecure") else f"--cacert {endpoint.trust}.pem"
    options = f"--disable --silent --show-error --noproxy * --http1.1 --max-time {endpoint.timeout_seconds} {trust}".split()
    url = f"{'https' if endpoint.trust else 'http'}://{endpoint.address}{endpoint.path}"
    done = run("curl", *options, "--write-out", "%{http_code}", url)
    return Result(int(done.stdout[-3:]), done.stdout[:-3], done.stderr.partition("\n")[0] if done.returncode else "")


def go(endpoint: Endpoint) -> Result:
    trust = {None: [], "insecure": ["insecure"]}.get(endpoint.trust, [f"{endpoint.trust}.pem"])
    done = run(GO_CLIENT, endpoint.protocol, endpoint.address + endpoint.path, endpoint.timeout_seconds, *trust)
    done.check_returncode()
    return Result(**json.loads(done.stdout))


def probe(check: str, endpoint: Endpoint) -> Verdict:
    settings = {
        "HTTP": [f"path={endpoint.path}"],
        "HTTP expect": [f"path={endpoint.path}", "expect=UP"],
        "SCRIPT": [f"script={SCRIPT % endpoint.path}"],
    }.get(check, [])
    if endpoint.trust:
        trust = "tls-verify=false" if endpoint.trust == "insecure" else f"tls-ca=secret:{endpoint.trust}"
        settings += ["tls=true", trust, "--config=secrets.toml"]
    options = (f"--target={endpoint.address}", f"--deadline={endpoint.timeout_seconds}s", "--output=json")
    done = run(MUSTER, "probe", "run", check.split()[0], *settings, *options)
    result = json.loads(done.stdout or "{}")
    if "verdict" not in result:
        return Verdict("error", done.stdout + done.stderr)
    return Verdict(result["verdict"], f"{result['code']} {result['message']}")


def ask_all(endpoint: Endpoint) -> tuple[dict[str, Result], dict[str, Verdict]]:
    """Asks all at once, so that a server that hangs costs one timeout."""
    clients = {"curl": curl, "Go": go} if endpoint.protocol == "http" else {"Go": go}
    checks = ("HTTP", "HTTP expect", "SCRIPT") if endpoint.protocol == "http" else (endpoint.protocol.upper(),)
    with ThreadPoolExecutor(len(clients) + len(checks)) as pool:
        results = {name: pool.submit(client, endpoint) for name, client in clients.items()}
        verdicts = {check: pool.submit(probe, check, endpoint) for check in checks}
    return {name: result.result() for name, result in results.items()}, {name: v.result() for name, v in verdicts.items()}
