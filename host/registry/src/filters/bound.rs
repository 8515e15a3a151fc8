//! Cluster-wide filter bindings, changed by commands at runtime.

use super::binding::{Binding, bind, judge};
use super::unanswered::LOOK;
use super::{FilterError, Filters, covers, lock};
use crate::agreed::Agreed;
use crate::naming::NamingHandle;
use crate::plugins::Identity;
use crate::secrets::Secrets;
use muster_base::tasks::TaskResult;
use muster_core::ServiceKey;
use muster_core::health::Scope;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{Bound, MAX_BOUND};
use muster_settings::{self as settings, FILTER_TIMEOUTS, FilterPolicy};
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
        "{plugin} is already bound to this scope; run `muster plugin unbind {plugin}` with the same scope first"
    )]
    Taken {
        /// That filter.
        plugin: String,
    },
    /// The plugin has too many bindings.
    #[error("{plugin} is already bound to {MAX_BOUND} scopes")]
    TooMany {
        plugin: String,
    },
}

/// Applies the cluster-wide filter bindings to this node. Cheap to clone.
#[derive(Clone)]
pub struct Binder {
    /// The active filters.
    pub filters: Filters,
    /// The plugin host.
    pub plugins: PluginHost,
    /// Secrets that filter settings may reference.
    pub secrets: Secrets,
    /// The cluster's desired plugin state.
    pub agreed: Agreed,
    /// Used to notify subscribers.
    pub naming: NamingHandle,
    /// Serialises updates, so that the newest rows are applied last.
    pub turn: Arc<Mutex<()>>,
}

impl std::fmt::Debug for Binder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Binder").finish_non_exhaustive()
    }
}

impl Binder {
    /// Applies the current rows and pushes the lists whose filter changed.
    ///
    /// A binding whose plugin is not loaded yet is skipped with a warning. If a plugin cannot be called, its
    /// fault policy applies.
    pub async fn follow(&self) {
        let turn = self.turn.lock().await;
        let mut bindings = Vec::new();
        for (plugin, bound) in self.agreed.bound() {
            let bound =
                filter(&plugin, bound).and_then(|filter| Ok(bind(&self.plugins, &self.secrets, &filter)?));
            match bound {
                Ok(binding) => bindings.push(Binding { is_agreed: true, ..binding }),
                Err(error) => {
                    tracing::warn!(plugin, %error, "failed to apply cluster-wide filter binding on this node");
                }
            }
        }
        let changed = self.filters.bound(bindings);
        let has_labels_anew = self.filters.labelled(&self.agreed.labels());
        drop(turn);
        if has_labels_anew || !changed.is_empty() {
            let filters = self.filters.clone();
            self.push(move |service| {
                changed.iter().any(|scope| covers(scope, service))
                    || (has_labels_anew && filters.narrows(service))
            })
            .await;
        }
    }

    /// Pushes the lists that this plugin filters, because its results may have changed.
    pub(crate) async fn push_again(&self, (kind, name): &Identity) {
        if *kind != PluginKind::PushFilter {
            return;
        }
        let (filters, name) = (self.filters.clone(), name.clone());
        self.push(move |service| filters.binding(service).is_some_and(|binding| binding.plugin == name))
            .await;
    }

    /// Periodically pushes again the lists that were sent after a failed filter call.
    pub async fn catch_up(self, stop: CancellationToken) -> TaskResult {
        let mut looks = tokio::time::interval(LOOK);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = looks.tick() => {}
                () = stop.cancelled() => return Ok(()),
            }
            let due = lock(&self.filters.0.unanswered).pass(LOOK);
            if !due.is_empty() {
                self.push(move |service| due.contains(service)).await;
            }
        }
    }

    async fn push(&self, is_one: impl Fn(&ServiceKey) -> bool + Send + 'static) {
        // Fails only during shutdown.
        let _ = self.naming.step(move |naming, now| naming.push_again(now, is_one)).await;
    }

    /// Validates a requested binding against this member's state.
    ///
    /// # Errors
    /// See [`BindError`].
    pub(crate) async fn admit(&self, plugin: &str, bound: &Bound) -> Result<(), BindError> {
        let wanted = filter(plugin, bound.clone())?;
        let descriptor = self.plugins.push_filter(plugin).map(|filter| filter.descriptor());
        let mut secrets = descriptor.iter().flat_map(|descriptor| descriptor.secrets());
        if let Some(key) = secrets.find(|key| bound.settings.contains_key(*key)) {
            return Err(BindError::Secret { key: key.to_owned() });
        }
        judge(&self.plugins, &wanted).await?;
        let all = self.agreed.bound();
        let (own, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|(name, _)| name == plugin);
        if let Some((plugin, _)) = others.into_iter().find(|(_, known)| known.scope == bound.scope) {
            return Err(BindError::Taken { plugin });
        }
        if own.iter().filter(|(_, known)| known.scope != bound.scope).count() >= MAX_BOUND {
            return Err(BindError::TooMany { plugin: plugin.to_owned() });
        }
        Ok(())
    }
}

/// Converts a replicated binding to its settings form.
///
/// # Errors
/// [`BindError::Policy`], [`BindError::Timeout`].
pub(crate) fn filter(plugin: &str, bound: Bound) -> Result<settings::Filter, BindError> {
    let Bound { scope, settings, on_fault, timeout } = bound;
    let policy = |word: String| FilterPolicy::of_word(&word).ok_or(BindError::Policy(word));
    let timeout = Duration::from_millis(timeout.0);
    if !FILTER_TIMEOUTS.contains(&timeout) {
        return Err(BindError::Timeout);
    }
    let scope = Scope { cluster: None, ..scope };
    Ok(settings::Filter {
        plugin: plugin.to_owned(),
        scope,
        on_fault: on_fault.map(policy).transpose()?,
        timeout,
        settings,
    })
}
