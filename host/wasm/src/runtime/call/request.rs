//! The parameters of a call: the export to invoke, what it may access, and its limits.

use crate::bindings::since_v0_1_8::types;
use crate::input::requests::CheckInput;
use crate::input::sealed_secrets::CallSecrets;
use crate::net::handover::Handover;
use crate::policy::call_scope::CallScope;
use crate::runtime::caller::PluginCaller;
use crate::runtime::plugin::LoadedPlugin;
use crate::sandbox::connection_pool::PooledConnection;
use crate::sandbox::guest_state::{CallState, GuestState};
use crate::sandbox::probe_replay::ProbeReplay;
use crate::sandbox::world::Exports;
use crate::trace::TraceTape;
use muster_core::verdicts::plugin::Settings;
use std::sync::Arc;
use std::time::Duration;
use wasmtime::Store;

/// The outer error is a trap; the inner one comes from a guest that returned.
pub(crate) type GuestResult<T> = wasmtime::Result<Result<T, GuestError>>;

/// An exported function with its arguments.
pub(crate) trait GuestExport: Sync {
    type Output: Send;
    fn call(
        &self,
        plugin: &LoadedPlugin,
        store: &mut Store<GuestState>,
        exports: &Exports,
    ) -> impl Future<Output = GuestResult<Self::Output>> + Send;

    /// Returns the cached output of an earlier call that saw the same response, and pools the connection if
    /// that call did.
    fn cached_output(&self, _call: &mut CallState) -> Option<Self::Output> {
        None
    }
}

/// Error of a guest that returned without a usable result.
pub(crate) enum GuestError {
    /// The guest reported a fault.
    Fault(types::Fault),
    /// The output exceeds a limit.
    TooLarge(String),
    /// The output is invalid.
    Invalid(String),
}

impl From<types::Fault> for GuestError {
    fn from(fault: types::Fault) -> Self {
        Self::Fault(fault)
    }
}

/// Access scope and limits of a call.
#[derive(Default)]
pub(crate) struct CallRequest {
    pub(crate) tenant: Option<Box<str>>,
    /// The caller to which faults are attributed.
    pub(crate) caller: PluginCaller,
    pub(crate) scope: CallScope,
    pub(crate) deadline: Duration,
    /// Overrides the manifest's CPU limit.
    pub(crate) cpu: Option<Duration>,
    /// Settings including secrets, for TLS. `None` if the call has no network access.
    pub(crate) settings: Option<Arc<Settings>>,
    /// Secrets hidden from the guest, for its HTTP headers.
    pub(crate) secrets: Option<Box<CallSecrets>>,
    pub(crate) trace: bool,
    /// Set if the call is recorded or replayed. Such a call gets its own instance, is not counted and
    /// bypasses quarantine.
    pub(crate) tape: Option<TraceTape>,
    /// With a tape: whether the instance may be reused for other such calls.
    pub(crate) reuse: bool,
    /// State of the probe replay cache for this call.
    pub(crate) replay: ProbeReplay,
    /// Connection pooled by an earlier call.
    pub(crate) pooled: Option<PooledConnection>,
    /// Set if the call may give up its instance while it connects, or has done so.
    pub(crate) handover: Option<Box<Handover>>,
    /// Input of a health check.
    pub(crate) check_input: Option<CheckInput>,
}

impl CallRequest {
    /// Creates a request with only a scope and a deadline: no settings, secrets, trace or pooled connection.
    pub(crate) fn new(scope: CallScope, deadline: Duration) -> Self {
        Self { scope, deadline, ..Self::default() }
    }

    /// Creates a request for `describe` and `validate`: no external access, and more time than a probe gets
    /// because the first call of an interpreted guest starts its interpreter.
    pub(crate) fn for_metadata() -> Self {
        Self {
            cpu: Some(Duration::from_millis(500)),
            ..Self::new(CallScope::Nothing, Duration::from_secs(2))
        }
    }
}

/// `about.describe`
pub(crate) struct DescribeCall;

impl GuestExport for DescribeCall {
    type Output = types::Descriptor;
    async fn call(
        &self,
        _: &LoadedPlugin,
        store: &mut Store<GuestState>,
        exports: &Exports,
    ) -> GuestResult<Self::Output> {
        Ok(Ok(exports.describe(store).await?))
    }
}

/// `about.validate`
pub(crate) struct ValidateCall<'a>(pub(crate) Vec<(&'a str, &'a str)>);

impl GuestExport for ValidateCall<'_> {
    type Output = Vec<types::Problem>;
    async fn call(
        &self,
        _: &LoadedPlugin,
        store: &mut Store<GuestState>,
        exports: &Exports,
    ) -> GuestResult<Self::Output> {
        Ok(Ok(exports.validate(store, &self.0).await?))
    }
}
