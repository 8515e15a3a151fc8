//! Filters that all members have agreed on: bound and freed by commands while the nodes run.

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

/// Why a filter is not bound.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BindError {
    /// The plugin is not there, or does not take it.
    #[error(transparent)]
    Filter(#[from] FilterError),
    /// A word of another release, or a mistake.
    #[error("onFault: must be all, none or last, is {0:?}")]
    Policy(String),
    /// A list would have to wait for too long.
    #[error("timeout: must be from 1 ms to 5 s")]
    Timeout,
    /// Whoever reaches the API is not to choose where a secret of the node goes.
    #[error("settings: {key} is a secret: bind the filter by [[filter]] in the settings of every member")]
    Secret {
        /// the setting
        key: String,
    },
    /// One filter narrows a list, and no other.
    #[error(
        "{plugin} narrows exactly these lists already: `muster plugin unbind {plugin}` with the same scope frees them"
    )]
    Taken {
        /// the filter that does
        plugin: String,
    },
    /// It is bound to so many already.
    #[error("{plugin} is bound to {MAX_BOUND} scopes already")]
    TooMany {
        /// the plugin
        plugin: String,
    },
}

/// Follows what the members have agreed on about filters. Cheap to clone.
#[derive(Clone)]
pub struct Binder {
    /// the filters in force
    pub filters: Filters,
    /// the plugins that filter
    pub plugins: PluginHost,
    /// what their settings may name
    pub secrets: Secrets,
    /// what the members have agreed on
    pub agreed: Agreed,
    /// whose subscribers are told
    pub naming: NamingHandle,
    /// one at a time, so that the newest rows are taken last
    pub turn: Arc<Mutex<()>>,
}

impl std::fmt::Debug for Binder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Binder").finish_non_exhaustive()
    }
}

impl Binder {
    /// Takes over the rows as they are now. Subscribers whose lists another filter narrows now are sent them. A plugin that is
    /// not here yet narrows nothing, with a word in the log; one that cannot be called leaves what its policy says.
    pub async fn follow(&self) {
        let turn = self.turn.lock().await;
        let mut bindings = Vec::new();
        for (plugin, bound) in self.agreed.bound() {
            let bound =
                filter(&plugin, bound).and_then(|filter| Ok(bind(&self.plugins, &self.secrets, &filter)?));
            match bound {
                Ok(binding) => bindings.push(Binding { is_agreed: true, ..binding }),
                Err(error) => {
                    tracing::warn!(plugin, %error, "a filter that all members want narrows no list here");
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

    /// Subscribers are sent the lists that this plugin narrows: bound as before, it may answer otherwise now.
    pub(crate) async fn push_again(&self, (kind, name): &Identity) {
        if *kind != PluginKind::PushFilter {
            return;
        }
        let (filters, name) = (self.filters.clone(), name.clone());
        self.push(move |service| filters.binding(service).is_some_and(|binding| binding.plugin == name))
            .await;
    }

    /// Subscribers that were sent lists without the answer of their filter are sent them again when it may have one.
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
        // while the node stops it does not matter
        let _ = self.naming.step(move |naming, now| naming.push_again(now, is_one)).await;
    }

    /// What an operator wants bound, as far as this member can tell.
    ///
    /// # Errors
    /// [`BindError`].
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

/// The same as the settings have it.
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
