//! The audit log: who changed what, when, and from where.
//!
//! An entry is written atomically with its change. The proposer builds the description from its own rows, so
//! all members store the same text whichever fields their releases know.

use crate::base::ids::ServiceKey;
use crate::base::text::truncate_chars;
use crate::base::time::Millis;
use serde::{Deserialize, Serialize};

/// Maximum length of a recorded value.
pub(crate) const MAX_VALUE_CHARS: usize = 200;
/// Actor name recorded for health transitions.
pub const HEALTH_CHECK_ACTOR: &str = "health checks";
/// Reason recorded after second opinions if the member's own last verdict is no failure. Every other reason
/// begins with the code of a verdict.
pub(crate) const CONFIRMED_BY_MEMBERS: &str = "failure confirmed by other members";

/// The originator of a change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditActor {
    /// Principal name, or `None` if unauthenticated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Box<str>>,
    /// Source address; empty for the node itself.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub from: Box<str>,
}

/// A change of one field. An empty value means absent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldChange {
    /// Dotted path of the field.
    pub name: Box<str>,
    /// Old value.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub before: Box<str>,
    /// New value.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub after: Box<str>,
}

/// A change of one resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceChange {
    /// Description of the resource, such as `user dana`.
    #[serde(rename = "what")]
    pub resource: Box<str>,
    /// Whether it existed before the change.
    #[serde(rename = "was")]
    pub existed: bool,
    /// Whether it exists after the change.
    #[serde(rename = "is")]
    pub exists: bool,
    /// Changed fields, with secrets redacted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<FieldChange>,
}

/// An audit log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// Time since the Unix epoch.
    pub at: Millis,
    /// Originator of the change.
    #[serde(rename = "by")]
    pub actor: AuditActor,
    /// Description of an operation that changes no row, such as removing a member, or the purpose of the
    /// changes.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub note: Box<str>,
    /// Changed resources.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "altered")]
    pub changes: Vec<ResourceChange>,
    /// Number of further changed rows that are not listed.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[serde(rename = "more")]
    pub omitted: u32,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
const fn is_zero(count: &u32) -> bool {
    *count == 0
}

/// The range of retained entries, `first..next`. After a trim the entry numbers have gaps, but `next - first`
/// is still the number of entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRange {
    /// Number of the oldest entry.
    pub first: u64,
    /// Number of the next entry.
    pub next: u64,
}

/// Selects an audit log. Health transitions have their own, so that a flapping instance cannot evict other
/// entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuditLogKind {
    /// Changes by users and plugins.
    Changes,
    /// Health transitions of instances.
    Health,
}

/// Returns the name of the instance at `ip:port` in the health log.
pub(crate) fn instance_resource(service: &ServiceKey, instance: &str) -> Box<str> {
    format!("instance {instance} of {service}").into()
}

/// Describes a health transition and its reason.
pub fn health_transition(
    service: &ServiceKey,
    instance: &str,
    healthy: bool,
    reason: &str,
) -> ResourceChange {
    let field = |name: &str, before: &str, after: &str| FieldChange {
        name: name.into(),
        before: before.into(),
        after: truncate_chars(after, MAX_VALUE_CHARS).into(),
    };
    let health =
        field("healthy", if healthy { "false" } else { "true" }, if healthy { "true" } else { "false" });
    let fields = vec![health, field("because", "", reason)];
    ResourceChange { resource: instance_resource(service, instance), existed: true, exists: true, fields }
}
