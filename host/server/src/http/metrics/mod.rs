//! Serves metrics in the Prometheus text format, at `/metrics` and at Nacos's path, which adds Nacos's names.
//!
//! An overloaded node still responds: sources that time out are omitted.

mod agreement;
mod all;
mod daily;
#[cfg(test)]
mod docs;
mod health;
mod nacos;
mod text;

use super::backup::BackupApi;
use crate::log_dedup;
use crate::status::{DurableStatus, StatusCollector};
use crate::survey::agreement::AgreementMonitor;
use health::HealthTotals;
use http::StatusCode;
use muster_access::AccessControl;
use muster_api::members::DiskUsage;
use muster_api::sites::SiteStatus;
use muster_base::machine::{self, LoadSampler, ProcessStats};
use muster_base::status::{NodeStatus, ServerStatus};
use muster_cluster::{LinkCounters, MemberLinks};
use muster_config::ConfigService;
use muster_core::Millis;
use muster_core::naming::{DistroCounters, FactSamples, FactSeries, FactValue, NamingCounters, WriteKind};
use muster_core::rollout::RolloutStage;
use muster_dns::DnsResponder;
use muster_events::HookStats;
use muster_events::http::EventsApi;
use muster_lookup::{LookupHandle, LookupProgress};
use muster_protocols::async_handler;
use muster_protocols::grpc::{self, GrpcCounters};
use muster_protocols::http::error::{ApiError, ErrorFormat};
use muster_protocols::http::router::{
    ApiVersion, GET, HttpResult, HttpRoutes, RouteCatalog, RouteFamily, STATUS_CLASSES,
};
use muster_protocols::http::{HttpCall, reply};
use muster_raft::Store;
use muster_registry::http::NamingApi;
use muster_registry::http::survey::StateView;
use muster_registry::udp::PushCounters;
use muster_rollout::{CandidateView, RolloutHandle, RolloutView};
use muster_wasm::{PluginInfo, PluginState};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use text::{Metric, Scrape};
use tokio::time::timeout;

pub(crate) use daily::DailyCounts;

const PLAIN: RouteFamily = RouteFamily::new(ApiVersion::V3, ErrorFormat::Text);
const NAMING_TIMEOUT: Duration = Duration::from_secs(2);

/// The scrape path, served with and without the context path.
pub(crate) const PATH: &str = "/metrics";
const NACOS_PATH: &str = "/actuator/prometheus";

/// The sources of the metrics.
pub(crate) struct MetricsApi {
    pub(crate) access: AccessControl,
    pub(crate) backup: Arc<BackupApi>,
    pub(crate) registry: Arc<NamingApi>,
    pub(crate) collector: StatusCollector,
    pub(crate) agreement: Arc<AgreementMonitor>,
    pub(crate) events: Arc<EventsApi>,
    pub(crate) store: Store,
    pub(crate) configs: ConfigService,
    pub(crate) lookup: LookupHandle,
    pub(crate) links: Option<MemberLinks>,
    pub(crate) dns: Option<Arc<DnsResponder>>,
    pub(crate) rollouts: RolloutHandle,
    /// Not shared with other routes, so that it measures from scrape to scrape.
    pub(crate) machine: Arc<LoadSampler>,
    pub(crate) daily: parking_lot::Mutex<DailyCounts>,
    /// Whether scrapes need no credentials.
    pub(crate) is_public: bool,
}

pub(super) fn routes(table: &mut HttpRoutes<'_, MetricsApi>, is_public: bool) {
    for path in [PATH, NACOS_PATH] {
        if is_public {
            table.public(PLAIN, GET, path, async_handler!(metrics));
        } else {
            table.read(PLAIN, GET, path, async_handler!(metrics));
        }
    }
}

async fn metrics(call: &HttpCall<'_, MetricsApi>) -> HttpResult {
    let mut scrape = Scrape::default();
    let app = call.app;
    let NamingApi { status, naming, members, pushes, grpc, plugins, clock, .. } = &*app.registry;
    let naming_counters = naming.step(|naming, now| {
        (
            naming.view().counters(),
            naming.distro_counters(),
            naming.view().fact_samples(),
            naming.source_silence(now),
        )
    });
    let published = naming.published().clone();
    let measured = async {
        let has_sites = !app.collector.sites().is_empty();
        let states = StateView::for_metrics(&app.registry, has_sites, NAMING_TIMEOUT).await;
        tokio::task::spawn_blocking(move || (machine::process(), HealthTotals::of(&published, &states))).await
    };
    let (naming_counters, measured, durable) =
        tokio::join!(timeout(NAMING_TIMEOUT, naming_counters), measured, app.collector.durable());
    let (process, health) = measured.map_err(|error| ApiError::internal(&error))?;
    let naming_counters = naming_counters.ok().and_then(Result::ok);
    write_node(&mut scrape, status, &durable);
    for certificate in app.collector.certificates() {
        scrape.metric(&all::CERTIFICATE_EXPIRY).add(&[&certificate.port], certificate.not_after / 1_000);
    }
    scrape.add_if_known(&all::KEY_EXPIRY, app.access.key_expiries().first().map(|(date, _)| date.0 / 1_000));
    scrape.add_if_known(&all::LAST_BACKUP, app.backup.last_completed.lock().map(|date| date.0 / 1_000));
    scrape.add_single(&all::NUMBERS_KNOWN, u8::from(naming_counters.is_some()));
    if let Some((counters, distro, facts, silence)) = &naming_counters {
        write_registry(&mut scrape, counters);
        write_background_writes(&mut scrape, clock.now(), counters);
        scrape.add_single(&all::SOURCE_SILENCE, silence.map_or(0, |silence| silence.elapsed_millis / 1_000));
        write_facts(&mut scrape, facts);
        if let Some(distro) = distro {
            write_distro(&mut scrape, distro);
        }
    }
    scrape.add_single(&all::LONGEST_STEP, naming.longest_step().as_secs_f64());
    scrape.add_single(&all::SLOW_STEPS, naming.slow_steps());
    if let Some(health) = health {
        health.write(&mut scrape);
    }
    scrape.metric(&all::LATENESS).histogram(&[], naming.check_lateness());
    write_sites(&mut scrape, &app.collector.sites());
    write_configs(&mut scrape, &app.configs);
    if let Some(migration) = app.configs.index().migration().current() {
        scrape.add_single(&all::MIGRATION_LAG, migration.lag(clock.date()).0 as f64 / 1_000.0);
        scrape.add_single(&all::MIGRATION_CONFLICTS, migration.report.conflict_count);
    }
    write_raft(&mut scrape, &durable);
    scrape.add_single(&all::RAFT_FSYNCS, muster_raft::fsyncs());
    scrape.add_single(&all::RAFT_QUARANTINED, app.store.quarantined());
    scrape.add_single(&all::RAFT_CORRUPT, u8::from(app.store.corruption().is_some()));
    scrape.add_single(&all::MEMBERS, members.len());
    write_lookup(&mut scrape, app.lookup.progress());
    if let Some(links) = &app.links {
        write_links(&mut scrape, &links.counters());
        agreement::write(&mut scrape, &app.agreement.latest());
    }
    write_http(&mut scrape, call.router);
    write_udp(&mut scrape, &pushes.counters());
    write_grpc(&mut scrape, &grpc.counters());
    scrape.metric(&all::GRPC_LATENCY).histogram(&[], grpc.push_metrics().latency());
    if let Some(dns) = &app.dns {
        write_dns(&mut scrape, dns);
    }
    write_grpc_requests(&mut scrape, grpc);
    write_plugins(&mut scrape, &PluginSeries::collect(plugins.list(), &app.rollouts.views()));
    write_rollouts(&mut scrape, &app.rollouts);
    scrape.add_single(&all::PLUGIN_FILES_SKIPPED, app.collector.skipped_plugin_files().len());
    write_events(&mut scrape, &app.events, &app.collector);
    write_process(&mut scrape, &process);
    if call.path.starts_with(NACOS_PATH) {
        let machine = app.machine.clone();
        let now = clock.now();
        let load = tokio::task::spawn_blocking(move || machine.load(now)).await;
        let sources = nacos::Sources {
            load: load.map_err(|error| ApiError::internal(&error))?,
            naming: naming_counters.as_ref().map(|(counters, ..)| counters),
            configs: status.data_loaded.failure().is_none().then(|| app.configs.index().len()),
            listeners: app.configs.index().listener_counts(),
            durable: &durable,
            http: call.router.route_stats().collect(),
            grpc,
            udp: pushes.counters(),
            plugins: plugins.list(),
        };
        let mut daily = app.daily.lock();
        daily.advance(clock.date());
        nacos::write(&mut scrape, &sources, &mut daily);
    }
    Ok(reply::text(StatusCode::OK, scrape.finish().map_err(|error| ApiError::internal(&error))?))
}

fn write_configs(scrape: &mut Scrape, configs: &ConfigService) {
    scrape.add_single(&all::CONFIGS, configs.index().len());
    scrape.add_single(&all::CONFIGS_LISTENED, configs.index().listened_count());
    let mut validations = scrape.metric(&all::CONFIG_VALIDATIONS);
    for ((plugin, result), count) in configs.validation_counts() {
        validations.add(&[&plugin, result], count);
    }
    let listeners = configs.index().listener_counts();
    let mut clients = scrape.metric(&all::CONFIG_CLIENTS);
    clients.add(&["http"], listeners.long_polls);
    clients.add(&["grpc"], listeners.connections);
    scrape.add_single(&all::CONFIG_NOTIFICATIONS, listeners.notifications);
}

fn write_node(scrape: &mut Scrape, status: &NodeStatus, durable: &DurableStatus) {
    scrape.add_single(&all::UP, u8::from(status.computed() == ServerStatus::Up));
    scrape.add_single(&all::READY, u8::from(status.readiness_error().is_none()));
    scrape.add_single(&all::DATA_CURRENT, u8::from(status.data_current.failure().is_none()));
    scrape.add_single(&all::WRITES_POSSIBLE, u8::from(durable.writable));
    scrape.metric(&all::BUILD_INFO).add(&[env!("CARGO_PKG_VERSION"), std::env::consts::ARCH], 1);
    let is_reloaded = status.reload.failure().is_none() && status.pending_restart.failure().is_none();
    scrape.add_single(&all::RELOAD_SUCCESSFUL, u8::from(is_reloaded));
    scrape.add_single(&all::LOG_HELD, log_dedup::suppressed());
}

fn write_dns(scrape: &mut Scrape, dns: &DnsResponder) {
    let mut queries = scrape.metric(&all::DNS_QUERIES);
    dns.query_counts().for_each(|(labels, count)| queries.add(&labels, count));
    scrape.add_single(&all::DNS_CONNECTIONS, dns.connection_count());
}

fn write_registry(scrape: &mut Scrape, counters: &NamingCounters) {
    scrape.add_single(&all::SERVICES, counters.services);
    scrape.add_single(&all::INSTANCES, counters.instances);
    scrape.add_single(&all::SUBSCRIPTIONS, counters.subscriptions);
    scrape.add_single(&all::CLIENTS, counters.clients);
    scrape.add_single(&all::PUSHES_PENDING, counters.pending_pushes);
    scrape.add_single(&all::HELD_EMPTY_PUSHES, counters.held_empty_pushes);
    scrape.add_single(&all::HELD_SERVICES, counters.held_services);
    scrape.add_single(&all::LAST_KNOWN, counters.last_known);
    scrape.add_single(&all::COPIED, counters.imported);
    scrape.add_single(&all::CHECK_TARGETS, counters.targets);
    scrape.add_single(&all::CHECKS_RUNNING, counters.checks_running);
    scrape.add_single(&all::CHECKS_WAITING, counters.checks_waiting);
    scrape.add_single(&all::CHECKS_SHARED, counters.checks_shared);
    scrape.add_single(&all::CHECKS_OVERLAPPED, counters.checks_overlapped);
    scrape.add_single(&all::DAMPED, counters.damped);
    scrape.add_single(&all::DAMPED_TOTAL, counters.damped_total);
    for (metric, counts) in [(&all::UNCHECKED, &counters.unchecked), (&all::WARNED, &counters.warned)] {
        let mut series = scrape.metric(metric);
        for (service, count) in counts {
            series.add(&[service.namespace(), service.group(), service.name()], count);
        }
    }
}

fn write_background_writes(scrape: &mut Scrape, now: Millis, counters: &NamingCounters) {
    let backlog = counters.verdicts_waiting_since.map_or(0, |since| now.since(since).0);
    scrape.add_single(&all::VERDICT_BACKLOG, Duration::from_millis(backlog).as_secs_f64());
    let kinds = || WriteKind::ALL.map(WriteKind::as_str).into_iter().zip(counters.writes);
    let mut commands = scrape.metric(&all::BACKGROUND_WRITES);
    kinds().for_each(|(kind, counts)| commands.add(&[kind], counts.commands));
    let mut rows = scrape.metric(&all::BACKGROUND_ROWS);
    kinds().for_each(|(kind, counts)| rows.add(&[kind], counts.rows));
}

fn write_facts(scrape: &mut Scrape, facts: &FactSamples) {
    fn labels(series: &FactSeries) -> [&str; 6] {
        let FactSeries { service, cluster, address, fact } = series;
        [service.namespace(), service.group(), service.name(), cluster, address, fact]
    }
    let mut numbers = scrape.metric(&all::FACT);
    for (series, value) in &facts.samples {
        if let FactValue::Number(number) = value {
            numbers.add(&labels(series), number);
        }
    }
    let mut texts = scrape.metric(&all::FACT_INFO);
    for (series, value) in &facts.samples {
        if let FactValue::Text(text) = value {
            texts.add(&[&labels(series)[..], &[text]].concat(), 1);
        }
    }
    scrape.add_single(&all::FACTS_DROPPED, facts.dropped);
}

fn write_distro(scrape: &mut Scrape, distro: &DistroCounters) {
    scrape.add_single(&all::DISTRO_PUBLICATIONS, distro.live);
    scrape.add_single(&all::DISTRO_TOMBSTONES, distro.tombstones);
    scrape.add_single(&all::DISTRO_UNACKNOWLEDGED, distro.unacknowledged);
    scrape.add_single(&all::DISTRO_REPEATED, distro.retried_syncs);
    scrape.add_single(&all::DISTRO_MERGED, distro.merged);
    scrape.add_single(&all::DISTRO_DIFFERENCES, distro.differences);
    scrape.add_single(&all::DISTRO_OBJECTIONS, distro.objections);
    scrape.add_single(&all::DISTRO_IGNORED, distro.future_records);
}

fn write_raft(scrape: &mut Scrape, durable: &DurableStatus) {
    let DurableStatus { raft, progress, elections, disk, .. } = durable;
    let mut roles = scrape.metric(&all::RAFT_ROLE);
    for role in ["leader", "isolated", "follower", "candidate", "learner", "stopped"] {
        roles.add(&[role], u8::from(role == raft.role_name()));
    }
    scrape.add_single(&all::RAFT_TERM, raft.term);
    scrape.add_single(&all::RAFT_ELECTIONS, elections);
    let mut leader = scrape.metric(&all::RAFT_LEADER);
    if let Some(member) = &raft.leader {
        leader.add(&[&member.id.to_string(), &member.address], 1);
    }
    let voters = raft.members.iter().filter(|member| member.voter).count();
    scrape.add_single(&all::RAFT_VOTERS, voters);
    scrape.add_single(&all::RAFT_LEARNERS, raft.members.len() - voters);
    let quorum_age = progress.since_quorum_ack_ms.map(|ago| Duration::from_millis(ago).as_secs_f64());
    scrape.add_if_known(&all::RAFT_MAJORITY_AGE, quorum_age);
    let mut lag = scrape.metric(&all::RAFT_LAG);
    for member in &raft.members {
        if let Some(entries) = progress.lag.get(&member.id) {
            lag.add(&[&member.id.to_string(), &member.address], entries);
        }
    }
    scrape.add_if_known(&all::RAFT_LAST_LOG, raft.last_log);
    scrape.add_if_known(&all::RAFT_COMMITTED, progress.committed);
    scrape.add_if_known(&all::RAFT_APPLIED, raft.last_applied);
    scrape.add_if_known(&all::RAFT_SNAPSHOT, raft.snapshot_index);
    let DiskUsage { file_bytes: file, log_bytes: log, free_bytes: free, total_bytes: total, sync_ms } = disk;
    scrape.add_if_known(&all::RAFT_LOG, *log);
    scrape.add_if_known(&all::DATA_FILE, *file);
    scrape.add_if_known(&all::DISK_FREE, *free);
    scrape.add_if_known(&all::DISK_SIZE, *total);
    scrape.add_if_known(&all::DISK_SYNC, sync_ms.map(|time| Duration::from_millis(time).as_secs_f64()));
}

fn write_sites(scrape: &mut Scrape, sites: &[SiteStatus]) {
    let mut ages = scrape.metric(&all::SITE_AGE);
    sites.iter().for_each(|site| ages.add(&[&site.name], site.age_millis / 1_000));
    let mut copies = scrape.metric(&all::SITE_COPIES);
    sites.iter().for_each(|site| copies.add(&[&site.name], site.copies));
}

fn write_lookup(scrape: &mut Scrape, lookup: &LookupProgress) {
    scrape.metric(&all::LOOKUP).add(&[lookup.kind().as_str()], 1);
    scrape.add_single(&all::LOOKUP_HEALTHY, u8::from(lookup.is_healthy()));
    scrape.add_single(&all::LOOKUP_CACHED, u8::from(lookup.is_from_cache()));
    scrape.add_single(&all::LOOKUP_CONSECUTIVE_FAILURES, lookup.consecutive_failures());
    scrape.add_single(&all::LOOKUP_FAILURES, lookup.failures());
    scrape.add_single(&all::LOOKUP_SWITCHES, lookup.switches());
}

fn write_links(scrape: &mut Scrape, links: &LinkCounters) {
    scrape.add_single(&all::PEERS_CONNECTED, links.connected);
    scrape.add_single(&all::PEER_SENT, links.sent_bytes);
    scrape.add_single(&all::PEER_RECEIVED, links.received_bytes);
    scrape.add_single(&all::PEER_DROPPED, links.dropped);
}

fn write_http(scrape: &mut Scrape, router: &dyn RouteCatalog) {
    let mut requests = scrape.metric(&all::HTTP_REQUESTS);
    for stats in router.route_stats() {
        for (class, count) in
            STATUS_CLASSES.iter().zip(stats.snapshot.outcomes).filter(|(_, count)| *count > 0)
        {
            requests.add(&[stats.method, stats.route, class], count);
        }
    }
    let mut durations = scrape.metric(&all::HTTP_DURATION);
    for stats in router.route_stats() {
        durations.histogram(&[stats.method, stats.route], &stats.snapshot.durations);
    }
}

fn write_grpc_requests(scrape: &mut Scrape, grpc: &grpc::GrpcServer) {
    let mut requests = scrape.metric(&all::GRPC_REQUESTS);
    for (kind, stats) in grpc.request_stats() {
        for (outcome, count) in grpc::OUTCOMES.iter().zip(stats.outcomes).filter(|(_, count)| *count > 0) {
            requests.add(&[kind, outcome], count);
        }
    }
    let mut durations = scrape.metric(&all::GRPC_DURATION);
    for (kind, stats) in grpc.request_stats() {
        durations.histogram(&[kind], &stats.durations);
    }
}

fn write_udp(scrape: &mut Scrape, pushes: &PushCounters) {
    scrape.add_single(&all::UDP_PUSHES, pushes.total);
    scrape.add_single(&all::UDP_ACKNOWLEDGED, pushes.succeeded);
    scrape.add_single(&all::UDP_FAILED, pushes.failed);
    scrape.add_single(&all::UDP_REPLACED, pushes.replaced);
    scrape.add_single(&all::UDP_RESENT, pushes.resent);
    scrape.add_single(&all::UDP_PENDING, pushes.pending);
}

fn write_grpc(scrape: &mut Scrape, grpc: &GrpcCounters) {
    scrape.add_single(&all::GRPC_CONNECTIONS, grpc.connections);
    scrape.add_single(&all::GRPC_HELD, grpc.buffered_bytes);
    scrape.add_single(&all::GRPC_REFUSED, grpc.refused);
    scrape.add_single(&all::GRPC_HANDSHAKES, grpc.handshakes_failed);
    scrape.add_single(&all::GRPC_RESETS, grpc.resets);
    scrape.add_single(&all::GRPC_ACKNOWLEDGED, grpc.acknowledged);
    scrape.add_single(&all::GRPC_FAILED, grpc.failed);
    scrape.add_single(&all::GRPC_DROPPED, 0_u64);
}

/// A plugin version that is being called: the active one or a candidate.
struct PluginSeries {
    role: &'static str,
    info: PluginInfo,
}

impl PluginSeries {
    fn collect(active: Vec<PluginInfo>, views: &[RolloutView]) -> Vec<Self> {
        let candidates = views.iter().filter_map(|view| view.candidate.as_ref());
        // A candidate on probation is already listed as active.
        let separate = candidates.filter(|candidate| candidate.rollout.stage() != RolloutStage::Probation);
        let separate = separate.filter_map(CandidateView::info).map(|info| Self { role: "candidate", info });
        active.into_iter().map(|info| Self { role: "active", info }).chain(separate).collect()
    }

    fn labels(&self) -> [&str; 4] {
        [self.info.kind.world(), &self.info.name, &self.info.version, self.role]
    }
}

fn write_plugins(scrape: &mut Scrape, plugins: &[PluginSeries]) {
    let mut write_integer = |metric: &'static Metric, value: fn(&PluginInfo) -> u64| {
        let mut samples = scrape.metric(metric);
        plugins.iter().for_each(|series| samples.add(&series.labels(), value(&series.info)));
    };
    write_integer(&all::PLUGIN_CALLS, |plugin| plugin.counters.calls);
    write_integer(&all::PLUGIN_QUARANTINED, |plugin| u64::from(plugin.state != PluginState::Ready));
    write_integer(&all::PLUGIN_MEMORY, |plugin| plugin.counters.memory);
    let mut write_duration = |metric: &'static Metric, value: fn(&PluginInfo) -> Duration| {
        let mut samples = scrape.metric(metric);
        plugins.iter().for_each(|series| samples.add(&series.labels(), value(&series.info).as_secs_f64()));
    };
    write_duration(&all::PLUGIN_P50, |plugin| Duration::from_micros(plugin.counters.p50_us));
    write_duration(&all::PLUGIN_P99, |plugin| Duration::from_micros(plugin.counters.p99_us));
    write_duration(&all::PLUGIN_CPU, |plugin| Duration::from_millis(plugin.counters.cpu_ms));
    let mut write_labelled = |metric, counts: fn(&PluginInfo) -> &BTreeMap<&'static str, u64>| {
        let mut samples = scrape.metric(metric);
        for series in plugins {
            let [kind, name, version, role] = series.labels();
            for (label, count) in counts(&series.info) {
                samples.add(&[kind, name, version, role, label], count);
            }
        }
    };
    write_labelled(&all::PLUGIN_FAULTS, |plugin| &plugin.counters.faults);
    write_labelled(&all::PLUGIN_VERDICTS, |plugin| &plugin.counters.verdicts);
}

fn write_events(scrape: &mut Scrape, api: &EventsApi, collector: &StatusCollector) {
    scrape.add_single(&all::EVENTS, api.events.count());
    scrape.add_single(&all::EVENT_STREAMS, api.streams.in_use());
    let hooks = api.events.hook_stats();
    let mut per_hook = |metric, value: fn(&HookStats) -> u64| {
        let mut samples = scrape.metric(metric);
        hooks.iter().for_each(|(hook, stats)| samples.add(&[hook], value(stats)));
    };
    per_hook(&all::HOOK_ACTIVE, |stats| stats.is_active.into());
    per_hook(&all::HOOK_QUEUED, |stats| stats.queued as u64);
    per_hook(&all::HOOK_DELIVERED, |stats| stats.delivered);
    per_hook(&all::HOOK_FAILURES, |stats| stats.failures);
    let mut failing = scrape.metric(&all::HOOK_FAILING);
    hooks.iter().for_each(|(hook, _)| failing.add(&[hook], u64::from(collector.is_hook_failing(hook))));
    let mut dropped = scrape.metric(&all::HOOK_DROPPED);
    for (hook, stats) in &hooks {
        dropped.add(&[hook, "overflow"], stats.overflowed);
        dropped.add(&[hook, "rejected"], stats.rejected);
    }
}

fn write_rollouts(scrape: &mut Scrape, rollouts: &RolloutHandle) {
    let mut stages = scrape.metric(&all::PLUGIN_ROLLOUT);
    for view in rollouts.views().iter() {
        if let Some(candidate) = &view.candidate {
            stages.add(&[view.kind.world(), &view.name, candidate.rollout.stage().as_str()], 1);
        }
    }
    let (activated, rolled_back) = rollouts.counts();
    scrape.add_single(&all::PLUGIN_ACTIVATED, activated);
    let mut rollbacks = scrape.metric(&all::PLUGIN_ROLLED_BACK);
    for (reason, count) in rolled_back {
        rollbacks.add(&[reason], count);
    }
}

fn write_process(scrape: &mut Scrape, process: &ProcessStats) {
    scrape.add_if_known(&all::PROCESS_MEMORY, process.resident);
    scrape.add_if_known(&all::PROCESS_VIRTUAL, process.virtual_memory);
    scrape.add_if_known(&all::PROCESS_CPU, process.cpu);
    scrape.add_if_known(&all::PROCESS_FDS, process.open_files);
    scrape.add_if_known(&all::PROCESS_MAX_FDS, process.max_open_files);
    scrape.add_if_known(&all::PROCESS_START, process.start_time);
}
