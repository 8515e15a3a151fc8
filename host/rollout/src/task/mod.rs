//! The rollout task, which owns all plugin versions: handles commands, watches the directory, advances
//! candidates and switches versions.

use crate::candidate::{LocalCandidate, PluginRollouts};
use crate::desired_state::DesiredPlugins;
use crate::directory_watcher::{DirectoryWatcher, SCAN_INTERVAL};
use crate::history::{HistoryEvent, HistorySnapshot};
use crate::plugins::{self, PluginIdentity};
use crate::preparation::PendingStep;
use crate::registry::{RolloutConfigs, RolloutRegistry};
use crate::status::RolloutView;
use crate::version_store::{PluginStore, STORE_DIRECTORY};
use crate::{RolloutHandle, RolloutInbox};
use arc_swap::ArcSwap;
use files::PendingFetch;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use muster_base::clock::Clock;
use muster_base::tasks::Tasks;
use muster_cluster::MemberLinks;
use muster_cluster::member::Member;
use muster_core::Millis;
use muster_core::access::audit::AuditActor;
use muster_core::rollout::{RolloutLimits, VersionId};
use muster_core::verdicts::plugin::PluginKind;
use muster_raft::{ProposeError, Store};
use muster_settings::plugin_secrets::SecretStore;
use muster_settings::{self as settings, Settings};
use muster_trust::TrustPolicy;
use muster_wasm::{PluginHost, PluginVersion};
use proposals::Proposal;
use reconcile::ClusterView;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::MissedTickBehavior;

/// Interval between evaluations of the statistics while there is a candidate, and between the
/// attempts to make the desired state current.
const OBSERVE_INTERVAL: Duration = Duration::from_millis(100);

/// The dependencies of the rollout task.
#[derive(Clone)]
pub struct RolloutContext {
    /// The settings in use, of which the filters and hooks can be reloaded.
    pub settings: settings::CurrentSettings,
    /// The plugin host.
    pub plugins: PluginHost,
    /// Resolves secret references in settings.
    pub secrets: SecretStore,
    /// The cluster's desired plugin state.
    pub desired: DesiredPlugins,
    /// Provides the members and the leader.
    pub store: Store,
    /// Connections to the other members; `None` on a standalone node.
    pub links: Option<MemberLinks>,
    /// The member list, for their addresses.
    pub members: Arc<ArcSwap<Vec<Member>>>,
    /// The services and push filters that use the plugins.
    pub registry: Arc<dyn RolloutRegistry>,
    /// The configurations that validators check.
    pub configs: Arc<dyn RolloutConfigs>,
    /// The clock.
    pub clock: Clock,
}

impl RolloutContext {
    /// Waits until the desired state has all that the cluster has committed.
    pub(crate) async fn sync_desired(&self) -> Result<(), ProposeError> {
        self.store.status().leader.ok_or(ProposeError::NoLeader)?;
        self.store.read_barrier().await?;
        self.registry.sync().await.then_some(()).ok_or(ProposeError::ShuttingDown)
    }

    /// Compiles the health checks that stored services use, so that their first probes do not wait. With
    /// second opinions it compiles all: a member that is asked for one may never have run the check, and must
    /// answer at once. The interpreter alone takes longer than the rest together, so it always waits for a
    /// use.
    pub async fn compile_checks(&self, settings: &Settings) {
        let mut names = crate::validation::checks_in_use(&*self.registry);
        if settings.health.uses_second_opinions {
            let all = self.plugins.names(PluginKind::HealthCheck);
            names.extend(all.into_iter().filter(|name| name != plugins::SCRIPT_CHECK));
        }
        for name in names {
            if let Some(version) = self.plugins.active(PluginKind::HealthCheck, &name)
                && let Err(error) = version.compile().await
            {
                // A broken plugin must not stop the node. Its checks are inconclusive.
                tracing::warn!(plugin = name, %error, "failed to compile a health check");
            }
        }
    }
}

impl std::fmt::Debug for RolloutContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RolloutContext").finish_non_exhaustive()
    }
}

impl RolloutHandle {
    /// Starts the rollout task with the installed plugins.
    pub fn start(
        &self,
        tasks: &Tasks,
        inbox: RolloutInbox,
        context: RolloutContext,
        store: PluginStore,
        settings: &Settings,
    ) {
        let bundled = plugins::bundled().unwrap_or_default();
        let mut task = RolloutTask {
            context,
            shared: self.clone(),
            store,
            limits: settings.plugins.rollout.clone(),
            trust: TrustPolicy::from_settings(settings),
            lookup: settings.lookup.clone(),
            bundled: bundled.iter().map(plugins::PluginComponent::identity).collect(),
            replace_bundled: settings.plugins.replace_bundled,
            has_directory: settings.plugins.directory.is_some(),
            watcher: settings.plugins.directory.as_deref().map(DirectoryWatcher::new),
            plugins: BTreeMap::new(),
            pending_steps: Vec::new(),
            proposals: Vec::new(),
            pending_fetches: Vec::new(),
            installers: VecDeque::new(),
            history_directory: settings.node.data_dir.join(STORE_DIRECTORY),
            serial: 0,
            is_current: false,
            cluster: ClusterView::default(),
            leaderless_since: None,
        };
        task.publish();
        let RolloutInbox(mut commands) = inbox;
        tasks.spawn("plugin-versions", |stop| async move {
            let desired = task.context.desired.clone();
            let registry = task.context.registry.clone();
            let store = task.context.store.clone();
            let mut steps = FuturesUnordered::new();
            let mut fetches = FuturesUnordered::new();
            let context = task.context.clone();
            let mut first_sync = async move {
                while context.sync_desired().await.is_err() {
                    tokio::time::sleep(OBSERVE_INTERVAL).await;
                }
            }
            .boxed();
            let mut finished_proposals = FuturesUnordered::new();
            let mut ticks = tokio::time::interval(SCAN_INTERVAL);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            task.restore_calls().await;
            task.restore_histories().await;
            task.reconcile_all().await;
            let mut observations = tokio::time::interval(OBSERVE_INTERVAL);
            observations.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                fetches.extend(task.pending_fetches.drain(..).map(PendingFetch::run));
                let host = task.context.plugins.clone();
                let secrets = task.context.secrets.clone();
                let pending_steps = task.pending_steps.drain(..);
                steps.extend(pending_steps.map(|step| step.run(host.clone(), secrets.clone(), &*registry)));
                finished_proposals.extend(
                    task.proposals
                        .drain(..)
                        .map(|proposal| proposal.run(&store, &*registry, task.context.clock.date())),
                );
                task.publish();
                let needs_observation = task.needs_observation();
                tokio::select! {
                    Some(finished) = steps.next() => task.finish_step(finished).await,
                    Some(finished) = finished_proposals.next() => task.finish_proposal(finished).await,
                    Some(command) = commands.recv() => task.handle_command(command).await,
                    Some(finished) = fetches.next() => task.finish_fetch(finished).await,
                    () = &mut first_sync, if !task.is_current => task.begin_following().await,
                    () = desired.changed() => {
                        task.reconcile_all().await;
                        registry.rebind_filters().await;
                    }
                    _ = observations.tick(), if needs_observation => task.reconcile_all().await,
                    _ = ticks.tick() => {
                        task.scan_directory().await;
                        task.reconcile_all().await;
                        task.save_calls().await;
                    }
                    () = stop.cancelled() => {
                        task.save_calls().await;
                        return Ok(());
                    }
                }
            }
        });
    }
}

pub(crate) struct RolloutTask {
    pub(crate) context: RolloutContext,
    pub(crate) shared: RolloutHandle,
    pub(crate) store: PluginStore,
    limits: RolloutLimits,
    pub(crate) trust: TrustPolicy,
    lookup: settings::LookupSettings,
    bundled: BTreeSet<PluginIdentity>,
    replace_bundled: bool,
    has_directory: bool,
    watcher: Option<DirectoryWatcher>,
    pub(crate) plugins: BTreeMap<PluginIdentity, PluginRollouts>,
    pending_steps: Vec<PendingStep>,
    /// Proposals that have not been submitted yet.
    proposals: Vec<Proposal>,
    pending_fetches: Vec<PendingFetch>,
    /// The versions that operators have installed, until their rollouts start.
    pub(crate) installers: VecDeque<(VersionId, AuditActor)>,
    pub(crate) history_directory: PathBuf,
    serial: u64,
    /// Whether the rows have been current since the start. After a crash, the last entries of the log are
    /// applied again only once a leader has confirmed them.
    is_current: bool,
    cluster: ClusterView,
    leaderless_since: Option<Millis>,
}

impl RolloutTask {
    async fn restore_histories(&mut self) {
        let directory = self.history_directory.clone();
        let histories = tokio::task::spawn_blocking(move || HistorySnapshot::read(&directory)).await;
        let mut histories = histories.unwrap_or_default();
        for (identity, entry) in self.store.all() {
            let history = &mut self.plugins.entry(identity.clone()).or_default().history;
            *history = histories.remove(identity).unwrap_or_default();
            if let Some(active) =
                entry.active.as_ref().filter(|active| entry.is_provisional && !history.contains(active))
            {
                history.begin(active, self.context.clock.date(), HistoryEvent::Loaded);
            }
        }
    }

    /// Resumes the probations and follows the rows, which are current now.
    async fn begin_following(&mut self) {
        if !std::mem::replace(&mut self.is_current, true) {
            for identity in Vec::from_iter(self.plugins.keys().cloned()) {
                self.resume_probation(&identity).await;
            }
        }
        self.reconcile_all().await;
    }

    fn plugin(&mut self, identity: &PluginIdentity) -> &mut PluginRollouts {
        self.plugins.entry(identity.clone()).or_default()
    }

    /// Returns whether the name is reserved for a bundled plugin.
    pub(crate) fn is_reserved(&self, identity: &PluginIdentity) -> bool {
        self.bundled.contains(identity) && !self.replace_bundled && !plugins::is_overridable(identity)
    }

    pub(crate) fn active(&self, identity: &PluginIdentity) -> Option<PluginVersion> {
        self.context.plugins.active(identity.0, &identity.1)
    }

    /// Returns the version that a candidate is compared with: the active one, unless that is a bundled plugin
    /// which yields to the user's own.
    pub(crate) fn incumbent(&self, identity: &PluginIdentity) -> Option<PluginVersion> {
        let is_bundled = self.store.get(identity).is_none_or(|entry| entry.active.is_none());
        let yields = is_bundled && plugins::is_overridable(identity);
        self.active(identity).filter(|_| self.has_recorded_version(identity) && !yields)
    }

    /// Returns whether a stored or bundled version is active. A lookup switch loads a new file before it is
    /// recorded, and that file's rollout must not take it for an earlier version.
    pub(crate) fn has_recorded_version(&self, identity: &PluginIdentity) -> bool {
        self.bundled.contains(identity)
            || self.store.get(identity).is_some_and(|entry| entry.active.is_some())
    }

    fn needs_observation(&self) -> bool {
        self.plugins.values().any(|plugin| plugin.candidate.is_some())
            || self.context.desired.all().values().any(|row| row.candidate.is_some())
    }

    pub(crate) fn candidate(&mut self, identity: &PluginIdentity) -> Option<&mut LocalCandidate> {
        self.plugins.get_mut(identity)?.candidate.as_mut()
    }

    /// Saves the index and the history. A failure is logged as an error, because a restart would use the old
    /// state.
    pub(crate) async fn save(&self) {
        let store = self.store.clone();
        let history = self.history_snapshot();
        let saved = tokio::task::spawn_blocking(move || store.save().map(|()| history.write())).await;
        if let Ok(Err(error)) = saved {
            tracing::error!(%error, "failed to save the installed plugin versions");
        }
    }

    pub(crate) fn publish(&self) {
        let mut all: BTreeSet<&PluginIdentity> = self.plugins.keys().collect();
        all.extend(self.store.all().map(|(identity, _)| identity));
        let empty = PluginRollouts::default();
        let view = |identity: &PluginIdentity| {
            let plugin = self.plugins.get(identity).unwrap_or(&empty);
            let entry = self.store.get(identity);
            let row = self.context.desired.get(identity).unwrap_or_default();
            let active_files = entry.iter().flat_map(|entry| {
                entry.trusted().filter(|files| entry.active.iter().any(|active| files.digests.is(active)))
            });
            RolloutView {
                kind: identity.0,
                name: identity.1.clone(),
                presence: plugin.presence,
                active: entry.and_then(|entry| entry.active.clone()),
                previous: entry.and_then(|entry| entry.previous.clone()),
                latest: row.latest_version(),
                has_previous: entry.is_some_and(|entry| entry.has_previous),
                was_previous_quarantined: entry
                    .is_some_and(|entry| entry.has_previous && entry.was_previous_quarantined),
                signatures: active_files.filter_map(|files| files.digests.signature.clone()).collect(),
                obstacle: plugin.obstacle.clone(),
                ignored_file: self.ignored_file(identity, &row),
                disabled: entry.is_some_and(|entry| entry.disabled),
                candidate: plugin.candidate.as_ref().map(LocalCandidate::view),
                rolled_back: plugin.rolled_back().to_vec(),
                history: plugin.history.all(),
                members: self.cluster.progress(&row),
            }
        };
        self.shared.0.views.store(Arc::new(all.into_iter().map(view).collect()));
    }
}

mod calls;
mod commands;
mod file_requests;
mod files;
mod prepare;
mod presence;
mod probation;
mod promote;
mod proposals;
mod reconcile;
mod recording;
mod rollback;
