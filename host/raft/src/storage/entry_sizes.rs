//! The sizes of the log's entries, which limit the log by bytes.

use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;

/// Index and bytes of each entry in the log, in order.
#[derive(Debug, Default)]
pub(crate) struct EntrySizes(Mutex<VecDeque<(u64, usize)>>);

impl EntrySizes {
    fn lock(&self) -> MutexGuard<'_, VecDeque<(u64, usize)>> {
        self.0.lock()
    }

    /// Adds the entries of `found` that precede all appended ones.
    pub(super) fn prepend(&self, mut found: VecDeque<(u64, usize)>) {
        let mut sizes = self.lock();
        found.retain(|(index, _)| sizes.front().is_none_or(|(first, _)| index < first));
        found.append(&mut sizes);
        *sizes = found;
    }

    pub(super) fn append(&self, new: Vec<(u64, usize)>) {
        let mut sizes = self.lock();
        if let Some((first, _)) = new.first() {
            // A rewritten entry replaces the old one.
            let retained = sizes.partition_point(|(index, _)| index < first);
            sizes.truncate(retained);
        }
        sizes.extend(new);
    }

    pub(super) fn truncate(&self, since: u64) {
        let mut sizes = self.lock();
        let retained = sizes.partition_point(|(index, _)| *index < since);
        sizes.truncate(retained);
    }

    pub(super) fn purge(&self, upto: u64) {
        let mut sizes = self.lock();
        let purged = sizes.partition_point(|(index, _)| *index <= upto);
        sizes.drain(..purged);
    }

    /// Returns the total size of the entries after `index`.
    pub(crate) fn bytes_after(&self, index: Option<u64>) -> u64 {
        let sizes = self.lock();
        let newer = sizes.iter().rev().take_while(|(entry, _)| Some(*entry) > index);
        newer.map(|(_, bytes)| *bytes as u64).sum()
    }

    /// Returns the index to purge up to, so that at most `limit` bytes up to `end` remain.
    pub(crate) fn purge_point(&self, end: u64, limit: u64) -> Option<u64> {
        let sizes = self.lock();
        let mut retained = 0;
        let covered = sizes.iter().rev().filter(|(index, _)| *index <= end);
        let mut excess = covered.skip_while(|(_, bytes)| {
            retained += *bytes as u64;
            retained <= limit
        });
        excess.next().map(|(index, _)| *index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_track_append_truncate_and_purge() {
        let sizes = EntrySizes::default();
        sizes.append((1..=10).map(|index| (index, 100)).collect());
        assert_eq!(
            (sizes.bytes_after(None), sizes.bytes_after(Some(7)), sizes.bytes_after(Some(10))),
            (1_000, 300, 0)
        );
        assert_eq!(
            (sizes.purge_point(8, 250), sizes.purge_point(8, 800), sizes.purge_point(0, 0)),
            (Some(6), None, None)
        );
        sizes.truncate(9);
        sizes.append(vec![(8, 50), (9, 50)]);
        sizes.purge(3);
        assert_eq!(sizes.bytes_after(None), 4 * 100 + 2 * 50);
    }

    #[test]
    fn measured_and_appended_entries_count_once() {
        let sizes = EntrySizes::default();
        sizes.append(vec![(3, 1), (4, 1)]);
        sizes.prepend((1..=3).map(|index| (index, 100)).collect());
        assert_eq!((sizes.bytes_after(None), sizes.bytes_after(Some(2))), (202, 2));
    }
}
