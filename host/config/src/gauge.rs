//! Counts of live objects, for metrics.

use std::sync::Arc;

/// Counts the [`GaugeGuard`]s that it issued and that are still alive, including their clones.
#[derive(Debug, Default)]
pub(crate) struct Gauge(Arc<()>);

/// Counts in its [`Gauge`] until it is dropped.
#[derive(Clone, Debug)]
pub(crate) struct GaugeGuard {
    _count: Arc<()>,
}

impl Gauge {
    pub(crate) fn guard(&self) -> GaugeGuard {
        GaugeGuard { _count: self.0.clone() }
    }

    pub(crate) fn get(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

/// The live counts behind [`ListenerCounts`].
#[derive(Debug, Default)]
pub(crate) struct ListenerGauges {
    pub(crate) long_polls: Gauge,
    pub(crate) connections: Gauge,
    pub(crate) notifications: Gauge,
}

/// The clients of this node that listen to configurations.
#[derive(Clone, Copy, Debug)]
pub struct ListenerCounts {
    /// Pending long polls.
    pub long_polls: usize,
    /// Open gRPC connections that have registered a listener.
    pub connections: usize,
    /// Change notifications over gRPC that are queued or not acknowledged yet.
    pub notifications: usize,
}

impl ListenerGauges {
    pub(crate) fn read(&self) -> ListenerCounts {
        ListenerCounts {
            long_polls: self.long_polls.get(),
            connections: self.connections.get(),
            notifications: self.notifications.get(),
        }
    }
}
