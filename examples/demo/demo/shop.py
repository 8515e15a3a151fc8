"""The services and configurations of an imaginary shop. Every address is in 127.0.0.0/8."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Service:
    name: str
    # instances in zone-a and in zone-b
    sizes: tuple[int, int]
    # HTTP or TCP; without one, the instances are ephemeral, and register over gRPC
    check: str | None = None
    # the services that it subscribes to
    uses: tuple[str, ...] = ()
    namespace: str = "prod"
    threshold: float = 0

    def instances(self) -> list[tuple[str, str]]:
        """Returns the address and the cluster of each instance."""
        number = SERVICES.index(self) + 1
        zones = enumerate(zip(("zone-a", "zone-b"), self.sizes, strict=True), 1)
        return [(f"127.{zone}.{number}.{11 + index}", name) for zone, (name, size) in zones for index in range(size)]


SERVICES = (
    Service("inventory", (4, 6), "HTTP", threshold=0.5),
    Service("checkout", (2, 2), uses=("inventory", "ledger", "mail-gateway")),
    Service("storefront", (2, 1), uses=("inventory", "checkout", "search-indexer")),
    Service("search-indexer", (2, 1), "HTTP", uses=("inventory",)),
    Service("orders-db", (2, 1), "TCP"),
    Service("ledger", (1, 1), "HTTP", uses=("orders-db",)),
    Service("mail-gateway", (1, 1), "HTTP"),
    Service("image-resizer", (2, 2), "HTTP"),
    Service("recommendations", (2, 0), "HTTP", namespace="staging"),
    Service("checkout", (1, 0), namespace="staging"),
)

NAMESPACES = {"prod": "Serves customers", "staging": "The next release"}

# user: role, and its permissions
USERS = {
    "dana": ("operators", {"*:*:*": "rw", "members/*": "r", "plugins/*": "rw", "audit/*": "r"}),
    "sam": ("readers", {"*:*:*": "r"}),
    "shop": ("applications", {"*:*:naming/*": "rw", "*:*:config/*": "r"}),
}

INVENTORY = """\
# Inventory: stock levels and reservations
server:
  port: 8080
  shutdown: graceful

spring:
  datasource:
    url: jdbc:postgresql://orders-db:5432/inventory
    username: inventory
    password: ${INVENTORY_DB_PASSWORD}

reservations:
  expiry: 15m
  batch-size: 200
"""

# An instance whose configuration contains this cannot reach its database.
WRONG_PORT = "orders-db:5433"

CHECKOUT = """\
# Checkout: carts, prices and payment
server:
  port: 8080
  shutdown: graceful

spring:
  datasource:
    url: jdbc:postgresql://orders-db:5432/orders
    username: checkout
    password: ${ORDERS_DB_PASSWORD}
    hikari:
      maximum-pool-size: 20
      connection-timeout: 3000

payment:
  provider: acquirer-eu
  timeout: 2s
  retry:
    attempts: 3

features:
  express-checkout: true
  legacy-coupons: true
  gift-cards: false

limits:
  cart-items: 200
  orders-per-minute: 1200
"""

# namespace, data id and content, in the order of publication
CONFIGS = (
    ("prod", "inventory.yaml", INVENTORY),
    ("prod", "checkout.yaml", CHECKOUT.replace("timeout: 2s", "timeout: 1s")),
    ("prod", "checkout.yaml", CHECKOUT),
    ("prod", "gateway-routes.json", '{\n  "/api/cart": "checkout",\n  "/api/stock": "inventory",\n  "/": "storefront"\n}\n'),
    ("prod", "logging.properties", "logging.level.root=WARN\nlogging.level.shop=INFO\n"),
    ("staging", "checkout.yaml", CHECKOUT.replace("gift-cards: false", "gift-cards: true")),
    ("staging", "logging.properties", "logging.level.root=INFO\nlogging.level.shop=DEBUG\n"),
    ("staging", "recommendations.yaml", "model: item-similarity\nresults: 12\n"),
)
