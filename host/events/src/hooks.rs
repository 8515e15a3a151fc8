//! Delivers the queued events of each hook to its plugin.

use crate::bus::Events;
use crate::queue::{HookQueue, Numbered};
use muster_base::plugin_failures::{FailureKind, FailureSubject, PluginFailures};
use muster_base::tasks::Tasks;
use muster_core::plugin::{PluginKind, Settings};
use muster_registry::secrets::{SecretError, SecretStore};
use muster_settings::{HookSettings, MAX_HOOK_RETRY_DELAY};
use muster_wasm::{Delivery, EventHook, HookCall, HookEvent, PluginError, PluginHost};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// Time that a stopping node spends on its remaining events.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest delay that a receiver can ask for.
const MAX_REQUESTED_DELAY: Duration = Duration::from_secs(600);
/// Minimum time between two log lines about dropped events.
const DROP_LOG_INTERVAL: Duration = Duration::from_secs(5);

/// A hook that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("hook {name:?}: {source}")]
pub struct InvalidHook {
    name: String,
    source: HookError,
}

#[derive(Debug, thiserror::Error)]
enum HookError {
    #[error("there is no event hook plugin called {plugin:?}; the loaded ones are: {known}")]
    Missing { plugin: String, known: String },
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Plugin(#[from] PluginError),
    #[error("{0}")]
    Settings(String),
}

impl HookError {
    fn code(&self) -> &str {
        match self {
            Self::Missing { .. } => "plugin.missing",
            Self::Secret(_) => "settings.secret",
            Self::Plugin(error) => error.code(),
            Self::Settings(_) => "settings.invalid",
        }
    }
}

/// Calls the plugins of hooks.
#[derive(Clone)]
pub struct HookRunner {
    /// The loaded plugins.
    pub plugins: PluginHost,
    /// The secrets that settings refer to.
    pub secrets: SecretStore,
}

impl std::fmt::Debug for HookRunner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HookRunner").finish_non_exhaustive()
    }
}

impl HookRunner {
    /// Checks that the plugin of each hook exists and accepts its settings.
    ///
    /// # Errors
    /// Returns the first hook for which that is not so.
    pub async fn validate(&self, hooks: &[HookSettings]) -> Result<(), InvalidHook> {
        for hook in hooks {
            self.validate_one(hook)
                .await
                .map_err(|source| InvalidHook { name: hook.name.clone(), source })?;
        }
        Ok(())
    }

    /// Starts a task for each hook of `events`.
    pub fn start(&self, tasks: &Tasks, events: &Events, failures: &PluginFailures) {
        for queue in events.hooks() {
            let (runner, events, failures) = (self.clone(), events.clone(), failures.clone());
            let worker = Worker { runner, events, queue: queue.clone(), failures };
            tasks.spawn("hook", |stop| async move {
                worker.run(&stop).await;
                Ok(())
            });
        }
    }

    async fn validate_one(&self, hook: &HookSettings) -> Result<(), HookError> {
        let (plugin, settings) = self.resolve(hook)?;
        let problems: Vec<_> = plugin.validate(&settings).await?.iter().map(ToString::to_string).collect();
        if problems.is_empty() { Ok(()) } else { Err(HookError::Settings(problems.join("; "))) }
    }

    /// Looks up the plugin and its secrets, both of which can change at any time.
    fn resolve(&self, hook: &HookSettings) -> Result<(EventHook, Settings), HookError> {
        let plugin = self.plugins.event_hook(&hook.plugin).ok_or_else(|| {
            let known = self.plugins.list().into_iter().filter(|info| info.kind == PluginKind::EventHook);
            let known = known.map(|info| info.name).collect::<Vec<_>>().join(", ");
            HookError::Missing { plugin: hook.plugin.clone(), known }
        })?;
        let settings = self.secrets.resolve(&plugin.descriptor(), &hook.settings)?;
        Ok((plugin, settings))
    }

    async fn call(&self, hook: &HookSettings, events: Arc<[HookEvent]>) -> Result<Delivery, HookError> {
        let (plugin, settings) = self.resolve(hook)?;
        Ok(plugin.deliver(HookCall { events, settings: Arc::new(settings), deadline: hook.timeout }).await?)
    }
}

/// Delivers the batches of one hook, one at a time and in order.
struct Worker {
    runner: HookRunner,
    events: Events,
    queue: Arc<HookQueue>,
    failures: PluginFailures,
}

impl Worker {
    async fn run(&self, stop: &CancellationToken) {
        let flush_deadline = async {
            stop.cancelled().await;
            sleep(FLUSH_TIMEOUT).await;
        };
        tokio::select! {
            () = self.deliver_all(stop) => {}
            () = flush_deadline => {}
            () = self.log_drops() => {}
        }
        let events = self.queue.stats().queued;
        if events > 0 {
            tracing::warn!(hook = self.queue.settings.name, events, "stopping with undelivered events");
        }
    }

    /// Returns once the node is stopping and the queue is empty, or the receiver fails.
    async fn deliver_all(&self, stop: &CancellationToken) {
        let settings = &self.queue.settings;
        loop {
            let collect = async {
                self.queue.wait_for(1).await;
                let full = settings.max_batch.min(settings.max_queued);
                // The batch is due when it is full or when the delay has passed.
                let _ = timeout(settings.batch_delay, self.queue.wait_for(full)).await;
            };
            stop.run_until_cancelled(collect).await;
            let batch: Arc<[_]> =
                self.queue.take().iter().map(|numbered| self.hook_event(numbered)).collect();
            if batch.is_empty() {
                return;
            }
            let mut backoff = settings.retry_delay;
            while let Some(requested) = self.attempt(batch.clone()).await {
                if stop.is_cancelled() {
                    return;
                }
                stop.run_until_cancelled(sleep(backoff.max(requested.min(MAX_REQUESTED_DELAY)))).await;
                backoff = (backoff * 2).min(MAX_HOOK_RETRY_DELAY);
            }
        }
    }

    /// Calls the plugin once. Returns the minimum delay before a retry, or `None` if the batch is finished.
    async fn attempt(&self, batch: Arc<[HookEvent]>) -> Option<Duration> {
        let (settings, events) = (&self.queue.settings, batch.len());
        let hook = settings.name.as_str();
        let subject = FailureSubject::new(FailureKind::Hook, &settings.plugin).with_target(hook);
        let fail = |code: &str, reason: &dyn std::fmt::Display| {
            self.queue.count_failure();
            self.failures.record_failure(self.events.date().unwrap_or_default(), &subject, code, reason);
        };
        let (code, reason, delay) = match self.runner.call(settings, batch).await {
            Ok(Delivery::Delivered) => {
                self.failures.record_success(&subject);
                self.queue.finish(true);
                return None;
            }
            Ok(Delivery::Rejected { reason }) => {
                tracing::warn!(hook, events, reason, "hook rejected events; they are dropped");
                fail("hook.rejected", &reason);
                self.queue.finish(false);
                return None;
            }
            Ok(Delivery::Retry { reason, after }) => ("hook.failed".to_owned(), reason, after),
            Err(error) => (error.code().to_owned(), error.to_string(), None),
        };
        tracing::info!(hook, events, reason, "hook failed to deliver events; retrying");
        fail(&code, &reason);
        Some(delay.unwrap_or_default())
    }

    async fn log_drops(&self) {
        let mut logged = 0;
        loop {
            sleep(DROP_LOG_INTERVAL).await;
            let dropped = self.queue.stats().overflowed - logged;
            if dropped > 0 {
                let hook = self.queue.settings.name.as_str();
                tracing::warn!(hook, dropped, "hook queue is full (max-queued); dropped the oldest events");
            }
            logged += dropped;
        }
    }

    fn hook_event(&self, (number, event): &Numbered) -> HookEvent {
        let text = |value| match value {
            Value::String(text) => text,
            other => other.to_string(),
        };
        let mut fields: Vec<_> = event.fields().into_iter().map(|(key, value)| (key, text(value))).collect();
        for change in event.changes() {
            fields.extend(change.before.map(|value| (format!("before.{}", change.key), value)));
            fields.extend(change.after.map(|value| (format!("after.{}", change.key), value)));
        }
        let (id, kind) = (self.events.id(*number), event.kind.as_str().to_owned());
        HookEvent { id, kind, time_ms: event.at.0, summary: event.summary(), fields }
    }
}
