//! Merges bursts of events, so that their number is bounded.

use super::event::Event;
use super::kind::EventKind;
use crate::base::hash::HashMap;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value, json};
use std::collections::hash_map::Entry;

/// Fields that identify the resource of an event.
const SCOPE_FIELDS: [&str; 5] = ["namespaceId", "groupName", "serviceName", "dataId", "plugin"];
/// Fields that describe the state after an event, so that the latest value is right for a whole group.
const STATE_FIELDS: [&str; 2] = ["healthy", "total"];

/// One or more events of one kind. Serializes with the fields on which they agree.
#[derive(Clone, Debug, PartialEq)]
pub struct MergedEvent {
    /// The first event, which decides who may see the group.
    pub first: Event,
    /// The latest event, if there are several.
    latest: Option<Box<Event>>,
    /// The number of events.
    pub count: usize,
    level: Level,
    /// Whether all events have the same cause and reason.
    is_same_cause: bool,
    /// Whether all events concern the same instance, member or version.
    is_same_subject: bool,
}

/// The fields that merged events share, besides their kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Level {
    Resource,
    Namespace,
    Kind,
}

impl MergedEvent {
    /// Wraps a single event.
    pub const fn new(first: Event) -> Self {
        Self {
            first,
            latest: None,
            count: 1,
            level: Level::Resource,
            is_same_cause: true,
            is_same_subject: true,
        }
    }

    /// Returns the latest event.
    pub fn latest(&self) -> &Event {
        self.latest.as_deref().unwrap_or(&self.first)
    }

    /// Adds a later event of the same kind and resource.
    pub fn add(&mut self, event: &Event) {
        self.count += 1;
        self.is_same_cause &= event.cause() == self.first.cause() && event.reason() == self.first.reason();
        self.is_same_subject = self.is_same_subject && event.has_subject_of(&self.first);
        self.latest = Some(Box::new(event.clone()));
    }

    fn to_json(&self) -> Map<String, Value> {
        let event = self.latest();
        let mut fields = event.fields();
        fields.retain(|key, _| match self.level {
            _ if self.count == 1 => true,
            Level::Kind => false,
            Level::Namespace => key == "namespaceId",
            Level::Resource if matches!(key.as_str(), "cause" | "code" | "message") => self.is_same_cause,
            Level::Resource => {
                self.is_same_subject || SCOPE_FIELDS.iter().chain(&STATE_FIELDS).any(|field| field == key)
            }
        });
        let changes = if self.count == 1 { event.changes() } else { Vec::new() };
        fields.extend((!changes.is_empty()).then(|| ("changes".to_owned(), json!(changes))));
        let common =
            [("at", json!(event.at)), ("kind", event.kind.as_str().into()), ("count", self.count.into())];
        fields.extend(common.map(|(key, value)| (key.to_owned(), value)));
        fields
    }
}

impl Serialize for MergedEvent {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_json().serialize(serializer)
    }
}

/// Returns `events` in order, merged as little as is needed to leave at most `limit`: by resource, else by
/// namespace, else by kind. `limit` must be at least the number of kinds.
pub fn coalesce(events: &[&Event], limit: usize) -> Vec<MergedEvent> {
    if events.len() <= limit {
        return events.iter().map(|event| MergedEvent::new((*event).clone())).collect();
    }
    let levels = [Level::Resource, Level::Namespace, Level::Kind];
    levels.into_iter().find_map(|level| merge(events, level, limit)).unwrap_or_default()
}

fn merge(events: &[&Event], level: Level, limit: usize) -> Option<Vec<MergedEvent>> {
    let mut groups: HashMap<(EventKind, [&str; 3]), (usize, MergedEvent)> = HashMap::default();
    for (position, event) in events.iter().enumerate() {
        let resource = event.resource();
        let scope = match level {
            Level::Resource => [resource.namespace, resource.group, resource.name],
            Level::Namespace => [event.namespace().unwrap_or_default(), "", ""],
            Level::Kind => [""; 3],
        };
        match groups.entry((event.kind, scope)) {
            Entry::Occupied(group) => {
                let (last, group) = group.into_mut();
                *last = position;
                group.add(event);
            }
            Entry::Vacant(slot) => {
                _ = slot.insert((position, MergedEvent { level, ..MergedEvent::new((*event).clone()) }))
            }
        }
        if groups.len() > limit {
            return None;
        }
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|(last, _)| *last);
    Some(groups.into_iter().map(|(_, group)| group).collect())
}
