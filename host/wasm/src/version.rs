//! A specific plugin version, callable before it is activated and after it is replaced.

use crate::error::{FaultKind, PluginError};
use crate::input::candidates::SubscriberReads;
use crate::input::requests::{FilterCall, HookCall, LookupCall};
use crate::kinds::event_hook::{self, Delivery};
use crate::kinds::health_check::HealthCheck;
use crate::kinds::simulated_receiver::{self, SimulatedDelivery, SimulatedReceiver};
use crate::kinds::{config_validator, member_lookup, push_filter};
use crate::policy::manifest::PluginManifest;
use crate::runtime::plugin::LoadedPlugin;
use crate::runtime::registry::{self, HostInner, PluginInfo, VersionRef};
use crate::runtime::validation;
use crate::sandbox::world::{CheckWorld, FilterWorld, HookWorld, LookupWorld, ValidatorWorld};
use futures_util::future::BoxFuture;
use muster_core::config::{ValidatorFinding, ValidatorInput};
use muster_core::plugin::{Descriptor, LookupResponse, Selection, SettingError, Settings};
use std::sync::Arc;

type SelectResult = Result<(Selection, SubscriberReads), PluginError>;

/// A compiled, callable plugin version, active or not. Cloning is cheap.
#[derive(Clone)]
pub struct PluginVersion {
    pub(crate) plugin: AnyPlugin,
    pub(crate) host: Arc<HostInner>,
}

#[derive(Clone)]
pub(crate) enum AnyPlugin {
    Check(Arc<LoadedPlugin<CheckWorld>>),
    Lookup(Arc<LoadedPlugin<LookupWorld>>),
    Filter(Arc<LoadedPlugin<FilterWorld>>),
    Hook(Arc<LoadedPlugin<HookWorld>>),
    Validator(Arc<LoadedPlugin<ValidatorWorld>>),
}

/// Evaluates an expression on the loaded plugin, whatever its kind.
macro_rules! each {
    ($of:expr, $plugin:ident => $what:expr) => {
        match $of {
            AnyPlugin::Check($plugin) => $what,
            AnyPlugin::Lookup($plugin) => $what,
            AnyPlugin::Filter($plugin) => $what,
            AnyPlugin::Hook($plugin) => $what,
            AnyPlugin::Validator($plugin) => $what,
        }
    };
}

impl std::fmt::Debug for PluginVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = each!(&self.plugin, plugin => &plugin.name);
        f.debug_struct("PluginVersion").field("name", name).finish_non_exhaustive()
    }
}

impl PluginVersion {
    pub(crate) fn check(plugin: Arc<LoadedPlugin<CheckWorld>>, host: Arc<HostInner>) -> Self {
        Self { plugin: AnyPlugin::Check(plugin), host }
    }

    pub(crate) fn lookup(plugin: Arc<LoadedPlugin<LookupWorld>>, host: Arc<HostInner>) -> Self {
        Self { plugin: AnyPlugin::Lookup(plugin), host }
    }

    pub(crate) fn filter(plugin: Arc<LoadedPlugin<FilterWorld>>, host: Arc<HostInner>) -> Self {
        Self { plugin: AnyPlugin::Filter(plugin), host }
    }

    pub(crate) fn hook(plugin: Arc<LoadedPlugin<HookWorld>>, host: Arc<HostInner>) -> Self {
        Self { plugin: AnyPlugin::Hook(plugin), host }
    }

    pub(crate) fn validator(plugin: Arc<LoadedPlugin<ValidatorWorld>>, host: Arc<HostInner>) -> Self {
        Self { plugin: AnyPlugin::Validator(plugin), host }
    }

    pub(crate) fn register(&self, host: &Arc<HostInner>) -> Option<Self> {
        let plugin = match &self.plugin {
            AnyPlugin::Check(plugin) => {
                AnyPlugin::Check(registry::register(&host.checks, Arc::clone(plugin))?)
            }
            AnyPlugin::Lookup(plugin) => {
                AnyPlugin::Lookup(registry::register(&host.lookups, Arc::clone(plugin))?)
            }
            AnyPlugin::Filter(plugin) => {
                AnyPlugin::Filter(registry::register(&host.filters, Arc::clone(plugin))?)
            }
            AnyPlugin::Hook(plugin) => AnyPlugin::Hook(registry::register(&host.hooks, Arc::clone(plugin))?),
            AnyPlugin::Validator(plugin) => {
                AnyPlugin::Validator(registry::register(&host.validators, Arc::clone(plugin))?)
            }
        };
        Some(Self { plugin, host: Arc::clone(host) })
    }

    /// Returns its status and its metrics since it was compiled.
    pub fn info(&self) -> PluginInfo {
        each!(&self.plugin, plugin => registry::info(plugin))
    }

    /// Returns its manifest, with the requested grants and limits.
    pub fn manifest(&self) -> PluginManifest {
        each!(&self.plugin, plugin => plugin.signed_manifest())
    }

    /// Returns its descriptor.
    pub fn descriptor(&self) -> Arc<Descriptor> {
        each!(&self.plugin, plugin => Arc::clone(&plugin.descriptor))
    }

    /// Compiles this version, unless that has happened already. See [`crate::PluginHost::load_deferred`].
    ///
    /// # Errors
    /// Returns [`PluginError`] if compiling or linking failed.
    pub fn compile(&self) -> BoxFuture<'_, Result<(), PluginError>> {
        Box::pin(async move { each!(&self.plugin, plugin => plugin.compile().await) })
    }

    /// Validates settings against the schema, then with the plugin. Secrets are masked.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the plugin could not be called or failed.
    pub fn validate<'a>(
        &'a self,
        settings: &'a Settings,
    ) -> BoxFuture<'a, Result<Vec<SettingError>, PluginError>> {
        Box::pin(async move {
            each!(&self.plugin, plugin => validation::validate(&self.host, Arc::clone(plugin), settings).await)
        })
    }

    /// Returns a handle pinned to this version, or `None` if it is not a health check.
    pub fn health_check(&self) -> Option<HealthCheck> {
        match &self.plugin {
            AnyPlugin::Check(plugin) => {
                Some(HealthCheck::new(Arc::clone(&self.host), VersionRef::Pinned(Arc::clone(plugin))))
            }
            AnyPlugin::Lookup(_) | AnyPlugin::Filter(_) | AnyPlugin::Hook(_) | AnyPlugin::Validator(_) => {
                None
            }
        }
    }

    /// Selects the instances that a subscriber receives from this version.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the call failed, or this is not a filter.
    pub fn select(&self, call: FilterCall) -> BoxFuture<'_, SelectResult> {
        Box::pin(async move {
            let AnyPlugin::Filter(plugin) = self.plugin.clone() else { return Err(self.wrong_kind()) };
            self.run(async move { push_filter::select(&plugin, call).await }).await
        })
    }

    /// Looks up the members with this version.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the call failed, or this is not a lookup.
    pub fn find_members(&self, call: LookupCall) -> BoxFuture<'_, Result<LookupResponse, PluginError>> {
        Box::pin(async move {
            let AnyPlugin::Lookup(plugin) = self.plugin.clone() else { return Err(self.wrong_kind()) };
            self.run(async move { member_lookup::find(&plugin, call).await }).await
        })
    }

    /// Like [`EventHook::deliver`](crate::EventHook::deliver), with this version.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the call failed, or this is not a hook.
    pub fn deliver(&self, call: HookCall) -> BoxFuture<'_, Result<Delivery, PluginError>> {
        Box::pin(async move {
            let AnyPlugin::Hook(plugin) = self.plugin.clone() else { return Err(self.wrong_kind()) };
            self.run(async move { event_hook::deliver(&plugin, &call).await }).await
        })
    }

    /// Passes a batch of events to this version, but sends nothing. The call is not counted. With `reuse`, it
    /// shares an instance with other such calls.
    ///
    /// # Errors
    /// See [`Self::deliver`].
    pub fn simulate_delivery(
        &self,
        call: HookCall,
        receiver: SimulatedReceiver,
        reuse: bool,
    ) -> BoxFuture<'_, Result<SimulatedDelivery, PluginError>> {
        Box::pin(async move {
            let AnyPlugin::Hook(plugin) = self.plugin.clone() else { return Err(self.wrong_kind()) };
            self.run(async move { simulated_receiver::deliver(&plugin, &call, receiver, reuse).await }).await
        })
    }

    /// Checks a configuration with this version.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the call failed, or this is not a validator.
    pub fn inspect(
        &self,
        input: ValidatorInput,
    ) -> BoxFuture<'_, Result<Vec<ValidatorFinding>, PluginError>> {
        Box::pin(async move {
            let AnyPlugin::Validator(plugin) = self.plugin.clone() else { return Err(self.wrong_kind()) };
            config_validator::inspect(Arc::clone(&self.host), plugin, input).await
        })
    }

    /// Runs a call on the guest threads.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        call: impl Future<Output = Result<T, PluginError>> + Send + 'static,
    ) -> Result<T, PluginError> {
        self.host.run(&self.descriptor().name, call).await?
    }

    pub(crate) fn wrong_kind(&self) -> PluginError {
        let message = format!("it is {}", self.manifest().plugin.kind.with_article());
        PluginError::Fault { plugin: self.descriptor().name.clone(), kind: FaultKind::Unsupported, message }
    }

    /// Drops its idle instances, because it will not be called for now.
    pub fn retire(&self) {
        each!(&self.plugin, plugin => drop(plugin.retire()));
    }

    /// Returns whether an operator has disabled this version.
    pub fn is_disabled(&self) -> bool {
        each!(&self.plugin, plugin => plugin.is_disabled())
    }

    /// Disables or re-enables this version. While it is disabled, every call fails immediately.
    pub fn set_disabled(&self, disabled: bool) {
        each!(&self.plugin, plugin => plugin.set_disabled(disabled));
    }
}
