"""The service `payments` of one site. It answers with the name of the site, and fails while data/SITE.down exists."""

import sys
import threading
import time
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

HOST = "127.0.0.1"
RENEWAL_SECONDS = 2
SITE, NODE, PORT = sys.argv[1:]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        is_down = Path(f"data/{SITE}.down").exists()
        self.send_response(HTTPStatus.SERVICE_UNAVAILABLE if is_down else HTTPStatus.OK)
        self.end_headers()
        self.wfile.write(f"{'failed' if is_down else 'paid'} in {SITE}\n".encode())

    def log_message(self, *_: object) -> None:
        """Keeps the health checks out of the terminal."""


def stay_registered() -> None:
    """Stands in for an SDK. Registering an unchanged instance again counts as a heartbeat."""
    opener = build_opener(ProxyHandler({}))
    instance = urlencode({"serviceName": "payments", "ip": HOST, "port": PORT}).encode()
    while True:
        # The node may be stopped, to try a silent site.
        with suppress(OSError):
            opener.open(f"{NODE}/v1/ns/instance", instance, timeout=RENEWAL_SECONDS).close()
        time.sleep(RENEWAL_SECONDS)


if __name__ == "__main__":
    server = ThreadingHTTPServer((HOST, int(PORT)), Handler)
    threading.Thread(target=stay_registered, daemon=True).start()
    server.serve_forever()
