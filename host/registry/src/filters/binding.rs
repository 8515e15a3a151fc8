//! Binds a filter plugin and its settings to a scope of services.

use super::error::FilterError;
use super::{PushFilters, lock};
use arc_swap::ArcSwap;
use muster_core::ServiceKey;
use muster_core::base::scope::Scope;
use muster_core::verdicts::plugin::{PluginKind, Settings};
use muster_settings::plugin_secrets::SecretStore;
use muster_settings::{self as settings, FilterPolicy};
use muster_wasm::{OnFault, PluginHost, PushFilter};
use std::sync::Arc;
use std::time::Duration;

pub(super) struct ActiveBinding {
    pub(super) plugin: String,
    /// Whether the binding is replicated to all members.
    pub(super) is_cluster_wide: bool,
    pub(super) scope: Scope,
    /// `None` if this node lacks the plugin, which is a fault of every call.
    pub(super) filter: Option<PushFilter>,
    /// The settings as configured, with references to secrets.
    pub(super) configured_settings: Settings,
    /// The settings with the current values of their secrets.
    pub(super) settings: ArcSwap<Settings>,
    /// The settings as configured, without secrets.
    pub(super) redacted_settings: Settings,
    /// The configured policy; `None` defers to the manifest.
    pub(super) on_fault: Option<FilterPolicy>,
    pub(super) timeout: Duration,
}

impl ActiveBinding {
    /// Returns a binding without its plugin.
    pub(super) fn unbound(filter: &settings::FilterSettings) -> Self {
        let settings::FilterSettings { plugin, scope, on_fault, timeout, settings } = filter.clone();
        Self {
            plugin,
            is_cluster_wide: false,
            scope,
            filter: None,
            settings: ArcSwap::from_pointee(settings.clone()),
            redacted_settings: settings.clone(),
            configured_settings: settings,
            on_fault,
            timeout,
        }
    }

    /// Returns whether both bindings behave the same.
    pub(super) fn is_equivalent(&self, other: &Self) -> bool {
        let key = |item: &Self| (item.policy(), item.timeout, item.is_cluster_wide, item.filter.is_some());
        self.plugin == other.plugin
            && self.scope == other.scope
            && self.redacted_settings == other.redacted_settings
            && key(self) == key(other)
    }

    /// Describes the scope and source of the binding.
    pub(super) fn describe(&self) -> String {
        let scope = self.scope.describe();
        if self.is_cluster_wide { scope.replacen("settings", "all members", 1) } else { scope }
    }

    pub(super) fn policy(&self) -> FilterPolicy {
        self.on_fault.unwrap_or(match self.filter.as_ref().map(PushFilter::on_fault) {
            None | Some(OnFault::Keep | OnFault::PassAll) => FilterPolicy::All,
            Some(OnFault::PassNone) => FilterPolicy::None,
        })
    }
}

impl PushFilters {
    /// Replaces the cluster-wide bindings, which take precedence over local ones. Returns the scopes that
    /// changed.
    pub(super) fn set_cluster_bindings(&self, cluster_wide: Vec<ActiveBinding>) -> Vec<Scope> {
        let before = self.0.bindings.load_full();
        let find_existing = |new: &ActiveBinding| before.iter().find(|old| new.is_equivalent(old)).cloned();
        let cluster_wide =
            cluster_wide.into_iter().map(|new| find_existing(&new).unwrap_or_else(|| Arc::new(new)));
        let local = self.0.local.load();
        let mut bindings: Vec<_> = cluster_wide.chain(local.bindings.iter().cloned()).collect();
        bindings.sort_by_key(|binding| std::cmp::Reverse(binding.scope.specificity()));
        let is_missing = |item: &&Arc<ActiveBinding>, list: &[Arc<ActiveBinding>]| {
            !list.iter().any(|other| Arc::ptr_eq(item, other))
        };
        let added = bindings.iter().filter(|item| is_missing(item, &before));
        let removed = before.iter().filter(|item| is_missing(item, &bindings));
        let changed: Vec<_> = added.chain(removed).map(|binding| binding.scope.clone()).collect();
        self.0.bindings.store(Arc::new(bindings));
        // The last results in these scopes came from a different filter.
        lock(&self.0.last_results)
            .remove_services(|service| changed.iter().any(|scope| scope.covers_service(service)));
        changed
    }

    /// Resolves the secrets of all bindings again. Returns the scopes whose settings changed.
    ///
    /// A binding whose secret is no longer defined keeps the previous value.
    pub(super) fn refresh_secrets(&self, secrets: &SecretStore) -> Vec<Scope> {
        // Only bindings from the settings file may have secrets.
        let local = self.0.local.load();
        let changed = local.bindings.iter().filter_map(|binding| {
            let resolved =
                secrets.resolve(&binding.filter.as_ref()?.descriptor(), &binding.configured_settings).ok()?;
            (**binding.settings.load() != resolved).then(|| {
                binding.settings.store(Arc::new(resolved));
                binding.scope.clone()
            })
        });
        let changed: Vec<_> = changed.collect();
        if !changed.is_empty() {
            self.clear_cache();
        }
        changed
    }

    /// Returns all bindings, most specific first, each with whether it is cluster-wide.
    pub fn active_bindings(&self) -> Vec<(settings::FilterSettings, bool)> {
        let to_settings = |binding: &Arc<ActiveBinding>| {
            let filter = settings::FilterSettings {
                plugin: binding.plugin.clone(),
                scope: binding.scope.clone(),
                on_fault: Some(binding.policy()),
                timeout: binding.timeout,
                settings: binding.redacted_settings.clone(),
            };
            (filter, binding.is_cluster_wide)
        };
        self.0.bindings.load().iter().map(to_settings).collect()
    }

    pub(super) fn scopes(&self) -> Vec<Scope> {
        self.0.bindings.load().iter().map(|binding| binding.scope.clone()).collect()
    }

    /// Returns whether a filter is bound to `service`.
    pub fn applies_to(&self, service: &ServiceKey) -> bool {
        self.0.bindings.load().iter().any(|binding| binding.scope.covers_service(service))
    }

    /// Returns the metadata key by which a service's filter selects: the value of its setting `key`.
    pub(crate) fn selection_key(&self, service: &ServiceKey) -> Option<String> {
        let binding = self.binding(service)?;
        let default = || {
            let descriptor = binding.filter.as_ref()?.descriptor();
            descriptor.settings.iter().find(|spec| spec.key == "key")?.default.clone()
        };
        binding.redacted_settings.get("key").cloned().or_else(default)
    }

    pub(super) fn binding(&self, service: &ServiceKey) -> Option<Arc<ActiveBinding>> {
        self.0.bindings.load().iter().find(|binding| binding.scope.covers_service(service)).cloned()
    }
}

/// Returns the plugin that a configured filter names.
fn find_plugin(host: &PluginHost, filter: &settings::FilterSettings) -> Result<PushFilter, FilterError> {
    let unknown = || FilterError::Unknown {
        plugin: filter.plugin.clone(),
        available: host.names(PluginKind::PushFilter).join(", "),
    };
    host.push_filter(&filter.plugin).ok_or_else(unknown)
}

/// Has the plugin validate its settings.
pub(super) async fn validate_settings(
    host: &PluginHost,
    filter: &settings::FilterSettings,
) -> Result<(), FilterError> {
    let plugin = filter.plugin.clone();
    match find_plugin(host, filter)?.validate(&filter.settings).await {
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
    secrets: &SecretStore,
    filter: &settings::FilterSettings,
) -> Result<ActiveBinding, FilterError> {
    let plugin = filter.plugin.clone();
    let push_filter = find_plugin(host, filter)?;
    let descriptor = push_filter.descriptor();
    let settings = match secrets.resolve(&descriptor, &filter.settings) {
        Ok(settings) => ArcSwap::from_pointee(settings),
        Err(source) => return Err(FilterError::Secret { plugin, source }),
    };
    let mut redacted_settings = filter.settings.clone();
    redacted_settings.retain(|key, _| descriptor.secrets().all(|secret| secret != key));
    Ok(ActiveBinding {
        filter: Some(push_filter),
        settings,
        redacted_settings,
        ..ActiveBinding::unbound(filter)
    })
}
