//! The result of a call and the resources that it used.

use crate::policy::call_scope::Reach;
use crate::sandbox::connection_pool::Kept;
use crate::sandbox::probe_replay::Learnt;
use crate::{HostCall, PluginError};
use std::time::Duration;

/// Why there is no answer.
pub(crate) enum Failure {
    /// the time was up while the guest waited for the outside: the outside was slow
    OutsideTooSlow,
    /// the same, and it was not the target of the check
    EndpointTooSlow,
    /// the plugin, or the host on its behalf
    Plugin(PluginError),
}

/// What a call used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// time in which the guest computed, start of its instance included
    pub computing: Duration,
    /// bytes of linear memory of the instance when the call ended
    pub memory: u64,
    /// bytes that went to the target and came from it
    pub traffic: u64,
    /// connections and HTTP exchanges
    pub connections: u32,
}

/// How a call ended.
pub(crate) struct Report<A> {
    pub(crate) result: Result<A, Failure>,
    pub(crate) took: Duration,
    pub(crate) trace: Vec<HostCall>,
    /// given back for what was noted in it
    pub(crate) reach: Reach,
    /// measured when there is a tape
    pub(crate) cost: Cost,
    /// what would have allowed the first thing that the guest asked for in vain
    pub(crate) refused: Option<String>,
    /// what it leaves for the calls after it
    pub(crate) learnt: Option<Learnt>,
    /// a connection for the next one
    pub(crate) kept: Option<Kept>,
    /// it began otherwise than was known, and has to be made again
    pub(crate) otherwise: bool,
}

impl<A> Report<A> {
    /// Of a call for which there was no instance.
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
