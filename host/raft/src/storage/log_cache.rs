//! Cache of the newest log entries, which are replicated while they are written, and applied right after.

use crate::types::Entry;
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::ops::Bound;

/// Holds a few of the largest entries.
const MAX_CACHED_BYTES: usize = 1 << 20;

#[derive(Debug, Default)]
pub(crate) struct LogCache(Mutex<CachedEntries>);

#[derive(Debug, Default)]
struct CachedEntries {
    /// Contiguous entries in order, each with its encoded size.
    queue: VecDeque<(Entry, usize)>,
    bytes: usize,
}

impl LogCache {
    fn entries(&self) -> MutexGuard<'_, CachedEntries> {
        self.0.lock()
    }

    /// Adds entries, replacing any from the first new index on.
    pub(crate) fn append(&self, new: Vec<(Entry, usize)>) {
        let Some(first) = new.first().map(|(entry, _)| entry.log_id.index) else { return };
        let mut entries = self.entries();
        entries.truncate(first);
        if entries.queue.back().is_some_and(|(last, _)| last.log_id.index + 1 != first) {
            *entries = CachedEntries::default();
        }
        entries.bytes += new.iter().map(|(_, bytes)| bytes).sum::<usize>();
        entries.queue.extend(new);
        while entries.bytes > MAX_CACHED_BYTES {
            entries.evict_oldest();
        }
    }

    pub(crate) fn purge(&self, upto: u64) {
        let mut entries = self.entries();
        while entries.queue.front().is_some_and(|(first, _)| first.log_id.index <= upto) {
            entries.evict_oldest();
        }
    }

    pub(crate) fn truncate(&self, since: u64) {
        self.entries().truncate(since);
    }

    /// Returns the entries of `range` that fit into `limit` bytes, but at least one. Returns `None` unless
    /// the whole range is cached.
    pub(crate) fn get(&self, range: (Bound<u64>, Bound<u64>), limit: usize) -> Option<Vec<Entry>> {
        let (Bound::Included(start), Bound::Excluded(end)) = range else { return None };
        let entries = self.entries();
        let first = entries.queue.front()?.0.log_id.index;
        let last = entries.queue.back()?.0.log_id.index;
        if start < first || end <= start || end > last + 1 {
            return None;
        }
        let requested =
            entries.queue.range(usize::try_from(start - first).ok()?..usize::try_from(end - first).ok()?);
        let mut remaining = limit;
        let fitting = requested.enumerate().take_while(|(at, (_, bytes))| {
            let fits = *at == 0 || *bytes <= remaining;
            remaining = remaining.saturating_sub(*bytes);
            fits
        });
        Some(fitting.map(|(_, (entry, _))| entry.clone()).collect())
    }
}

impl CachedEntries {
    fn evict_oldest(&mut self) {
        self.bytes -= self.queue.pop_front().map_or(0, |(_, bytes)| bytes);
    }

    fn truncate(&mut self, since: u64) {
        while let Some((_, bytes)) = self.queue.pop_back_if(|(last, _)| last.log_id.index >= since) {
            self.bytes -= bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LeaderId, LogId};
    use openraft::EntryPayload;

    fn entry(term: u64, index: u64) -> Entry {
        Entry { log_id: LogId::new(LeaderId { term, node_id: 1 }, index), payload: EntryPayload::Blank }
    }

    fn found(cache: &LogCache, start: u64, end: u64, limit: usize) -> Option<Vec<(u64, u64)>> {
        let found = cache.get((Bound::Included(start), Bound::Excluded(end)), limit)?;
        Some(found.iter().map(|entry| (entry.log_id.leader_id.term, entry.log_id.index)).collect())
    }

    #[test]
    fn cache_mirrors_the_log_tail() {
        let cache = LogCache::default();
        let append = |term, indexes: std::ops::Range<u64>, bytes| {
            cache.append(indexes.map(|index| (entry(term, index), bytes)).collect());
        };
        append(1, 5..9, 100);
        assert_eq!(found(&cache, 5, 7, usize::MAX), Some(vec![(1, 5), (1, 6)]));
        assert_eq!(found(&cache, 6, 9, 250), Some(vec![(1, 6), (1, 7)]));
        assert_eq!(found(&cache, 6, 9, 0), Some(vec![(1, 6)]), "at least one");
        for (start, end) in [(4, 6), (8, 10), (7, 7)] {
            assert_eq!(found(&cache, start, end, usize::MAX), None, "{start} to {end} is not cached");
        }
        append(2, 7..8, 100);
        assert_eq!(found(&cache, 6, 8, usize::MAX), Some(vec![(1, 6), (2, 7)]), "the entry is replaced");
        assert_eq!(found(&cache, 8, 9, usize::MAX), None, "later entries are dropped");
        cache.truncate(6);
        assert_eq!(found(&cache, 5, 6, usize::MAX), Some(vec![(1, 5)]));
        append(3, 9..11, 100);
        assert_eq!((found(&cache, 5, 6, 0), found(&cache, 9, 10, 0)), (None, Some(vec![(3, 9)])), "a gap");
        append(3, 11..14, MAX_CACHED_BYTES / 2);
        assert_eq!((found(&cache, 11, 12, 0), found(&cache, 12, 13, 0)), (None, Some(vec![(3, 12)])));
        cache.purge(12);
        assert_eq!((found(&cache, 12, 13, 0), found(&cache, 13, 14, 0)), (None, Some(vec![(3, 13)])));
        append(3, 14..15, MAX_CACHED_BYTES + 1);
        assert_eq!(found(&cache, 14, 15, 0), None, "too large");
    }
}
