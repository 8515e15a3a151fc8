//! Decides whether the only voter of a Raft group serves, or *yields* to a node in its member list.
//!
//! A node that has run standalone, a clone of it, and a restored or recovered node are each their own quorum,
//! so Raft does not keep them from accepting conflicting writes. Instead, each states a [`Contender`] in the
//! handshake, and all apply the same order to those.
//!
//! A node's rank only rises until it yields, so the best one never yields, however outdated its knowledge of
//! the others is. The rank follows from a stored [`ServiceRecord`], so restarts do not change it.
//!
//! No rank can tell which data an operator wants: a test node or a clone may be older, or have a longer log.
//! So the winner only serves. It admits no member while another node may have data, because a larger group
//! never yields. The operator decides by emptying the other nodes.

use super::fitness::QuorumHistory;
use crate::Millis;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Maximum time for which a starting node waits for others to yield. One that lists this node dials it
/// several times meanwhile, and one that does not will never yield.
const YIELD_TIMEOUT: Millis = Millis::from_secs(10);

/// The outcome of a sole voter's decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// It is starting, and takes no clients yet.
    Undecided,
    /// It takes clients.
    Serving,
    /// It leaves the clients to another node.
    Yielded,
}

/// A sole voter, as it describes itself to other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contender {
    /// Its decision so far.
    pub outcome: Outcome,
    has_data: bool,
    since: Option<Millis>,
    address: String,
    /// Tells clones apart that even advertise the same address.
    incarnation: u64,
}

impl Contender {
    /// The greater rank wins. A node that has never served is the later one, whatever its clock shows.
    fn rank(&self) -> impl Ord + use<> {
        let tie_break = Reverse((self.address.clone(), self.incarnation));
        (self.has_data, self.outcome != Outcome::Yielded, self.since.map(Reverse), tie_break)
    }
}

/// The node that the latest handshake found at a listed address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Contact {
    /// None, another member of this node's group, or one of a group that a recovery has given up.
    #[default]
    Unknown,
    /// A node with an empty data directory, which can join any group.
    Groupless,
    /// Another sole voter.
    SoleVoter(Contender),
    /// A member of a larger group, or a node whose release does not say. Either counts as having data.
    Member(QuorumHistory),
}

impl Contact {
    fn has_yielded(&self) -> bool {
        matches!(self, Self::SoleVoter(other) if other.outcome == Outcome::Yielded)
    }
}

/// The state of a sole voter that outlasts a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceRecord {
    /// Stays set, so that deleting the data does not hand the cluster to an old copy of it.
    has_data: bool,
    /// The address and date at which it first served. A clone has another address, and so is later.
    first_served: Option<(String, Millis)>,
    yielded_to: Option<String>,
    /// Whether a restored or recovered node has run standalone since, and so may have been cloned.
    #[serde(default)]
    was_standalone: bool,
}

impl ServiceRecord {
    /// Returns the record of a restored or recovered node that runs standalone.
    pub fn standalone() -> Self {
        Self { was_standalone: true, ..Self::default() }
    }
}

/// A sole voter's knowledge of itself and the listed nodes.
#[derive(Clone, Debug)]
pub struct Surroundings {
    /// Whether it started its group without data. A restored or recovered node did not.
    pub is_founder: bool,
    /// An entry for every other listed address.
    pub contacts: BTreeMap<String, Contact>,
    /// The time since its first decision after the start.
    pub elapsed: Millis,
    /// The time since the Unix epoch.
    pub date: Millis,
}

/// The decision of one node, from its start on.
#[derive(Clone, Debug)]
pub struct SoleVoter {
    address: String,
    incarnation: u64,
    record: ServiceRecord,
    is_starting: bool,
}

impl SoleVoter {
    /// Creates the state of a node that starts at `address`.
    pub fn new(address: String, incarnation: u64, mut record: ServiceRecord) -> Self {
        record.first_served.take_if(|(served_at, _)| *served_at != address);
        Self { address, incarnation, record, is_starting: true }
    }

    /// Returns the state to store.
    pub const fn record(&self) -> &ServiceRecord {
        &self.record
    }

    /// Returns the listed address of the node that it has yielded to.
    pub fn yielded_to(&self) -> Option<&str> {
        self.record.yielded_to.as_deref()
    }

    /// Returns whether it has ever been found to have user data.
    pub const fn has_data(&self) -> bool {
        self.record.has_data
    }

    /// Records that it has user data.
    pub const fn set_has_data(&mut self) {
        self.record.has_data = true;
    }

    /// Returns its decision so far.
    pub const fn outcome(&self) -> Outcome {
        match (&self.record.yielded_to, self.is_starting) {
            (Some(_), _) => Outcome::Yielded,
            (None, true) => Outcome::Undecided,
            (None, false) => Outcome::Serving,
        }
    }

    /// Returns its description for other nodes.
    pub fn contender(&self) -> Contender {
        Contender {
            outcome: self.outcome(),
            has_data: self.record.has_data,
            since: self.record.first_served.as_ref().map(|(_, date)| *date),
            address: self.address.clone(),
            incarnation: self.incarnation,
        }
    }

    /// Returns whether it yields to every [`Contact::Member`], so that none of those may withdraw for it.
    pub const fn yields_to_any_member(&self, is_founder: bool) -> bool {
        is_founder && !self.record.has_data
    }

    /// Returns whether a listed node keeps it from admitting members, because that one has data or may have.
    /// `is_chosen` means that an operator has let this node start a cluster without the others.
    pub fn awaits(&self, other: &Contact, is_founder: bool, is_chosen: bool) -> bool {
        // A restore or recovery is a choice too, and the nodes that it replaces may never answer.
        let is_chosen = is_chosen || !(is_founder || self.record.was_standalone);
        match other {
            Contact::Groupless => false,
            Contact::SoleVoter(rival) => rival.has_data || self.yields_to(other, is_founder),
            Contact::Unknown | Contact::Member(_) => !is_chosen,
        }
    }

    /// Records that the node is not a sole voter, so that Raft alone decides about its writes.
    pub fn defer_to_group(&mut self) {
        self.record.yielded_to = None;
        self.is_starting = false;
    }

    /// Updates the outcome. The node must have tried every listed address since its start.
    pub fn decide(&mut self, seen: &Surroundings) {
        let superiors = seen.contacts.iter().filter(|(_, other)| self.yields_to(other, seen.is_founder));
        let best = superiors.min_by_key(|(address, other)| {
            (other.has_yielded(), self.yielded_to() != Some(address.as_str()))
        });
        match best {
            // The node that both have yielded to may only be restarting.
            Some((_, other)) if other.has_yielded() && self.outcome() == Outcome::Yielded => {}
            Some((address, _)) => self.record.yielded_to = Some(address.clone()),
            None if self.may_serve(seen) => {
                self.record.yielded_to = None;
                self.record.first_served.get_or_insert_with(|| (self.address.clone(), seen.date));
                self.is_starting = false;
            }
            None => {}
        }
    }

    fn yields_to(&self, other: &Contact, is_founder: bool) -> bool {
        match other {
            Contact::Unknown | Contact::Groupless => false,
            Contact::SoleVoter(other) => other.rank() > self.contender().rank(),
            Contact::Member(QuorumHistory::Fit) => true,
            // An operator has chosen the data of a restored node over that of members without a quorum.
            Contact::Member(QuorumHistory::Proven) => is_founder,
            Contact::Member(QuorumHistory::Unproven) => self.yields_to_any_member(is_founder),
        }
    }

    /// Returns whether a node that knows of no better one takes clients.
    fn may_serve(&self, seen: &Surroundings) -> bool {
        let mut others = seen.contacts.values();
        if let Some(winner) = self.yielded_to() {
            // Neither silence nor a shorter list shows that the winner's data is gone.
            return seen.contacts.contains_key(winner)
                && others.all(|other| *other == Contact::Groupless || other.has_yielded());
        }
        let is_contested = others.any(|other| matches!(other, Contact::SoleVoter(_)) && !other.has_yielded());
        !self.is_starting || !is_contested || seen.elapsed >= YIELD_TIMEOUT
    }
}

#[cfg(test)]
mod tests;
