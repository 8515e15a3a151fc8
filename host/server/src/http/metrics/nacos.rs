//! Nacos's metric names, for its dashboards and for existing alerts. Source: Nacos `MetricsMonitor` of the
//! modules config, naming and core.
//!
//! A series without a counterpart in Muster, such as those of the JVM, is omitted rather than
//! reported as zero.

use super::all;
use super::daily::DailyCounts;
use super::text::{Samples, Scrape};
use crate::status::DurableStatus;
use muster_base::machine::SystemLoad;
use muster_config::ListenerCounts;
use muster_core::naming::NamingCounters;
use muster_core::verdicts::plugin::PluginKind;
use muster_protocols::grpc::{GrpcRequestStats, GrpcServer};
use muster_protocols::http::router::RouteStats;
use muster_protocols::request_stats::RequestTotals;
use muster_raft::FailureKind;
use muster_registry::udp::PushCounters;
use muster_wasm::PluginInfo;
use std::time::Duration;

/// The routes that read, publish and delete one configuration.
const CONFIG_ROUTES: [&str; 5] = [
    "/v1/cs/configs",
    "/v2/cs/config",
    "/v3/admin/cs/config",
    "/v3/client/cs/config",
    "/v3/console/cs/config",
];
/// Nacos does not time its long polls. They would dominate every mean response time.
const LONG_POLL: (&str, &str) = ("POST", "/v1/cs/configs/listener");

/// The state of the node at one scrape. `None` stands for what it does not know at the moment.
pub(super) struct Sources<'a> {
    pub(super) load: SystemLoad,
    pub(super) naming: Option<&'a NamingCounters>,
    pub(super) configs: Option<usize>,
    pub(super) listeners: ListenerCounts,
    pub(super) durable: &'a DurableStatus,
    pub(super) http: Vec<RouteStats<'a>>,
    pub(super) grpc: &'a GrpcServer,
    pub(super) udp: PushCounters,
    pub(super) plugins: Vec<PluginInfo>,
}

pub(super) fn write(scrape: &mut Scrape, sources: &Sources<'_>, daily: &mut DailyCounts) {
    let grpc = sources.grpc.request_stats();
    let requests = ConfigRequests::new(&sources.http, &grpc);

    let mut monitor = scrape.metric(&all::NACOS_MONITOR);
    monitor.add(&["core", "longConnection"], sources.grpc.counters().connections);
    write_config(&mut monitor, sources, &requests, daily);
    write_naming(&mut monitor, sources, daily);
    write_pushes(&mut monitor, sources, daily);

    let mut subscribers = scrape.metric(&all::NACOS_SUBSCRIBERS);
    subscribers.add(&["v1"], sources.listeners.long_polls);
    subscribers.add(&["v2"], sources.listeners.connections);

    let mut timers = scrape.metric(&all::NACOS_TIMER);
    timers.summary(&["config", "readConfigRt"], requests.reads);
    timers.summary(&["config", "writeConfigRt"], requests.publishes);

    let mut exceptions = scrape.metric(&all::NACOS_EXCEPTIONS);
    exceptions.add(&["config", "illegalArgument"], requests.invalid);
    exceptions.add(&["config", "db"], requests.failed_writes);
    exceptions.add(&["config", "nacos"], requests.other_failures);
    exceptions.add(&["config", "configNotify"], FailureKind::Replication.count());
    exceptions.add(&["config", "unhealth"], FailureKind::MemberUnreachable.count());
    exceptions.add(&["naming", "disk"], FailureKind::DiskWrite.count());
    exceptions.add(&["naming", "leaderSendBeatFailed"], FailureKind::Heartbeat.count());

    write_http(&mut scrape.metric(&all::NACOS_HTTP), &sources.http);
    write_grpc(&mut scrape.metric(&all::NACOS_GRPC), &grpc);
    write_executor(&mut scrape.metric(&all::NACOS_EXECUTOR));
    scrape.add_if_known(&all::SYSTEM_CPU, sources.load.cpu);
    scrape.add_if_known(&all::SYSTEM_LOAD, sources.load.load);
}

/// The requests of the configuration APIs, over both protocols.
#[derive(Default)]
struct ConfigRequests {
    reads: RequestTotals,
    publishes: RequestTotals,
    invalid: u64,
    failed_writes: u64,
    other_failures: u64,
}

impl ConfigRequests {
    fn new(http: &[RouteStats<'_>], grpc: &[(&str, GrpcRequestStats)]) -> Self {
        let mut requests = Self::default();
        for route in http.iter().filter(|route| route.route.contains("/cs/")) {
            let method = CONFIG_ROUTES.contains(&route.route).then_some(route.method);
            for &(status, totals) in &route.statuses {
                match (method, status) {
                    (Some("GET"), 200 | 404) => requests.reads += totals,
                    (Some("POST"), 200) => requests.publishes += totals,
                    (Some("POST" | "DELETE"), 500..) => requests.failed_writes += totals.count,
                    (_, 500..) => requests.other_failures += totals.count,
                    (_, 400) => requests.invalid += totals.count,
                    _ => {}
                }
            }
        }
        for (kind, stats) in grpc {
            let [answered, refused, failed] = stats.totals();
            match *kind {
                "ConfigQueryRequest" => {
                    requests.reads += answered;
                    requests.reads += refused;
                    requests.other_failures += failed.count;
                }
                "ConfigPublishRequest" => {
                    requests.publishes += answered;
                    requests.failed_writes += failed.count;
                }
                "ConfigRemoveRequest" => requests.failed_writes += failed.count,
                _ => {}
            }
        }
        requests
    }
}

fn write_config(
    monitor: &mut Samples<'_>,
    sources: &Sources<'_>,
    requests: &ConfigRequests,
    daily: &mut DailyCounts,
) {
    if let Some(count) = sources.configs {
        monitor.add(&["config", "configCount"], count);
    }
    for (name, total) in [("getConfig", requests.reads.count), ("publish", requests.publishes.count)] {
        monitor.add(&["config", name], daily.count(name, total));
    }
    monitor.add(&["config", "longPolling"], sources.listeners.long_polls);
    monitor.add(&["config", "notifyClientTask"], sources.listeners.notifications);
    monitor.add(&["config", "notifyTask"], sources.durable.progress.lag.values().sum::<u64>());
}

fn write_naming(monitor: &mut Samples<'_>, sources: &Sources<'_>, daily: &mut DailyCounts) {
    if let Some(counters) = sources.naming {
        monitor.add(&["naming", "serviceCount"], counters.services);
        // Its name before Nacos 1.0, which the older dashboard still queries.
        monitor.add(&["naming", "domCount"], counters.services);
        monitor.add(&["naming", "ipCount"], counters.instances);
        monitor.add(&["naming", "subscriberCount"], counters.subscriptions);
        monitor.add(&["naming", "pushPendingTaskCount"], counters.pending_pushes);
    }
    let leader_status = match sources.durable.raft.role_name() {
        "leader" => 1,
        "candidate" => 2,
        _ => 0,
    };
    monitor.add(&["naming", "leaderStatus"], leader_status);
    for (name, plugin) in
        [("tcpHealthCheck", "TCP"), ("httpHealthCheck", "HTTP"), ("mysqlHealthCheck", "MYSQL")]
    {
        let is_checker = |info: &&PluginInfo| info.kind == PluginKind::HealthCheck && info.name == plugin;
        let calls = sources.plugins.iter().filter(is_checker).map(|info| info.counters.calls).sum();
        monitor.add(&["naming", name], daily.count(name, calls));
    }
}

fn write_pushes(monitor: &mut Samples<'_>, sources: &Sources<'_>, daily: &mut DailyCounts) {
    let grpc = sources.grpc.counters();
    let udp = sources.udp;
    let pushes = sources.grpc.push_metrics();
    let failed = grpc.failed + udp.failed;
    for (name, total) in [("failedPush", failed), ("totalPush", grpc.acknowledged + udp.succeeded + failed)] {
        monitor.add(&["naming", name], daily.count(name, total));
    }
    let latency = pushes.latency().snapshot(Duration::from_millis(1));
    let count = daily.count("timedPushes", latency.get_sample_count());
    let millis = daily.count("pushMillis", latency.get_sample_sum() as u64);
    let longest = daily.maximum(pushes.take_max_latency().0);
    // Both are -1 until the first push of the day.
    let costs = millis.checked_div(count).map(|mean| [mean as f64, longest as f64]);
    let [mean, longest] = costs.unwrap_or([-1.0; 2]);
    monitor.add(&["naming", "avgPushCost"], mean);
    monitor.add(&["naming", "maxPushCost"], longest);
}

fn write_http(samples: &mut Samples<'_>, routes: &[RouteStats<'_>]) {
    for route in routes.iter().filter(|route| (route.method, route.route) != LONG_POLL) {
        let uri = if route.route.starts_with('/') { route.route } else { "UNKNOWN" };
        for &(status, totals) in &route.statuses {
            let outcome = match status {
                ..300 => "SUCCESS",
                300..400 => "REDIRECTION",
                400..500 => "CLIENT_ERROR",
                500.. => "SERVER_ERROR",
            };
            samples.summary(&[route.method, outcome, &status.to_string(), uri], totals);
        }
    }
}

fn write_grpc(samples: &mut Samples<'_>, types: &[(&str, GrpcRequestStats)]) {
    for (kind, stats) in types {
        let [answered, mut unsuccessful, failed] = stats.totals();
        unsuccessful += failed;
        for (success, totals) in [("true", answered), ("false", unsuccessful)] {
            if totals.count > 0 {
                samples.summary(&[kind, success], totals);
            }
        }
    }
    if types.is_empty() {
        // Dashboards add the rates of HTTP and gRPC, which gives no result if either is absent.
        samples.summary(&["HealthCheckRequest", "true"], RequestTotals::default());
    }
}

fn write_executor(samples: &mut Samples<'_>) {
    let runtime = tokio::runtime::Handle::current().metrics();
    let workers = runtime.num_workers();
    // The count is odd while a worker is parked. One worker is busy with this scrape.
    let busy =
        (0..workers).filter(|worker| runtime.worker_park_unpark_count(*worker).is_multiple_of(2)).count();
    for (name, value) in [
        ("poolSize", workers),
        ("corePoolSize", workers),
        ("maximumPoolSize", workers),
        ("activeCount", busy.saturating_sub(1)),
        ("inQueueTaskCount", runtime.global_queue_depth()),
    ] {
        samples.add(&["core", name, "grpcSdkServer"], value);
    }
}
