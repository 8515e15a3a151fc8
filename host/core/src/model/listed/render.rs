//! Writes the status of an instance into the values that leave the node.

use super::inputs::{Committed, FactAge, ListedRole, Ruling};
use super::status::Status;
use crate::model::instance::{Instance, Overlay};
use crate::verdicts::check_state::{CheckRecord, Revisions};
use crate::verdicts::facts::{self, KEY_REJECTED_ROLE, KEY_ROLE, KEY_STALE};

/// Returns the instance with its overlay, and with `healthy` and the reserved metadata as `status` has them.
pub(super) fn render(
    registered: &Instance,
    overlay: Option<&Overlay>,
    committed: &Committed<'_>,
    status: Status,
) -> Instance {
    let merged = overlay.map_or_else(|| registered.clone(), |overlay| overlay.apply(registered));
    let facts = committed.facts;
    let is_overruled = status.ruling == Some(Ruling::Rejected);
    let markers = [
        (KEY_ROLE, role_name(status.role, facts.role_name())),
        (
            KEY_REJECTED_ROLE,
            role_name(status.rejected_role, facts.rejected_role_name().filter(|_| !is_overruled)),
        ),
        (KEY_STALE, (status.facts == FactAge::Stale).then_some("true")),
    ];
    let others = facts.values().filter(|(key, _)| *key != KEY_ROLE && status.facts != FactAge::Ended);
    let markers = markers.into_iter().filter_map(|(key, value)| Some((key, value?)));
    let mut reserved = others.chain(markers).peekable();
    // Otherwise it keeps sharing its metadata with the other instances.
    let metadata = if reserved.peek().is_some() || facts::has_reserved(&merged.metadata) {
        // Only the node may set a reserved key.
        merged.metadata.iter().filter(|(key, _)| !facts::is_reserved(key)).chain(reserved).collect()
    } else {
        merged.metadata.clone()
    };
    let failure = overlay.filter(|_| committed.has_failed);
    let check = with_failure(&registered.check, failure, is_overruled);
    Instance { healthy: status.health.is_healthy(), metadata, check, ..merged }
}

/// Returns the name of `role`, in the words of the check if that has reported the same role.
fn role_name(role: Option<ListedRole>, reported: Option<&str>) -> Option<&str> {
    let role = role?;
    Some(reported.filter(|name| ListedRole::parse(name) == role).unwrap_or(role.as_str()))
}

/// Returns the record with the revisions under which a failure hides the instance. Saved lists need them.
fn with_failure(check: &CheckRecord, failure: Option<&Overlay>, is_overruled: bool) -> CheckRecord {
    check.with(|details| {
        if let Some(overlay) = failure {
            details.failed = overlay.failed_revisions();
        }
        // Some clients call whatever is listed, so a rejected server is hidden like a failing one.
        let hiding = details.local.coverage.as_ref().filter(|coverage| coverage.hides_failures);
        if let Some(coverage) = hiding.filter(|_| is_overruled && details.failed.is_empty()) {
            details.failed = Revisions::NONE.followed_by(&coverage.revision);
        }
    })
}
