"""Which tests and checks belong to which suite, and how many tests of a program run at once.

Tests are named by shell patterns over `PROGRAM::TEST`. A test that no other suite names is in the default tier, so none
can be left out.
"""

from collections.abc import Callable
from dataclasses import dataclass

from . import checks, console, programs, scenarios
from .programs import Program, Totals

Step = Callable[[], Totals | None]


@dataclass(frozen=True)
class Suite:
    """Tests and checks that can be run by one name."""

    name: str
    summary: str
    # arguments of tests/install
    tools: tuple[str, ...] = ()
    tests: tuple[str, ...] = ()
    # like `tests`, without those that an extended or slow suite names
    remaining_tests: tuple[str, ...] = ()
    before: tuple[Step, ...] = ()
    after: tuple[Step, ...] = ()
    # steps without a deadline, which run beside the tests of all suites
    background: tuple[Step, ...] = ()
    needs_build: bool = True
    # Its tests only wait, so the following suites start at once.
    is_idle: bool = False


SDKS = ("java-http", "java-2", "java-3", "go-grpc", "rust-grpc", "python-http", "python-2", "python-3", "node-http")
SDK_MODULES = (*(sdk.replace("-", "_") for sdk in SDKS), "fuzzy", "grpc_health", "java_maintainer", "login", "redo", "tls")
# Scenarios that need neither other SDKs nor Nacos's default timers.
QUICK_SCENARIOS = ("*register", "*_filter", "paging", "*subscribe", "metadata", "persistent", "namespaces", "configure", "listen")

DEFAULT = [
    Suite(
        "lint",
        "rustfmt, clippy, frozen interfaces, module cycles, coverage of Nacos's behaviour",
        background=(
            checks.rustfmt,
            checks.clippy,
            checks.frozen_interfaces,
            checks.unified_features,
            checks.module_cycles,
            checks.statements,
        ),
        needs_build=False,
    ),
    Suite(
        "unit",
        "each crate's tests: properties, simulations, kills of the store, plugins in the real host, fuzz targets",
        tools=("mariadb",),
        remaining_tests=("muster*",),
        background=(programs.run_doc_tests,),
    ),
    Suite(
        "node",
        "the real binary: conformance, clusters, command line, kills, MariaDB, the README, two SDKs, three drills",
        tools=("mariadb", "python-http", "python-3"),
        tests=(
            *(f"clients::{sdk}::{scenario}" for sdk in ("python_http", "python_3") for scenario in QUICK_SCENARIOS),
            "clients::drills::writes_resume_after_the_leader_is_killed",
            "clients::drills::data_dirs::clone_of_the_leader_is_rejected",
            "clients::drills::data_dirs::leader_with_a_full_disk_steps_down",
        ),
        remaining_tests=("*",),
    ),
]

EXTENDED = [
    Suite(
        "checks",
        "rustdoc, core without I/O, licences of crates, linters for other languages, alert rules, links in the docs",
        tools=("linters",),
        background=(
            checks.rustdoc,
            checks.core_without_io,
            checks.dependencies,
            checks.python,
            checks.shell,
            checks.typescript,
            checks.alert_rules,
            checks.links,
        ),
        needs_build=False,
    ),
    Suite(
        "realtime",
        "Nacos's default timers, of up to three minutes, in real time",
        tests=(
            *(f"conformance::heartbeats::{name}_*" for name in ("n096", "n106", "n107", "paused_node")),
            "conformance::config_listen::c055_*",
            *(f"conformance::grpc_lifecycle::{name}_*" for name in ("n222", "n224", "a_half_open_connection")),
            "conformance::grpc_naming::n103_*",
            "conformance::grpc_push::n266_*",
            "conformance::health::n303_*",
            "conformance::instance_v1::*n087_*",
            "conformance::service::n147_an_*",
            *(f"conformance::udp::{name}_*" for name in ("n200", "n201")),
        ),
        is_idle=True,
    ),
    Suite(
        "spring",
        "Spring Cloud Alibaba applications, and the syntax check against Java's parsers",
        tools=("spring-cloud",),
        tests=("spring_cloud::*", "java_parsers::*"),
    ),
    Suite("dubbo", "Dubbo 3 providers and consumers", tools=("dubbo",), tests=("dubbo::*",)),
    Suite(
        "servers",
        "bundled plugins against real third-party servers",
        tools=("postgresql", "redis", "dns", "dnsmasq", "nginx", "python-3", "kubernetes", "prometheus"),
        tests=("servers::*",),
    ),
    Suite(
        "deploy",
        "the tarball, the Debian package, the image, the Compose file and the Helm chart",
        tools=("kubernetes", "packaging"),
        after=(scenarios.deployment,),
    ),
    Suite(
        "console",
        "the web console: types, lint, committed assets, and every page in Chromium against the demo cluster",
        tools=("console",),
        background=(console.console_sources, console.console_assets),
        after=(console.browser_tests,),
    ),
    Suite(
        "authoring",
        "the plugin tutorial and templates; shipping plugins through a real OCI registry",
        tools=("oci-registry",),
        tests=("tutorial::*", "cli::distribution::*"),
    ),
    Suite(
        "drills",
        "clusters under load while members are killed, cut off, replaced and added",
        tools=("java-2", "java-3", "go-grpc", "python-http", "python-3"),
        tests=("clients::drills::*",),
        after=(scenarios.drill_table,),
    ),
    Suite("bench", "the benchmarks' short form, which shows that they run", after=(scenarios.short_benchmarks,)),
]

# Too slow for CI, which must stay under 65 minutes.
SLOW = [
    Suite(
        "sdks",
        "nine unmodified SDKs in five languages, the admin SDK, and the compatibility matrix",
        tools=(*SDKS, "java-2.3", "java-maintainer"),
        tests=tuple(f"clients::{module}::*" for module in SDK_MODULES),
        before=(scenarios.clear_sdk_results,),
        after=(scenarios.compatibility_matrix,),
    ),
    Suite(
        "languages",
        "plugins in Rust, C, Go, JavaScript and Python",
        tools=("toolchains",),
        tests=("probes::*",),
        background=(scenarios.example_probes,),
    ),
]

ON_REQUEST = [
    Suite(
        "upgrade",
        f"a rolling upgrade under load from {scenarios.LAST_RELEASE}, which it builds first",
        tools=("java-3", "go-grpc"),
        after=(scenarios.rolling_upgrade,),
    ),
]

# These programs run cargo or the examples' build scripts, whose directories the background steps use too.
AFTER_BACKGROUND = ("manual", "probes", "readme", "tutorial")

# Tests that mostly wait run many at a time.
THREADS = {"conformance": 24, "clients": 20, "mariadb": 12, "cluster": 4, "probes": 4, "servers": 4}
DEFAULT_THREADS = 2

# Tests that keep a core busy run after the others of their program, so that they do not delay timers that those observe.
CPU_HEAVY = (
    "cli::host_limits::the_plugin_pool_fits*",
    "cli::import::a_killed_import_*",
    "clients::drills::*",
    "cluster::rollouts::wrong_checks_*",
    "cluster::snapshots::*",
    "servers::kubernetes::*",
    "conformance::*::failed_logins_are_throttled",
    "conformance::*::*limited_to_ten_mebibytes",
    "conformance::*::service_that_crashes_both_versions*",
    "conformance::*::stalled_subscriber_uses_constant_memory*",
    "conformance::*::malformed_requests_do_not_leak_memory",
    "conformance::config_large::*",
    "conformance::config_disk::*",
    "conformance::naming_limits::oversized_*",
    "conformance::config_oversized::*",
)
HEAVY_THREADS = 2


def select(suite: Suite, program: Program) -> list[str]:
    """Returns the tests of `program` that `suite` runs."""
    # Earlier default suites take their share of the remaining tests first.
    earlier = DEFAULT[: DEFAULT.index(suite)] if suite in DEFAULT else []
    taken = [p for other in EXTENDED + SLOW for p in other.tests] + [p for other in earlier for p in other.remaining_tests]
    remaining = set(program.matching(suite.remaining_tests)) - set(program.matching(taken))
    return sorted(remaining | set(program.matching(suite.tests)))


def all_patterns() -> list[str]:
    return [*CPU_HEAVY, *(pattern for suite in DEFAULT + EXTENDED + SLOW for pattern in suite.tests)]
