//! Node status for the health routes, metrics and `muster status`: whether the node is serving (or an
//! operator's override), whether its durable data are current, and whether it can write.
//!
//! Liveness depends on none of this: restarting a node that is waiting for other members only makes things
//! worse.

use arc_swap::ArcSwapOption;
use muster_core::switches::Switches;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

/// The status of a node. Source: Nacos `ServerStatus`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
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

const ALL: [Status; 6] =
    [Status::Starting, Status::Up, Status::Down, Status::Paused, Status::WriteOnly, Status::ReadOnly];

impl Status {
    /// Returns the name that Nacos uses.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Starting => "STARTING",
            Self::Up => "UP",
            Self::Down => "DOWN",
            Self::Paused => "PAUSED",
            Self::WriteOnly => "WRITE_ONLY",
            Self::ReadOnly => "READ_ONLY",
        }
    }

    fn of_word(word: &str) -> Option<Self> {
        ALL.into_iter().find(|status| status.word() == word)
    }
}

/// Source: Nacos `NamingReadinessCheck`.
const UNREADY: &str = "naming not in readiness";

/// A condition that is either met (the default) or failed with a reason.
#[derive(Debug, Default)]
pub struct Fact(ArcSwapOption<String>);

impl Fact {
    /// Marks the condition as met.
    pub fn holds(&self) {
        self.0.store(None);
    }

    /// Marks the condition as failed. `reason` is shown to operators.
    pub fn fails(&self, reason: impl Into<String>) {
        self.0.store(Some(Arc::new(reason.into())));
    }

    /// Returns the failure reason, if any.
    pub fn failure(&self) -> Option<Arc<String>> {
        self.0.load_full()
    }
}

/// The status of this node, shared with the front ends.
#[derive(Debug, Default)]
pub struct NodeStatus {
    computed: AtomicU8,
    reason: ArcSwapOption<String>,
    /// The durable data are complete and intact, though possibly stale. Otherwise the front ends reject
    /// requests that need them.
    pub data_loaded: Fact,
    /// The durable data have been up to date at least once since startup.
    pub data_current: Fact,
    /// Durable writes are possible now.
    pub writes_possible: Fact,
}

impl NodeStatus {
    /// Sets the computed status, with the `reason` for not serving.
    pub fn set(&self, status: Status, reason: Option<String>) {
        let index = ALL.iter().position(|one| *one == status).unwrap_or_default();
        self.reason.store(reason.map(Arc::new));
        self.computed.store(u8::try_from(index).unwrap_or_default(), Ordering::Release);
    }

    /// Returns the computed status, initially `STARTING` (N188).
    pub fn computed(&self) -> Status {
        ALL[usize::from(self.computed.load(Ordering::Acquire))]
    }

    /// Returns the operator's override if there is one, otherwise the computed status.
    pub fn effective(&self, switches: &Switches) -> Status {
        let given = switches.overridden_server_status.as_deref().and_then(Status::of_word);
        given.unwrap_or_else(|| self.computed())
    }

    /// Returns the reason for not serving, if known.
    pub fn reason(&self) -> Option<Arc<String>> {
        self.reason.load_full()
    }

    /// Returns the readiness error, or `None` if the node is ready for clients.
    pub fn unready(&self) -> Option<String> {
        if self.computed() != Status::Up {
            return Some(UNREADY.to_owned());
        }
        self.data_current.failure().map(|why| format!("{UNREADY}: {why}"))
    }

    /// Returns the error for requests that need durable data, or `None` if the data are loaded.
    pub fn not_loaded(&self) -> Option<String> {
        let why = self.data_loaded.failure()?;
        Some(format!("the durable data of this node are not loaded: {why}. Ask another member"))
    }

    /// Returns the status for operators, with each condition as `{"ok":BOOL,"reason":TEXT}`.
    pub fn shown(&self) -> Value {
        let fact = |failure: Option<&str>| json!({"ok": failure.is_none(), "reason": failure});
        let of = |one: &Fact| fact(one.failure().as_deref().map(String::as_str));
        let (unready, reason) = (self.unready(), self.reason());
        let unready = unready.as_deref().map(|text| reason.as_deref().map_or(text, String::as_str));
        json!({
            "status": self.computed().word(),
            "ready": fact(unready),
            "dataLoaded": of(&self.data_loaded),
            "dataCurrent": of(&self.data_current),
            "writesPossible": of(&self.writes_possible),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n187_n188_a_node_is_starting_until_it_says_otherwise_and_an_operator_overrides_it() {
        let status = NodeStatus::default();
        let mut switches = Switches::default();
        assert_eq!(status.effective(&switches), Status::Starting);
        status.set(Status::Up, None);
        assert_eq!(status.effective(&switches), Status::Up);
        switches.set("overriddenServerStatus", "READ_ONLY").unwrap();
        assert_eq!(status.effective(&switches), Status::ReadOnly);
        switches.set("overriddenServerStatus", "null").unwrap();
        assert_eq!(status.effective(&switches), Status::Up);
    }

    #[test]
    fn what_is_shown_are_separate_facts_with_their_reasons() {
        let status = NodeStatus::default();
        let (yes, no) =
            (json!({"ok": true, "reason": null}), |why: &str| json!({"ok": false, "reason": why}));
        let shown = status.shown();
        assert_eq!((&shown["status"], &shown["ready"]), (&"STARTING".into(), &no("naming not in readiness")));
        assert_eq!((&shown["dataCurrent"], &shown["writesPossible"]), (&yes, &yes));
        status.set(Status::Up, None);
        status.writes_possible.fails("nobody leads");
        let shown = status.shown();
        assert_eq!((&shown["ready"], &shown["writesPossible"]), (&yes, &no("nobody leads")));
        status.writes_possible.holds();
        status.set(Status::Down, Some("no data".into()));
        assert_eq!(status.shown()["ready"], no("no data"));
        assert_eq!(status.unready().as_deref(), Some("naming not in readiness"));
    }
}
