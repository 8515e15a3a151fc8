//! Keeps an audit log within its budget by removing the oldest entries of its heaviest users.
//!
//! Appending an entry evicts the oldest one beyond 50,000. That rule cannot change, because members of all releases must apply it
//! alike. So the leader trims the log before it gets that long. It selects the entries and names them in the command.

use super::audit::{ends_of, entry_of};
use super::{Change, Row, Rows, put, remove};
use crate::audit::{Book, Ends, Entry};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

/// The entries to remove from an audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditTrim {
    /// The log.
    pub book: Book,
    /// Numbers of the entries.
    pub numbers: Vec<u64>,
    /// The new [`Ends::first`].
    pub first: u64,
}

impl AuditTrim {
    /// Applying a trim twice changes nothing more.
    pub(super) fn changes<R: Rows>(&self, rows: &R) -> Result<Vec<Change>, R::Error> {
        let Some(Row::AuditEnds(ends)) = rows.get(&ends_of(self.book))? else { return Ok(Vec::new()) };
        let ends = Ends { first: self.first.max(ends.first).min(ends.next), ..ends };
        let removed = self.numbers.iter().map(|number| remove(entry_of(self.book, *number)));
        Ok(removed.chain([put(ends_of(self.book), Row::AuditEnds(ends))]).collect())
    }
}

/// The entries of an audit log, by whom they count against.
#[derive(Debug)]
pub struct AuditUsage {
    book: Book,
    /// Numbers of each owner's entries, oldest first.
    owners: BTreeMap<String, VecDeque<u64>>,
    count: u64,
    next: u64,
}

impl AuditUsage {
    /// Creates an empty one.
    pub const fn new(book: Book) -> Self {
        Self { book, owners: BTreeMap::new(), count: 0, next: 0 }
    }

    /// Counts an entry that is older than all that were counted before.
    pub fn add_older(&mut self, number: u64, entry: &Entry) {
        self.owners.entry(owner(self.book, entry).to_owned()).or_default().push_front(number);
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
        AuditTrim { book: self.book, numbers, first: self.next.saturating_sub(self.count.min(keep)) }
    }
}

/// A change counts against its user, or its address if it is anonymous. A health transition counts against its service.
fn owner(book: Book, entry: &Entry) -> &str {
    let service = || Some(entry.altered.first()?.what.split_once(" of ")?.1);
    match book {
        Book::Changes => entry.by.name.as_deref().unwrap_or(&entry.by.from),
        Book::Health => service().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::{By, turned};
    use crate::ids::ServiceKey;
    use crate::time::Millis;

    fn trim(book: Book, owners: &str, keep: u64) -> (Vec<u64>, u64) {
        let mut usage = AuditUsage::new(book);
        for (number, owner) in owners.char_indices().rev() {
            let name = owner.to_string();
            let by = match book {
                Book::Changes if owner.is_ascii_digit() => By { name: None, from: name.as_str().into() },
                Book::Changes => By { name: Some(name.as_str().into()), from: "1".into() },
                Book::Health => By::default(),
            };
            let altered =
                vec![turned(&ServiceKey::new("", "", &name), &format!("127.0.0.1:{number}"), true, "")];
            usage.add_older(number as u64, &Entry { at: Millis(1), by, note: "".into(), altered, more: 0 });
        }
        let AuditTrim { numbers, first, .. } = usage.trim_to(keep);
        (numbers, first)
    }

    #[test]
    fn the_oldest_entries_of_the_heaviest_owner_go_first() {
        for book in [Book::Changes, Book::Health] {
            assert_eq!(trim(book, "abbcbbb", 4), (vec![1, 2, 4], 3));
            assert_eq!(trim(book, "a2111", 3), (vec![2, 3], 2));
            assert_eq!(trim(book, "abcabc", 3), (vec![0, 1, 2], 3));
            assert_eq!(trim(book, "ab", 3), (vec![], 0));
        }
    }
}
