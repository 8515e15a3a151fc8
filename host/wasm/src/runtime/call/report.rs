//! The result of a call and the resources that it used.

use crate::policy::call_scope::CallScope;
use crate::runtime::backtrace::StackFrame;
use crate::sandbox::connection_pool::PooledConnection;
use crate::sandbox::probe_notes::ProbeNotes;
use crate::sandbox::probe_replay::ReplayCacheUpdate;
use crate::{HostCall, PluginError};
use std::time::Duration;

/// Reason why a call produced no result.
pub(crate) enum CallFailure {
    /// The deadline expired while the guest waited for I/O.
    IoTimedOut,
    /// The deadline expired while the guest waited for an endpoint other than the check's target.
    EndpointTimedOut,
    /// The plugin, or a host function that it called, failed.
    Plugin(PluginError),
}

/// Resources used by a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallCost {
    /// CPU time spent executing the guest, including instantiation.
    pub cpu_time: Duration,
    /// Linear memory of the instance at the end of the call, in bytes.
    pub memory: u64,
    /// Bytes sent to and received from the target.
    pub traffic: u64,
    /// Number of connections and HTTP requests.
    pub connections: u32,
}

/// Result and side effects of a call.
pub(crate) struct CallReport<A> {
    pub(crate) result: Result<A, CallFailure>,
    pub(crate) took: Duration,
    pub(crate) trace: Vec<HostCall>,
    /// The request's scope, with the accesses recorded during the call.
    pub(crate) scope: CallScope,
    /// Measured only if there is a tape.
    pub(crate) cost: CallCost,
    /// The line that would have allowed the first denied access.
    pub(crate) denial_hint: Option<String>,
    /// Update for the probe replay cache.
    pub(crate) cache_update: Option<ReplayCacheUpdate>,
    /// Connection to pool for the next call.
    pub(crate) pooled: Option<PooledConnection>,
    /// The state that a check saved, if it returned a verdict.
    pub(crate) saved_state: Option<Vec<u8>>,
    /// The call deviated from the cached prefix and must be retried.
    pub(crate) replay_mismatch: bool,
    pub(crate) notes: ProbeNotes,
    /// Empty unless the guest was aborted.
    pub(crate) backtrace: Vec<StackFrame>,
}

impl<A> CallReport<A> {
    /// Creates the report of a call that used no instance.
    pub(crate) fn without_guest(result: Result<A, CallFailure>, took: Duration) -> Self {
        Self {
            result,
            took,
            trace: Vec::new(),
            scope: CallScope::Nothing,
            cost: CallCost::default(),
            denial_hint: None,
            cache_update: None,
            pooled: None,
            saved_state: None,
            replay_mismatch: false,
            notes: ProbeNotes::default(),
            backtrace: Vec::new(),
        }
    }

    pub(super) fn not_started(error: PluginError) -> Self {
        Self::without_guest(Err(CallFailure::Plugin(error)), Duration::ZERO)
    }
}

impl CallFailure {
    /// Returns the error of a call that has no I/O to wait for.
    pub(crate) fn without_io(self, plugin: &str, after: Duration) -> PluginError {
        match self {
            Self::Plugin(error) => error,
            Self::IoTimedOut | Self::EndpointTimedOut => {
                PluginError::Deadline { plugin: plugin.to_owned(), after }
            }
        }
    }
}
