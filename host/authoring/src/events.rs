//! Events for trying an event hook.

use super::Failure;
use muster_base::text::read_text;
use muster_core::Millis;
use muster_core::events::EventKind;
use muster_wasm::HookEvent;
use std::path::Path;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

fn now_ms() -> u64 {
    u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

/// Returns `count` events that a reader can tell are tests.
pub(super) fn samples(count: usize) -> Arc<[HookEvent]> {
    let time_ms = now_ms();
    let event = |number| HookEvent {
        id: format!("test-{time_ms}-{number}"),
        kind: "test".into(),
        time_ms,
        summary: "a test event from `muster plugin`".into(),
        fields: vec![("service".into(), "plugin-run".into())],
    };
    (1..=count).map(event).collect()
}

/// Returns a sample event of every kind that a node reports.
pub(super) fn one_of_each_kind() -> Arc<[HookEvent]> {
    HookEvent::examples(Millis(now_ms())).take(EventKind::ALL.len()).collect()
}

/// Reads a JSON array of events.
pub(super) fn read(file: &Path) -> Result<Arc<[HookEvent]>, Failure> {
    let invalid = |error: &dyn std::fmt::Display| Failure::usage(format!("{}: {error}", file.display()));
    let text = read_text(file).map_err(|error| invalid(&error))?;
    let events: Vec<HookEvent> = serde_json::from_str(&text).map_err(|error| invalid(&error))?;
    Ok(events.into())
}
