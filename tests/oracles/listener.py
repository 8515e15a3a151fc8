"""The part of a generated server that is the same for all protocols: accepting, TLS, timing and closing."""

import fcntl
import itertools
import random
import socket
import socketserver
import ssl
import struct
import termios
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

import certificates
from cases import Endpoint, Traits

DIMENSIONS = {"tls": certificates.VARIANTS, "name": ("127.0.0.1", "localhost")}


@dataclass
class Peer:
    """An accepted connection."""

    stream: socket.socket
    traits: Traits
    sent: bytearray

    def send(self, data: bytes) -> None:
        """Sends `data`, in pieces if the timing says so. The pauses only encourage separate reads."""
        self.sent += data
        cuts = {
            "split": sorted(random.Random(data).choices(range(len(data) + 1), k=4)),
            "slow": [max(len(data) - 4, 0)],
        }.get(self.traits["timing"], [])
        for start, end in itertools.pairwise([0, *cuts, len(data)]):
            if start:
                time.sleep(0.5 if self.traits["timing"] == "slow" else 0.02)
            self.stream.sendall(data[start:end])

    def read(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            if not (more := self.stream.recv(count - len(data))):
                raise ConnectionAbortedError
            data += more
        return data

    def close(self, way: str) -> None:
        if way == "reset":
            # A reset discards unacknowledged data, so that each client would get another part of a large body.
            while fcntl.ioctl(self.stream, termios.TIOCOUTQ, bytes(4)) != bytes(4):
                if self.stream.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                    return
                time.sleep(0.01)
            self.stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            return
        if way == "fin" and isinstance(self.stream, ssl.SSLSocket):
            self.stream.setblocking(False)
            with suppress(ssl.SSLError):
                self.stream.unwrap()
            self.stream.setblocking(True)
        if way != "never":
            self.stream.shutdown(socket.SHUT_WR)
        # Unread data would turn the close into a reset.
        while self.stream.recv(4096):
            pass


@contextmanager
def serve(protocol: str, traits: Traits, respond: Callable[[Peer], None]) -> Iterator[list[Endpoint]]:
    trust = certificates.TRUST.get(traits["tls"], "ca")
    context = certificates.server_context(traits["tls"], protocol, traits["name"]) if trust else None
    sent: list[bytearray] = []

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            self.request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with suppress(OSError), context.wrap_socket(self.request, server_side=True) if context else self.request as stream:
                peer = Peer(stream, traits, bytearray())
                sent.append(peer.sent)
                respond(peer)
                peer.close(traits["close"])

    class Server(socketserver.ThreadingTCPServer):
        daemon_threads = True
        request_queue_size = 64

    with Server(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield [Endpoint(protocol, f"{traits['name']}:{server.server_address[1]}", "/up" * (protocol == "http"), trust, sent)]
        finally:
            server.shutdown()
