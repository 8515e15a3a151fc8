//! `/v3/admin/muster/audit`: reads and filters the audit log.

use super::Call;
use crate::audit_object::{AuditObject, KINDS};
use muster_core::audit::{AuditEntry, AuditLogKind, ResourceChange};
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::HttpResult;
use serde_json::{Value, json};

/// Maximum number of entries in one response, and in one read from the store.
const MAX_ENTRIES: usize = 1_000;

/// The conditions that an entry must meet.
#[derive(Default, PartialEq)]
struct AuditFilter<'a> {
    since: Option<u64>,
    until: Option<u64>,
    user: Option<&'a str>,
    kinds: Vec<&'a str>,
    namespace: Option<&'a str>,
    group: Option<&'a str>,
    name: Option<&'a str>,
    /// In lower case.
    text: Option<String>,
}

impl<'a> AuditFilter<'a> {
    fn parse(call: &'a Call<'_>) -> Result<Self, ApiError> {
        let kinds: Vec<&str> = call.params.get("kind").into_iter().flat_map(|list| list.split(',')).collect();
        if let Some(unknown) = kinds.iter().find(|kind| !KINDS.contains(kind)) {
            return Err(ApiError::illegal(format!("unknown kind {unknown:?}: use {}", KINDS.join(", "))));
        }
        Ok(Self {
            since: call.params.number("since")?,
            until: call.params.number("until")?,
            user: call.params.get("user"),
            kinds,
            namespace: call.params.get("namespaceId"),
            group: call.params.get("groupName"),
            name: call.params.get("name"),
            text: call.params.get("q").map(str::to_lowercase),
        })
    }

    fn matches(&self, entry: &AuditEntry) -> bool {
        self.since.is_none_or(|since| entry.at.0 >= since)
            && self.until.is_none_or(|until| entry.at.0 < until)
            && self.user.is_none_or(|user| entry.actor.name.as_deref() == Some(user))
            && if entry.changes.is_empty() {
                self.matches_object(&AuditObject::parse(""), &entry.note)
            } else {
                entry.changes.iter().any(|change| {
                    self.matches_object(&AuditObject::parse(&change.resource), &change.resource)
                })
            }
    }

    fn matches_object(&self, object: &AuditObject<'_>, description: &str) -> bool {
        (self.kinds.is_empty() || self.kinds.contains(&object.kind))
            && (self.namespace.is_none() || self.namespace == object.namespace_id)
            && (self.group.is_none() || self.group == object.group_name)
            && (self.name.is_none() || self.name == object.name)
            && self.text.as_ref().is_none_or(|text| description.to_lowercase().contains(text))
    }
}

/// Returns audit log entries, or health transitions with `of=health`, newest first. `before` is an exclusive
/// upper bound on the entry number.
pub(super) async fn entries(call: &Call<'_>) -> HttpResult {
    let mut before = call.params.number("before")?.unwrap_or(u64::MAX);
    let size = call.params.number("size")?.unwrap_or(100).min(MAX_ENTRIES);
    let log = match call.params.get("of").filter(|kind| !kind.is_empty()) {
        None | Some("changes") => AuditLogKind::Changes,
        Some("health") => AuditLogKind::Health,
        Some(other) => {
            return Err(ApiError::illegal(format!(
                "unknown log {other:?}: use of=changes (the default) or of=health"
            )));
        }
    };
    let filter = AuditFilter::parse(call)?;
    let batch_size = if filter == AuditFilter::default() { size } else { MAX_ENTRIES };
    let mut found = Vec::new();
    while found.len() < size {
        let batch = call.app.0.store.audit_entries_before(log, before, batch_size).await;
        let batch = batch.map_err(|error| ApiError::internal(&error))?;
        let matching = batch.iter().filter(|(_, entry)| filter.matches(entry));
        found.extend(matching.take(size - found.len()).map(|(number, entry)| entry_json(*number, entry)));
        // Members' clocks differ, so one older entry does not end the search.
        let is_too_old = filter.since.is_some_and(|since| batch.iter().all(|(_, entry)| entry.at.0 < since));
        match batch.last() {
            Some((oldest, _)) if batch.len() == batch_size && !is_too_old => before = *oldest,
            _ => break,
        }
    }
    reply::data(&found)
}

fn entry_json(number: u64, entry: &AuditEntry) -> Value {
    let change_json = |change: &ResourceChange| {
        let mut view = json!(change);
        view["object"] = json!(AuditObject::parse(&change.resource));
        view
    };
    json!({
        "number": number,
        "at": entry.at,
        "by": entry.actor.name,
        "from": entry.actor.from,
        "note": entry.note,
        "altered": entry.changes.iter().map(change_json).collect::<Vec<_>>(),
        "more": entry.omitted,
    })
}
