//! The parameters of a call: the export to invoke, what it may access, and its limits.

use crate::bindings::since_v0_1_4::types;
use crate::input::requests::Question;
use crate::input::sealed_secrets::Unsealed;
use crate::policy::call_scope::Reach;
use crate::runtime::circuit_breaker::Party;
use crate::sandbox::connection_pool::Kept;
use crate::sandbox::guest_state::{CallState, GuestState};
use crate::sandbox::probe_replay::Opening;
use crate::sandbox::world::World;
use crate::trace::Tape;
use muster_core::plugin::Settings;
use std::sync::Arc;
use std::time::Duration;
use wasmtime::Store;

/// An exported function with its arguments.
pub(crate) trait Export<W: World>: Sync {
    type Answer: Send;
    fn call(
        &self,
        store: &mut Store<GuestState>,
        exports: &W::Exports,
    ) -> impl Future<Output = wasmtime::Result<Result<Self::Answer, Trouble>>> + Send;

    /// Returns the cached output of an earlier call that saw the same response, and pools the connection if
    /// that call did.
    fn again(&self, _call: &mut CallState) -> Option<Self::Answer> {
        None
    }
}

/// Error of a guest that returned without a usable result.
pub(crate) enum Trouble {
    /// The guest reported a fault.
    Fault(types::Fault),
    /// The output exceeds a limit.
    TooLarge(String),
    /// The output is invalid.
    Wrong(String),
}

impl From<types::Fault> for Trouble {
    fn from(fault: types::Fault) -> Self {
        Self::Fault(fault)
    }
}

/// Access scope and limits of a call.
pub(crate) struct Request {
    pub(crate) realm: Option<Box<str>>,
    /// The caller to which faults are attributed.
    pub(crate) party: Party,
    pub(crate) reach: Reach,
    pub(crate) deadline: Duration,
    /// Overrides the manifest's CPU limit.
    pub(crate) cpu: Option<Duration>,
    /// Settings including secrets, for TLS. `None` if the call has no network access.
    pub(crate) settings: Option<Arc<Settings>>,
    /// Secrets hidden from the guest, for its HTTP headers.
    pub(crate) unsealed: Option<Box<Unsealed>>,
    pub(crate) trace: bool,
    /// Set if the call is recorded or replayed. Such a call gets its own instance, is not counted and
    /// bypasses quarantine.
    pub(crate) tape: Option<Tape>,
    /// With a tape: whether the instance may be reused for other such calls.
    pub(crate) reuse: bool,
    /// State of the probe replay cache for this call.
    pub(crate) opening: Opening,
    /// Connection pooled by an earlier call.
    pub(crate) kept: Option<Kept>,
    /// Input of a health check.
    pub(crate) question: Option<Question>,
}

impl Request {
    /// Creates a request with only a scope and a deadline: no settings, secrets, trace or pooled connection.
    pub(crate) fn new(reach: Reach, deadline: Duration) -> Self {
        Self {
            realm: None,
            party: Party::default(),
            reach,
            deadline,
            cpu: None,
            settings: None,
            unsealed: None,
            trace: false,
            tape: None,
            reuse: false,
            opening: Opening::None,
            kept: None,
            question: None,
        }
    }

    /// Creates a request for `describe` and `validate`: no external access, and more time than a probe gets
    /// because the first call of an interpreted guest starts its interpreter.
    pub(crate) fn about() -> Self {
        Self { cpu: Some(Duration::from_millis(500)), ..Self::new(Reach::Nothing, Duration::from_secs(2)) }
    }
}

/// `about.describe`
pub(crate) struct Describe;

impl<W: World> Export<W> for Describe {
    type Answer = types::Descriptor;
    async fn call(
        &self,
        store: &mut Store<GuestState>,
        exports: &W::Exports,
    ) -> wasmtime::Result<Result<types::Descriptor, Trouble>> {
        Ok(Ok(W::describe(exports, store).await?))
    }
}

/// `about.validate`
pub(crate) struct Validate<'a>(pub(crate) Vec<(&'a str, &'a str)>);

impl<W: World> Export<W> for Validate<'_> {
    type Answer = Vec<types::Problem>;
    async fn call(
        &self,
        store: &mut Store<GuestState>,
        exports: &W::Exports,
    ) -> wasmtime::Result<Result<Vec<types::Problem>, Trouble>> {
        Ok(Ok(W::validate(exports, store, &self.0).await?))
    }
}
