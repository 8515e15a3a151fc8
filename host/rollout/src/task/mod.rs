//! The rollout task, which owns all plugin versions: handles commands, watches the directory, advances
//! candidates and switches versions.

use crate::candidate::{LocalCandidate, PluginRollouts};
use crate::desired_state::DesiredPlugins;
use crate::directory_watcher::{DirectoryWatcher, SCAN_INTERVAL};
use crate::history::{HistoryEvent, HistorySnapshot};
use crate::package::VersionOrigin;
use crate::plugins::{self, PluginIdentity};
use crate::preparation::PendingStep;
use crate::registry::{RolloutConfigs, RolloutRegistry};
use crate::status::RolloutView;
use crate::version_store::{PluginEntry, PluginStore, STORE_DIRECTORY};
use crate::{RolloutHandle, RolloutInbox};
use cluster::RolloutProposal;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use muster_base::clock::Clock;
use muster_base::tasks::Tasks;
use muster_cluster::MemberLinks;
use muster_core::audit::AuditActor;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{PluginDigests, RolloutLimits};
use muster_raft::Store;
use muster_settings::plugin_secrets::SecretStore;
use muster_settings::{self as settings, Settings};
use muster_trust::TrustPolicy;
use muster_wasm::{PluginHost, PluginVersion};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::MissedTickBehavior;

/// Interval between evaluations of the statistics while there is a candidate.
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
    /// The services and push filters that use the plugins.
    pub registry: Arc<dyn RolloutRegistry>,
    /// The configurations that validators check.
    pub configs: Arc<dyn RolloutConfigs>,
    /// The clock.
    pub clock: Clock,
}

impl RolloutContext {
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
            watcher: settings.plugins.directory.as_deref().map(DirectoryWatcher::new),
            plugins: BTreeMap::new(),
            pending_steps: Vec::new(),
            proposals: Vec::new(),
            proposing: BTreeSet::new(),
            deferred: BTreeSet::new(),
            installers: VecDeque::new(),
            history_directory: settings.node.data_dir.join(STORE_DIRECTORY),
            serial: 0,
            is_replaying: true,
            logged_at_start: None,
        };
        let RolloutInbox(mut commands) = inbox;
        tasks.spawn("plugin-versions", |stop| async move {
            let desired = task.context.desired.clone();
            let registry = task.context.registry.clone();
            let store = task.context.store.clone();
            let mut steps = FuturesUnordered::new();
            let mut finished_proposals = FuturesUnordered::new();
            let mut ticks = tokio::time::interval(SCAN_INTERVAL);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            task.restore_calls().await;
            task.resume().await;
            let mut observations = tokio::time::interval(OBSERVE_INTERVAL);
            observations.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                task.reconcile_deferred().await;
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
                    () = desired.changed() => task.reconcile_all().await,
                    _ = observations.tick(), if needs_observation => task.observe().await,
                    _ = ticks.tick() => {
                        task.scan_directory().await;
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
    watcher: Option<DirectoryWatcher>,
    pub(crate) plugins: BTreeMap<PluginIdentity, PluginRollouts>,
    pending_steps: Vec<PendingStep>,
    /// Proposals that have not been submitted yet.
    pub(crate) proposals: Vec<RolloutProposal>,
    /// Plugins with an automatic proposal in flight.
    pub(crate) proposing: BTreeSet<PluginIdentity>,
    /// The plugins whose candidate waits until this member has caught up with the active version.
    deferred: BTreeSet<PluginIdentity>,
    /// The versions that operators have installed, until their rollouts start.
    pub(crate) installers: VecDeque<(PluginDigests, AuditActor)>,
    pub(crate) history_directory: PathBuf,
    serial: u64,
    /// Whether the replicated rows may still be older than the installed versions.
    /// After a crash, the last entries of the log are applied again only once a leader has confirmed them.
    pub(crate) is_replaying: bool,
    logged_at_start: Option<u64>,
}

impl RolloutTask {
    /// Resumes the rollouts that the previous process did not finish.
    async fn resume(&mut self) {
        if !self.context.registry.sync().await {
            return;
        }
        self.logged_at_start = self.context.store.status().last_log;
        let entries: Vec<(PluginIdentity, PluginEntry)> =
            self.store.all().map(|(identity, entry)| (identity.clone(), entry.clone())).collect();
        let directory = self.history_directory.clone();
        let histories = tokio::task::spawn_blocking(move || HistorySnapshot::read(&directory)).await;
        let mut histories = histories.unwrap_or_default();
        for (identity, entry) in entries {
            if let Some(history) = histories.remove(&identity) {
                self.plugins.entry(identity.clone()).or_default().history = history;
            }
            if let Some(active) = entry.active.as_ref().filter(|_| entry.origin == VersionOrigin::Directory) {
                let date = self.context.clock.date();
                let plugin = self.plugins.entry(identity.clone()).or_default();
                if !plugin.history.contains(active) {
                    plugin.history.begin(active, date, HistoryEvent::Loaded);
                }
            }
            let Some(digests) = entry.candidate else { continue };
            if !self.is_local(&identity) || entry.directory_file.as_ref() != Some(&digests) {
                // Cluster rollouts are resumed below. Until then the entry keeps their files.
                continue;
            }
            match self.store.package(&digests) {
                Ok(package) => self.begin_local(identity, package),
                Err(error) => {
                    tracing::error!(
                        plugin = identity.1,
                        %error,
                        "failed to read the candidate version; install it again"
                    );
                    self.store.entry(&identity, entry.origin).candidate = None;
                    self.save().await;
                }
            }
        }
        self.reconcile_all().await;
    }

    /// Resumes the probations, once the log has been applied as far as the previous process may have.
    pub(crate) async fn finish_replay(&mut self) {
        let status = self.context.store.status();
        if status.last_applied >= self.logged_at_start.min(status.last_log)
            && self.context.registry.sync().await
        {
            self.is_replaying = false;
            for identity in Vec::from_iter(self.store.all().map(|(identity, _)| identity.clone())) {
                self.resume_probation(&identity).await;
            }
        }
    }

    /// Returns whether the name is reserved for a bundled plugin.
    pub(crate) fn is_reserved(&self, identity: &PluginIdentity) -> bool {
        self.bundled.contains(identity) && !self.replace_bundled && !plugins::is_overridable(identity)
    }

    /// Returns whether directory files of this plugin are rolled out locally, without Raft.
    pub(crate) fn is_local(&self, identity: &PluginIdentity) -> bool {
        let row = self.context.desired.get(identity);
        let is_cluster_managed = row.is_some_and(|row| row.active.is_some() || row.candidate.is_some());
        // The others have the same trust policy, so they would refuse what this one does not take.
        let shares_files = self.context.links.is_some() && self.trust.accepts_installations();
        !shares_files && !is_cluster_managed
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
        self.is_replaying
            || self.plugins.values().any(|plugin| {
                let is_observed = |item: &LocalCandidate| {
                    item.cluster_serial().is_some() || !item.rollout.stage().is_preparing()
                };
                plugin.refused.is_some() || plugin.candidate.as_ref().is_some_and(is_observed)
            })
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
        let voter_set = self.voter_set();
        let empty = PluginRollouts::default();
        let view = |identity: &PluginIdentity| {
            let plugin = self.plugins.get(identity).unwrap_or(&empty);
            let entry = self.store.get(identity);
            RolloutView {
                kind: identity.0,
                name: identity.1.clone(),
                active: entry.and_then(|entry| entry.active.clone()),
                previous: entry.and_then(|entry| entry.previous.clone()),
                has_previous: entry.is_some_and(|entry| entry.has_previous),
                is_local: self.is_local(identity),
                disabled: entry.is_some_and(|entry| entry.disabled),
                candidate: plugin.candidate.as_ref().map(LocalCandidate::view),
                rolled_back: plugin.rolled_back().to_vec(),
                history: plugin.history.all(),
                members: self.members(identity, &voter_set),
            }
        };
        self.shared.0.views.store(Arc::new(all.into_iter().map(view).collect()));
    }
}

mod calls;
pub(crate) mod cluster;
pub(crate) mod commands;
mod directory;
mod prepare;
mod probation;
mod promote;
mod recording;
mod rollback;
