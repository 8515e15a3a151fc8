//! One trait for all worlds, so that loading, pooling and limits are implemented once.

use crate::bindings::since_v0_1_6::{
    config_validator, event_hook, health_check, health_probe, member_lookup, push_filter, types,
};
use crate::sandbox::guest_state::GuestState;
use muster_core::plugin::PluginKind;
use wasmtime::{Store, component::InstancePre};

/// A plugin kind, as seen by wasmtime.
pub(crate) trait PluginWorld: Sized + Send + Sync + 'static {
    const KIND: PluginKind;
    /// Linked and type-checked, ready to instantiate.
    type Pre: Send + Sync + 'static;
    /// The exports of one instance.
    type Exports: Send + Sync + 'static;

    fn prepare(pre: InstancePre<GuestState>) -> wasmtime::Result<Self::Pre>;

    fn instantiate(
        pre: &Self::Pre,
        store: &mut Store<GuestState>,
    ) -> impl Future<Output = wasmtime::Result<Self::Exports>> + Send;

    fn describe(
        exports: &Self::Exports,
        store: &mut Store<GuestState>,
    ) -> impl Future<Output = wasmtime::Result<types::Descriptor>> + Send;

    fn validate(
        exports: &Self::Exports,
        store: &mut Store<GuestState>,
        settings: &[(&str, &str)],
    ) -> impl Future<Output = wasmtime::Result<Vec<types::Problem>>> + Send;
}

macro_rules! world {
    ($(#[$doc:meta])* $name:ident, $kind:ident, $bindings:ident :: $exports:ident, $pre:ident) => {
        $(#[$doc])*
        pub(crate) enum $name {}

        impl PluginWorld for $name {
            const KIND: PluginKind = PluginKind::$kind;
            type Pre = $bindings::$pre<GuestState>;
            type Exports = $bindings::$exports;

            fn prepare(pre: InstancePre<GuestState>) -> wasmtime::Result<Self::Pre> {
                $bindings::$pre::new(pre)
            }

            async fn instantiate(
                pre: &Self::Pre,
                store: &mut Store<GuestState>,
            ) -> wasmtime::Result<Self::Exports> {
                pre.instantiate_async(store).await
            }

            async fn describe(
                exports: &Self::Exports,
                store: &mut Store<GuestState>,
            ) -> wasmtime::Result<types::Descriptor> {
                exports.muster_plugin_about().call_describe(store).await
            }

            async fn validate(
                exports: &Self::Exports,
                store: &mut Store<GuestState>,
                settings: &[(&str, &str)],
            ) -> wasmtime::Result<Vec<types::Problem>> {
                exports.muster_plugin_about().call_validate(store, settings).await
            }
        }
    };
}

/// Health checks. They have two worlds; in the older one, all input is passed as arguments.
pub(crate) enum CheckWorld {}

pub(crate) enum CheckPre {
    Checker(health_check::HealthCheckPre<GuestState>),
    Prober(health_probe::HealthProbePre<GuestState>),
}

pub(crate) enum CheckExports {
    Checker(health_check::HealthCheck),
    Prober(health_probe::HealthProbe),
}

impl PluginWorld for CheckWorld {
    const KIND: PluginKind = PluginKind::HealthCheck;
    type Pre = CheckPre;
    type Exports = CheckExports;

    fn prepare(pre: InstancePre<GuestState>) -> wasmtime::Result<CheckPre> {
        match health_probe::HealthProbePre::new(pre.clone()) {
            Ok(pre) => Ok(CheckPre::Prober(pre)),
            Err(_) => health_check::HealthCheckPre::new(pre).map(CheckPre::Checker),
        }
    }

    async fn instantiate(pre: &CheckPre, store: &mut Store<GuestState>) -> wasmtime::Result<CheckExports> {
        Ok(match pre {
            CheckPre::Checker(pre) => CheckExports::Checker(pre.instantiate_async(store).await?),
            CheckPre::Prober(pre) => CheckExports::Prober(pre.instantiate_async(store).await?),
        })
    }

    async fn describe(
        exports: &CheckExports,
        store: &mut Store<GuestState>,
    ) -> wasmtime::Result<types::Descriptor> {
        match exports {
            CheckExports::Checker(exports) => exports.muster_plugin_about().call_describe(store).await,
            CheckExports::Prober(exports) => exports.muster_plugin_about().call_describe(store).await,
        }
    }

    async fn validate(
        exports: &CheckExports,
        store: &mut Store<GuestState>,
        settings: &[(&str, &str)],
    ) -> wasmtime::Result<Vec<types::Problem>> {
        match exports {
            CheckExports::Checker(exports) => {
                exports.muster_plugin_about().call_validate(store, settings).await
            }
            CheckExports::Prober(exports) => {
                exports.muster_plugin_about().call_validate(store, settings).await
            }
        }
    }
}

world! {
    /// Member lookups.
    LookupWorld, MemberLookup, member_lookup::MemberLookup, MemberLookupPre
}
world! {
    /// Push filters.
    FilterWorld, PushFilter, push_filter::PushFilter, PushFilterPre
}
world! {
    /// Event hooks.
    HookWorld, EventHook, event_hook::EventHook, EventHookPre
}
world! {
    /// Configuration validators.
    ValidatorWorld, ConfigValidator, config_validator::ConfigValidator, ConfigValidatorPre
}
