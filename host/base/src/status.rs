//! Node status for the health routes, metrics and `muster status`: whether the node is serving (or an
//! operator's override), its [`Fitness`] with the reasons, and whether it can write.
//!
//! Liveness depends on none of this: restarting a node that is waiting for other members only makes things
//! worse.

use arc_swap::ArcSwapOption;
use muster_core::cluster::fitness::{Defect, Fitness};
use muster_core::cluster::write_failure::WriteFailure;
use muster_core::model::switches::Switches;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use tokio::sync::watch;

/// The status of a node. Source: Nacos `ServerStatus`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumString, strum::IntoStaticStr, strum::VariantArray)]
#[strum(serialize_all = "SCREAMING_SNAKE_CASE")]
pub enum ServerStatus {
    /// Still loading.
    Starting,
    /// Serving.
    Up,
    /// Refusing naming requests.
    Down,
    /// Refusing naming requests at an operator's request.
    Paused,
    /// Accepting only writes.
    WriteOnly,
    /// Accepting only reads.
    ReadOnly,
}

const ALL: &[ServerStatus] = <ServerStatus as strum::VariantArray>::VARIANTS;

impl ServerStatus {
    /// Returns the name that Nacos uses.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    fn from_name(name: &str) -> Option<Self> {
        name.parse().ok()
    }
}

/// Source: Nacos `NamingReadinessCheck`.
const NOT_READY_MESSAGE: &str = "naming not in readiness";

/// A condition that is either met (the default) or failed with a reason.
#[derive(Debug)]
pub struct StatusCondition<T = String>(ArcSwapOption<T>);

impl<T> Default for StatusCondition<T> {
    fn default() -> Self {
        Self(ArcSwapOption::empty())
    }
}

impl<T> StatusCondition<T> {
    /// Marks the condition as failed if there is a `failure`, which is shown to operators, and
    /// as met otherwise.
    pub fn set(&self, failure: Option<T>) {
        self.0.store(failure.map(Arc::new));
    }

    /// Returns the failure reason, if any.
    pub fn failure(&self) -> Option<Arc<T>> {
        self.0.load_full()
    }
}

/// The status of this node, shared with the front ends.
#[derive(Debug, Default)]
pub struct NodeStatus {
    computed: AtomicU8,
    reason: ArcSwapOption<String>,
    fitness: watch::Sender<Fitness>,
    /// The durable data are complete and intact, and the node has not withdrawn. Otherwise the front ends
    /// reject requests that need them.
    pub data_loaded: StatusCondition,
    /// The durable data are loaded, and have been up to date at least once since startup.
    pub data_current: StatusCondition,
    /// Nothing suggests that the durable data are stale now. Otherwise HTTP reads are marked.
    pub data_fresh: StatusCondition,
    /// Durable writes are possible now.
    pub writes_possible: StatusCondition<WriteFailure>,
    /// The latest reload of the settings and certificates, if any, succeeded.
    pub reload: StatusCondition,
    /// No reload has found changed settings that apply only after a restart. Otherwise it has their keys.
    pub pending_restart: StatusCondition<Vec<String>>,
}

impl NodeStatus {
    /// Sets the computed status, with the `reason` for not serving.
    pub fn set(&self, status: ServerStatus, reason: Option<String>) {
        let index = ALL.iter().position(|candidate| *candidate == status).unwrap_or_default();
        self.reason.store(reason.map(Arc::new));
        self.computed.store(u8::try_from(index).unwrap_or_default(), Ordering::Release);
    }

    /// Returns the computed status, initially `STARTING` (N188).
    pub fn computed(&self) -> ServerStatus {
        ALL[usize::from(self.computed.load(Ordering::Acquire))]
    }

    /// Returns the operator's override if there is one, otherwise the computed status.
    pub fn effective(&self, switches: &Switches) -> ServerStatus {
        let overridden = switches.overridden_server_status.as_deref().and_then(ServerStatus::from_name);
        overridden.unwrap_or_else(|| self.computed())
    }

    /// Returns the reason for not serving, if known.
    pub fn reason(&self) -> Option<Arc<String>> {
        self.reason.load_full()
    }

    /// Sets the fitness. The conditions give its reasons, so set them first.
    pub fn set_fitness(&self, fitness: Fitness) {
        self.fitness.send_if_modified(|current| std::mem::replace(current, fitness) != fitness);
    }

    /// Returns whether the node is fit, and what it serves.
    pub fn fitness(&self) -> Fitness {
        *self.fitness.borrow()
    }

    /// Waits until the node withdraws.
    pub async fn withdrawn(&self) {
        // The sender outlives this borrow, so waiting cannot fail.
        let _ = self.fitness.subscribe().wait_for(|fitness| fitness.is_withdrawn).await;
    }

    /// Returns the readiness error, or `None` if the node is ready for clients.
    pub fn readiness_error(&self) -> Option<String> {
        if self.computed() != ServerStatus::Up {
            return Some(NOT_READY_MESSAGE.to_owned());
        }
        let reason = self.data_current.failure().filter(|_| !self.fitness().is_ready())?;
        Some(format!("{NOT_READY_MESSAGE}: {reason}"))
    }

    /// Returns the error for requests that need durable data, or `None` if the node serves them.
    pub fn not_loaded_error(&self) -> Option<String> {
        let reason = self.data_loaded.failure()?;
        let state = match self.fitness().defect {
            Some(Defect::Stale) => "out of date",
            Some(Defect::MissingKey) => "partly unreadable",
            _ => "not loaded",
        };
        Some(format!("the durable data of this node is {state}: {reason}. Ask another member"))
    }

    /// Returns the error for all requests of clients, or `None` unless the node has withdrawn.
    pub fn withdrawal_error(&self) -> Option<String> {
        self.not_loaded_error().filter(|_| self.fitness().is_withdrawn)
    }

    /// Returns why the node is not ready, for operators. It is more specific than the readiness error.
    pub fn not_ready_reason(&self) -> Option<String> {
        let error = self.readiness_error()?;
        Some(self.reason().map_or(error, Arc::unwrap_or_clone))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n187_n188_status_defaults_to_starting_and_can_be_overridden() {
        let status = NodeStatus::default();
        let mut switches = Switches::default();
        assert_eq!(status.effective(&switches), ServerStatus::Starting);
        status.set(ServerStatus::Up, None);
        assert_eq!(status.effective(&switches), ServerStatus::Up);
        switches.set("overriddenServerStatus", "READ_ONLY").unwrap();
        assert_eq!(status.effective(&switches), ServerStatus::ReadOnly);
        switches.set("overriddenServerStatus", "null").unwrap();
        assert_eq!(status.effective(&switches), ServerStatus::Up);
    }

    #[test]
    fn operators_get_the_specific_reason_for_not_being_ready() {
        let status = NodeStatus::default();
        assert_eq!(status.not_ready_reason().as_deref(), Some("naming not in readiness"));
        status.set(ServerStatus::Up, None);
        status.writes_possible.set(Some(WriteFailure::other("the store has stopped")));
        assert_eq!(status.not_ready_reason(), None);
        status.set(ServerStatus::Down, Some("no data".into()));
        assert_eq!(status.not_ready_reason().as_deref(), Some("no data"));
        assert_eq!(status.readiness_error().as_deref(), Some("naming not in readiness"));
    }
}
