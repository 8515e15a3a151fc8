//! The record of changes: who changed what, when, and from where.
//!
//! An entry is written by the same command as the change, so that there is none without the other. What it says of the rows is
//! put together by whoever proposes the command, from the rows that he has: all members keep the same text, whichever fields
//! their releases know.

use crate::ids::ServiceKey;
use crate::time::Millis;
use serde::{Deserialize, Serialize};

/// Characters of the values that it tells of.
pub(crate) const LONGEST: usize = 200;
/// Who turns the health of instances, as the record says it.
pub const CHECKS: &str = "health checks";

/// Who changes something.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct By {
    /// his name; none where nobody asked for one
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Box<str>>,
    /// the address that he asked from; blank of the node itself
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub from: Box<str>,
}

/// A change of one field. Blank is what was not there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Field {
    /// its name with those of what it is in, separated by dots
    pub name: Box<str>,
    /// what was there
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub before: Box<str>,
    /// what is there now
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub after: Box<str>,
}

/// Something that was changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Altered {
    /// what it is, such as `user dana`
    pub what: Box<str>,
    /// whether it was there before, and is now
    pub was: bool,
    /// see above
    pub is: bool,
    /// what is different, without secrets
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<Field>,
}

/// An entry of the record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// when, since the Unix epoch
    pub at: Millis,
    /// who
    pub by: By,
    /// what was done that no row tells of, such as taking a member out
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub note: Box<str>,
    /// what was changed
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub altered: Vec<Altered>,
    /// how many more rows were
    #[serde(default, skip_serializing_if = "is_none")]
    pub more: u32,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "as serde calls it")]
const fn is_none(count: &u32) -> bool {
    *count == 0
}

/// Which entries there are: from `first` up to the one before `next`. Once the log has been trimmed, its numbers have gaps, and
/// `next - first` is the number of entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ends {
    /// the oldest
    pub first: u64,
    /// the number of the next one
    pub next: u64,
}

/// Which record. What checks find has one of its own: an instance that comes and goes would otherwise push out what people did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Book {
    /// what people and plugins changed
    Changes,
    /// how the health of instances turned
    Health,
}

/// That the health of an instance turned, and because of what.
pub fn turned(service: &ServiceKey, instance: &str, healthy: bool, why: &str) -> Altered {
    let field = |name: &str, before: &str, after: &str| Field {
        name: name.into(),
        before: before.into(),
        after: after.chars().take(LONGEST).collect::<String>().into(),
    };
    let health =
        field("healthy", if healthy { "false" } else { "true" }, if healthy { "true" } else { "false" });
    let fields = vec![health, field("because", "", why)];
    Altered { what: format!("instance {instance} of {service}").into(), was: true, is: true, fields }
}
