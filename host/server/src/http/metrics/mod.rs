//! Serves metrics in the Prometheus text format, at `/metrics` and at Nacos's path.
//!
//! An overloaded node still responds: sources that time out are omitted.

mod all;
#[cfg(test)]
mod docs;
mod text;

use crate::overview::{Disk, Durable, Overview};
use http::StatusCode;
use muster_base::histogram::DurationHistogram;
use muster_base::logs;
use muster_base::machine::{self, Process};
use muster_base::status::{NodeStatus, Status};
use muster_cluster::{LinkCounters, Links, Roster};
use muster_config::Configs;
use muster_core::naming::{Counters, DistroCounters};
use muster_core::rollout::Stage;
use muster_protocols::grpc::{self, GrpcCounters};
use muster_protocols::http::error::{ApiError, Dialect};
use muster_protocols::http::router::{CLASSES, Family, GET, Outcome, RouteCatalog, Routes, Version};
use muster_protocols::http::{Call, reply};
use muster_protocols::later;
use muster_raft::{Role, Store};
use muster_registry::lookup::{LookupHandle, LookupProgress};
use muster_registry::naming::NamingHandle;
use muster_registry::rollout::{CandidateView, Rollouts, View};
use muster_registry::udp::{PushCounters, UdpPush};
use muster_wasm::{PluginHost, PluginInfo, PluginState};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use text::{Metric, Text};
use tokio::time::timeout;

const PLAIN: Family = Family::new(Version::V3, Dialect::Text);
const NUMBERS_MOST: Duration = Duration::from_secs(2);
const SECOND: Duration = Duration::from_secs(1);

/// The scrape path, served with and without the context path.
pub(crate) const PATH: &str = "/metrics";

/// The sources of the metrics.
pub(crate) struct Numbers {
    pub(crate) status: Arc<NodeStatus>,
    pub(crate) overview: Overview,
    pub(crate) store: Store,
    pub(crate) naming: NamingHandle,
    pub(crate) configs: Configs,
    pub(crate) members: Roster,
    pub(crate) lookup: LookupHandle,
    pub(crate) links: Option<Links>,
    pub(crate) pushes: UdpPush,
    pub(crate) grpc: Arc<grpc::Server>,
    pub(crate) plugins: PluginHost,
    pub(crate) rollouts: Rollouts,
}

pub(super) fn routes(table: &mut Routes<'_, Numbers>) {
    for path in [PATH, "/actuator/prometheus"] {
        table.read(PLAIN, GET, path, later!(metrics));
    }
}

/// `former=false` omits the deprecated metric names.
async fn metrics(call: &Call<'_, Numbers>) -> Outcome {
    let mut text = Text::new(call.params.flag("former", call.spelling())?.unwrap_or(true));
    let app = call.app;
    let numbers = app.naming.step(|naming, _| (naming.counters(), naming.distro_counters()));
    let process = tokio::task::spawn_blocking(machine::process);
    let (numbers, process, durable) =
        tokio::join!(timeout(NUMBERS_MOST, numbers), process, app.overview.durable());
    let numbers = numbers.ok().and_then(Result::ok);
    of_node(&mut text, &app.status, &durable);
    text.one(&all::NUMBERS_KNOWN, u8::from(numbers.is_some()));
    if let Some((counters, distro)) = &numbers {
        of_registry(&mut text, counters);
        if let Some(distro) = distro {
            of_distro(&mut text, distro);
        }
    }
    of_histogram(&mut text, (&all::LATENESS, &all::LATENESS_MS), app.naming.check_lateness());
    text.one(&all::CONFIGS, app.configs.index().len());
    text.one(&all::CONFIGS_LISTENED, app.configs.index().listened());
    of_raft(&mut text, &durable);
    text.one(&all::RAFT_FSYNCS, muster_raft::fsyncs());
    text.one(&all::RAFT_QUARANTINED, app.store.quarantined());
    text.one(&all::RAFT_CORRUPT, u8::from(app.store.corruption().is_some()));
    text.one(&all::MEMBERS, app.members.len());
    of_lookup(&mut text, app.lookup.progress());
    if let Some(links) = &app.links {
        of_links(&mut text, &links.counters());
    }
    of_http(&mut text, call.router);
    of_pushes(&mut text, &app.pushes.counters());
    of_grpc(&mut text, &app.grpc.counters());
    of_histogram(&mut text, (&all::GRPC_LATENCY, &all::GRPC_LATENCY_MS), app.grpc.pushes().latency());
    of_grpc_requests(&mut text, &app.grpc);
    of_plugins(&mut text, &Series::of(app.plugins.list(), &app.rollouts.views()));
    of_rollouts(&mut text, &app.rollouts);
    of_process(&mut text, &process.unwrap_or_default());
    Ok(reply::text(StatusCode::OK, text.finish().map_err(|error| ApiError::internal(&error))?))
}

fn of_node(text: &mut Text, status: &NodeStatus, durable: &Durable) {
    text.one(&all::UP, u8::from(status.computed() == Status::Up));
    text.one(&all::READY, u8::from(status.unready().is_none()));
    text.one(&all::DATA_CURRENT, u8::from(status.data_current.failure().is_none()));
    text.one(&all::WRITES_POSSIBLE, u8::from(durable.writable));
    text.metric(&all::BUILD_INFO).add(&[env!("CARGO_PKG_VERSION"), std::env::consts::ARCH], 1);
    text.one(&all::LOG_HELD, logs::held());
}

fn of_registry(text: &mut Text, counters: &Counters) {
    text.one(&all::SERVICES, counters.services);
    text.one(&all::INSTANCES, counters.instances);
    text.one(&all::SUBSCRIPTIONS, counters.subscriptions);
    text.one(&all::CLIENTS, counters.clients);
    text.one(&all::HELD_EMPTY_PUSHES, counters.held_empty_pushes);
    text.one(&all::HELD_SERVICES, counters.held_services);
    text.one(&all::REMEMBERED, counters.remembered);
    text.one(&all::CHECK_TARGETS, counters.targets);
    text.one(&all::CHECKS_RUNNING, counters.checks_running);
    text.one(&all::CHECKS_WAITING, counters.checks_waiting);
    text.one(&all::CHECKS_OVERLAPPED, counters.checks_overlapped);
    text.one(&all::DAMPED, counters.damped);
    text.one(&all::DAMPED_TOTAL, counters.damped_total);
    let mut warned = text.metric(&all::WARNED);
    for (service, count) in &counters.warned {
        warned.add(&[service.namespace(), service.group(), service.name()], count);
    }
}

/// Adds a histogram in seconds, and in milliseconds under its former name.
fn of_histogram(
    text: &mut Text,
    (seconds, millis): (&'static Metric, &'static Metric),
    histogram: &DurationHistogram,
) {
    text.metric(seconds).histogram(&[], histogram, SECOND);
    text.former(millis).histogram(&[], histogram, Duration::from_millis(1));
}

fn of_distro(text: &mut Text, distro: &DistroCounters) {
    text.one(&all::DISTRO_PUBLICATIONS, distro.live);
    text.one(&all::DISTRO_TOMBSTONES, distro.tombstones);
    text.one(&all::DISTRO_UNACKNOWLEDGED, distro.unacknowledged);
    text.one(&all::DISTRO_REPEATED, distro.repeated);
    text.one(&all::DISTRO_MERGED, distro.merged);
    text.one(&all::DISTRO_DIFFERENCES, distro.differences);
    text.one(&all::DISTRO_OBJECTIONS, distro.objections);
    text.one(&all::DISTRO_DISBELIEVED, distro.disbelieved);
}

fn of_raft(text: &mut Text, durable: &Durable) {
    let Durable { raft, progress, elections, disk, .. } = durable;
    let mut roles = text.metric(&all::RAFT_ROLE);
    for role in [Role::Leader, Role::Follower, Role::Candidate, Role::Learner, Role::Stopped] {
        roles.add(&[role.word()], u8::from(role == raft.role));
    }
    text.one(&all::RAFT_TERM, raft.term);
    text.one(&all::RAFT_ELECTIONS, elections);
    let mut leader = text.metric(&all::RAFT_LEADER);
    if let Some(member) = &raft.leader {
        leader.add(&[&member.id.to_string(), &member.address], 1);
    }
    let voters = raft.members.iter().filter(|member| member.voter).count();
    text.one(&all::RAFT_VOTERS, voters);
    text.one(&all::RAFT_LEARNERS, raft.members.len() - voters);
    let majority_age = progress.majority_ago_ms.map(|ago| Duration::from_millis(ago).as_secs_f64());
    text.known(&all::RAFT_MAJORITY_AGE, majority_age);
    let mut lag = text.metric(&all::RAFT_LAG);
    for member in &raft.members {
        if let Some(entries) = progress.lag.get(&member.id) {
            lag.add(&[&member.id.to_string(), &member.address], entries);
        }
    }
    text.known(&all::RAFT_LAST_LOG, raft.last_log);
    text.known(&all::RAFT_COMMITTED, progress.committed);
    text.known(&all::RAFT_APPLIED, raft.last_applied);
    text.known(&all::RAFT_SNAPSHOT, raft.snapshot_index);
    let Disk { file, log, free, total } = disk;
    text.known(&all::RAFT_LOG, *log);
    text.known(&all::DATA_FILE, *file);
    text.known(&all::DISK_FREE, *free);
    text.known(&all::DISK_SIZE, *total);
}

fn of_lookup(text: &mut Text, lookup: &LookupProgress) {
    text.metric(&all::LOOKUP).add(&[lookup.kind().as_str()], 1);
    text.one(&all::LOOKUP_HEALTHY, u8::from(lookup.is_healthy()));
    text.one(&all::LOOKUP_KEPT, u8::from(lookup.is_from_kept_list()));
    text.one(&all::LOOKUP_IN_A_ROW, lookup.failures_in_a_row());
    text.one(&all::LOOKUP_FAILURES, lookup.failures());
    text.one(&all::LOOKUP_SWITCHES, lookup.switches());
}

fn of_links(text: &mut Text, links: &LinkCounters) {
    text.one(&all::PEERS_CONNECTED, links.connected);
    text.one(&all::PEER_SENT, links.sent_bytes);
    text.one(&all::PEER_RECEIVED, links.received_bytes);
    text.one(&all::PEER_DROPPED, links.dropped);
}

fn of_http(text: &mut Text, router: &dyn RouteCatalog) {
    let mut requests = text.metric(&all::HTTP_REQUESTS);
    for one in router.answered() {
        for (class, count) in CLASSES.iter().zip(one.tallied.outcomes).filter(|(_, count)| *count > 0) {
            requests.add(&[one.method, one.route, class], count);
        }
    }
    let mut took = text.metric(&all::HTTP_TOOK);
    for one in router.answered() {
        took.histogram(&[one.method, one.route], &one.tallied.took, SECOND);
    }
}

fn of_grpc_requests(text: &mut Text, grpc: &grpc::Server) {
    let mut requests = text.metric(&all::GRPC_REQUESTS);
    for (kind, tallied) in grpc.requests() {
        for (outcome, count) in grpc::OUTCOMES.iter().zip(tallied.outcomes).filter(|(_, count)| *count > 0) {
            requests.add(&[kind, outcome], count);
        }
    }
    let mut took = text.metric(&all::GRPC_TOOK);
    for (kind, tallied) in grpc.requests() {
        took.histogram(&[kind], &tallied.took, SECOND);
    }
}

fn of_pushes(text: &mut Text, pushes: &PushCounters) {
    text.one(&all::UDP_PUSHES, pushes.total);
    text.one(&all::UDP_ACKNOWLEDGED, pushes.succeeded);
    text.one(&all::UDP_FAILED, pushes.failed);
    text.one(&all::UDP_REPLACED, pushes.replaced);
    text.one(&all::UDP_RESENT, pushes.resent);
    text.one(&all::UDP_PENDING, pushes.pending);
}

fn of_grpc(text: &mut Text, grpc: &GrpcCounters) {
    text.one(&all::GRPC_CONNECTIONS, grpc.connections);
    text.one(&all::GRPC_HELD, grpc.held_bytes);
    text.one(&all::GRPC_REFUSED, grpc.refused);
    text.one(&all::GRPC_HANDSHAKES, grpc.handshakes_failed);
    text.one(&all::GRPC_RESETS, grpc.resets);
    text.one(&all::GRPC_ACKNOWLEDGED, grpc.acknowledged);
    text.one(&all::GRPC_FAILED, grpc.failed);
    text.one(&all::GRPC_DROPPED, grpc.dropped);
}

/// A plugin version that is being called: the active one or a candidate.
struct Series {
    role: &'static str,
    info: PluginInfo,
}

impl Series {
    fn of(active: Vec<PluginInfo>, views: &[View]) -> Vec<Self> {
        let candidates = views.iter().filter_map(|view| view.candidate.as_ref());
        // A candidate on probation is already listed as active.
        let beside = candidates.filter(|candidate| candidate.rollout.stage() != Stage::Probation);
        let beside = beside.filter_map(CandidateView::info).map(|info| Self { role: "candidate", info });
        active.into_iter().map(|info| Self { role: "active", info }).chain(beside).collect()
    }

    fn labels(&self) -> [&str; 4] {
        [self.info.kind.world(), &self.info.name, &self.info.version, self.role]
    }
}

fn of_plugins(text: &mut Text, plugins: &[Series]) {
    let mut whole = |metric: &'static Metric, value: fn(&PluginInfo) -> u64| {
        let mut samples = text.metric(metric);
        plugins.iter().for_each(|one| samples.add(&one.labels(), value(&one.info)));
    };
    whole(&all::PLUGIN_CALLS, |plugin| plugin.counters.calls);
    whole(&all::PLUGIN_QUARANTINED, |plugin| u64::from(plugin.state != PluginState::Ready));
    whole(&all::PLUGIN_MEMORY, |plugin| plugin.counters.memory);
    let mut timed =
        |names: [&'static Metric; 2], value: fn(&PluginInfo) -> u64, unit: fn(u64) -> Duration| {
            let mut samples = text.metric(names[0]);
            plugins.iter().for_each(|one| samples.add(&one.labels(), unit(value(&one.info)).as_secs_f64()));
            let mut samples = text.former(names[1]);
            plugins.iter().for_each(|one| samples.add(&one.labels(), value(&one.info)));
        };
    timed([&all::PLUGIN_P50, &all::PLUGIN_P50_US], |plugin| plugin.counters.p50_us, Duration::from_micros);
    timed([&all::PLUGIN_P99, &all::PLUGIN_P99_US], |plugin| plugin.counters.p99_us, Duration::from_micros);
    timed([&all::PLUGIN_CPU, &all::PLUGIN_CPU_MS], |plugin| plugin.counters.cpu_ms, Duration::from_millis);
    let mut by = |metric, counts: fn(&PluginInfo) -> &BTreeMap<&'static str, u64>| {
        let mut samples = text.metric(metric);
        for one in plugins {
            let [kind, name, version, role] = one.labels();
            for (word, count) in counts(&one.info) {
                samples.add(&[kind, name, version, role, word], count);
            }
        }
    };
    by(&all::PLUGIN_FAULTS, |plugin| &plugin.counters.faults);
    by(&all::PLUGIN_VERDICTS, |plugin| &plugin.counters.verdicts);
}

fn of_rollouts(text: &mut Text, rollouts: &Rollouts) {
    let mut stages = text.metric(&all::PLUGIN_ROLLOUT);
    for view in rollouts.views().iter() {
        if let Some(candidate) = &view.candidate {
            stages.add(&[view.kind.world(), &view.name, candidate.rollout.stage().word()], 1);
        }
    }
    let (activated, rolled_back) = rollouts.counts();
    text.one(&all::PLUGIN_ACTIVATED, activated);
    let mut given_up = text.metric(&all::PLUGIN_ROLLED_BACK);
    for (reason, number) in rolled_back {
        given_up.add(&[reason], number);
    }
}

fn of_process(text: &mut Text, process: &Process) {
    text.known(&all::PROCESS_MEMORY, process.resident);
    text.known(&all::PROCESS_VIRTUAL, process.reserved);
    text.known(&all::PROCESS_CPU, process.cpu);
    text.known(&all::PROCESS_FDS, process.files);
    text.known(&all::PROCESS_MAX_FDS, process.most_files);
    text.known(&all::PROCESS_START, process.started);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_to_an_acknowledgement_is_a_histogram_under_both_names() {
        let mut text = Text::new(true);
        let latency = DurationHistogram::new([10, 600].map(Duration::from_millis));
        [5, 550, 550, 19_895].into_iter().for_each(|millis| latency.observe(Duration::from_millis(millis)));
        of_histogram(&mut text, (&all::GRPC_LATENCY, &all::GRPC_LATENCY_MS), &latency);
        let text = text.finish().unwrap();
        for line in [
            "muster_grpc_push_latency_seconds_bucket{le=\"0.01\"} 1",
            "muster_grpc_push_latency_seconds_sum 21",
            "muster_grpc_push_latency_ms_bucket{le=\"600\"} 3",
            "muster_grpc_push_latency_ms_bucket{le=\"+Inf\"} 4",
            "muster_grpc_push_latency_ms_sum 21000",
            "muster_grpc_push_latency_ms_count 4",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\nin\n{text}");
        }
    }
}
