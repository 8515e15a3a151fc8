//! The state that all benchmarks of a run share.

use crate::cores::Cores;
use crate::network::PrivateNetwork;
use crate::node::Nodes;
use crate::peers::Peers;
use crate::report::Report;
use anyhow::Context as _;
use std::time::Duration;

/// File descriptors that a process needs besides its client connections.
const RESERVED_FILES: usize = 600;

#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) nodes: Nodes,
    pub(crate) peers: Peers,
    pub(crate) cores: Cores,
    /// Present if a selected benchmark needs it.
    pub(crate) network: Option<PrivateNetwork>,
    /// The open file limit of this process and its children.
    pub(crate) open_files: usize,
    pub(crate) quick: bool,
    pub(crate) rounds: usize,
    pub(crate) report: Report,
}

impl Context {
    /// Returns `full`, or `quick` in a quick run.
    pub(crate) fn size<T>(&self, full: T, quick: T) -> T {
        if self.quick { quick } else { full }
    }

    pub(crate) fn network(&self) -> anyhow::Result<PrivateNetwork> {
        self.network.context("this run has no network namespace")
    }

    /// Returns the time over which each rate is taken while a JVM warms up.
    pub(crate) fn warm_up_window(&self) -> Duration {
        Duration::from_millis(self.size(10_000, 100))
    }

    /// Returns the time without a commit after which a node's writes count as finished.
    pub(crate) fn quiet_time(&self) -> Duration {
        Duration::from_millis(self.size(1_000, 10))
    }

    /// Returns the number of connections that fit within the open file limit, of which a node gives
    /// gRPC a little more than half.
    pub(crate) fn max_connections(&self) -> usize {
        (self.open_files / 100 * 57).saturating_sub(RESERVED_FILES).max(1)
    }
}
