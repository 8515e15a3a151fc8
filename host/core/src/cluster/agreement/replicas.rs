//! The rules for replicated data, which differs at any instant while there are writes.
//!
//! They tell data in flight from data that does not arrive by checking that the *same* data is
//! still missing later.

use super::notes::{Responder, most_common};
use super::topic::{Observation, SETTLE_TIME, Topic};
use crate::base::time::Millis;
use crate::cluster::NodeId;
use crate::cluster::lag::Backlog;
use crate::cluster::ledger::BUCKETS;
use std::collections::BTreeMap;

/// The log entries that each member has not applied, although another has.
#[derive(Debug, Default)]
pub(super) struct Backlogs(BTreeMap<NodeId, Backlog>);

impl Backlogs {
    pub(super) fn observe(&mut self, now: Millis, responders: &[Responder<'_>]) -> Vec<Observation> {
        self.0.retain(|id, _| responders.iter().any(|responder| responder.id == *id));
        let newest =
            responders.iter().filter_map(|responder| responder.notes.applied).max().unwrap_or_default();
        let behind = responders.iter().filter_map(|responder| {
            let applied = responder.notes.applied?;
            (self.0.entry(responder.id).or_default().observe(now, applied, newest) >= SETTLE_TIME).then(
                || {
                    let detail = format!("it has applied the log up to entry {applied} of {newest}");
                    Observation::certain(Topic::DurableData, responder.member, detail)
                },
            )
        });
        behind.collect()
    }
}

/// The buckets of ephemeral publications in which a member differs.
#[derive(Debug, Default)]
pub(super) struct BucketDifferences(BTreeMap<(NodeId, usize), BucketDifference>);

#[derive(Clone, Copy, Debug)]
struct BucketDifference {
    /// The XOR of both checksums, which identifies the publications that differ.
    /// Writes that reach both cancel out.
    checksum: u32,
    first_seen: Millis,
    last_seen: Millis,
}

impl BucketDifference {
    fn is_settled(&self) -> bool {
        self.last_seen.since(self.first_seen) >= SETTLE_TIME
    }

    fn next(previous: Option<&Self>, now: Millis, checksum: u32) -> Self {
        match previous {
            Some(known) if known.checksum == checksum => Self { last_seen: now, ..*known },
            // A write in flight hides a settled difference for a round.
            Some(known) if known.is_settled() && now.since(known.last_seen) < SETTLE_TIME => *known,
            _ => Self { checksum, first_seen: now, last_seen: now },
        }
    }
}

impl BucketDifferences {
    pub(super) fn observe(&mut self, now: Millis, responders: &[Responder<'_>]) -> Vec<Observation> {
        let previous = std::mem::take(&mut self.0);
        let mut settled = BTreeMap::<&str, usize>::new();
        for bucket in 0..BUCKETS {
            let checksums = responders
                .iter()
                .filter_map(|responder| Some((responder, *responder.notes.ephemeral.as_ref()?.get(bucket)?)));
            let Some(usual) = most_common(checksums.clone().map(|(_, checksum)| checksum)) else { break };
            for (responder, checksum) in checksums.filter(|(_, checksum)| *checksum != usual) {
                let key = (responder.id, bucket);
                let difference = BucketDifference::next(previous.get(&key), now, checksum ^ usual);
                self.0.insert(key, difference);
                if difference.is_settled() {
                    *settled.entry(responder.member).or_default() += 1;
                }
            }
        }
        let observe = |(member, count)| {
            let detail = format!("its ephemeral instances differ in at least {count} of the registrations");
            Observation::certain(Topic::EphemeralData, member, detail)
        };
        settled.into_iter().map(observe).collect()
    }
}
