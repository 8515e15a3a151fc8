//! Follows differences from one round of notes to the next.

use super::notes::{Answer, Responder, Sample};
use super::replicas::{Backlogs, BucketDifferences};
use super::rules;
use super::topic::Topic;
use crate::base::time::Millis;
use crate::cluster::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// A lasting difference between a member and the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// Its subject.
    pub topic: Topic,
    /// The member's address.
    pub member: String,
    /// A clause about the member, such as "its clock is 9 s behind that of 10.0.0.1:8848".
    pub detail: String,
}

/// The result of a round.
#[derive(Clone, Debug, Default)]
pub struct Comparison {
    /// The lasting differences.
    pub differences: Vec<Difference>,
    /// The members that any responding member is in contact with.
    pub reached: BTreeSet<NodeId>,
    /// The lead of each member's clock over this node's, in milliseconds.
    pub clock_offsets: Vec<(String, i64)>,
}

/// The beginning or end of a difference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AgreementChange {
    /// A member differs.
    Diverged(Difference),
    /// The member with this address agrees again.
    Converged(String, Topic),
}

/// The differences that this node has seen.
#[derive(Debug, Default)]
pub struct AgreementTracker {
    /// Since when every round has shown a difference, by member and topic.
    open: BTreeMap<(String, Topic), Millis>,
    /// The differences whose beginning was returned as a change, and whose end was not.
    announced: BTreeSet<(String, Topic)>,
    applied: Backlogs,
    buckets: BucketDifferences,
}

impl AgreementTracker {
    /// Compares a round of notes, with one sample for each member including this node. `now` is monotonic.
    pub fn observe(&mut self, now: Millis, samples: &[Sample]) -> (Comparison, Vec<AgreementChange>) {
        let responders = Responder::all(samples);
        let mut observations = rules::compare(samples, &responders);
        observations.extend(self.applied.observe(now, &responders));
        observations.extend(self.buckets.observe(now, &responders));
        let previous = std::mem::take(&mut self.open);
        let mut differences = Vec::new();
        for seen in observations {
            let key = (seen.member.clone(), seen.topic);
            let since = previous.get(&key).copied().unwrap_or(now);
            self.open.insert(key, since);
            if now.since(since) >= seen.settle_time {
                differences.push(Difference { topic: seen.topic, member: seen.member, detail: seen.detail });
            }
        }
        let changes = self.changes(&differences, samples);
        let listed = responders.iter().flat_map(|responder| &responder.notes.members);
        let reached = listed.filter(|listed| listed.is_reached).filter_map(|listed| listed.id).collect();
        let clock_offsets = responders.iter().map(|one| (one.member.to_owned(), one.estimated_offset()));
        (Comparison { differences, reached, clock_offsets: clock_offsets.collect() }, changes)
    }

    fn changes(&mut self, differences: &[Difference], samples: &[Sample]) -> Vec<AgreementChange> {
        let mut changes = Vec::new();
        // Silence does not end a difference.
        let is_complete = !samples.iter().any(|sample| matches!(sample.answer, Answer::Silent));
        self.announced.retain(|key @ (member, topic)| {
            let is_listed = samples.iter().any(|sample| sample.member == *member);
            let has_ended = is_listed && is_complete && !self.open.contains_key(key);
            changes.extend(has_ended.then(|| AgreementChange::Converged(member.clone(), *topic)));
            is_listed && !has_ended
        });
        for difference in differences.iter().filter(|difference| difference.topic.is_observed()) {
            if self.announced.insert((difference.member.clone(), difference.topic)) {
                changes.push(AgreementChange::Diverged(difference.clone()));
            }
        }
        changes
    }
}
