//! The result of a call and the resources that it used.

use crate::policy::call_scope::Reach;
use crate::sandbox::connection_pool::Kept;
use crate::sandbox::probe_replay::Learnt;
use crate::{HostCall, PluginError};
use std::time::Duration;

/// Reason why a call produced no result.
pub(crate) enum Failure {
    /// The deadline expired while the guest waited for I/O.
    OutsideTooSlow,
    /// The deadline expired while the guest waited for an endpoint other than the check's target.
    EndpointTooSlow,
    /// The plugin, or a host function that it called, failed.
    Plugin(PluginError),
}

/// Resources used by a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// Time spent executing the guest, including instantiation.
    pub computing: Duration,
    /// Linear memory of the instance at the end of the call, in bytes.
    pub memory: u64,
    /// Bytes sent to and received from the target.
    pub traffic: u64,
    /// Number of connections and HTTP requests.
    pub connections: u32,
}

/// Result and side effects of a call.
pub(crate) struct Report<A> {
    pub(crate) result: Result<A, Failure>,
    pub(crate) took: Duration,
    pub(crate) trace: Vec<HostCall>,
    /// The request's scope, with the accesses recorded during the call.
    pub(crate) reach: Reach,
    /// Measured only if there is a tape.
    pub(crate) cost: Cost,
    /// The line that would have allowed the first denied access.
    pub(crate) refused: Option<String>,
    /// Update for the probe replay cache.
    pub(crate) learnt: Option<Learnt>,
    /// Connection to pool for the next call.
    pub(crate) kept: Option<Kept>,
    /// The call deviated from the cached prefix and must be retried.
    pub(crate) otherwise: bool,
}

impl<A> Report<A> {
    /// Creates the report of a call that used no instance.
    pub(super) fn without_guest(result: Result<A, Failure>, took: Duration) -> Self {
        Self {
            result,
            took,
            trace: Vec::new(),
            reach: Reach::Nothing,
            cost: Cost::default(),
            refused: None,
            learnt: None,
            kept: None,
            otherwise: false,
        }
    }

    pub(super) fn not_begun(error: PluginError) -> Self {
        Self::without_guest(Err(Failure::Plugin(error)), Duration::ZERO)
    }
}
