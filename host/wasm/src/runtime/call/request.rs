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

    /// The answer of a call before that had the same to judge. Leaves to the next call what that one left.
    fn again(&self, _call: &mut CallState) -> Option<Self::Answer> {
        None
    }
}

/// A guest that returned, but not with an answer.
pub(crate) enum Trouble {
    /// it says so itself
    Fault(types::Fault),
    /// it answered more than fits
    TooLarge(String),
    /// it answered what cannot be right
    Wrong(String),
}

impl From<types::Fault> for Trouble {
    fn from(fault: types::Fault) -> Self {
        Self::Fault(fault)
    }
}

/// What a call may reach and how long it may take.
pub(crate) struct Request {
    pub(crate) realm: Option<Box<str>>,
    /// whose fault it may be when the plugin breaks
    pub(crate) party: Party,
    pub(crate) reach: Reach,
    pub(crate) deadline: Duration,
    /// instead of the manifest's CPU bound
    pub(crate) cpu: Option<Duration>,
    /// with their secrets, for TLS; none where nobody can be reached
    pub(crate) settings: Option<Arc<Settings>>,
    /// secrets that the guest is not told, for its HTTP headers
    pub(crate) unsealed: Option<Box<Unsealed>>,
    pub(crate) trace: bool,
    /// the call is recorded or replayed: it gets an instance of its own, is not counted, and quarantine lets it pass
    pub(crate) tape: Option<Tape>,
    /// with a tape: in an instance that serves more such calls
    pub(crate) reuse: bool,
    /// what is known of how it begins
    pub(crate) opening: Opening,
    /// a connection that a call before has left to it
    pub(crate) kept: Option<Kept>,
    /// what a check is asked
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

    /// For `describe` and `validate`: nothing to reach, and more time than on the probing path, because the first
    /// call of an interpreted guest starts its interpreter.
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
