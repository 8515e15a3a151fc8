"""Generated HTTP/1 servers."""

import gzip
import re
import time

import listener
from cases import Traits

STATUS_LINES = {
    "1.1": b"HTTP/1.1 %b OK\r\n",
    "1.0": b"HTTP/1.0 %b OK\r\n",
    "2.0": b"HTTP/2.0 %b OK\r\n",
    "no-reason": b"HTTP/1.1 %b\r\n",
    "empty-reason": b"HTTP/1.1 %b \r\n",
    "latin-1": b"HTTP/1.1 %b Tr\xe8s bien\r\n",
    "two-spaces": b"HTTP/1.1  %b  OK\r\n",
    "after-blank-line": b"\r\nHTTP/1.1 %b OK\r\n",
    "not-http": b"%b mail ready\r\n",
}
HEADERS = {
    "plain": b"Content-Type: text/plain\r\n",
    "folded": b"X-Note: a\r\n\tb\r\n",
    "non-ascii": b"X-Note: caf\xe9 \xe5\x81\xa5\xe5\xba\xb7\r\n",
    "empty": b"X-Note:\r\n",
    "space-before-colon": b"X-Note : a\r\n",
    "no-colon": b"all is well\r\n",
    "large-cookie": b"Set-Cookie: a=%b\r\n" % (b"x" * 20_000),
    "many": b"Set-Cookie: a=b\r\n" * 200,
    "keep-alive": b"Connection: keep-alive\r\nKeep-Alive: timeout=5\r\n",
    "upgrade": b"Upgrade: h2,h2c\r\nConnection: Upgrade, close\r\n",
}
INTERIM = {
    "none": b"",
    "100": b"HTTP/1.1 100 Continue\r\n\r\n",
    "several": b"HTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a.css>; rel=preload\r\n\r\n",
}
TEXTS = {
    "up": b"status: UP\n",
    "down": b"status: DOWN\n",
    "empty": b"",
    "latin-1": b"\xe9tat: UP\n",
    "after-20k": b"." * 20_000 + b"UP\n",
    "after-100k": b"." * 100_000 + b"UP\n",
    "before-100k": b"UP" + b"." * 100_000,
}
# What a request must contain. Some embedded servers compare the names of headers with their case.
NEEDS = {"nothing": b"", "accept": rb"(?i)\naccept: ", "user-agent": rb"(?i)\nuser-agent: ", "capital-host": rb"\nHost: "}


def framings(text: bytes) -> dict[str, tuple[bytes, bytes]]:
    """Returns the headers and the body for each way to delimit `text`."""
    length = b"Content-Length: %d\r\n"
    chunked = b"Transfer-Encoding: chunked\r\n"
    size = len(text)

    def chunks(size_line: bytes = b"%x\r\n") -> bytes:
        return b"".join(size_line % len(part) + part + b"\r\n" for part in (text[:-2], text[-2:]) if part)

    return {
        "length": (length % size, text),
        "too-large": (length % (size + 10), text),
        "too-small": (length % max(size - 1, 0), text),
        "duplicated": (length % size * 2, text),
        "conflicting": (length % size + length % (size + 1), text),
        "padded": (b"content-length:  00%d \r\n" % size, text),
        "until-close": (b"", text),
        "chunked": (chunked, chunks() + b"0\r\n\r\n"),
        "extensions": (chunked, chunks(b'%x;a=b;c="d"\r\n') + b"0;e\r\n\r\n"),
        "trailers": (chunked + b"Trailer: X-Sum\r\n", chunks() + b"0\r\nX-Sum: 1\r\n\r\n"),
        "padded-chunks": (b"Transfer-Encoding: Chunked\r\n", chunks(b"%04X \r\n") + b"0\r\n\r\n"),
        "chunked-and-length": (length % 1 + chunked, chunks() + b"0\r\n\r\n"),
        "not-chunked": (chunked, text),
        "unfinished": (chunked, chunks()),
        "endless": (chunked, chunks()),
    }


DIMENSIONS = {
    "status": ("200", "204", "302", "404", "503"),
    "line": tuple(STATUS_LINES),
    "header": tuple(HEADERS),
    "newline": ("crlf", "lf", "no-blank-line"),
    "interim": tuple(INTERIM),
    "text": tuple(TEXTS),
    "gzip": ("never", "if-accepted", "always"),
    "framing": tuple(framings(b"")),
    "needs": tuple(NEEDS),
    "timing": ("at-once", "split", "slow", "before-request", "no-response"),
    "close": ("fin", "no-close-notify", "reset", "never"),
    **listener.DIMENSIONS,
}
# Traits that matter only together.
PAIRS = (
    *(f"http:framing=until-close,close={way},tls={tls}" for way in DIMENSIONS["close"] for tls in ("off", "1.3")),
    "http:framing=too-large,close=never",
    "http:timing=no-response,close=never",
    "http:framing=too-large,close=no-close-notify,tls=1.2",
    "http:timing=before-request,tls=1.2",
    "http:name=localhost,tls=1.3",
)


def response(traits: Traits, request: bytes) -> bytes:
    is_other_site = not re.search(rb"(?i)\nhost: %b:\d+\r" % traits["name"].encode(), request)
    if request and (is_other_site or not re.search(NEEDS[traits["needs"]], request)):
        return b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n"
    head = STATUS_LINES[traits["line"]] % traits["status"].encode() + HEADERS[traits["header"]]
    text = TEXTS[traits["text"]]
    if traits["status"] == "302":
        head += b"Location: /elsewhere\r\n"
    if traits["gzip"] == "always" or (traits["gzip"] == "if-accepted" and b"gzip" in request):
        head += b"Content-Encoding: gzip\r\n"
        text = gzip.compress(text, mtime=0)
    framing, body = framings(text)[traits["framing"]]
    head = INTERIM[traits["interim"]] + head + framing + (b"" if traits["newline"] == "no-blank-line" else b"\r\n")
    return (head.replace(b"\r\n", b"\n") if traits["newline"] == "lf" else head) + body


def respond(peer: listener.Peer) -> None:
    timing = peer.traits["timing"]
    if timing == "before-request":
        peer.send(response(peer.traits, b""))
    request = b""
    while not request.endswith(b"\r\n\r\n"):
        request += peer.read(1)
    if timing not in ("before-request", "no-response"):
        peer.send(response(peer.traits, request))
    while peer.traits["framing"] == "endless":
        peer.send(b"1\r\n.\r\n")
        time.sleep(0.5)
