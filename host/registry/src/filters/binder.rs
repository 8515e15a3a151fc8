//! Cluster-wide filter bindings, changed by commands at runtime.

use super::binding::{ActiveBinding, bind, validate_settings};
use super::retries::RETRY_POLL_INTERVAL;
use super::{FilterError, LocalFilters, PushFilters, lock};
use crate::naming::NamingHandle;
use muster_base::tasks::TaskResult;
use muster_core::ServiceKey;
use muster_core::rollout::{FilterBinding, MAX_BINDINGS};
use muster_core::verdicts::plugin::PluginKind;
use muster_rollout::RolloutHandle;
use muster_rollout::desired_state::DesiredPlugins;
use muster_rollout::plugins::PluginIdentity;
use muster_settings::plugin_secrets::SecretStore;
use muster_settings::{self as settings, FILTER_TIMEOUT_RANGE, FilterPolicy};
use muster_wasm::PluginHost;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

/// Error returned when a filter cannot be bound.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BindError {
    /// The plugin does not exist or rejects the settings.
    #[error(transparent)]
    Filter(#[from] FilterError),
    /// The policy is misspelled or comes from another release.
    #[error("onFault: must be all, none or last, is {0:?}")]
    Policy(String),
    /// The timeout is out of range.
    #[error("timeout: must be from 1 ms to 5 s")]
    Timeout,
    /// A setting is a secret. API callers must not decide where the node's secrets are sent.
    #[error("settings: {key} is a secret; bind the filter with [[filter]] in the settings of every member")]
    Secret {
        /// The setting.
        key: String,
    },
    /// Another filter is bound to the same scope.
    #[error(
        "{plugin} is already bound to this scope; run `muster plugin unbind {plugin}` with the same \
         scope first"
    )]
    ScopeTaken {
        /// That filter.
        plugin: String,
    },
    /// The plugin has too many bindings.
    #[error("{plugin} is already bound to {MAX_BINDINGS} scopes")]
    TooMany { plugin: String },
}

/// Applies the cluster-wide filter bindings to this node. Cheap to clone.
#[derive(Clone)]
pub struct FilterBinder {
    /// The active filters.
    pub filters: PushFilters,
    /// The plugin host.
    pub plugins: PluginHost,
    /// Secrets that filter settings may reference.
    pub secrets: SecretStore,
    /// The cluster's desired plugin state.
    pub desired: DesiredPlugins,
    /// Knows the filters that are on their way to this node.
    pub rollouts: RolloutHandle,
    /// Used to notify subscribers.
    pub naming: NamingHandle,
    /// Serialises updates, so that the newest rows are applied last.
    pub sync_lock: Arc<Mutex<()>>,
}

impl FilterBinder {
    /// Returns the valid bindings that were made through the API.
    pub fn cluster_filters(&self) -> Vec<muster_settings::FilterSettings> {
        let bindings = self.desired.filter_bindings().into_iter();
        bindings.filter_map(|(plugin, bound)| to_filter_settings(&plugin, bound).ok()).collect()
    }

    /// Applies the current rows and pushes the lists whose filter changed.
    ///
    /// If a plugin is missing or cannot be called, the fault policy of its binding applies.
    pub async fn sync_bindings(&self) {
        let guard = self.sync_lock.lock().await;
        let mut bindings = Vec::new();
        for filter in self.cluster_filters() {
            let binding = bind(&self.plugins, &self.secrets, &filter).unwrap_or_else(|error| {
                tracing::warn!(plugin = filter.plugin, %error, "push filter is unavailable");
                ActiveBinding::unbound(&filter)
            });
            bindings.push(ActiveBinding { is_cluster_wide: true, ..binding });
        }
        let changed = self.filters.set_cluster_bindings(bindings);
        let labels_changed = self.filters.set_cluster_labels(&self.desired.labels());
        drop(guard);
        let filters = self.filters.clone();
        self.naming.step_eventually(move |naming, _| naming.set_filtered_services(filters.scopes())).await;
        if labels_changed || !changed.is_empty() {
            let filters = self.filters.clone();
            self.push(move |service| {
                changed.iter().any(|scope| scope.covers_service(service))
                    || (labels_changed && filters.applies_to(service))
            })
            .await;
        }
    }

    /// Replaces the bindings and labels of this node's settings, and pushes the lists whose filter changed.
    pub async fn replace_local(&self, local: LocalFilters) {
        let guard = self.sync_lock.lock().await;
        self.filters.set_local(local);
        drop(guard);
        self.sync_bindings().await;
    }

    /// Pushes the lists that this plugin filters, because its results may have changed.
    pub async fn push_filtered_lists(&self, (kind, name): &PluginIdentity) {
        if *kind != PluginKind::PushFilter {
            return;
        }
        let filters = self.filters.clone();
        let name = name.clone();
        self.push(move |service| filters.binding(service).is_some_and(|binding| binding.plugin == name))
            .await;
    }

    /// Periodically pushes again the lists that were sent after a failed filter call, or whose filter has a
    /// secret that changed.
    pub async fn retry_failed(self, stop: CancellationToken) -> TaskResult {
        let mut ticks = tokio::time::interval(RETRY_POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = stop.cancelled() => return Ok(()),
            }
            let due = lock(&self.filters.0.retries).advance(RETRY_POLL_INTERVAL);
            let changed = self.filters.refresh_secrets(&self.secrets);
            if !due.is_empty() || !changed.is_empty() {
                self.push(move |service| {
                    due.contains(service) || changed.iter().any(|scope| scope.covers_service(service))
                })
                .await;
            }
        }
    }

    async fn push(&self, predicate: impl Fn(&ServiceKey) -> bool + Send + 'static) {
        self.naming.step_eventually(move |naming, now| naming.repush(now, predicate)).await;
    }

    /// Validates a requested binding against this member's state.
    ///
    /// # Errors
    /// See [`BindError`].
    pub(crate) async fn validate_binding(
        &self,
        plugin: &str,
        bound: &FilterBinding,
    ) -> Result<(), BindError> {
        let requested = to_filter_settings(plugin, bound.clone())?;
        self.rollouts.await_plugin(&self.plugins, PluginKind::PushFilter, plugin).await;
        let descriptor = self.plugins.push_filter(plugin).map(|filter| filter.descriptor());
        let mut secrets = descriptor.iter().flat_map(|descriptor| descriptor.secrets());
        if let Some(key) = secrets.find(|key| bound.settings.contains_key(*key)) {
            return Err(BindError::Secret { key: key.to_owned() });
        }
        validate_settings(&self.plugins, &requested).await?;
        let all = self.desired.filter_bindings();
        let (same_plugin, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|(name, _)| name == plugin);
        if let Some((plugin, _)) = others.into_iter().find(|(_, existing)| existing.scope == bound.scope) {
            return Err(BindError::ScopeTaken { plugin });
        }
        if same_plugin.iter().filter(|(_, existing)| existing.scope != bound.scope).count() >= MAX_BINDINGS {
            return Err(BindError::TooMany { plugin: plugin.to_owned() });
        }
        Ok(())
    }
}

/// Converts a replicated binding to its settings form.
///
/// # Errors
/// [`BindError::Policy`], [`BindError::Timeout`].
fn to_filter_settings(plugin: &str, bound: FilterBinding) -> Result<settings::FilterSettings, BindError> {
    let scope = bound.effective_scope();
    let FilterBinding { settings, on_fault, timeout, .. } = bound;
    let policy = |name: String| FilterPolicy::from_name(&name).ok_or(BindError::Policy(name));
    let timeout = Duration::from_millis(timeout.0);
    if !FILTER_TIMEOUT_RANGE.contains(&timeout) {
        return Err(BindError::Timeout);
    }
    Ok(settings::FilterSettings {
        plugin: plugin.to_owned(),
        scope,
        on_fault: on_fault.map(policy).transpose()?,
        timeout,
        settings,
    })
}
