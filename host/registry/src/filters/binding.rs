//! Binds a filter plugin and its settings to a scope of services.

use super::error::FilterError;
use super::{Filters, lock};
use crate::secrets::Secrets;
use muster_core::ServiceKey;
use muster_core::health::Scope;
use muster_core::plugin::{PluginKind, Settings};
use muster_settings::{self as settings, FilterPolicy};
use muster_wasm::{OnFault, PluginHost, PushFilter};
use std::sync::Arc;
use std::time::Duration;

pub(super) struct Binding {
    pub(super) plugin: String,
    /// Whether the binding is replicated to all members.
    pub(super) is_agreed: bool,
    pub(super) scope: Scope,
    pub(super) filter: PushFilter,
    pub(super) settings: Arc<Settings>,
    /// The settings as configured, without secrets.
    pub(super) shown: Settings,
    /// The configured policy; `None` defers to the manifest.
    pub(super) on_fault: Option<FilterPolicy>,
    pub(super) timeout: Duration,
}

impl Binding {
    /// Returns whether both bindings behave the same.
    fn is_as(&self, other: &Self) -> bool {
        let of = |one: &Self| (one.policy(), one.timeout, one.is_agreed);
        self.plugin == other.plugin
            && self.scope == other.scope
            && self.shown == other.shown
            && of(self) == of(other)
    }

    /// Describes the scope and source of the binding.
    pub(super) fn describe(&self) -> String {
        let scope = self.scope.describe();
        if self.is_agreed { scope.replacen("settings", "all members", 1) } else { scope }
    }

    pub(super) fn policy(&self) -> FilterPolicy {
        self.on_fault.unwrap_or(match self.filter.on_fault() {
            OnFault::Keep | OnFault::PassAll => FilterPolicy::All,
            OnFault::PassNone => FilterPolicy::None,
        })
    }
}

impl Filters {
    /// Replaces the cluster-wide bindings, which take precedence over local ones. Returns the scopes that
    /// changed.
    pub(super) fn bound(&self, agreed: Vec<Binding>) -> Vec<Scope> {
        let before = self.0.bindings.load_full();
        let known = |new: &Binding| before.iter().find(|old| new.is_as(old)).cloned();
        let agreed = agreed.into_iter().map(|new| known(&new).unwrap_or_else(|| Arc::new(new)));
        let mut bindings: Vec<_> = agreed.chain(self.0.by_file.iter().cloned()).collect();
        bindings.sort_by_key(|binding| std::cmp::Reverse(narrowness(&binding.scope)));
        let missing =
            |one: &&Arc<Binding>, among: &[Arc<Binding>]| !among.iter().any(|other| Arc::ptr_eq(one, other));
        let came = bindings.iter().filter(|one| missing(one, &before));
        let gone = before.iter().filter(|one| missing(one, &bindings));
        let changed: Vec<_> = came.chain(gone).map(|binding| binding.scope.clone()).collect();
        self.0.bindings.store(Arc::new(bindings));
        // The last results in these scopes came from a different filter.
        lock(&self.0.lasts).forget(|service| changed.iter().any(|scope| covers(scope, service)));
        changed
    }

    /// Returns all bindings, most specific first, each with whether it is cluster-wide.
    pub fn in_force(&self) -> Vec<(settings::Filter, bool)> {
        let shown = |binding: &Arc<Binding>| {
            let filter = settings::Filter {
                plugin: binding.plugin.clone(),
                scope: binding.scope.clone(),
                on_fault: Some(binding.policy()),
                timeout: binding.timeout,
                settings: binding.shown.clone(),
            };
            (filter, binding.is_agreed)
        };
        self.0.bindings.load().iter().map(shown).collect()
    }

    /// Returns whether a filter is bound to `service`.
    pub fn narrows(&self, service: &ServiceKey) -> bool {
        self.0.bindings.load().iter().any(|binding| covers(&binding.scope, service))
    }

    pub(super) fn binding(&self, service: &ServiceKey) -> Option<Arc<Binding>> {
        self.0.bindings.load().iter().find(|binding| covers(&binding.scope, service)).cloned()
    }
}

/// Returns the plugin that a configured filter names.
fn loaded(host: &PluginHost, filter: &settings::Filter) -> Result<PushFilter, FilterError> {
    let unknown = || FilterError::Unknown {
        plugin: filter.plugin.clone(),
        known: host.names(PluginKind::PushFilter).join(", "),
    };
    host.push_filter(&filter.plugin).ok_or_else(unknown)
}

/// Has the plugin validate its settings.
pub(super) async fn judge(host: &PluginHost, filter: &settings::Filter) -> Result<(), FilterError> {
    let plugin = filter.plugin.clone();
    match loaded(host, filter)?.validate(&filter.settings).await {
        Ok(problems) if problems.is_empty() => Ok(()),
        Ok(problems) => {
            let problems: Vec<_> = problems.iter().map(ToString::to_string).collect();
            Err(FilterError::Settings { plugin, problems: problems.join("; ") })
        }
        Err(source) => Err(FilterError::Plugin { plugin, source }),
    }
}

pub(super) fn bind(
    host: &PluginHost,
    secrets: &Secrets,
    filter: &settings::Filter,
) -> Result<Binding, FilterError> {
    let (plugin, loaded) = (filter.plugin.clone(), loaded(host, filter)?);
    let descriptor = loaded.descriptor();
    let settings = match secrets.resolve(&descriptor, &filter.settings) {
        Ok(settings) => Arc::new(settings),
        Err(source) => return Err(FilterError::Secret { plugin, source }),
    };
    let mut shown = filter.settings.clone();
    shown.retain(|key, _| descriptor.secrets().all(|secret| secret != key));
    let settings::Filter { scope, on_fault, timeout, .. } = filter.clone();
    Ok(Binding { plugin, is_agreed: false, scope, filter: loaded, settings, shown, on_fault, timeout })
}

pub(crate) fn covers(scope: &Scope, service: &ServiceKey) -> bool {
    let fits = |wanted: &Option<String>, is: &str| wanted.as_deref().is_none_or(|wanted| wanted == is);
    fits(&scope.namespace, service.namespace())
        && fits(&scope.group, service.group())
        && fits(&scope.service, service.name())
}

/// Sort key: service outranks group, which outranks namespace, which outranks the global scope.
fn narrowness(scope: &Scope) -> (bool, bool, bool) {
    (scope.service.is_some(), scope.group.is_some(), scope.namespace.is_some())
}
