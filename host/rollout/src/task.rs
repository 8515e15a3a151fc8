//! The rollout task, which owns all plugin versions: handles commands, watches the directory, advances
//! candidates and switches versions.

use crate::candidate::{Candidate, Plugin};
use crate::desired_state::Agreed;
use crate::directory_watcher::{Folder, LOOK};
use crate::history::{Diary, Event};
use crate::package::Origin;
use crate::plugins::{self, Identity};
use crate::preparation::Begun;
use crate::registry::Registry;
use crate::status::View;
use crate::version_store::{Entry, FOLDER, Kept};
use crate::{Inbox, Rollouts};
use cluster::Saying;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use muster_base::clock::Clock;
use muster_base::tasks::Tasks;
use muster_cluster::Links;
use muster_core::audit::By;
use muster_core::rollout::{Digests, Limits};
use muster_raft::Store;
use muster_settings::plugin_secrets::Secrets;
use muster_settings::{self as settings, Settings};
use muster_trust::Trust;
use muster_wasm::{PluginHost, PluginVersion};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::MissedTickBehavior;

/// Interval between evaluations of the statistics while there is a candidate.
const WATCH: Duration = Duration::from_millis(100);

/// The dependencies of the rollout task.
pub struct Parts {
    /// The plugin host.
    pub plugins: PluginHost,
    /// Resolves secret references in settings.
    pub secrets: Secrets,
    /// The cluster's desired plugin state.
    pub agreed: Agreed,
    /// Provides the members and the leader.
    pub store: Store,
    /// Connections to the other members; `None` on a standalone node.
    pub links: Option<Links>,
    /// The services and push filters that use the plugins.
    pub registry: Arc<dyn Registry>,
    /// The clock.
    pub clock: Clock,
}

impl std::fmt::Debug for Parts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Parts").finish_non_exhaustive()
    }
}

impl Rollouts {
    /// Starts the rollout task with the installed plugins.
    pub fn start(&self, tasks: &Tasks, inbox: Inbox, parts: Parts, kept: Kept, settings: &Settings) {
        let bundled = plugins::bundled().unwrap_or_default();
        let mut task = Task {
            parts,
            shared: self.clone(),
            kept,
            limits: settings.plugins.rollout.clone(),
            trust: Trust::from_settings(settings),
            filters: settings.filters.clone(),
            lookup: settings.lookup.clone(),
            bundled: bundled.iter().map(plugins::Component::identity).collect(),
            replace_bundled: settings.plugins.replace_bundled,
            folder: settings.plugins.directory.as_deref().map(Folder::new),
            plugins: BTreeMap::new(),
            begun: Vec::new(),
            sayings: Vec::new(),
            speaking: BTreeSet::new(),
            sent: None,
            stories: settings.node.data_dir.join(FOLDER),
            serial: 0,
        };
        let Inbox(mut commands) = inbox;
        tasks.spawn("plugin-versions", |stop| async move {
            let (agreed, registry) = (task.parts.agreed.clone(), task.parts.registry.clone());
            let store = task.parts.store.clone();
            let (mut steps, mut said) = (FuturesUnordered::new(), FuturesUnordered::new());
            let mut looks = tokio::time::interval(LOOK);
            looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            task.resume().await;
            loop {
                let (host, secrets) = (task.parts.plugins.clone(), task.parts.secrets.clone());
                steps.extend(
                    task.begun.drain(..).map(|begun| begun.run(host.clone(), secrets.clone(), &*registry)),
                );
                said.extend(
                    task.sayings
                        .drain(..)
                        .map(|saying| saying.run(&store, &*registry, task.parts.clock.date())),
                );
                task.publish();
                let is_watched = task.is_watched();
                tokio::select! {
                    Some(stepped) = steps.next() => task.stepped(stepped).await,
                    Some(said) = said.next() => task.said(said).await,
                    Some(command) = commands.recv() => task.wished(command).await,
                    () = agreed.changed() => task.follow_all().await,
                    () = tokio::time::sleep(WATCH), if is_watched => task.observe().await,
                    _ = looks.tick(), if task.folder.is_some() => task.look().await,
                    () = stop.cancelled() => return Ok(()),
                }
            }
        });
    }
}

pub(crate) struct Task {
    pub(crate) parts: Parts,
    pub(crate) shared: Rollouts,
    pub(crate) kept: Kept,
    limits: Limits,
    pub(crate) trust: Trust,
    filters: Vec<settings::Filter>,
    lookup: settings::Lookup,
    bundled: BTreeSet<Identity>,
    replace_bundled: bool,
    folder: Option<Folder>,
    pub(crate) plugins: BTreeMap<Identity, Plugin>,
    begun: Vec<Begun>,
    /// Proposals that have not been submitted yet.
    pub(crate) sayings: Vec<Saying>,
    /// Plugins with an automatic proposal in flight.
    pub(crate) speaking: BTreeSet<Identity>,
    /// The version that an operator installed last, until its rollout starts.
    pub(crate) sent: Option<(Digests, By)>,
    pub(crate) stories: PathBuf,
    serial: u64,
}

impl Task {
    /// Resumes the rollouts that the previous process did not finish.
    async fn resume(&mut self) {
        if !self.parts.registry.sync().await {
            return;
        }
        let entries: Vec<(Identity, Entry)> =
            self.kept.all().map(|(whom, entry)| (whom.clone(), entry.clone())).collect();
        let folder = self.stories.clone();
        let told = tokio::task::spawn_blocking(move || Diary::read(&folder)).await;
        let mut told = told.unwrap_or_default();
        for (whom, entry) in entries {
            if let Some(stories) = told.remove(&whom) {
                self.plugins.entry(whom.clone()).or_default().stories = stories;
            }
            if let Some(active) = entry.active.as_ref().filter(|_| entry.origin == Origin::Folder) {
                let date = self.parts.clock.date();
                let plugin = self.plugins.entry(whom.clone()).or_default();
                if !plugin.stories.has(active) {
                    plugin.stories.begin(active, date, Event::Loaded);
                }
            }
            let Some(digests) = entry.candidate else { continue };
            if !self.is_own(&whom) || entry.folder.as_ref() != Some(&digests) {
                // Cluster rollouts are resumed below.
                self.kept.entry(&whom, entry.origin).candidate = None;
                continue;
            }
            match self.kept.package(&digests) {
                Ok(package) => self.begin_own(whom, package),
                Err(error) => {
                    tracing::error!(plugin = whom.1, %error, "failed to read the candidate version; install it again");
                    self.kept.entry(&whom, entry.origin).candidate = None;
                    self.save().await;
                }
            }
        }
        self.follow_all().await;
    }

    /// Returns whether the name is reserved for a bundled plugin.
    pub(crate) fn is_taken(&self, whom: &Identity) -> bool {
        self.bundled.contains(whom) && !self.replace_bundled
    }

    /// Returns whether directory files of this plugin are rolled out locally, without Raft.
    pub(crate) fn is_own(&self, whom: &Identity) -> bool {
        let row = self.parts.agreed.get(whom);
        let is_agreed_on = row.is_some_and(|row| row.active.is_some() || row.candidate.is_some());
        self.parts.links.is_none() && !is_agreed_on
    }

    pub(crate) fn active(&self, whom: &Identity) -> Option<PluginVersion> {
        self.parts.plugins.active(whom.0, &whom.1)
    }

    fn is_watched(&self) -> bool {
        self.plugins.values().any(|plugin| {
            let watched = |one: &Candidate| one.agreed().is_some() || one.rollout.stage().is_watched();
            plugin.refused.is_some() || plugin.candidate.as_ref().is_some_and(watched)
        })
    }

    pub(crate) fn candidate(&mut self, whom: &Identity) -> Option<&mut Candidate> {
        self.plugins.get_mut(whom)?.candidate.as_mut()
    }

    /// Saves the index and the history. A failure is logged as an error, because a restart would use the old
    /// state.
    pub(crate) async fn save(&self) {
        let (kept, diary) = (self.kept.clone(), self.diary());
        let saved = tokio::task::spawn_blocking(move || kept.save().map(|()| diary.write())).await;
        if let Ok(Err(error)) = saved {
            tracing::error!(%error, "failed to save the installed plugin versions");
        }
    }

    pub(crate) fn publish(&self) {
        let mut all: BTreeSet<&Identity> = self.plugins.keys().collect();
        all.extend(self.kept.all().map(|(whom, _)| whom));
        let group = self.group();
        let nothing = Plugin::default();
        let view = |whom: &Identity| {
            let plugin = self.plugins.get(whom).unwrap_or(&nothing);
            let entry = self.kept.get(whom);
            View {
                kind: whom.0,
                name: whom.1.clone(),
                active: entry.and_then(|entry| entry.active.clone()),
                previous: entry.and_then(|entry| entry.previous.clone()),
                has_previous: entry.is_some_and(|entry| entry.has_previous),
                called_off: entry.is_some_and(|entry| entry.called_off),
                candidate: plugin.candidate.as_ref().map(Candidate::view),
                given_up: plugin.given_up().to_vec(),
                stories: plugin.stories.all(),
                members: self.members(whom, &group),
            }
        };
        self.shared.0.views.store(Arc::new(all.into_iter().map(view).collect()));
    }
}

pub(crate) mod cluster;
pub(crate) mod commands;
mod directory;
mod prepare;
mod promote;
mod recording;
mod rollback;
