//! In-memory index of proposals, and their limits.

use crate::change::{Author, Change};
use crate::error::PublishError;
use muster_core::Millis;
use muster_core::access::approval::ApprovalDenied;
use muster_core::config::{MAX_PROPOSAL_BYTES, MAX_PROPOSALS, ProposedChange};
use muster_core::persist::RowKey;
use parking_lot::RwLock;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of ended proposals that a new one removes. More than one, so that a backlog shrinks.
const MAX_FORGOTTEN: usize = 32;

/// The waiting and the ended proposals, by their rows.
#[derive(Debug, Default)]
pub struct ProposalIndex(RwLock<BTreeMap<RowKey, Arc<ProposedChange>>>);

impl ProposalIndex {
    pub(crate) fn set(&self, row: RowKey, proposal: Option<ProposedChange>) {
        match proposal {
            Some(proposal) => self.0.write().insert(row, Arc::new(proposal)),
            None => self.0.write().remove(&row),
        };
    }

    /// Returns the proposal `id`.
    pub fn get(&self, id: &str) -> Option<Arc<ProposedChange>> {
        let all = self.0.read();
        let slot = || all.values().find(|proposal| *proposal.id == *id);
        all.get(&RowKey::ProposedChange(id.to_owned())).or_else(slot).cloned()
    }

    /// Returns all proposals, in no order.
    pub(crate) fn all(&self) -> Vec<Arc<ProposedChange>> {
        self.0.read().values().cloned().collect()
    }

    /// Returns whether a proposal waits in `namespace`.
    pub(crate) fn has_waiting_in(&self, namespace: &str) -> bool {
        let all = self.0.read();
        all.values().any(|one| one.decision.is_none() && one.keys().any(|key| key.namespace() == namespace))
    }

    /// Checks that `author` may add `change` as a proposal.
    pub(crate) fn admit(&self, change: &Change, author: &Author) -> Result<(), PublishError> {
        let mut waiting = self.all();
        waiting.retain(|proposal| proposal.decision.is_none());
        let is_own = |proposal: &ProposedChange| Some(&proposal.author) == author.user.as_ref();
        if waiting.extract_if(.., |old| change.replaces.contains(&old.id)).any(|old| !is_own(&old)) {
            return Err(ApprovalDenied::NotAuthor.into());
        }
        let fits = |others: &[Arc<ProposedChange>], share: u8| {
            let bytes = others.iter().map(|other| other.bytes).sum::<u64>() + change.bytes();
            others.len() < MAX_PROPOSALS / usize::from(share)
                && bytes <= MAX_PROPOSAL_BYTES / u64::from(share)
        };
        // One account must not take all places, or it would block the others' emergencies.
        let own: Vec<_> = waiting.iter().filter(|other| is_own(other)).cloned().collect();
        if fits(&waiting, 1) && fits(&own, 2) { Ok(()) } else { Err(PublishError::TooManyProposals) }
    }

    /// Returns the rows of the oldest proposals that ended before `since`, or exceed the limits.
    pub(crate) fn expired(&self, since: Millis) -> Vec<RowKey> {
        let all = self.all();
        let mut ended: Vec<_> = all.iter().filter_map(|one| Some((one.decision.as_ref()?.at, one))).collect();
        ended.sort_unstable_by_key(|(at, _)| Reverse(*at));
        let mut bytes = 0;
        let kept = ended.iter().take(MAX_PROPOSALS).take_while(|(at, proposal)| {
            bytes += proposal.bytes;
            *at >= since && bytes <= MAX_PROPOSAL_BYTES
        });
        ended[kept.count()..].iter().rev().take(MAX_FORGOTTEN).map(|(_, proposal)| proposal.row()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::config::{ProposalDecision, ProposalOutcome};

    fn add(index: &ProposalIndex, id: &str, bytes: u64, ended: Option<u64>) {
        let outcome = ProposalOutcome::Aborted;
        let proposal = ProposedChange {
            id: id.into(),
            author: "ann".into(),
            author_names: Vec::new(),
            ip: "".into(),
            at: Millis(0),
            comment: None,
            edits: Vec::new(),
            bases: Vec::new(),
            bytes,
            decision: ended.map(|at| ProposalDecision { outcome, user: None, at: Millis(at), reason: None }),
            is_slot: false,
        };
        index.set(proposal.row(), Some(proposal));
    }

    #[test]
    fn ended_proposals_are_bounded_by_age_size_and_number() {
        let (index, row) = (ProposalIndex::default(), |id: &str| RowKey::ProposedChange(id.into()));
        add(&index, "waiting", 1, None);
        add(&index, "old", 1, Some(1));
        assert_eq!((index.expired(Millis(1)), index.expired(Millis(2))), (vec![], vec![row("old")]));
        add(&index, "large", MAX_PROPOSAL_BYTES, Some(2));
        assert_eq!(index.expired(Millis(0)), [row("old")]);
        (0..MAX_PROPOSALS).for_each(|id| add(&index, &id.to_string(), 0, Some(3)));
        assert_eq!(index.expired(Millis(0)), [row("old"), row("large")]);
    }

    #[test]
    fn an_account_takes_at_most_half_of_the_places() {
        let index = ProposalIndex::default();
        (0..MAX_PROPOSALS / 2).for_each(|id| add(&index, &id.to_string(), 0, None));
        let admit = |user, replaces: &[&str]| {
            let change =
                Change { replaces: replaces.iter().map(|id| (*id).into()).collect(), ..Change::default() };
            index.admit(&change, &Author::new(Some(user), ""))
        };
        assert!(matches!(admit("ann", &[]), Err(PublishError::TooManyProposals)));
        assert!(admit("ann", &["1"]).is_ok() && admit("bob", &[]).is_ok());
        assert!(matches!(admit("bob", &["1"]), Err(PublishError::ApprovalDenied(_))));
    }
}
