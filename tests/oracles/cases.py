"""Names and generates cases. A name such as `http:framing=chunked,close=reset` lists the traits that are not the default."""

import os
import random
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
MUSTER = Path(os.environ.get("MUSTER_BIN", TARGET / "debug/muster")).resolve()
GO_CLIENT = TARGET / "clients/oracles/client"

# The values of each trait; the first is the default.
type Dimensions = Mapping[str, tuple[str, ...]]
type Traits = Mapping[str, str]

HTTP_CHECKS = ("HTTP", "HTTP expect", "SCRIPT")
# By traits, the checks that may pass or fail against the clients' result. See "Protocol limits" in the reference's
# check-codes.md. Besides, the clients are told to do as the checks do: to follow no redirect, and to speak only HTTP/1.
DELIBERATE = {
    # `expect` reads the first 64 KiB, and sees neither text nor errors after them.
    "text=after-100k": {"HTTP expect": "fail"},
    "text=before-100k": {"HTTP expect": "pass"},
    # hyper is stricter about the status line, and more tolerant of blank lines before it and of lines that are no header.
    **{f"line={line}": dict.fromkeys(HTTP_CHECKS, "fail") for line in ("two-spaces", "2.0")},
    "line=after-blank-line": dict.fromkeys(HTTP_CHECKS, "pass"),
    "header=no-colon": dict.fromkeys(HTTP_CHECKS, "pass"),
    # The clients deliver the text and then report the reset. Scripts that do not read their request end like that.
    "framing=until-close,close=reset": dict.fromkeys(HTTP_CHECKS, "pass"),
    # A successful call with `SERVING` is gRPC, whatever its content type says.
    "head=html": {"GRPC": "pass"},
    "tls=cbc": dict.fromkeys(HTTP_CHECKS, "fail"),
    "tls=p521-key": dict.fromkeys((*HTTP_CHECKS, "GRPC"), "fail"),
}
# Only servers with these traits can leave a client waiting. They get a shorter timeout, and send all else within a second.
HANGING = ("close=never", "framing=endless", "trailers=none", "full-backlog")
HANGING_TIMEOUT_SECONDS = 10


@dataclass(frozen=True)
class Endpoint:
    """What the clients and the checks connect to."""

    protocol: str
    address: str
    path: str = ""
    # The name of the trusted certificate, `insecure` for any, or `None` without TLS.
    trust: str | None = None
    # What a generated server has sent on each connection.
    sent: list[bytearray] = field(default_factory=list)
    timeout_seconds: int = 60


def traits_of(case: str, dimensions: Dimensions) -> Traits:
    traits = {name: values[0] for name, values in dimensions.items()}
    for trait in filter(None, case.partition(":")[2].split(",")):
        name, _, value = trait.partition("=")
        if value not in dimensions.get(name, ()):
            raise ValueError(f"unknown trait {trait}")
        traits[name] = value
    return traits


def single_traits(kind: str, dimensions: Dimensions) -> list[str]:
    return [f"{kind}:", *(f"{kind}:{name}={value}" for name, values in dimensions.items() for value in values[1:])]


def combinations(kind: str, dimensions: Dimensions, seed: int, count: int) -> Iterator[str]:
    """Yields cases with two to four traits. With more, nearly every server would be broken."""
    generator = random.Random(f"{kind} {seed}")
    for _ in range(count):
        names = generator.sample(list(dimensions), generator.randint(2, 4))
        yield f"{kind}:" + ",".join(f"{name}={generator.choice(dimensions[name][1:])}" for name in names)
