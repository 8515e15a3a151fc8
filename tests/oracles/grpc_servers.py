"""Generated HTTP/2 servers that respond to `grpc.health.v1.Health/Check`. Sources: RFC 9113, and RFC 7541 for the fields."""

import listener
from cases import Traits

DATA, HEADERS, RESET, SETTINGS, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = 0, 1, 3, 4, 6, 7, 8, 9
END_STREAM = ACK = 1
END_HEADERS, PADDED, PRIORITY = 4, 8, 32


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


def field(name: bytes, value: bytes) -> bytes:
    return bytes([0, len(name)]) + name + bytes([len(value)]) + value


def message(payload: bytes) -> bytes:
    return len(payload).to_bytes(5) + payload


OK = b"\x88"
GRPC = field(b"content-type", b"application/grpc")
SUCCESS = field(b"grpc-status", b"0")
HEADS = {
    "plain": OK + GRPC,
    "proto": OK + field(b"content-type", b"application/grpc+proto"),
    "literal": field(b":status", b"200") + GRPC,
    "table-update": b"\x20" + OK + GRPC,
    "large": OK + GRPC + field(b"x-note", b"x" * 100) * 40,
    "html": OK + field(b"content-type", b"text/html"),
    "503": field(b":status", b"503") + field(b"content-type", b"text/plain"),
}
MESSAGES = {
    "serving": message(b"\x08\x01"),
    "not-serving": message(b"\x08\x02"),
    "unknown": message(b""),
    "field-before": message(b"\x12\x01a\x08\x01"),
    "field-after": message(b"\x08\x01\x12\x01a"),
    "overridden": message(b"\x08\x01\x08\x02"),
    "two": message(b"\x08\x01") + message(b"\x08\x02"),
    "cut-short": message(b"\x08\x01")[:-1],
    "none": b"",
}
TRAILERS = {
    "ok": SUCCESS,
    "huffman": b"\x40\x88\x9a\xca\xc8\xb2\x12\x34\xda\x8f\x81\x07",
    "after-others": field(b"grpc-message", b"") + field(b"x-note", b"a") + SUCCESS,
    "internal": field(b"grpc-status", b"13"),
    "unavailable": field(b"grpc-status", b"14"),
    "no-status": field(b"x-note", b"a"),
}
# The frames that precede the response. After a PING, the server waits for the acknowledgement.
PRELUDES = {
    "none": b"",
    "ping": frame(PING, 0, 0, bytes(8)),
    "window-update": frame(WINDOW_UPDATE, 0, 0, (1000).to_bytes(4)),
    "unknown-frame": frame(0x20, 0xFF, 0, b"abc"),
    "graceful-goaway": frame(GOAWAY, 0, 0, b"\x7f\xff\xff\xff" + bytes(4)),
    "last-goaway": frame(GOAWAY, 0, 0, (1).to_bytes(4) + bytes(4)),
    "refusing-goaway": frame(GOAWAY, 0, 0, bytes(8)),
}
DIMENSIONS = {
    "prelude": tuple(PRELUDES),
    "head": tuple(HEADS),
    "message": tuple(MESSAGES),
    "trailers": (*TRAILERS, "end-in-data", "reset", "then-reset", "none"),
    "frames": ("whole", "bytes", "padded", "continuation", "priority"),
    "timing": ("at-once", "split", "slow", "after-settings-ack"),
    # A reset would race with the client's acknowledgements.
    "close": ("never", "fin", "no-close-notify"),
    **listener.DIMENSIONS,
}
PAIRS = ("grpc:trailers=none,close=fin", "grpc:name=localhost,tls=1.3", "grpc:frames=continuation,trailers=internal")


def response(traits: Traits, stream: int) -> bytes:
    style = traits["frames"]

    def content(kind: int, flags: int, payload: bytes) -> bytes:
        if style == "padded":
            return frame(kind, flags | PADDED, stream, b"\x05" + payload + bytes(5))
        return frame(kind, flags, stream, payload)

    def headers(flags: int, block: bytes) -> bytes:
        if style == "continuation":
            return frame(HEADERS, flags, stream, block[:3]) + frame(CONTINUATION, END_HEADERS, stream, block[3:])
        if style == "priority":
            return frame(HEADERS, flags | END_HEADERS | PRIORITY, stream, bytes(5) + block)
        return content(HEADERS, flags | END_HEADERS, block)

    data = MESSAGES[traits["message"]]
    parts = [b"", *(bytes([byte]) for byte in data)] if style == "bytes" else [data]
    endings = {name: headers(END_STREAM, block) for name, block in TRAILERS.items()} | {
        "end-in-data": content(DATA, END_STREAM, b""),
        "reset": frame(RESET, 0, stream, (2).to_bytes(4)),
        "then-reset": headers(END_STREAM, SUCCESS) + frame(RESET, 0, stream, bytes(4)),
        "none": b"",
    }
    return headers(0, HEADS[traits["head"]]) + b"".join(content(DATA, 0, part) for part in parts) + endings[traits["trailers"]]


def respond(peer: listener.Peer) -> None:
    received: dict[int, int] = {}

    def wait_for(wanted: int) -> int:
        """Reads until a frame of this type has had END_STREAM or ACK, and returns its stream."""
        while wanted not in received:
            header = peer.read(9)
            peer.read(int.from_bytes(header[:3]))
            if header[4] & ACK:
                received[header[3]] = int.from_bytes(header[5:])
        return received[wanted]

    peer.read(len(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"))
    peer.send(frame(SETTINGS, 0, 0) + frame(SETTINGS, ACK, 0))
    stream = wait_for(DATA)
    if peer.traits["timing"] == "after-settings-ack":
        wait_for(SETTINGS)
    peer.send(PRELUDES[peer.traits["prelude"]])
    if peer.traits["prelude"] == "ping":
        wait_for(PING)
    if peer.traits["prelude"] != "refusing-goaway":
        peer.send(response(peer.traits, stream))
