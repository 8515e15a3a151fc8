//! The worlds that a plugin can implement, so that loading, pooling and limits are implemented once.

use crate::bindings::since_v0_1_8::{
    config_validator, event_hook, health_check, health_probe, member_lookup, push_filter, types,
};
use crate::sandbox::guest_state::GuestState;
use muster_core::verdicts::plugin::PluginKind;
use wasmtime::{Store, component::InstancePre};

/// A component that is linked and type-checked, ready to instantiate.
pub(crate) enum LinkedWorld {
    /// The older world of health checks, in which all input is passed as arguments.
    Checker(health_check::HealthCheckPre<GuestState>),
    Prober(health_probe::HealthProbePre<GuestState>),
    Lookup(member_lookup::MemberLookupPre<GuestState>),
    Filter(push_filter::PushFilterPre<GuestState>),
    Hook(event_hook::EventHookPre<GuestState>),
    Validator(config_validator::ConfigValidatorPre<GuestState>),
}

/// The exports of one instance.
pub(crate) enum Exports {
    Checker(health_check::HealthCheck),
    Prober(health_probe::HealthProbe),
    Lookup(member_lookup::MemberLookup),
    Filter(push_filter::PushFilter),
    Hook(event_hook::EventHook),
    Validator(config_validator::ConfigValidator),
}

/// A function of one world was called on an instance of another. Callers check the kind first.
#[derive(Debug, thiserror::Error)]
#[error("the plugin is of another kind")]
pub(crate) struct WrongWorld;

impl LinkedWorld {
    pub(crate) fn new(kind: PluginKind, pre: InstancePre<GuestState>) -> wasmtime::Result<Self> {
        match kind {
            PluginKind::HealthCheck => health_probe::HealthProbePre::new(pre.clone())
                .map(Self::Prober)
                .or_else(|_| health_check::HealthCheckPre::new(pre).map(Self::Checker)),
            PluginKind::MemberLookup => member_lookup::MemberLookupPre::new(pre).map(Self::Lookup),
            PluginKind::PushFilter => push_filter::PushFilterPre::new(pre).map(Self::Filter),
            PluginKind::EventHook => event_hook::EventHookPre::new(pre).map(Self::Hook),
            PluginKind::ConfigValidator => {
                config_validator::ConfigValidatorPre::new(pre).map(Self::Validator)
            }
        }
    }

    pub(crate) async fn instantiate(&self, store: &mut Store<GuestState>) -> wasmtime::Result<Exports> {
        match self {
            Self::Checker(pre) => pre.instantiate_async(store).await.map(Exports::Checker),
            Self::Prober(pre) => pre.instantiate_async(store).await.map(Exports::Prober),
            Self::Lookup(pre) => pre.instantiate_async(store).await.map(Exports::Lookup),
            Self::Filter(pre) => pre.instantiate_async(store).await.map(Exports::Filter),
            Self::Hook(pre) => pre.instantiate_async(store).await.map(Exports::Hook),
            Self::Validator(pre) => pre.instantiate_async(store).await.map(Exports::Validator),
        }
    }
}

impl Exports {
    pub(crate) async fn describe(
        &self,
        store: &mut Store<GuestState>,
    ) -> wasmtime::Result<types::Descriptor> {
        match self {
            Self::Checker(world) => world.muster_plugin_about().call_describe(store).await,
            Self::Prober(world) => world.muster_plugin_about().call_describe(store).await,
            Self::Lookup(world) => world.muster_plugin_about().call_describe(store).await,
            Self::Filter(world) => world.muster_plugin_about().call_describe(store).await,
            Self::Hook(world) => world.muster_plugin_about().call_describe(store).await,
            Self::Validator(world) => world.muster_plugin_about().call_describe(store).await,
        }
    }

    pub(crate) async fn validate(
        &self,
        store: &mut Store<GuestState>,
        settings: &[(&str, &str)],
    ) -> wasmtime::Result<Vec<types::Problem>> {
        match self {
            Self::Checker(world) => world.muster_plugin_about().call_validate(store, settings).await,
            Self::Prober(world) => world.muster_plugin_about().call_validate(store, settings).await,
            Self::Lookup(world) => world.muster_plugin_about().call_validate(store, settings).await,
            Self::Filter(world) => world.muster_plugin_about().call_validate(store, settings).await,
            Self::Hook(world) => world.muster_plugin_about().call_validate(store, settings).await,
            Self::Validator(world) => world.muster_plugin_about().call_validate(store, settings).await,
        }
    }
}
