"""Prints each batch of events that the hook delivers, in place of a chat or a pager. Takes an address and a port."""

import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socketserver import TCPServer
from threading import Lock

OUTPUT_LOCK = Lock()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with OUTPUT_LOCK:
            print(body.decode(errors="replace"), flush=True)
        self.send_response_only(204)
        self.end_headers()


class Server(ThreadingHTTPServer):
    def server_bind(self) -> None:
        """Binds without the reverse DNS lookup of the base class."""
        TCPServer.server_bind(self)


Server((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
