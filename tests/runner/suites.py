"""Which tests and checks belong to which suite, and how many tests of a program run at once.

Tests are named by shell patterns over `PROGRAM::TEST`. A test that no other suite names is in the default tier, so none
can be left out.
"""

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from fnmatch import fnmatchcase

from . import checks, console, last_release, layout, manual, platforms, programs, scenarios
from .machine import BASE_CORES
from .programs import Program, Totals

Step = Callable[[], Totals | None]

# The reservation of a suite that cannot share its cores. For example, a stalled leader would lose its election.
OWN_CORES = BASE_CORES
# Instead of a reservation: steps without a deadline, which need no node and run at the lowest priority.
BACKGROUND = None

# Markdown files are named by shell patterns, in which `*` also matches `/`.
# These are compiled into the binary, so every suite depends on them.
EMBEDDED_MARKDOWN = (
    *(f"host/docs/reference/{name}.md" for name in ("manifest", "plugin-tools", "rust-api")),
    *("host/server/src/permissions.md", "sdk/*", "examples/probes/*"),
)
ALL_MARKDOWN = ("*",)
# The pages whose commands and tables are tested.
MANUAL_MARKDOWN = ("README.md", "host/docs/*", "examples/*")
# What the test program `servers` and the scripts of tests/states read.
SERVER_MARKDOWN = ("tests/states/STATES.md", "host/docs/operations/monitoring.md", "host/docs/reference/check-codes.md")
CONSOLE_MARKDOWN = ("host/console/*", "host/docs/reference/console.md")
# Each entry is one end-to-end test program, except for the modules that several include.
PROGRAMS_DIRECTORY = "tests/tests/"
SHARED_TEST_MODULES = ("pages",)


class Load(Enum):
    """How much of the machine a test needs. A suite runs its tests in this order."""

    LIGHT = auto()
    # See CPU_HEAVY and EXCLUSIVE.
    HEAVY = auto()
    EXCLUSIVE = auto()


@dataclass(frozen=True)
class Suite:
    """Tests and checks that can be run by one name."""

    name: str
    summary: str
    # The cores that it reserves: its CPU time divided by its wall time, which the summary of a run prints.
    cores: float | None
    # the extended suite that is a part of it, and that `release` therefore leaves out
    covers: str | None = None
    # the Markdown files that it reads, besides EMBEDDED_MARKDOWN. Its pass outlasts an edit of any other
    markdown: tuple[str, ...] = ()
    # arguments of tests/install
    tools: tuple[str, ...] = ()
    # end-to-end tests
    tests: tuple[str, ...] = ()
    # those of them that it leaves to another suite
    excluded_tests: tuple[str, ...] = ()
    # how many run at once, instead of THREADS
    threads: int | None = None
    # whether the threads and the reservation grow with the machine
    scales: bool = False
    # for its test programs
    environment: tuple[tuple[str, str], ...] = ()
    timeout_seconds: int = programs.TIMEOUT_SECONDS
    # also the end-to-end tests that no other suite names
    runs_remaining_tests: bool = False
    # likewise, the tests of all other packages
    runs_crate_tests: bool = False
    # whether its steps read or run the programs in tests/tests
    uses_all_programs: bool = False
    # before any suite starts, before this suite's tests, and after them
    build: tuple[Step, ...] = ()
    before: tuple[Step, ...] = ()
    steps: tuple[Step, ...] = ()

    @property
    def is_background(self) -> bool:
        return self.cores is BACKGROUND

    def depends_on(self, path: str) -> bool:
        """Returns whether the content of this file of the checkout can change the suite's result."""
        if path.startswith(PROGRAMS_DIRECTORY):
            program = path.removeprefix(PROGRAMS_DIRECTORY).partition("/")[0].removesuffix(".rs")
            return self.uses_all_programs or program in SHARED_TEST_MODULES or needs_program(self, program)
        patterns = EMBEDDED_MARKDOWN + self.markdown
        return not path.endswith(".md") or any(fnmatchcase(path, pattern) for pattern in patterns)


SDKS = ("java-http", "java-2", "java-3", "go-grpc", "rust-grpc", "python-http", "python-2", "python-3", "node-http")
SHARED_SDK_MODULES = (
    *("approval", "configs", "fuzzy", "grpc_health", "java_maintainer"),
    *("login", "redo", "secrets", "tls", "validators"),
)
SDK_TOOLS = (*SDKS, "java-2.3", "java-maintainer")
# Scenarios that need neither other SDKs nor Nacos's default timers.
QUICK_SCENARIOS = ("*register", "*_filter", "paging", "*subscribe", "metadata", "persistent", "namespaces", "configure", "listen")
# Sections of tests/states/STATES.md whose servers take long to install or to run.
SLOW_SERVERS = tuple(
    f"servers::states::{name}"
    for name in (
        *("mysql", "group_replication_*", "patroni", "mongodb", "elasticsearch", "zookeeper"),
        *("rabbitmq", "kafka", "rocketmq", "dubbo", "php_fpm", "mcp"),
        *("*_heartbeat", "*_writes", "pgbouncer"),
    )
)
# The tests of tests/states that a release needs: the failovers, and the consistency of the tables.
GATED_STATES = tuple(
    f"servers::states::{name}"
    for name in ("mariadb_failover", "group_replication_primary", "postgresql_failover", "redis_failover", "table_*")
)
# Scenarios that start every SDK.
EVERY_SDK = ("clients::*::is_seen_by_all", "clients::*::hears_all", "clients::*::every_sdk_*", "clients::redo::*")
# It waits until a connection is a minute old.
SOLE_SURVIVOR = "cluster::failover::a_sole_survivor_*"
# The tests of `cluster` that compile a series of plugins, or wait for the stages of a rollout.
SLOW_ROLLOUTS = (
    *("cluster::list_rollouts::*", "cluster::mutations::*", "cluster::rollouts::*", "cluster::plugins::subtly_*"),
    "cluster::rollout_accidents::rollback_*",
    "cluster::rollout_deployments::*",
)
# The tests of the recorded primary that need only Redis.
QUICK_PRIMARY = ("primary::command::*", "primary::former_primary_gets_no_row_on_redis")
ACCIDENT_TOOLS = ("production", "java-2", "go-grpc")


def sdk_tests(*sdks: str) -> tuple[str, ...]:
    return tuple(f"clients::{module.replace('-', '_')}::*" for module in (*sdks, *SHARED_SDK_MODULES))


DEFAULT = [
    Suite(
        "lint",
        "rustfmt, frozen interfaces, module cycles, coverage of Nacos's behaviour",
        cores=BACKGROUND,
        uses_all_programs=True,
        markdown=ALL_MARKDOWN,
        steps=(
            checks.rustfmt,
            layout.rust_layout,
            checks.frozen_interfaces,
            checks.unified_features,
            checks.module_cycles,
            checks.statements,
            checks.runner_tests,
        ),
    ),
    Suite(
        "unit",
        "each crate's tests: properties, simulations, kills of the store, plugins in the real host, fuzz targets",
        cores=1,
        markdown=MANUAL_MARKDOWN,
        scales=True,
        runs_crate_tests=True,
        steps=(programs.run_doc_tests,),
    ),
    Suite(
        "node",
        "the real binary: conformance, kills, the README, two SDKs, a leader kill",
        cores=1,
        markdown=MANUAL_MARKDOWN,
        tools=("python-http", "python-3"),
        tests=(
            *(f"clients::{sdk}::{scenario}" for sdk in ("python_http", "python_3") for scenario in QUICK_SCENARIOS),
            "clients::drills::writes_resume_after_the_leader_is_killed",
        ),
        runs_remaining_tests=True,
    ),
]

# CI runs these after the default tier. They are chosen by the harm of the faults that they find.
EXTENDED = [
    Suite(
        "checks",
        "clippy, the SDK's rustdoc, core without I/O, licences, linters for other languages, alert rules, workflows",
        cores=BACKGROUND,
        uses_all_programs=True,
        markdown=ALL_MARKDOWN,
        tools=("linters",),
        steps=(
            checks.clippy,
            checks.sdk_rustdoc,
            checks.core_without_io,
            checks.sanitized_memops,
            checks.dependencies,
            checks.python,
            checks.shell,
            checks.go,
            checks.typescript,
            checks.alert_rules,
            checks.workflows,
        ),
    ),
    Suite(
        "docs",
        "links in the docs, the book, the pages that alerts and messages name, the code blocks of Chinese pages",
        cores=BACKGROUND,
        uses_all_programs=True,
        markdown=ALL_MARKDOWN,
        tools=("book", "lychee"),
        steps=(checks.links, manual.book, manual.cited_headings, manual.translations),
    ),
    Suite(
        "realtime",
        "Nacos's default timers, of up to three minutes, in real time",
        cores=0,
        tests=(
            *(f"conformance::heartbeats::{name}_*" for name in ("n096", "n098", "n106", "n107", "paused_node")),
            "conformance::config_listen::c055_*",
            *(f"conformance::grpc_lifecycle::{name}_*" for name in ("n222", "n224")),
            "conformance::grpc_naming::n103_*",
            "conformance::grpc_push::n266_*",
            "conformance::health::n303_*",
            "conformance::instance_v1::*n087_*",
            "conformance::service::n147_an_*",
            *(f"conformance::udp::{name}_*" for name in ("n200", "n201")),
            SOLE_SURVIVOR,
        ),
    ),
    # These have elections, and leave about half of their cores idle. They come first, so that clippy uses that time.
    Suite(
        "cluster",
        "three processes as one cluster: kills, partitions, restarts, member lookups, installing plugins, a Redis failover",
        # Beside another suite, a leader can stall for longer than the election timeout.
        cores=OWN_CORES,
        tools=("faketime", "redis", "java-2"),
        tests=("cluster::*", *QUICK_PRIMARY),
        excluded_tests=(*SLOW_ROLLOUTS, SOLE_SURVIVOR),
    ),
    Suite(
        "accidents",
        "the accident drill with ten seeds: kills, power cuts, a full disk, a freeze, a faulty lookup, a recovery, a partition",
        cores=OWN_CORES,
        tools=ACCIDENT_TOOLS,
        tests=("production::accidents::*",),
        # The log then shows each seed as it runs.
        environment=(("RUST_TEST_NOCAPTURE", "1"),),
    ),
    # These use about one core each, so two run at once. `cli` comes first, so that it never runs last and alone.
    Suite(
        "cli",
        "the command line, and shipping plugins through a real OCI registry",
        cores=1,
        markdown=("host/docs/operations/migrating-from-nacos.md",),
        scales=True,
        tools=("oci-registry",),
        tests=("cli::*",),
    ),
    Suite(
        "sdks",
        "every feature of the Java 1.4, Java 2 and Go SDKs; logins and TLS; the admin SDK",
        cores=1,
        tools=tuple(tool for tool in SDK_TOOLS if tool not in ("rust-grpc", "node-http")),
        tests=sdk_tests("java-http", "java-2", "go-grpc"),
        excluded_tests=EVERY_SDK,
    ),
    Suite(
        "tutorial",
        "one plugin from `muster plugin new` to a live verdict",
        cores=1,
        markdown=MANUAL_MARKDOWN,
        tests=("tutorial::tutorial_works_*",),
    ),
    Suite(
        "oracles",
        "the HTTP, SCRIPT, GRPC and TCP checks against curl and Go's clients, on generated servers",
        cores=OWN_CORES,
        tools=("oracles",),
        steps=(scenarios.quick_oracles,),
    ),
    Suite(
        "browser",
        "the web console's types, lint and committed assets, and the service pages in Chromium",
        cores=OWN_CORES,
        markdown=CONSOLE_MARKDOWN,
        tools=("console",),
        steps=(console.console_sources, console.console_assets, console.browser_scenario),
    ),
]

# Run each of these when its area changes. `tests/run release` runs them all.
OTHERS = [
    Suite(
        "production",
        "examples/production: its README, and the manual's commands and recipes",
        cores=OWN_CORES,
        markdown=MANUAL_MARKDOWN,
        tools=ACCIDENT_TOOLS,
        tests=("production::*",),
        excluded_tests=("production::accidents::*", "production::bindings::*"),
    ),
    Suite(
        "manual",
        "the commands of the manual, except those that `production` and `tutorial` run",
        cores=OWN_CORES,
        markdown=MANUAL_MARKDOWN,
        scales=True,
        tools=("dns", "oci-registry", "postgresql", "recipes", "toolchains"),
        tests=("manual::*",),
    ),
    Suite(
        "servers",
        "the node and its bundled plugins against real third-party servers",
        cores=OWN_CORES,
        markdown=SERVER_MARKDOWN,
        tools=(
            *("mariadb", "postgresql", "pgbouncer", "redis", "twemproxy", "ldap", "faketime"),
            *("dns", "dnsmasq", "haproxy", "unbound", "nginx", "python-3", "java-2", "kubernetes", "prometheus"),
        ),
        tests=("servers::*", "mariadb::*", "muster-mysql-check/mariadb::*"),
        excluded_tests=("servers::states::*", "servers::failover::*"),
    ),
    Suite(
        "all-oracles",
        "the checks against curl and Go's clients, on real servers and more generated ones",
        covers="oracles",
        cores=OWN_CORES,
        tools=("oracles", "web-servers", "nginx", "haproxy", "redis", "mariadb"),
        steps=(scenarios.all_oracles,),
    ),
    Suite(
        "failovers",
        "failovers of MariaDB, MySQL, PostgreSQL and Redis, judged by real clients",
        cores=OWN_CORES,
        markdown=SERVER_MARKDOWN,
        tools=("mariadb", "postgresql", "redis", "states", "mysql", "python-3", "java-2", "dns", "prometheus"),
        tests=("primary::*", "servers::failover::*", *GATED_STATES),
        excluded_tests=QUICK_PRIMARY,
    ),
    Suite(
        "all-sdks",
        "every feature of nine unmodified SDKs in five languages, and the compatibility matrix",
        covers="sdks",
        cores=OWN_CORES,
        markdown=("tests/clients/COMPATIBILITY.md",),
        tools=SDK_TOOLS,
        tests=sdk_tests(*SDKS),
        build=(scenarios.clear_sdk_results,),
        steps=(scenarios.compatibility_matrix,),
    ),
    Suite(
        "authoring",
        "the plugin tutorial, the templates, and `plugin check` with every rule",
        covers="tutorial",
        cores=OWN_CORES,
        markdown=MANUAL_MARKDOWN,
        scales=True,
        tests=("tutorial::*", "plugin_check::*"),
    ),
    Suite(
        "languages",
        "plugins in Rust, C, Go, JavaScript and Python, and one that misbehaves at random",
        cores=OWN_CORES,
        tools=("toolchains",),
        tests=("probes::*",),
        before=(scenarios.example_probes,),
    ),
    Suite(
        "console",
        "every page and most actions of the web console in Chromium",
        covers="browser",
        cores=OWN_CORES,
        markdown=CONSOLE_MARKDOWN,
        tools=("console", "nginx", "ldap", "prometheus"),
        steps=(console.console_sources, console.console_assets, console.browser_tests),
    ),
    Suite(
        "spring",
        "Spring Cloud Alibaba applications, and Muster's reader against Spring's parsers and binder",
        cores=1,
        tools=("spring-cloud", "ldap"),
        tests=("spring_cloud::*", "java_parsers::*"),
    ),
    Suite("dubbo", "Dubbo 3 providers and consumers", cores=1, tools=("dubbo",), tests=("dubbo::*",)),
    Suite(
        "deploy",
        "the tarball, the Debian package, the image, the Compose file and the Helm chart",
        cores=1,
        uses_all_programs=True,
        markdown=ALL_MARKDOWN,
        tools=("kubernetes", "packaging"),
        build=(scenarios.build_tour,),
        steps=(scenarios.deployment,),
    ),
    Suite(
        "drills",
        "clusters under load while leaders are lost, and members are cloned, replaced and added",
        cores=OWN_CORES,
        tools=("java-3", "go-grpc", "python-http", "python-3"),
        tests=("clients::drills::*",),
        steps=(scenarios.drill_table,),
    ),
    Suite("rustdoc", "the documentation of all crates", cores=BACKGROUND, steps=(checks.rustdoc,)),
    # It runs in virtual time, so it can use what the suites with elections leave idle. It is the last background suite,
    # because those run one after another.
    Suite(
        "seeds",
        "more seeds of the cluster simulation",
        cores=BACKGROUND,
        markdown=("host/docs/reference/limits.md",),
        steps=(scenarios.simulation_seeds,),
    ),
    Suite("rollouts", "rollouts in a cluster, also of generated wrong plugins", cores=OWN_CORES, tests=SLOW_ROLLOUTS),
    Suite(
        "all-accidents",
        "the accident drill with every kind of fault",
        covers="accidents",
        cores=OWN_CORES,
        tools=ACCIDENT_TOOLS,
        tests=("production::accidents::*",),
        environment=(("SEEDS", "all"), ("RUST_TEST_NOCAPTURE", "1")),
        timeout_seconds=60 * 60,
    ),
    Suite(
        "bindings",
        "deployments on examples/production, judged by the calls of Spring Cloud and Dubbo consumers",
        cores=OWN_CORES,
        tools=("production", "spring-cloud", "dubbo", "spring-actuator"),
        tests=("production::bindings::*",),
    ),
    Suite(
        "restarts",
        "30 restarts of a node and of a cluster under 20 Java providers; restarts under the subscribers of three SDKs",
        # It mostly waits, and double reconnects show only on a busy machine.
        cores=1,
        tools=("java-2", "java-3", "go-grpc", "python-3", "faketime"),
        tests=("clients::restarts::*",),
    ),
    Suite(
        "upgrade",
        f"a rolling upgrade under load from {last_release.LAST_RELEASE}, which it builds first",
        cores=OWN_CORES,
        uses_all_programs=True,
        tools=(
            *("java-2", "java-3", "go-grpc", "production", "spring-cloud", "dubbo", "spring-actuator"),
            *("mariadb", "postgresql", "redis"),
        ),
        build=(last_release.build_last_release,),
        steps=(last_release.rolling_upgrade,),
    ),
]
RELEASE = [suite for suite in DEFAULT + EXTENDED + OTHERS if all(other.covers != suite.name for other in OTHERS)]

# A report that blocks nothing. These mainly test other people's servers, or measure.
WEEKLY = [
    Suite(
        "states",
        "checks and recipes against real servers in their bad states",
        cores=OWN_CORES,
        markdown=SERVER_MARKDOWN,
        tools=("mariadb", "postgresql", "redis", "dns", "dnsmasq", "unbound", "nginx", "recipes", "states"),
        tests=("servers::states::*",),
        excluded_tests=(*SLOW_SERVERS, *GATED_STATES),
        # They mostly wait for timeouts.
        threads=10,
    ),
    Suite(
        "slow-states",
        "checks and recipes against the bad states of MySQL, Kafka and other slow servers",
        cores=OWN_CORES,
        markdown=SERVER_MARKDOWN,
        tools=("mariadb", "postgresql", "pg-cron", "pgbouncer", "dubbo", "recipes", "states", "slow-servers"),
        tests=SLOW_SERVERS,
        excluded_tests=GATED_STATES,
    ),
    Suite(
        "gateway",
        "Spring Cloud Gateway in front of 2,000 services",
        cores=OWN_CORES,
        tools=("spring-gateway",),
        tests=("clients::gateway::*",),
    ),
    Suite(
        "bench",
        "the benchmarks' own tests, and their short form, which shows that they run",
        cores=OWN_CORES,
        markdown=ALL_MARKDOWN,
        tools=("nftables",),
        build=(scenarios.build_benchmark_tests, scenarios.build_benchmarks),
        steps=(scenarios.benchmark_tests, scenarios.short_benchmarks),
    ),
]

# These are in no tier, because they download compilers or advisories from the internet.
ON_REQUEST = [
    Suite(
        "platforms",
        "the tour on the arm64 package under QEMU, and after `cargo install`; a type check for macOS",
        cores=OWN_CORES,
        uses_all_programs=True,
        markdown=ALL_MARKDOWN,
        tools=("book", "cross"),
        build=(platforms.build_for_arm64, platforms.install_with_cargo),
        steps=(platforms.tour_on_arm64, platforms.tour_after_cargo_install, platforms.check_for_macos),
    ),
    Suite(
        "advisories",
        "known vulnerabilities in the crates and npm packages; needs the internet",
        cores=BACKGROUND,
        tools=("cargo-deny", "npm"),
        steps=(checks.crate_advisories, console.npm_advisories),
    ),
]
ALL = DEFAULT + EXTENDED + OTHERS + WEEKLY + ON_REQUEST

# Tests that mostly wait run many at a time.
THREADS = {"conformance": 24, "clients": 20, "mariadb": 12, "cluster": 4, "probes": 4, "servers": 4}
DEFAULT_THREADS = 2
# Test programs of the crates that run at once. Those of the store mostly wait for timers and the disk.
CRATE_PROGRAMS = 2

# Tests that need the cores, or would delay timers that others observe. They run after the rest of their suite, on
# cores of their own.
CPU_HEAVY = (
    "cli::apply_limits::bindings_must_fit_*",
    "cli::bulk::a_large_directory_*",
    "cli::host_limits::the_plugin_pool_fits*",
    "cli::import::a_killed_import_*",
    "clients::drills::*",
    "cluster::agreement::constant_writes_*",
    "cluster::mutations::check_that_is_wrong_*",
    "cluster::configs::c073_*",
    "cluster::effects::commands_*",
    "cluster::rollouts::wrong_checks_*",
    "cluster::snapshots::*",
    # Each compiles several plugins.
    *(f"conformance::hot_swap::{name}_*" for name in ("faulty", "fix_for", "good", "new_version", "slow")),
    "muster-wasm/plugins::guests::endless_loop::*",
    "muster-wasm/plugins::guests::loops_when_described::*",
    "probes::projects::*_in_python*",
    "servers::kubernetes::*",
    "conformance::*::failed_logins_are_throttled",
    "conformance::*::*limited_to_ten_mebibytes",
    "conformance::*::service_that_crashes_both_versions*",
    "conformance::*::stalled_subscriber_uses_constant_memory*",
    "conformance::*::malformed_requests_do_not_leak_memory",
    "conformance::plugin_compilation::*",
    "conformance::config_large::*",
    "conformance::config_disk::*",
    "conformance::config_tenants::slow_readers_*",
    "conformance::list_caps::*",
    "conformance::naming_limits::oversized_*",
    "conformance::config_oversized::*",
)
HEAVY_THREADS = 2
# Tests that start many clusters, or need a quiet machine. They run last, and alone.
EXCLUSIVE = ("production::accidents::*", "cluster::forwarding::*")

# The tests that the default tier leaves to other suites.
NAMED_TESTS = [pattern for suite in EXTENDED + OTHERS + WEEKLY for pattern in suite.tests]


def needs_program(suite: Suite, name: str) -> bool:
    """Returns whether `suite` may run a test of this program, apart from `runs_crate_tests`."""
    has_remaining = suite.runs_remaining_tests and programs.is_end_to_end(name) and f"{name}::*" not in NAMED_TESTS
    return has_remaining or any(pattern.startswith(f"{name}::") for pattern in suite.tests)


def select(suite: Suite, program: Program, load: Load) -> list[str]:
    """Returns the tests of `program` with this load that `suite` runs."""
    tests = set(program.matching(suite.tests))
    tests -= set(program.matching(suite.excluded_tests))
    takes_remaining = suite.runs_remaining_tests if programs.is_end_to_end(program.name) else suite.runs_crate_tests
    if takes_remaining:
        tests |= set(program.tests) - set(program.matching(NAMED_TESTS))
    loads = dict.fromkeys(program.matching(CPU_HEAVY), Load.HEAVY) | dict.fromkeys(program.matching(EXCLUSIVE), Load.EXCLUSIVE)
    return sorted(test for test in tests if loads.get(test, Load.LIGHT) is load)


def threads(suite: Suite, program: Program, load: Load, scale: int) -> int:
    """Returns how many of these tests run at once."""
    light = suite.threads or THREADS.get(program.name, DEFAULT_THREADS)
    return {Load.LIGHT: light * scale, Load.HEAVY: HEAVY_THREADS, Load.EXCLUSIVE: 1}[load]


def all_patterns() -> list[str]:
    selections = (suite.tests + suite.excluded_tests for suite in DEFAULT + EXTENDED + ON_REQUEST)
    return [*CPU_HEAVY, *EXCLUSIVE, *GATED_STATES, *(pattern for patterns in selections for pattern in patterns)]
