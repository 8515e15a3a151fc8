//! What this node says of itself: whether it serves, and what an operator put in its place; whether its durable data
//! are those of the group; whether durable writes are possible. Health routes, metrics and `muster status` read it here.
//! Whether the process lives depends on none of it: who restarts a node that waits for others makes it worse.

use arc_swap::ArcSwapOption;
use muster_core::switches::Switches;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

/// The status of a node. Source: Nacos `ServerStatus`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// still loading
    Starting,
    /// serving
    Up,
    /// refusing naming requests
    Down,
    /// refusing naming requests on an operator's word
    Paused,
    /// only changes
    WriteOnly,
    /// only reads
    ReadOnly,
}

const ALL: [Status; 6] =
    [Status::Starting, Status::Up, Status::Down, Status::Paused, Status::WriteOnly, Status::ReadOnly];

impl Status {
    /// Nacos's word for it.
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

/// What a node that is not ready says. Source: Nacos `NamingReadinessCheck`.
const UNREADY: &str = "naming not in readiness";

/// Something that is so, or is not for a reason. It is so until somebody says otherwise.
#[derive(Debug, Default)]
pub struct Fact(ArcSwapOption<String>);

impl Fact {
    /// It is so.
    pub fn holds(&self) {
        self.0.store(None);
    }

    /// It is not so; operators read `reason`.
    pub fn fails(&self, reason: impl Into<String>) {
        self.0.store(Some(Arc::new(reason.into())));
    }

    /// Why it is not so; none when it is.
    pub fn failure(&self) -> Option<Arc<String>> {
        self.0.load_full()
    }
}

/// The status of this node, shared between whoever knows it and the front ends.
#[derive(Debug, Default)]
pub struct NodeStatus {
    computed: AtomicU8,
    reason: ArcSwapOption<String>,
    /// the durable data are complete and intact, though perhaps not the newest; without this the front ends refuse every request
    /// that needs them
    pub data_loaded: Fact,
    /// the durable data have been up to date once since this start
    pub data_current: Fact,
    /// durable writes are possible now
    pub writes_possible: Fact,
}

impl NodeStatus {
    /// Sets what the node computed of itself; `reason` says why it does not serve.
    pub fn set(&self, status: Status, reason: Option<String>) {
        let index = ALL.iter().position(|one| *one == status).unwrap_or_default();
        self.reason.store(reason.map(Arc::new));
        self.computed.store(u8::try_from(index).unwrap_or_default(), Ordering::Release);
    }

    /// What the node computed of itself: `STARTING` until it was set (N188).
    pub fn computed(&self) -> Status {
        ALL[usize::from(self.computed.load(Ordering::Acquire))]
    }

    /// What counts: the operator's word, else the node's own.
    pub fn effective(&self, switches: &Switches) -> Status {
        let given = switches.overridden_server_status.as_deref().and_then(Status::of_word);
        given.unwrap_or_else(|| self.computed())
    }

    /// Why the node does not serve, when that is known.
    pub fn reason(&self) -> Option<Arc<String>> {
        self.reason.load_full()
    }

    /// What readiness answers for a node that is not to be sent clients; none when it is.
    pub fn unready(&self) -> Option<String> {
        if self.computed() != Status::Up {
            return Some(UNREADY.to_owned());
        }
        self.data_current.failure().map(|why| format!("{UNREADY}: {why}"))
    }

    /// The error for a request that needs durable data; none while they are loaded.
    pub fn not_loaded(&self) -> Option<String> {
        let why = self.data_loaded.failure()?;
        Some(format!("the durable data of this node are not loaded: {why}. Ask another member"))
    }

    /// All of it for operators: each fact as `{"ok":BOOL,"reason":TEXT}`.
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
