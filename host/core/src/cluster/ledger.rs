//! The latest known version of every publication, including tombstones.

use super::owner::{NodeId, mix};
use super::record::{PublicationKey, RemovalReason};
use super::version::Version;
use crate::base::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

/// Minimum time for which a tombstone is kept. It exceeds the longest message delay.
pub const TOMBSTONE_TTL: Millis = Millis::from_secs(600);
/// Maximum number of tombstones. Beyond it, the oldest are purged early.
const MAX_TOMBSTONES: usize = 1_000_000;
/// Number of buckets that a writer's publications are split into when digests differ.
pub const BUCKETS: usize = 256;

/// Order-independent checksum of a set of publications and their versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// Number of publications.
    pub count: u64,
    /// XOR of their hashes.
    pub hash: u64,
}

/// The known state of one publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LedgerEntry {
    /// Its latest version.
    pub version: Version,
    /// Why it was removed, or `None` if it is live.
    pub removed: Option<RemovalReason>,
    /// The bucket of its key. Stored, so that a scan hashes nothing.
    pub bucket: u8,
}

/// Position of a publication in the ledger. Those of a service are adjacent, so a member that loads them
/// builds each list once, and a search compares few texts. The order survives a restart, because another
/// member may be paging through it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    service_hash: u64,
    key: PublicationKey,
}

impl From<&PublicationKey> for Position {
    fn from(key: &PublicationKey) -> Self {
        Self { service_hash: key.service_hash(), key: key.clone() }
    }
}

#[derive(Debug)]
struct WriterDigests {
    total: Digest,
    buckets: Box<[u64; BUCKETS]>,
}

/// Versions, tombstones and per-writer digests of all publications.
#[derive(Debug, Default)]
pub struct VersionLedger {
    entries: BTreeMap<Position, LedgerEntry>,
    digests: BTreeMap<NodeId, WriterDigests>,
    /// Removals in order of arrival.
    tombstones: VecDeque<(Millis, PublicationKey, Version)>,
    /// The time for which an isolated member may keep a publication whose removal it has missed.
    longest_isolation: Millis,
}

impl VersionLedger {
    /// Creates a ledger whose tombstones outlast `longest_isolation`, so that a member that
    /// returns restores nothing.
    pub fn new(longest_isolation: Millis) -> Self {
        Self { longest_isolation, ..Self::default() }
    }

    /// Returns the time for which a tombstone is kept.
    pub fn tombstone_ttl(&self) -> Millis {
        TOMBSTONE_TTL.max(self.longest_isolation)
    }

    /// Returns the entry for `key`.
    pub fn get(&self, key: &PublicationKey) -> Option<LedgerEntry> {
        self.entries.get(&Position::from(key)).copied()
    }

    /// Stores a version. Returns `false` and changes nothing if it is not newer.
    pub fn put(
        &mut self,
        now: Millis,
        key: &PublicationKey,
        version: Version,
        removed: Option<RemovalReason>,
    ) -> bool {
        let hash = key.hash();
        let new = LedgerEntry { version, removed, bucket: bucket(hash) };
        let previous = match self.entries.entry(key.into()) {
            Entry::Occupied(known) if known.get().version >= version => return false,
            Entry::Occupied(mut known) => Some(known.insert(new)),
            Entry::Vacant(unknown) => {
                unknown.insert(new);
                None
            }
        };
        if let Some(LedgerEntry { version: previous, removed: None, .. }) = previous {
            self.update_digest(hash, previous, false);
        }
        match removed {
            None => self.update_digest(hash, version, true),
            Some(_) => self.tombstones.push_back((now, key.clone(), version)),
        }
        true
    }

    /// Removes an entry without leaving a tombstone.
    pub fn forget(&mut self, key: &PublicationKey) {
        if let Some(LedgerEntry { version, removed: None, .. }) = self.entries.remove(&key.into()) {
            self.update_digest(key.hash(), version, false);
        }
    }

    fn update_digest(&mut self, hash: u64, version: Version, add: bool) {
        let entry_hash = mix(hash ^ mix(version.stamp ^ mix(version.node.0 ^ version.amendment)));
        let new_digests = || WriterDigests { total: Digest::default(), buckets: Box::new([0; BUCKETS]) };
        let digests = self.digests.entry(version.node).or_insert_with(new_digests);
        digests.total.hash ^= entry_hash;
        digests.buckets[usize::from(bucket(hash))] ^= entry_hash;
        digests.total.count =
            if add { digests.total.count + 1 } else { digests.total.count.saturating_sub(1) };
        if digests.total.count == 0 {
            self.digests.remove(&version.node);
        }
    }

    /// Removes expired tombstones.
    pub fn purge(&mut self, now: Millis) {
        while let Some((removed_at, _, _)) = self.tombstones.front()
            && (now.since(*removed_at) >= self.tombstone_ttl() || self.tombstones.len() > MAX_TOMBSTONES)
        {
            let Some((_, key, version)) = self.tombstones.pop_front() else { return };
            if let Entry::Occupied(entry) = self.entries.entry(Position::from(&key))
                && entry.get().version == version
            {
                entry.remove();
            }
        }
        if self.tombstones.len() < self.tombstones.capacity() / 4 {
            self.tombstones.shrink_to(self.tombstones.len() * 2);
        }
    }

    /// Returns when the oldest tombstone expires.
    pub fn next_purge(&self) -> Option<Millis> {
        self.tombstones.front().map(|(removed_at, ..)| *removed_at + self.tombstone_ttl())
    }

    /// Returns the numbers of live publications and of tombstones.
    pub fn len(&self) -> (usize, usize) {
        let live =
            self.digests.values().map(|digests| usize::try_from(digests.total.count).unwrap_or(usize::MAX));
        (live.sum(), self.tombstones.len())
    }

    /// Returns the writers of live publications.
    pub fn writers(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.digests.keys().copied()
    }

    /// Returns the digest of the live publications last written by `writer`.
    pub fn digest(&self, writer: NodeId) -> Digest {
        self.digests.get(&writer).map(|digests| digests.total).unwrap_or_default()
    }

    /// Returns the hash of each bucket of `writer`.
    pub fn buckets(&self, writer: NodeId) -> Vec<u64> {
        self.digests.get(&writer).map_or_else(|| vec![0; BUCKETS], |digests| digests.buckets.to_vec())
    }

    /// Returns a checksum of each bucket over all writers, without visiting the publications.
    pub fn checksums(&self) -> Vec<u32> {
        let checksum =
            |bucket: usize| self.digests.values().fold(0, |sum, writer| sum ^ writer.buckets[bucket]);
        (0..BUCKETS).map(|bucket| u32::try_from(checksum(bucket) >> 32).unwrap_or_default()).collect()
    }

    /// Returns the entries after `after`, including tombstones. Those of a service are adjacent.
    pub fn entries_after(
        &self,
        after: Option<&PublicationKey>,
    ) -> impl Iterator<Item = (&PublicationKey, &LedgerEntry)> + use<'_> {
        let from = after.map_or(Bound::Unbounded, |key| Bound::Excluded(Position::from(key)));
        self.entries.range((from, Bound::Unbounded)).map(|(position, entry)| (&position.key, entry))
    }
}

fn bucket(hash: u64) -> u8 {
    u8::try_from(hash % BUCKETS as u64).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::{ClientId, ServiceKey};
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn key(port: u16) -> PublicationKey {
        PublicationKey::new(&ClientId::address("10.0.0.5", port, true), &ServiceKey::new("", "", "orders"))
    }

    fn version(stamp: u64, node: u64) -> Version {
        Version::new(stamp, NodeId(node))
    }

    #[test]
    fn stale_version_is_ignored_even_after_removal() {
        let mut ledger = VersionLedger::default();
        assert!(ledger.put(Millis(0), &key(1), version(5, 1), None));
        assert!(ledger.put(Millis(0), &key(1), version(9, 2), Some(RemovalReason::Withdrawn)));
        assert!(!ledger.put(Millis(0), &key(1), version(5, 1), None));
        assert!(!ledger.put(Millis(0), &key(1), version(9, 2), None));
        assert_eq!(ledger.get(&key(1)).unwrap().removed, Some(RemovalReason::Withdrawn));
        assert_eq!(ledger.len(), (0, 1));
    }

    #[test]
    fn publications_of_a_service_are_adjacent() {
        let mut ledger = VersionLedger::default();
        for port in 0..100 {
            let service = ServiceKey::new("", "", &(port % 10).to_string());
            ledger.put(Millis(0), &PublicationKey { service, ..key(port) }, version(1, 1), None);
        }
        let keys: Vec<_> = ledger.entries_after(None).map(|(key, _)| key).collect();
        assert_eq!(keys.chunk_by(|a, b| a.service == b.service).count(), 10);
        assert!(ledger.entries_after(Some(keys[41])).map(|(key, _)| key).eq(keys[42..].iter().copied()));
    }

    #[test]
    fn expired_tombstone_removes_only_its_own_entry() {
        let mut ledger = VersionLedger::default();
        ledger.put(Millis(0), &key(1), version(1, 1), Some(RemovalReason::Expired));
        ledger.put(Millis(1), &key(2), version(2, 1), Some(RemovalReason::Expired));
        ledger.put(Millis(2), &key(2), version(3, 1), None);
        assert_eq!(ledger.next_purge(), Some(TOMBSTONE_TTL));
        ledger.purge(TOMBSTONE_TTL + Millis(1));
        assert_eq!(ledger.get(&key(1)), None);
        assert!(ledger.get(&key(2)).is_some());
        assert_eq!(ledger.next_purge(), None);
    }

    proptest! {
        /// Applies the same versions in two orders, with duplicates.
        #[test]
        fn the_order_of_arrival_does_not_matter(
            writes in proptest::collection::vec((0u16..12, 1u64..40, 1u64..4), 1..80),
            order in proptest::collection::vec(0usize..1_000, 80),
        ) {
            let put = |ledger: &mut VersionLedger, (port, stamp, node): (u16, u64, u64)| {
                let removed = (stamp % 3 == 0).then_some(RemovalReason::Expired);
                ledger.put(Millis(0), &key(port), version(stamp, node), removed);
            };
            let (mut left, mut right) = (VersionLedger::default(), VersionLedger::default());
            writes.iter().for_each(|write| put(&mut left, *write));
            let mut shuffled: Vec<_> = writes.iter().zip(&order).collect();
            shuffled.sort_by_key(|(_, position)| **position);
            shuffled.iter().chain(shuffled.iter().take(7)).for_each(|(write, _)| put(&mut right, **write));
            prop_assert_eq!(&left.entries, &right.entries);
            prop_assert_eq!(left.checksums(), right.checksums());
            for writer in [1, 2, 3].map(NodeId) {
                prop_assert_eq!(left.digest(writer), right.digest(writer));
                prop_assert_eq!(left.buckets(writer), right.buckets(writer));
                let live = left.entries.values().filter(|entry| entry.version.node == writer && entry.removed.is_none());
                prop_assert_eq!(live.count() as u64, left.digest(writer).count);
            }
            prop_assert_eq!(left.writers().collect::<Vec<_>>(), right.writers().collect::<Vec<_>>());
        }

        #[test]
        fn a_difference_shows_in_the_digest_and_in_its_bucket(ports in proptest::collection::btree_set(0u16..500, 1..60)) {
            let (mut left, mut right) = (VersionLedger::default(), VersionLedger::default());
            for port in &ports {
                left.put(Millis(0), &key(*port), version(u64::from(*port) + 1, 1), None);
                right.put(Millis(0), &key(*port), version(u64::from(*port) + 1, 1), None);
            }
            right.put(Millis(0), &key(1_000), version(9_999, 1), None);
            prop_assert_ne!(left.digest(NodeId(1)), right.digest(NodeId(1)));
            let (a, b) = (left.buckets(NodeId(1)), right.buckets(NodeId(1)));
            let differing: BTreeSet<u8> = (0..=255).filter(|at| a[usize::from(*at)] != b[usize::from(*at)]).collect();
            prop_assert_eq!(differing.len(), 1);
            prop_assert_ne!(left.checksums(), right.checksums());
            prop_assert!(differing.contains(&right.get(&key(1_000)).unwrap().bucket));
        }
    }
}
