//! A specific plugin version, callable before it is activated and after it is replaced.

use crate::error::{FaultKind, PluginError};
use crate::input::candidates::SubscriberReads;
use crate::input::requests::{FilterCall, HookCall, LookupCall};
use crate::kinds::event_hook::{self, Delivery};
use crate::kinds::health_check::{HealthCheck, VersionRef};
use crate::kinds::simulated_receiver::{self, SimulatedDelivery, SimulatedReceiver};
use crate::kinds::{config_validator, member_lookup, push_filter};
use crate::policy::manifest::PluginManifest;
use crate::runtime::plugin::LoadedPlugin;
use crate::runtime::registry::{self, HostInner, PluginInfo};
use crate::runtime::validation;
use futures_util::future::BoxFuture;
use muster_core::config::{ValidatorFinding, ValidatorInput};
use muster_core::verdicts::plugin::{
    Descriptor, LookupResponse, PluginKind, Selection, SettingError, Settings,
};
use std::sync::Arc;

type SelectResult = Result<(Selection, SubscriberReads), PluginError>;

/// A compiled, callable plugin version, active or not. Cloning is cheap.
#[derive(Clone)]
pub struct PluginVersion {
    pub(crate) plugin: Arc<LoadedPlugin>,
    pub(crate) host: Arc<HostInner>,
}

impl std::fmt::Debug for PluginVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PluginVersion").field("name", &self.plugin.name).finish_non_exhaustive()
    }
}

impl PluginVersion {
    /// Returns its status and its metrics since it was compiled.
    pub fn info(&self) -> PluginInfo {
        registry::info(&self.plugin)
    }

    /// Returns its manifest, with the requested grants and limits.
    pub fn manifest(&self) -> PluginManifest {
        self.plugin.signed_manifest()
    }

    /// Returns its descriptor.
    pub fn descriptor(&self) -> Arc<Descriptor> {
        Arc::clone(&self.plugin.descriptor)
    }

    /// Compiles this version, unless that has happened already. See [`crate::PluginHost::load_deferred`].
    ///
    /// # Errors
    /// Returns [`PluginError`] if compiling or linking failed.
    pub fn compile(&self) -> BoxFuture<'_, Result<(), PluginError>> {
        Box::pin(self.plugin.compile())
    }

    /// Validates settings against the schema, then with the plugin. Secrets are masked.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the plugin could not be called or failed.
    pub fn validate<'a>(
        &'a self,
        settings: &'a Settings,
    ) -> BoxFuture<'a, Result<Vec<SettingError>, PluginError>> {
        Box::pin(validation::validate(&self.host, Arc::clone(&self.plugin), settings))
    }

    /// Returns a handle pinned to this version, or `None` if it is not a health check.
    pub fn health_check(&self) -> Option<HealthCheck> {
        let plugin = self.of_kind(PluginKind::HealthCheck).ok()?;
        Some(HealthCheck::new(Arc::clone(&self.host), VersionRef::Pinned(plugin)))
    }

    /// Selects the instances that a subscriber receives from this version.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the call failed, or this is not a filter.
    pub fn select(&self, call: FilterCall) -> BoxFuture<'_, SelectResult> {
        Box::pin(async move {
            let plugin = self.of_kind(PluginKind::PushFilter)?;
            self.run(async move { push_filter::select(&plugin, call).await }).await
        })
    }

    /// Looks up the members with this version.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the call failed, or this is not a lookup.
    pub fn find_members(&self, call: LookupCall) -> BoxFuture<'_, Result<LookupResponse, PluginError>> {
        Box::pin(async move {
            let plugin = self.of_kind(PluginKind::MemberLookup)?;
            self.run(async move { member_lookup::find(&plugin, call).await }).await
        })
    }

    /// Passes a batch of events to this version.
    /// An endpoint that misses the deadline gives [`Delivery::Retry`].
    ///
    /// # Errors
    /// Returns [`PluginError`] if the call failed, or this is not a hook. The events may or may not have been
    /// delivered.
    pub fn deliver(&self, call: HookCall) -> BoxFuture<'_, Result<Delivery, PluginError>> {
        Box::pin(async move {
            let plugin = self.of_kind(PluginKind::EventHook)?;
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
            let plugin = self.of_kind(PluginKind::EventHook)?;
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
            let plugin = self.of_kind(PluginKind::ConfigValidator)?;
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

    /// Returns the plugin, or a fault if it is of another kind.
    pub(crate) fn of_kind(&self, kind: PluginKind) -> Result<Arc<LoadedPlugin>, PluginError> {
        if self.plugin.kind() == kind {
            return Ok(Arc::clone(&self.plugin));
        }
        let message = format!("it is {}", self.plugin.kind().with_article());
        Err(PluginError::Fault {
            plugin: self.descriptor().name.clone(),
            kind: FaultKind::Unsupported,
            setting: None,
            message,
        })
    }

    /// Drops its idle instances, because it will not be called for now.
    pub fn retire(&self) {
        drop(self.plugin.retire());
    }

    /// Returns whether an operator has disabled this version.
    pub fn is_disabled(&self) -> bool {
        self.plugin.is_disabled()
    }

    /// Disables or re-enables this version. While it is disabled, every call fails immediately.
    pub fn set_disabled(&self, disabled: bool) {
        self.plugin.set_disabled(disabled);
    }
}
