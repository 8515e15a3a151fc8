"""One simulated instance: a health endpoint, and what a Nacos 1.x client does."""

import gzip
import hashlib
import json
import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

from .api import Api, ApiError
from .shop import CONFIGS, WRONG_PORT, Service


def repeat(step: Callable[[], object], pause: float) -> None:
    """Runs `step` forever in a thread. Like an SDK, it carries on while its member is unavailable."""

    def loop() -> None:
        while True:
            with suppress(ApiError):
                step()
            time.sleep(pause)

    threading.Thread(target=loop, daemon=True).start()


class Server(ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignores resets, which TCP checks cause."""


class Application:
    def __init__(self, api: Api, service: Service, address: tuple[str, int], cluster: str) -> None:
        self.api = replace(api, source=address[0])
        self.service, self.address = service, address
        self.identity = {"namespaceId": service.namespace, "serviceName": service.name, "clusterName": cluster}
        self.identity |= {"ip": address[0], "port": str(address[1])}
        self.headers = {"User-Agent": "Nacos-Java-Client:v1.4.8", "Client-AppName": service.name, "app": service.name}
        self.metadata = {"version": "2.14.0", "zone": cluster[-1]}
        self.config = ""
        self.is_restarting = False

    def start(self) -> None:
        is_ephemeral = self.service.check is None
        if not is_ephemeral:
            self.serve_health()
        registration = {**self.identity, "ephemeral": is_ephemeral, "metadata": self.metadata}
        self.api.request("POST", "/v1/ns/instance", registration, self.headers)
        if is_ephemeral:
            repeat(lambda: self.api.request("PUT", "/v1/ns/instance/beat", self.identity, self.headers), 5)
        if self.service.uses:
            self.subscribe()
        if any(config[:2] == (self.service.namespace, f"{self.service.name}.yaml") for config in CONFIGS):
            repeat(self.follow_config, 0.5)

    def serve_health(self) -> None:
        application = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self.send_response(503 if application.is_restarting or WRONG_PORT in application.config else 200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, format: str, *args: object) -> None:
                pass

        threading.Thread(target=Server(self.address, Handler).serve_forever, args=(30,), daemon=True).start()

    def subscribe(self) -> None:
        pushes = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        pushes.bind((self.address[0], 0))
        subscriber = {"clientIP": self.address[0], "udpPort": pushes.getsockname()[1], "app": self.service.name}

        def poll() -> None:
            for name in self.service.uses:
                query = {"namespaceId": self.service.namespace, "serviceName": name, **subscriber}
                self.api.request("GET", "/v1/ns/instance/list", query, self.headers)

        def acknowledge() -> None:
            packet, sender = pushes.recvfrom(65536)
            push = json.loads(gzip.decompress(packet) if packet.startswith(b"\x1f\x8b") else packet)
            pushes.sendto(json.dumps({"type": "push-ack", "lastRefTime": push["lastRefTime"], "data": ""}).encode(), sender)

        repeat(poll, 8)
        repeat(acknowledge, 0)

    def follow_config(self) -> None:
        key = {"dataId": f"{self.service.name}.yaml", "group": "DEFAULT_GROUP", "tenant": self.service.namespace}
        self.config = self.api.request("GET", "/v1/cs/configs", key, self.headers)
        md5 = hashlib.md5(self.config.encode(), usedforsecurity=False).hexdigest()
        listening = {"Listening-Configs": "\x02".join((key["dataId"], key["group"], md5, key["tenant"])) + "\x01"}
        headers = {**self.headers, "Long-Pulling-Timeout": "30000"}
        while not self.api.request("POST", "/v1/cs/configs/listener", listening, headers).strip():
            pass
