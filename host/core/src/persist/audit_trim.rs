//! Keeps an audit log within its budget by removing the oldest entries of its heaviest users.
//!
//! Appending an entry evicts the oldest one beyond 50,000. That rule cannot change, because members of all
//! releases must apply it alike. So the leader trims the log before it gets that long. It selects the entries
//! and names them in the command.

use super::audit::{entry_key, range_key};
use super::{Row, RowChange, Rows, put, remove};
use crate::access::audit::{AuditEntry, AuditLogKind, AuditRange};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

/// The entries to remove from an audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditTrim {
    /// The log.
    #[serde(rename = "book")]
    pub log: AuditLogKind,
    /// Numbers of the entries.
    pub numbers: Vec<u64>,
    /// The new [`AuditRange::first`].
    pub first: u64,
}

impl AuditTrim {
    /// Applying a trim twice changes nothing more.
    pub(super) fn changes<R: Rows>(&self, rows: &R) -> Result<Vec<RowChange>, R::Error> {
        let Some(Row::AuditRange(range)) = rows.get(&range_key(self.log))? else { return Ok(Vec::new()) };
        let range = AuditRange { first: self.first.max(range.first).min(range.next), ..range };
        let removed = self.numbers.iter().map(|number| remove(entry_key(self.log, *number)));
        Ok(removed.chain([put(range_key(self.log), Row::AuditRange(range))]).collect())
    }
}

/// The entries of an audit log, grouped by the owner that they count against.
#[derive(Debug)]
pub struct AuditUsage {
    log: AuditLogKind,
    /// Numbers of each owner's entries, oldest first.
    owners: BTreeMap<String, VecDeque<u64>>,
    count: u64,
    next: u64,
}

impl AuditUsage {
    /// Creates an empty tally for `log`.
    pub const fn new(log: AuditLogKind) -> Self {
        Self { log, owners: BTreeMap::new(), count: 0, next: 0 }
    }

    /// Counts an entry that is older than all that were counted before.
    pub fn add_older(&mut self, number: u64, entry: &AuditEntry) {
        self.owners.entry(owner(self.log, entry).to_owned()).or_default().push_front(number);
        self.count += 1;
        self.next = self.next.max(number + 1);
    }

    /// Selects entries until `keep` are left, each time the oldest of the owner who has the most.
    pub fn trim_to(self, keep: u64) -> AuditTrim {
        // Among equally heavy owners, the oldest entry goes first.
        let rank =
            |numbers: VecDeque<u64>| Some((numbers.len(), std::cmp::Reverse(*numbers.front()?), numbers));
        let mut heaviest: BinaryHeap<_> = self.owners.into_values().filter_map(rank).collect();
        let mut numbers = Vec::new();
        for _ in keep..self.count {
            let Some((_, _, mut entries)) = heaviest.pop() else { break };
            numbers.extend(entries.pop_front());
            heaviest.extend(rank(entries));
        }
        AuditTrim { log: self.log, numbers, first: self.next.saturating_sub(self.count.min(keep)) }
    }
}

/// A change counts against its user, or its address if it is anonymous.
/// A health transition counts against its service.
fn owner(log: AuditLogKind, entry: &AuditEntry) -> &str {
    let service = || entry.changes.first()?.service();
    match log {
        AuditLogKind::Changes => entry.actor.name.as_deref().unwrap_or(&entry.actor.from),
        AuditLogKind::Health => service().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::audit::{AuditActor, health_transition};
    use crate::base::ids::ServiceKey;
    use crate::base::time::Millis;

    fn trim(log: AuditLogKind, owners: &str, keep: u64) -> (Vec<u64>, u64) {
        let mut usage = AuditUsage::new(log);
        for (number, owner) in owners.char_indices().rev() {
            let name = owner.to_string();
            let actor = match log {
                AuditLogKind::Changes if owner.is_ascii_digit() => {
                    AuditActor { name: None, from: name.as_str().into() }
                }
                AuditLogKind::Changes => AuditActor { name: Some(name.as_str().into()), from: "1".into() },
                AuditLogKind::Health => AuditActor::default(),
            };
            let changes = vec![health_transition(
                &ServiceKey::new("", "", &name),
                &format!("127.0.0.1:{number}"),
                true,
                "",
            )];
            usage.add_older(
                number as u64,
                &AuditEntry { at: Millis(1), actor, note: "".into(), changes, omitted: 0 },
            );
        }
        let AuditTrim { numbers, first, .. } = usage.trim_to(keep);
        (numbers, first)
    }

    #[test]
    fn the_oldest_entries_of_the_heaviest_owner_go_first() {
        for log in [AuditLogKind::Changes, AuditLogKind::Health] {
            assert_eq!(trim(log, "abbcbbb", 4), (vec![1, 2, 4], 3));
            assert_eq!(trim(log, "a2111", 3), (vec![2, 3], 2));
            assert_eq!(trim(log, "abcabc", 3), (vec![0, 1, 2], 3));
            assert_eq!(trim(log, "ab", 3), (vec![], 0));
        }
    }
}
