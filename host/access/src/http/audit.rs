//! `/v3/admin/muster/audit`: reads and filters the audit log.

use super::Call;
use crate::audit_object;
use muster_api::access::{self as api, AUDIT_KINDS, AuditChange, AuditField, ListAuditEntries};
use muster_core::access::audit::{AuditEntry, AuditLogKind, FieldChange, ResourceChange};
use muster_core::access::is_actor;
use muster_protocols::http::ApiError;

/// Maximum number of entries in one response, and in one read from the store.
const MAX_ENTRIES: usize = 1_000;

fn matches(filter: &ListAuditEntries, entry: &AuditEntry) -> bool {
    filter.since.is_none_or(|since| entry.at.0 >= since)
        && filter.until.is_none_or(|until| entry.at.0 < until)
        && filter.user.as_deref().is_none_or(|user| entry.actor.name.as_deref() == Some(user))
        && filter
            .actor
            .as_deref()
            .is_none_or(|name| entry.actor.name.as_deref().is_some_and(|by| is_actor(by, name)))
        && if entry.changes.is_empty() {
            matches_object(filter, "", &entry.note)
        } else {
            entry.changes.iter().any(|change| matches_object(filter, &change.resource, &change.resource))
        }
}

fn matches_object(filter: &ListAuditEntries, resource: &str, description: &str) -> bool {
    let object = audit_object::parse(resource);
    filter.kind.as_ref().is_none_or(|kinds| kinds.split(',').any(|kind| kind == object.kind))
        && (filter.namespace_id.is_none() || filter.namespace_id == object.namespace_id)
        && (filter.group_name.is_none() || filter.group_name == object.group_name)
        && (filter.name.is_none() || filter.name == object.name)
        && filter.q.as_ref().is_none_or(|text| description.to_lowercase().contains(text))
}

pub(super) async fn entries(
    call: &Call<'_>,
    request: ListAuditEntries,
) -> Result<Vec<api::AuditEntry>, ApiError> {
    let mut before = request.before.unwrap_or(u64::MAX);
    // One entry beyond the limit shows that the response would be incomplete.
    let size = request.size.unwrap_or(100).min(MAX_ENTRIES + 1);
    let log = match request.of.as_deref() {
        None | Some("changes") => AuditLogKind::Changes,
        Some("health") => AuditLogKind::Health,
        Some(other) => {
            return Err(ApiError::illegal(format!(
                "unknown log {other:?}: use of=changes (the default) or of=health"
            )));
        }
    };
    let unknown =
        request.kind.as_ref().and_then(|kinds| kinds.split(',').find(|kind| !AUDIT_KINDS.contains(kind)));
    if let Some(unknown) = unknown {
        return Err(ApiError::illegal(format!("unknown kind {unknown:?}: use {}", AUDIT_KINDS.join(", "))));
    }
    let q = request.q.as_deref().map(str::to_lowercase);
    let filter = ListAuditEntries { of: None, size: None, before: None, q, ..request };
    let batch_size = if filter == ListAuditEntries::default() { size } else { MAX_ENTRIES };
    let mut found = Vec::new();
    while found.len() < size {
        let batch = call.app.0.store.audit_entries_before(log, before, batch_size).await;
        let batch = batch.map_err(|error| ApiError::internal(&error))?;
        let matching = batch.iter().filter(|(_, entry)| matches(&filter, entry));
        found.extend(matching.take(size - found.len()).map(|(number, entry)| describe(*number, entry)));
        // Members' clocks differ, so one older entry does not end the search.
        let is_too_old = filter.since.is_some_and(|since| batch.iter().all(|(_, entry)| entry.at.0 < since));
        match batch.last() {
            Some((oldest, _)) if batch.len() == batch_size && !is_too_old => before = *oldest,
            _ => break,
        }
    }
    if found.len() > MAX_ENTRIES {
        return Err(ApiError::illegal(format!(
            "more than {MAX_ENTRIES} entries match: use size={MAX_ENTRIES}, and pass the last entry's \
             number as `before` for the next page"
        )));
    }
    Ok(found)
}

fn describe(number: u64, entry: &AuditEntry) -> api::AuditEntry {
    let field = |field: &FieldChange| AuditField {
        name: field.name.to_string(),
        before: field.before.to_string(),
        after: field.after.to_string(),
    };
    let change = |change: &ResourceChange| AuditChange {
        what: change.resource.to_string(),
        object: audit_object::parse(&change.resource),
        was: change.existed,
        is: change.exists,
        fields: change.fields.iter().map(field).collect(),
    };
    api::AuditEntry {
        number,
        at: entry.at.0,
        by: entry.actor.name.as_deref().map(Into::into),
        from: entry.actor.from.to_string(),
        note: entry.note.to_string(),
        altered: entry.changes.iter().map(change).collect(),
        more: entry.omitted,
    }
}
