//! The task that delivers the events of one hook, one batch at a time.

use super::peers::Peers;
use super::runner::HookRunner;
use crate::queue::{Attempt, HookQueue, Outcome};
use muster_base::clock::Clock;
use muster_core::Millis;
use muster_rollout::ActiveTrials;
use muster_rollout::plugin_failures::{FailureKind, FailureSubject, PluginFailures};
use muster_settings::HookSettings;
use muster_wasm::{Delivery, HookEvent};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// Interval at which the worker looks for changes of the queue and the members.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Pause after a member did not take over the events that it should deliver.
const HAND_OVER_RETRY: Millis = Millis::from_secs(1);
/// Minimum time between two log lines about dropped events.
const DROP_LOG_INTERVAL: Duration = Duration::from_secs(5);

pub(super) fn failure_subject(settings: &HookSettings) -> FailureSubject<'_> {
    FailureSubject::new(FailureKind::Hook, &settings.plugin).with_target(&settings.name)
}

/// An attempt that did not deliver its events.
struct Failure {
    outcome: Outcome,
    code: String,
    reason: String,
}

pub(super) struct Worker {
    pub(super) runner: HookRunner,
    pub(super) trials: ActiveTrials,
    pub(super) queue: Arc<HookQueue>,
    pub(super) peers: Peers,
    pub(super) failures: PluginFailures,
    pub(super) clock: Clock,
    pub(super) stop_timeout: Duration,
}

impl Worker {
    pub(super) async fn run(&self, stop: &CancellationToken) {
        tokio::select! {
            () = self.deliver_until_stopped(stop) => {}
            never = self.log_drops() => match never {},
            () = self.queue.removed.cancelled() => {
                self.failures.forget(&failure_subject(&self.queue.settings()));
                let events = self.queue.lock().stats().queued;
                if events > 0 {
                    tracing::warn!(hook = self.queue.name, events, "removed a hook with undelivered events");
                }
            }
        }
    }

    /// At a stop, the current attempt gets half of the time.
    /// The rest is for handing over, or else for delivering.
    async fn deliver_until_stopped(&self, stop: &CancellationToken) {
        let overdue = async {
            stop.cancelled().await;
            self.queue.lock().begin_stop();
            sleep(self.stop_timeout / 2).await;
        };
        let is_responsive = tokio::select! {
            () = self.deliver_all(stop) => true,
            () = overdue => false,
        };
        self.queue.lock().begin_stop();
        let finish = async {
            if !self.peers.leave().await && is_responsive {
                while self.deliver_next().await.is_ok() {}
            }
        };
        // Whatever remains is saved.
        let _ = timeout(self.stop_timeout / 2, finish).await;
    }

    async fn deliver_all(&self, stop: &CancellationToken) {
        let mut hand_over_at = Millis::default();
        while !stop.is_cancelled() {
            // If the member that should deliver cannot take the events, this one delivers them.
            let rightful = self.queue.lock().rightful_member().filter(|_| hand_over_at <= self.clock.now());
            if let Some(member) = rightful
                && !self.peers.hand_over(member).await
            {
                hand_over_at = self.clock.now() + HAND_OVER_RETRY;
            }
            // A success can then only happen on the other member, which reports its own failures.
            if self.queue.lock().is_idle_standby() {
                self.failures.forget(&failure_subject(&self.queue.settings()));
            }
            if let Err(due) = self.deliver_next().await {
                let wait =
                    due.map_or(POLL_INTERVAL, |due| Duration::from_millis(due.since(self.clock.now()).0));
                let wait = timeout(wait.min(POLL_INTERVAL), self.queue.batch_changed.notified());
                stop.run_until_cancelled(wait).await;
            }
        }
    }

    /// Makes an attempt if one is due, and otherwise returns when it is.
    async fn deliver_next(&self) -> Result<(), Option<Millis>> {
        // The other members learn the id of an event before the receiver does.
        let end = self.peers.update_all().await;
        let attempt = self.queue.lock().take(self.clock.now(), end)?;
        tokio::select! {
            () = self.attempt(&attempt) => Ok(()),
            never = self.keep_peers_updated() => match never {},
        }
    }

    async fn keep_peers_updated(&self) -> Infallible {
        loop {
            sleep(POLL_INTERVAL).await;
            self.peers.update_all().await;
        }
    }

    async fn attempt(&self, attempt: &Attempt) {
        let settings = self.queue.settings();
        let batch = attempt.events();
        let hook = self.queue.name.as_str();
        let events = batch.len();
        let subject = failure_subject(&settings);
        let result = self.call(&settings, batch).await;
        let outcome = result.as_ref().map_or_else(|failure| failure.outcome, |()| Outcome::Delivered);
        let dropped = self.queue.lock().finish(self.clock.now(), attempt, outcome);
        let Err(Failure { code, reason, .. }) = result else { return self.failures.record_success(&subject) };
        if dropped > 0 {
            tracing::warn!(hook, events = dropped, reason, "hook rejected events; they are dropped");
        } else {
            tracing::info!(hook, events, reason, "hook failed to deliver events; retrying");
        }
        // Nothing would end the failure of a plugin that a reload has replaced meanwhile.
        if self.queue.settings().plugin == settings.plugin {
            self.failures.record_failure(self.clock.date(), &subject, &code, &reason);
        }
    }

    /// Calls the plugin for a batch, and classifies the result.
    async fn call(&self, settings: &HookSettings, events: Arc<[HookEvent]>) -> Result<(), Failure> {
        let fail = |outcome, code: &str, reason| Failure { outcome, code: code.to_owned(), reason };
        let started = Instant::now();
        match self.runner.deliver(settings, events, &self.trials).await {
            Ok(Delivery::Delivered) => Ok(()),
            Ok(Delivery::Rejected { reason }) => Err(fail(Outcome::Rejected, "hook.rejected", reason)),
            Ok(Delivery::Retry { reason, after }) => {
                let delay = after.or((started.elapsed() >= settings.timeout).then_some(Duration::ZERO));
                Err(fail(delay.map_or(Outcome::Failed, Outcome::Unavailable), "hook.failed", reason))
            }
            Err(error) => Err(fail(Outcome::Failed, error.code(), error.to_string())),
        }
    }

    async fn log_drops(&self) -> Infallible {
        let mut logged = 0;
        loop {
            sleep(DROP_LOG_INTERVAL).await;
            let dropped = self.queue.lock().stats().overflowed - logged;
            if dropped > 0 {
                let hook = self.queue.name.as_str();
                tracing::warn!(hook, dropped, "hook queue is full (max-queued); dropped the oldest events");
            }
            logged += dropped;
        }
    }
}
