"""One simulated instance: a health endpoint, its registration and subscriptions, and its configuration."""

import hashlib
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

from .api import Api, ApiError
from .grpc import Connection
from .shop import CONFIGS, WRONG_PORT, Service


def repeat(step: Callable[[], object], pause: float, until: threading.Event) -> None:
    """Runs `step` repeatedly in a thread. Like an SDK, it carries on while its member is unavailable."""

    def loop() -> None:
        while not until.is_set():
            with suppress(ApiError, OSError):
                step()
            time.sleep(pause)

    threading.Thread(target=loop, daemon=True).start()


class Server(ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    # seconds until an idle server notices an outage
    timeout = 1

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignores resets, which TCP checks cause."""


class Application:
    def __init__(self, api: Api, service: Service, address: tuple[str, int], cluster: str) -> None:
        self.api = replace(api, source=address[0])
        self.service, self.address = service, address
        self.identity = {"namespaceId": service.namespace, "serviceName": service.name, "clusterName": cluster}
        self.identity |= {"ip": address[0], "port": str(address[1])}
        self.headers = {"User-Agent": "Nacos-Java-Client:v2.5.1", "Client-AppName": service.name}
        self.metadata = {"version": "2.14.0"}
        self.config = ""
        self.is_restarting = False
        self.outage = threading.Event()

    def start(self) -> None:
        if self.service.check:
            self.serve_health()
            self.api.call("POST", "/v3/admin/ns/instance", **self.identity, ephemeral=False, metadata=self.metadata)
        if self.service.uses or not self.service.check:
            repeat(self.stay_connected, 1, self.outage)
        if any(config[:2] == (self.service.namespace, f"{self.service.name}.yaml") for config in CONFIGS):
            repeat(self.follow_config, 0.5, self.outage)

    def go_down(self) -> None:
        """Closes the health endpoint and the connection, without deregistering."""
        self.outage.set()

    def serve_health(self) -> None:
        application = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self.send_response(503 if application.is_restarting or WRONG_PORT in application.config else 200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, format: str, *args: object) -> None:
                pass

        server = Server(self.address, Handler)

        def serve() -> None:
            with server:
                while not self.outage.is_set():
                    server.handle_request()

        threading.Thread(target=serve, daemon=True).start()

    def stay_connected(self) -> None:
        """Registers and subscribes. Repeating that keeps the connection alive."""
        connection = Connection(self.api, self.service.name)
        scope = {"namespace": self.service.namespace, "groupName": "DEFAULT_GROUP"}
        instance = {**self.identity, "port": self.address[1], "metadata": self.metadata}
        while not self.outage.wait(1):
            if not self.service.check:
                registration = {"serviceName": self.service.name, "type": "registerInstance", "instance": instance}
                connection.request("InstanceRequest", scope | registration)
            for name in self.service.uses:
                connection.request("SubscribeServiceRequest", {**scope, "serviceName": name, "subscribe": True})
            self.outage.wait(9)
        connection.abort()

    def follow_config(self) -> None:
        key = {"dataId": f"{self.service.name}.yaml", "group": "DEFAULT_GROUP", "tenant": self.service.namespace}
        self.config = self.api.request("GET", "/v1/cs/configs", key, self.headers)
        md5 = hashlib.md5(self.config.encode(), usedforsecurity=False).hexdigest()
        listening = {"Listening-Configs": "\x02".join((key["dataId"], key["group"], md5, key["tenant"])) + "\x01"}
        headers = {**self.headers, "Long-Pulling-Timeout": "30000"}
        while not self.outage.is_set():
            if self.api.request("POST", "/v1/cs/configs/listener", listening, headers).strip():
                return
