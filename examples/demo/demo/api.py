"""A small client for the node's HTTP API."""

import http.client
import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import urlencode


class ApiError(Exception):
    """A request failed; the message has the route and the response."""


@dataclass(frozen=True)
class Api:
    """Sends requests to one member, from one loopback address."""

    host: str
    port: int
    token: str = ""
    source: str = "127.0.0.1"

    def request(self, method: str, path: str, params: Mapping[str, object], headers: Mapping[str, str] | None = None) -> str:
        """Returns the body of a successful response. Dictionaries are sent as JSON."""
        form = urlencode({key: json.dumps(value) if isinstance(value, dict | bool) else value for key, value in params.items()})
        has_body = method in ("POST", "PUT")
        all_headers = {"Content-Type": "application/x-www-form-urlencoded", "accessToken": self.token, **(headers or {})}
        connection = http.client.HTTPConnection(self.host, self.port, timeout=60, source_address=(self.source, 0))
        try:
            connection.request(
                method, f"/nacos{path}" + ("" if has_body else f"?{form}"), form if has_body else None, all_headers
            )
            response = connection.getresponse()
            body = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise ApiError(f"{method} {path}: {error}") from error
        finally:
            connection.close()
        if response.status != 200:
            raise ApiError(f"{method} {path}: {response.status} {body}")
        return body

    def call(self, method: str, path: str, **params: object) -> Any:
        """Returns the `data` of a v3 route."""
        envelope = json.loads(self.request(method, path, params))
        if envelope["code"] not in (0, 200):
            raise ApiError(f"{method} {path}: {envelope}")
        return envelope["data"]

    def login(self, user: str, password: str) -> Api:
        response = self.request("POST", "/v3/auth/user/login", {"username": user, "password": password})
        return replace(self, token=json.loads(response)["accessToken"])
