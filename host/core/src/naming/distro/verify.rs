//! Anti-entropy: members compare a digest per writer, and exchange versions only where digests differ.
//!
//! Each node sends the digest of its own writes, and those of writers that are not serving.

use super::scan::ScanJob;
use crate::base::time::Millis;
use crate::cluster::ledger::{BUCKETS, Digest};
use crate::cluster::message::MAX_KEYS;
use crate::cluster::outbox::Outbox;
use crate::cluster::{DistroMessage, NodeId, PublicationKey, Version};
use crate::naming::Naming;
use crate::naming::retention::Retention;
use std::collections::{BTreeMap, BTreeSet};

/// Interval between comparisons. Source: Nacos `nacos.core.protocol.distro.data.verify.intervalMs`.
pub const VERIFY_INTERVAL: Millis = Millis::from_secs(5);

impl super::Distro {
    /// Returns `false` while data changes in bulk. All buckets differ then, so each comparison would exchange
    /// every key.
    fn can_verify(&self, retention: &Retention) -> bool {
        self.load.is_done() && !retention.replacements.has_backlog() && !self.scans.has_repair()
    }
}

impl Naming {
    pub(super) fn verify_due(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        if distro.verify_at.is_none_or(|at| at > now) {
            return;
        }
        distro.verify_at = Some(now + VERIFY_INTERVAL);
        if !distro.can_verify(&self.retention) {
            return;
        }
        // Include members with no data here: their first write may have to arrive through a third member.
        let known = distro.ledger.writers().chain(distro.view.others.keys().copied());
        let absent = known.filter(|writer| !distro.view.is_serving(*writer));
        let writers: BTreeSet<NodeId> = absent.chain([distro.id]).collect();
        let writers: Vec<_> =
            writers.into_iter().map(|writer| (writer, distro.ledger.digest(writer))).collect();
        let is_idle = |peer: &NodeId| distro.outboxes.get(peer).is_some_and(Outbox::is_empty);
        let peers: Vec<NodeId> = distro.view.others.keys().copied().filter(is_idle).collect();
        for peer in peers {
            self.send(peer, DistroMessage::Verify { writers: writers.clone(), running_time: Some(now) });
        }
    }

    /// Compares another member's digests with the local ones.
    pub(super) fn handle_verify(&mut self, from: NodeId, writers: &[(NodeId, Digest)]) {
        let Some(distro) = self.distro.as_ref().filter(|distro| distro.can_verify(&self.retention)) else {
            return;
        };
        let differs = |(writer, digest): &&(NodeId, Digest)| distro.ledger.digest(*writer) != *digest;
        let differing: Vec<NodeId> = writers.iter().filter(differs).map(|(writer, _)| *writer).collect();
        for writer in differing {
            let Some(distro) = &mut self.distro else { return };
            distro.counters.differences += 1;
            let buckets = distro.ledger.buckets(writer);
            self.send(from, DistroMessage::Differ { writer, buckets });
        }
    }

    /// Sends the local versions in the buckets that differ.
    pub(super) fn handle_differ(&mut self, now: Millis, from: NodeId, writer: NodeId, theirs: &[u64]) {
        let Some(distro) = &self.distro else { return };
        if theirs.len() != BUCKETS {
            return;
        }
        let ours = distro.ledger.buckets(writer);
        let differing = (0..=u8::MAX).filter(|at| ours[usize::from(*at)] != theirs[usize::from(*at)]);
        let by_bucket = differing.map(|bucket| (bucket, Vec::new())).collect();
        self.start_scan(now, ScanJob::ListVersions { peer: from, writer, by_bucket });
    }

    pub(super) fn send_versions(
        &mut self,
        now: Millis,
        to: NodeId,
        writer: NodeId,
        by_bucket: BTreeMap<u8, Vec<(PublicationKey, Version)>>,
    ) {
        let mut buckets = Vec::new();
        let mut known = Vec::new();
        for (bucket, keys) in by_bucket {
            if !known.is_empty() && known.len() + keys.len() > MAX_KEYS {
                let buckets = std::mem::take(&mut buckets);
                let known = std::mem::take(&mut known);
                self.send(to, DistroMessage::Versions { writer, buckets, known, running_time: Some(now) });
            }
            buckets.push(bucket);
            known.extend(keys);
        }
        if !buckets.is_empty() {
            self.send(to, DistroMessage::Versions { writer, buckets, known, running_time: Some(now) });
        }
    }

    /// Sends the records that the other member lacks, and requests those that this node lacks.
    pub(super) fn handle_versions(
        &mut self,
        now: Millis,
        from: NodeId,
        writer: NodeId,
        buckets: &[u8],
        known: Vec<(PublicationKey, Version)>,
    ) {
        let Some(distro) = &mut self.distro else { return };
        if !distro.outboxes.contains_key(&from) {
            return;
        }
        let mut want = Vec::new();
        for (key, version) in &known {
            match distro.ledger.get(key) {
                Some(ours) if ours.version > *version => distro.repair(from, key.clone()),
                Some(ours) if ours.version == *version => {}
                _ => want.push(key.clone()),
            }
        }
        for keys in want.chunks(MAX_KEYS) {
            self.send(from, DistroMessage::Want { keys: keys.to_vec(), running_time: Some(now) });
        }
        let buckets = buckets.iter().copied().collect();
        let known = known.into_iter().map(|(key, _)| key).collect();
        self.start_scan(now, ScanJob::SendMissing { peer: from, writer, buckets, known });
    }
}
