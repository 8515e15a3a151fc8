//! The state that a member reports to the others.

use crate::base::time::Millis;
use crate::cluster::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The state of a member that must equal that of the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberNotes {
    /// Its wall-clock time.
    pub date: Millis,
    /// Its member list, including itself.
    pub members: Vec<ListedMember>,
    /// The voters of its Raft group; empty until it has joined one.
    pub voters: BTreeSet<NodeId>,
    /// The last log index that it has applied.
    pub applied: Option<u64>,
    /// The checksum of each bucket of ephemeral publications; `None` while they are loading or
    /// cannot be read.
    pub ephemeral: Option<Vec<u32>>,
    /// The number of last-known instances, which are listed but not replicated.
    pub last_known: Option<usize>,
    /// The digest of the active version of each plugin that is not bundled.
    pub plugins: BTreeMap<String, String>,
    /// The digest of each setting that must be equal. A key is compared among the members that report it.
    pub settings: BTreeMap<String, u64>,
}

/// An entry of a member list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ListedMember {
    /// `None` until it has been reached. Lists are compared by id, since a member may have several addresses.
    pub id: Option<NodeId>,
    /// The address in this list.
    pub address: String,
    /// Whether the owner of the list is in contact with it.
    pub is_reached: bool,
    /// Whether it is another member of the Raft group, which the owner's lookup does not name.
    #[serde(default)]
    pub is_omitted: bool,
}

/// The result of asking one member for its notes.
#[derive(Clone, Debug)]
pub struct Sample {
    /// Its address in the member list of this node.
    pub member: String,
    /// Its answer.
    pub answer: Answer,
}

/// A member's answer to a request for its notes.
#[derive(Clone, Debug)]
pub enum Answer {
    /// It sent them.
    Notes {
        /// The member's id.
        id: NodeId,
        /// The notes.
        notes: MemberNotes,
        /// This node's wall-clock time at the request.
        sent: Millis,
        /// The same at the response.
        received: Millis,
    },
    /// It did not respond.
    Silent,
}

/// A member that sent its notes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Responder<'a> {
    pub(super) id: NodeId,
    pub(super) member: &'a str,
    pub(super) notes: &'a MemberNotes,
    /// Lower and upper bound of how far its clock is ahead of this node's, in milliseconds.
    pub(super) clock_offset: (i64, i64),
}

impl<'a> Responder<'a> {
    /// Returns the responders by id, so that every member breaks ties alike.
    pub(super) fn all(samples: &'a [Sample]) -> Vec<Self> {
        let responder = |sample: &'a Sample| {
            let Answer::Notes { id, notes, sent, received } = &sample.answer else { return None };
            let ahead_of = |date: &Millis| notes.date.0.wrapping_sub(date.0).cast_signed();
            let clock_offset = (ahead_of(received), ahead_of(sent));
            Some(Self { id: *id, member: &sample.member, notes, clock_offset })
        };
        let mut all: Vec<_> = samples.iter().filter_map(responder).collect();
        all.sort_by_key(|responder| responder.id);
        all
    }

    pub(super) fn estimated_offset(&self) -> i64 {
        self.clock_offset.0.midpoint(self.clock_offset.1)
    }
}

/// Returns the most common value; of several, the first.
pub(super) fn most_common<T: PartialEq>(values: impl Iterator<Item = T> + Clone) -> Option<T> {
    let count = |value: &T| values.clone().filter(|other| other == value).count();
    values.clone().min_by_key(|value| std::cmp::Reverse(count(value)))
}
