//! Delivers the queued events of each hook to its plugin.

mod peers;
mod runner;
pub mod saved;
mod worker;

pub use runner::{HookRunner, InvalidHook};

use crate::bus::Events;
use crate::queue::HookQueue;
use muster_base::clock::Clock;
use muster_base::tasks::Tasks;
use muster_cluster::{MemberLinks, MemberList};
use muster_rollout::ActiveTrials;
use muster_rollout::plugin_failures::PluginFailures;
use muster_settings::HookSettings;
use muster_settings::plugin_secrets::SecretStore;
use peers::Peers;
use std::sync::Arc;
use std::time::Duration;
use worker::{Worker, failure_subject};

/// The hooks of a node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Hooks {
    /// The plugins and secrets.
    pub runner: HookRunner,
    /// The plugins that are in probation.
    pub trials: ActiveTrials,
    /// The bus, which has the queues.
    pub events: Events,
    /// The member list.
    pub members: MemberList,
    /// The connections to the other members, which must outlive `tasks`; `None` on a standalone node.
    pub links: Option<MemberLinks>,
    /// Receives the failures of hooks.
    pub failures: PluginFailures,
    /// The node's clock.
    pub clock: Clock,
    /// Runs the deliveries.
    pub tasks: Tasks,
    /// Time within which the tasks end once they are stopped.
    pub stop_timeout: Duration,
}

/// Validated settings of all hooks.
#[derive(Debug)]
pub struct PreparedHooks(Vec<HookSettings>);

impl Hooks {
    /// Starts delivering for the hooks that the bus was created with.
    pub fn start(&self) {
        self.events.hooks().into_iter().for_each(|queue| self.spawn(queue));
    }

    /// Validates a new set of hooks, and changes nothing.
    ///
    /// # Errors
    /// Returns the first hook whose plugin is missing or rejects its settings.
    pub async fn prepare(&self, hooks: &[HookSettings]) -> Result<PreparedHooks, InvalidHook> {
        self.prepare_with(&self.runner.secrets, hooks).await
    }

    /// Like [`Self::prepare`], with secrets that are not yet in use.
    ///
    /// # Errors
    /// As for [`Self::prepare`].
    pub async fn prepare_with(
        &self,
        secrets: &SecretStore,
        hooks: &[HookSettings],
    ) -> Result<PreparedHooks, InvalidHook> {
        HookRunner { secrets: secrets.clone(), ..self.runner.clone() }.validate(hooks).await?;
        Ok(PreparedHooks(hooks.to_vec()))
    }

    /// Replaces the hooks. One whose name remains keeps its queue.
    pub fn apply(&self, PreparedHooks(hooks): PreparedHooks) {
        let mut previous = self.events.hooks();
        let queue_for = |settings: HookSettings| {
            let Some(index) = previous.iter().position(|queue| queue.name == settings.name) else {
                return self.add(settings);
            };
            let queue = previous.swap_remove(index);
            if queue.settings().plugin != settings.plugin {
                self.failures.forget(&failure_subject(&queue.settings()));
            }
            queue.lock().set_settings(settings);
            queue
        };
        self.events.set_hooks(hooks.into_iter().map(queue_for).collect());
        previous.iter().for_each(|queue| queue.removed.cancel());
    }

    fn add(&self, settings: HookSettings) -> Arc<HookQueue> {
        let queue = HookQueue::new(settings);
        queue.lock().set_members(self.clock.date(), &self.members.list().load(), self.events.is_live());
        self.spawn(queue.clone());
        queue
    }

    fn spawn(&self, queue: Arc<HookQueue>) {
        let worker = Worker {
            runner: self.runner.clone(),
            trials: self.trials.clone(),
            peers: Peers { links: self.links.clone(), queue: queue.clone() },
            queue,
            failures: self.failures.clone(),
            clock: self.clock.clone(),
            stop_timeout: self.stop_timeout,
        };
        self.tasks.spawn("hook", |stop| async move {
            Box::pin(worker.run(&stop)).await;
            Ok(())
        });
    }
}
