"""Fills the cluster, and then causes an incident."""

import time
from collections.abc import Callable
from dataclasses import replace
from itertools import cycle

from .api import Api, ApiError
from .application import Application
from .cluster import HOSTS
from .shop import CONFIGS, INVENTORY, NAMESPACES, SERVICES, USERS, WRONG_PORT, Service

PATIENCE_SECONDS = 180


def wait_for(what: str, condition: Callable[[], object]) -> None:
    """Polls until `condition` returns something true. Raises `ApiError` with the last failure after three minutes."""
    deadline, cause = time.monotonic() + PATIENCE_SECONDS, ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except ApiError as error:
            cause = f": {error}"
        time.sleep(0.3)
    raise ApiError(f"timed out waiting for {what}{cause}")


def wait_for_unhealthy(api: Api, service: Service, count: int) -> None:
    def matches() -> bool:
        detail = api.call("GET", "/v3/admin/muster/services/detail", namespaceId=service.namespace, serviceName=service.name)
        return sum(not instance["healthy"] for instance in detail["instances"]) == count

    wait_for(f"{count} unhealthy instances of {service.name}", matches)


def publish(api: Api, namespace: str, name: str, content: str, beta: str = "") -> None:
    key = {"namespaceId": namespace, "groupName": "DEFAULT_GROUP", "dataId": name}
    api.request("POST", "/v3/admin/cs/config", {**key, "content": content, "type": name.split(".")[-1]}, {"betaIps": beta})


def create_accounts(admin: Api, password: str) -> None:
    for namespace, description in NAMESPACES.items():
        admin.call("POST", "/v3/admin/core/namespace", namespaceId=namespace, namespaceName=namespace, namespaceDesc=description)
    for user, (role, permissions) in USERS.items():
        admin.call("POST", "/v3/auth/user", username=user, password=password)
        admin.call("POST", "/v3/auth/role", username=user, role=role)
        for resource, action in permissions.items():
            admin.call("POST", "/v3/auth/permission", role=role, resource=resource, action=action)


def create_service(operator: Api, service: Service) -> None:
    key = {"namespaceId": service.namespace, "serviceName": service.name}
    operator.call("POST", "/v3/admin/ns/service", **key, ephemeral=False, protectThreshold=service.threshold)
    checker = {"type": service.check} | ({"path": "/health"} if service.check == "HTTP" else {})
    for cluster in {cluster for _, cluster in service.instances()}:
        settings = {"healthChecker": checker, "checkPort": 80, "useInstancePort4Check": True}
        operator.call("PUT", "/v3/admin/ns/cluster", **key, clusterName=cluster, **settings)


def open_shop(operator: Api, client: Api, port: int) -> list[Application]:
    """Publishes the configurations, and starts the applications on `port`, spread over the members."""
    for config in CONFIGS:
        publish(operator, *config)
    members, applications = cycle(HOSTS), []
    for service in SERVICES:
        if service.check:
            create_service(operator, service)
        for ip, cluster in service.instances():
            applications.append(Application(replace(client, host=next(members)), service, (ip, port), cluster))
            applications[-1].start()
    return applications


def release_bad_beta(operator: Api, applications: list[Application]) -> None:
    """Restarts a few instances, and then releases a wrong database port to one zone of `inventory`."""
    first = {(one.service.namespace, one.service.name): one for one in reversed(applications)}
    restarted = [one for one in first.values() if one.service.check == "HTTP" and one.service != SERVICES[0]]
    for is_restarting in (True, False):
        for application in restarted:
            application.is_restarting = is_restarting
        for application in restarted:
            wait_for_unhealthy(operator, application.service, int(is_restarting))
    operator.call("PUT", "/v3/admin/ns/instance/partial", **applications[3].identity, ephemeral=False, enabled=False)
    operator.call("PUT", "/v3/admin/ns/instance/partial", **first["prod", "ledger"].identity, ephemeral=False, weight=0.5)
    zone_b = [ip for ip, cluster in SERVICES[0].instances() if cluster == "zone-b"]
    publish(operator, "prod", "inventory.yaml", INVENTORY.replace("orders-db:5432", WRONG_PORT), beta=",".join(zone_b))
    wait_for_unhealthy(operator, SERVICES[0], len(zone_b))


def lose_zone(operator: Api, applications: list[Application]) -> None:
    """Takes all of zone-b down, just after a publish that has nothing to do with it."""

    def wait_for_healthy(count: int) -> None:
        def matches() -> bool:
            services = operator.call("GET", "/v3/admin/muster/services")["services"]
            return bool(sum(service["healthy"] - service.get("pending", 0) for service in services) == count)

        wait_for(f"{count} healthy instances", matches)

    wait_for_healthy(len(applications))
    publish(operator, "prod", "logging.properties", "logging.level.root=WARN\nlogging.level.shop=DEBUG\n")
    zone_b = [one for one in applications if one.identity["clusterName"] == "zone-b"]
    for application in zone_b:
        application.go_down()
    wait_for_healthy(len(applications) - len(zone_b))


INCIDENTS = {"beta": release_bad_beta, "zone": lose_zone}
