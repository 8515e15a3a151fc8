//! Collects the status of this node for the API, metrics and other members.
//!
//! It is needed most when something is wrong, so it never waits long and omits what does not respond.

use arc_swap::ArcSwap;
use muster_access::AccessControl;
use muster_api::members::{
    AdmissionStatus, DiskUsage, MemberCondition, RaftCorruption, RaftMember, RaftProgress, RegistryCounts,
    SeenClient, ServerCertificate, StatusReport,
};
use muster_api::sites::SiteStatus;
use muster_base::clock::Clock;
use muster_base::status::{NodeStatus, StatusCondition};
use muster_cluster::RequestKind;
use muster_cluster::member::Member;
use muster_core::cluster::plugin_failure::{LastingFailures, PluginFailure};
use muster_core::model::name_rules::NameRules;
use muster_core::naming::{NamingCounters, ParamLimits, SourceSilence};
use muster_core::rollout::RolloutStage;
use muster_core::{Millis, ServiceKey};
use muster_protocols::tls::ReloadableTls;
use muster_protocols::tls_clients::RecentAddresses;
use muster_raft::{JoinState, RaftStatus, ReplicationStatus, Store};
use muster_registry::naming::NamingHandle;
use muster_rollout::plugin_failures::PluginFailures;
use muster_rollout::{PluginPresence, RolloutHandle, VersionReporter};
use muster_wasm::{PluginHost, PluginState};
use parking_lot::{Mutex, MutexGuard};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Requests a member's status.
pub(crate) const STATUS: RequestKind = RequestKind { name: "status" };

const NAMING_TIMEOUT: Duration = Duration::from_secs(2);
const DISK_TIMEOUT: Duration = Duration::from_secs(2);
/// Measuring the log reads all of it, so the result is cached.
const LOG_SIZE_TTL: Duration = Duration::from_secs(60);

pub(crate) struct StatusSources {
    pub(crate) status: Arc<NodeStatus>,
    pub(crate) store: Store,
    /// Tracks the clients that fail to authenticate.
    pub(crate) access: AccessControl,
    pub(crate) grpc: Arc<muster_protocols::grpc::GrpcServer>,
    pub(crate) configs: muster_config::ConfigService,
    pub(crate) data_file: PathBuf,
    /// Whether backups can hold the token signing key.
    pub(crate) has_backup_secret: bool,
    pub(crate) sites: muster_sites::Sites,
    pub(crate) naming: NamingHandle,
    pub(crate) limits: ParamLimits,
    pub(crate) plugins: PluginHost,
    pub(crate) plugin_failures: PluginFailures,
    pub(crate) rollouts: RolloutHandle,
    /// The member list; this node is the first.
    pub(crate) members: Arc<ArcSwap<Vec<Member>>>,
    /// The name and the TLS configuration of each port.
    pub(crate) ports: [(&'static str, ReloadableTls); 2],
    pub(crate) clock: Clock,
}

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct StatusCollector(Arc<CollectorInner>);

struct CollectorInner {
    sources: StatusSources,
    elections: ElectionCounter,
    log: Mutex<CachedLogSize>,
}

/// Counts the Raft terms since this member joined its group. Catching up skips over earlier terms, which are
/// no sign of unstable leadership.
#[derive(Default)]
struct ElectionCounter {
    first_term: OnceLock<u64>,
}

impl ElectionCounter {
    fn start(&self, term: u64) {
        self.first_term.get_or_init(|| term);
    }

    fn count(&self, term: u64) -> u64 {
        self.first_term.get().map_or(0, |first| term.saturating_sub(*first))
    }
}

#[derive(Clone, Copy, Default)]
struct CachedLogSize {
    measured_at: Option<Instant>,
    bytes: Option<u64>,
}

/// The state of the store and its Raft group.
pub(crate) struct DurableStatus {
    pub(crate) raft: RaftStatus,
    pub(crate) progress: ReplicationStatus,
    /// Terms that began since this member joined or rejoined its group.
    pub(crate) elections: u64,
    pub(crate) writable: bool,
    pub(crate) disk: DiskUsage,
}

impl StatusCollector {
    pub(crate) fn new(sources: StatusSources) -> Self {
        Self(Arc::new(CollectorInner {
            sources,
            elections: ElectionCounter::default(),
            log: Mutex::default(),
        }))
    }

    /// Waits until this member has caught up with its group, and then starts counting elections.
    pub(crate) async fn count_elections_from_join(self) {
        let store = &self.0.sources.store;
        let mut join_state = store.join_state();
        let has_joined = join_state.wait_for(|state| *state == JoinState::CaughtUp).await.is_ok();
        if has_joined {
            self.0.elections.start(store.status().term);
        }
    }

    pub(crate) async fn durable(&self) -> DurableStatus {
        let StatusSources { status, store, .. } = &self.0.sources;
        let (progress, disk) = tokio::join!(store.progress(), self.disk());
        let raft = store.status();
        DurableStatus {
            elections: self.0.elections.count(raft.term),
            writable: status.writes_possible.failure().is_none(),
            raft,
            progress,
            disk,
        }
    }

    /// Returns when the certificates of the ports with TLS, and those of the health checks, expire.
    pub(crate) fn certificates(&self) -> Vec<ServerCertificate> {
        let StatusSources { ports, plugins, clock, .. } = &self.0.sources;
        let describe = |port, service, not_after: Millis| ServerCertificate {
            port,
            service,
            not_after: not_after.0,
            seconds_left: not_after.since(clock.date()).0.div_ceil(1_000),
            plaintext_clients: Vec::new(),
            refusing_clients: Vec::new(),
        };
        let list = |recent: &RecentAddresses| {
            let seen = recent.list(Instant::now()).into_iter();
            seen.map(|(ip, age)| SeenClient { address: ip.to_string(), seconds_ago: age.as_secs() }).collect()
        };
        let of_ports = ports.iter().filter_map(|(port, tls)| {
            Some(ServerCertificate {
                plaintext_clients: list(&tls.clients().plaintext),
                refusing_clients: list(&tls.clients().refusing),
                ..describe((*port).into(), None, tls.expiry()?)
            })
        });
        let of_checks = plugins.check_certificates().into_iter().map(|(check, certificate)| {
            let target = &certificate.target;
            let service = ServiceKey::new(&target.namespace, &target.group, &target.service);
            describe(format!("check:{check}"), Some(service.to_string()), certificate.not_after)
        });
        of_ports.chain(of_checks).collect()
    }

    pub(crate) async fn report(&self) -> StatusReport {
        let naming =
            self.0.sources.naming.step(|naming, now| (naming.view().counters(), naming.source_silence(now)));
        let review = timeout(NAMING_TIMEOUT, self.0.sources.grpc.review_connections());
        let (durable, naming, review) = tokio::join!(self.durable(), timeout(NAMING_TIMEOUT, naming), review);
        let (counters, silence) = naming.ok().and_then(Result::ok).unzip();
        let StatusSources { status, store, access, plugins, rollouts, members, .. } = &self.0.sources;
        let condition = |state: &StatusCondition| {
            MemberCondition::from_failure(state.failure().map(Arc::unwrap_or_clone))
        };
        let quarantined = plugins.list().into_iter().filter(|info| info.state != PluginState::Ready);
        let views = rollouts.views();
        let paused = views.iter().filter(|view| {
            view.candidate.as_ref().is_some_and(|candidate| candidate.rollout.stage() == RolloutStage::Paused)
        });
        let plugins_that = |is_selected: fn(PluginPresence) -> bool| {
            views.iter().filter(|view| is_selected(view.presence)).map(|view| view.name.clone()).collect()
        };
        StatusReport {
            address: members.load().first().map(|member| member.address.clone()),
            version: concat!("muster-", env!("CARGO_PKG_VERSION")).into(),
            status: status.computed().as_str().into(),
            ready: MemberCondition::from_failure(status.not_ready_reason()),
            fitness: Some(status.fitness().as_str().into()),
            data_loaded: Some(condition(&status.data_loaded)),
            data_current: condition(&status.data_current),
            data_fresh: Some(condition(&status.data_fresh)),
            lag: Some(status.fitness().lag()),
            writes_possible: MemberCondition::of_writes(status.writes_possible.failure().as_deref()),
            reload: Some(condition(&status.reload)),
            pending_restart: status.pending_restart.failure().map(Arc::unwrap_or_clone).unwrap_or_default(),
            raft: raft_progress(store, &durable),
            disk: durable.disk,
            registry: counters
                .as_ref()
                .map(|counters| registry_counts(self.0.sources.clock.now(), counters, silence.flatten())),
            access: Some(access.status(review.ok().flatten().as_ref())),
            backups_lack_logins: !self.0.sources.has_backup_secret,
            admission: Some(self.admission()),
            certificates: Some(self.certificates()),
            encryption: self.0.sources.configs.encryption_status(),
            plugin_failures: self.plugin_failures(counters),
            quarantined_plugins: quarantined.map(|info| info.name).collect(),
            paused_rollouts: paused.map(|view| view.name.clone()).collect(),
            sites: self.sites(),
            own_plugins: Some(rollouts.active_digests()),
            plugin_obstacles: views
                .iter()
                .filter_map(|view| Some((view.label(), view.obstacle.clone()?)))
                .collect(),
            missing_plugins: plugins_that(|presence| presence.is_missing),
            abandoned_plugins: plugins_that(|presence| presence.is_abandoned),
            uncopied_plugins: plugins_that(|presence| presence.needs_copy),
            skipped_plugin_files: Some(self.skipped_plugin_files()),
        }
    }

    pub(crate) fn sites(&self) -> Vec<SiteStatus> {
        self.0.sources.sites.status()
    }

    pub(crate) fn skipped_plugin_files(&self) -> Vec<muster_api::plugins::SkippedPluginFile> {
        let StatusSources { plugins, rollouts, members, clock, .. } = &self.0.sources;
        VersionReporter::new(plugins.clone(), rollouts.clone(), members.clone(), clock.clone())
            .skipped_files(None)
    }

    pub(crate) fn is_hook_failing(&self, name: &str) -> bool {
        self.0.sources.plugin_failures.is_hook_failing(name)
    }

    /// Returns the plugins that keep failing, and the checks that give no verdicts.
    fn plugin_failures(&self, counters: Option<NamingCounters>) -> LastingFailures {
        let StatusSources { plugin_failures, clock, .. } = &self.0.sources;
        let now = clock.now();
        let date = clock.date();
        let date_of = |time| date.since(now.since(time));
        let with_dates = |item: PluginFailure| PluginFailure {
            since: date_of(item.since),
            last: date_of(item.last),
            ..item
        };
        let checks = counters.unwrap_or_default().unchecked_instances;
        let mut all = plugin_failures.lasting(date);
        all.total += checks.total;
        all.items.extend(checks.items.into_iter().map(with_dates));
        all.items.sort_by_key(|item| item.kind as u8);
        all
    }

    fn admission(&self) -> AdmissionStatus {
        let StatusSources { naming, limits, .. } = &self.0.sources;
        AdmissionStatus {
            param_check: limits.check,
            relaxed_names: limits.names == NameRules::Relaxed,
            metadata_limit: limits.names.metadata_limit(limits.metadata_length),
            refused: naming.refusals().recent(),
            ignored_deregistrations: Some(naming.ignored_deregistrations().recent()),
        }
    }

    async fn disk(&self) -> DiskUsage {
        let file = &self.0.sources.data_file;
        let size = tokio::fs::metadata(file).await.ok().map(|data| data.len());
        let stats = file.parent().and_then(|directory| rustix::fs::statvfs(directory).ok());
        let blocks = |count: u64, size: u64| count.saturating_mul(size);
        DiskUsage {
            file_bytes: size,
            log_bytes: self.log_bytes().await,
            free_bytes: stats.as_ref().map(|stats| blocks(stats.f_bavail, stats.f_frsize)),
            total_bytes: stats.as_ref().map(|stats| blocks(stats.f_blocks, stats.f_frsize)),
            sync_ms: u64::try_from(self.0.sources.store.sync_time().as_millis()).ok(),
        }
    }

    /// Concurrent callers get the previous size while it is being measured.
    async fn log_bytes(&self) -> Option<u64> {
        let now = Instant::now();
        {
            let mut log = self.log();
            if log.measured_at.is_some_and(|measured_at| now.duration_since(measured_at) < LOG_SIZE_TTL) {
                return log.bytes;
            }
            log.measured_at = Some(now);
        }
        match timeout(DISK_TIMEOUT, self.0.sources.store.log_bytes()).await {
            Ok(Ok(bytes)) => self.log().bytes = Some(bytes),
            Ok(Err(error)) => tracing::warn!(%error, "failed to measure the Raft log"),
            Err(_) => tracing::warn!("timed out measuring the Raft log"),
        }
        self.log().bytes
    }

    fn log(&self) -> MutexGuard<'_, CachedLogSize> {
        self.0.log.lock()
    }
}

fn raft_progress(store: &Store, durable: &DurableStatus) -> RaftProgress {
    let DurableStatus { raft, progress, elections, .. } = durable;
    RaftProgress {
        id: raft.node_id,
        group: store.group().map(|group| group.to_string()),
        role: raft.role_name().into(),
        term: raft.term,
        elections: *elections,
        leader: raft.leader.as_ref().map(raft_member),
        members: raft.members.iter().map(raft_member).collect(),
        last_log: raft.last_log,
        committed: progress.committed,
        last_applied: raft.last_applied,
        snapshot: raft.snapshot_index,
        majority_ago_ms: progress.since_quorum_ack_ms,
        lag: progress.lag.iter().map(|(id, lag)| (id.to_string(), *lag)).collect(),
        quarantined: store.quarantined(),
        corruption: corruption(store),
    }
}

pub(crate) fn raft_member(member: &muster_raft::Member) -> RaftMember {
    RaftMember { id: member.id, address: member.address.clone(), voter: member.voter }
}

pub(crate) fn corruption(store: &Store) -> Option<RaftCorruption> {
    store.corruption().map(|found| RaftCorruption { what: found.description, remedy: found.remedy })
}

fn registry_counts(
    now: muster_core::Millis,
    counters: &NamingCounters,
    silence: Option<SourceSilence>,
) -> RegistryCounts {
    let NamingCounters { services, instances, clients, subscriptions, .. } = *counters;
    let warnings = counters.warned.iter().map(|(service, count)| (service.to_string(), *count)).collect();
    let checks_late_ms = counters.checks_late_by.map(|delay| delay.0);
    let silent_source = silence.filter(SourceSilence::is_overdue);
    let warned_services = Some(counters.warned_services);
    RegistryCounts {
        warned_services,
        checks_late_ms,
        verdict_backlog_ms: counters.verdicts_waiting_since.map(|since| now.since(since).0),
        silent_source,
        services,
        instances,
        clients,
        subscriptions,
        warnings,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elections_count_from_the_join() {
        let elections = ElectionCounter::default();
        assert_eq!(elections.count(40), 0);
        elections.start(41);
        assert_eq!((elections.count(41), elections.count(43)), (0, 2));
    }
}
