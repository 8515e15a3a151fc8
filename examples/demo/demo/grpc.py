"""Just enough HTTP/2 and protobuf to act as the naming client of a Nacos 2.x SDK."""

import json
import re
import socket
import struct
import threading
from collections.abc import Mapping
from contextlib import suppress
from itertools import count

from .api import Api

DATA, HEADERS, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 4, 6, 8
END_STREAM = ACK = 1
END_HEADERS = 4
PUSH_STREAM = 1
WINDOW = 1 << 30


def field(number: int, value: bytes) -> bytes:
    """Encodes a length-delimited protobuf field of up to 16 KiB."""
    return bytes([number << 3 | 2, len(value) & 0x7F | 0x80, len(value) >> 7]) + value


class Connection:
    """Sends requests without reading their responses, and acknowledges what the node pushes."""

    def __init__(self, api: Api, app: str) -> None:
        self.headers = {"accessToken": api.token, "app": app}
        self.socket = socket.create_connection((api.host, api.port + 1000), source_address=(api.source, 0))
        self.streams = count(PUSH_STREAM, 2)
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.frame(SETTINGS, 0, 0, struct.pack(">HI", 4, WINDOW))
        self.frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW))
        labels = {"source": "sdk", "module": "naming", "AppName": app}
        setup = {"clientVersion": "Nacos-Java-Client:v2.5.1", "labels": labels}
        self.message(self.open("/BiRequestStream/requestBiStream"), 0, "ConnectionSetupRequest", setup)
        threading.Thread(target=self.receive, daemon=True).start()

    def frame(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        self.socket.sendall(len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload)

    def open(self, path: str) -> int:
        headers = {
            ":method": "POST",
            ":scheme": "http",
            ":path": path,
            ":authority": "muster",
            "content-type": "application/grpc",
        }
        block = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in headers.items())
        stream = next(self.streams)
        self.frame(HEADERS, END_HEADERS, stream, block.encode())
        return stream

    def message(self, stream: int, flags: int, kind: str, body: Mapping[str, object]) -> None:
        headers = b"".join(field(7, field(1, name.encode()) + field(2, value.encode())) for name, value in self.headers.items())
        payload = field(2, field(3, kind.encode()) + headers) + field(3, field(2, json.dumps(body).encode()))
        self.frame(DATA, flags, stream, struct.pack(">BI", 0, len(payload)) + payload)

    def request(self, kind: str, body: Mapping[str, object]) -> None:
        self.message(self.open("/Request/request"), END_STREAM, kind, body)

    def abort(self) -> None:
        """Ends the connection without deregistering."""
        self.socket.shutdown(socket.SHUT_RDWR)

    def receive(self) -> None:
        with suppress(OSError), self.socket, self.socket.makefile("rb") as reader:
            while len(head := reader.read(9)) == 9:
                kind, flags, stream = struct.unpack(">BBI", head[3:])
                payload = reader.read(int.from_bytes(head[:3], "big"))
                if kind in (SETTINGS, PING) and not flags & ACK:
                    self.frame(kind, ACK, 0, payload if kind == PING else b"")
                push = re.search(rb'(NotifySubscriber|ClientDetection)Request.*"requestId":"(\w+)"', payload, re.DOTALL)
                if push and stream == PUSH_STREAM:
                    self.message(stream, 0, f"{push[1].decode()}Response", {"resultCode": 200, "requestId": push[2].decode()})
