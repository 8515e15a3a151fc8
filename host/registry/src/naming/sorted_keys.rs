//! A sorted set of services that is cheap to copy and to read by position.

use muster_core::ServiceKey;
use std::ops::Range;
use std::sync::Arc;

/// A chunk with more keys is split. Short chunks are not merged; they are removed when they are empty.
const MAX_CHUNK_KEYS: usize = 512;

/// Sorted keys in copy-on-write chunks.
/// A change copies at most one chunk, and only while a reader has a clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct SortedKeys {
    /// No chunk is empty.
    chunks: Arc<Vec<Arc<Vec<ServiceKey>>>>,
}

impl SortedKeys {
    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Returns the number of keys for which `is_before` holds; they must precede all others.
    pub(crate) fn partition_point(&self, is_before: impl Fn(&ServiceKey) -> bool) -> usize {
        let (whole, rest) =
            self.chunks.split_at(self.chunks.partition_point(|chunk| chunk.last().is_some_and(&is_before)));
        let partial = rest.first().map_or(0, |chunk| chunk.partition_point(&is_before));
        whole.iter().map(|chunk| chunk.len()).sum::<usize>() + partial
    }

    /// Returns the keys at these positions.
    pub(crate) fn range(&self, positions: Range<usize>) -> impl Iterator<Item = &ServiceKey> {
        let mut skip = positions.start;
        let chunks = self.chunks.iter().map(move |chunk| {
            let skipped = skip.min(chunk.len());
            skip -= skipped;
            &chunk[skipped..]
        });
        chunks.flatten().take(positions.len())
    }

    /// Returns all keys, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &ServiceKey> {
        self.range(0..usize::MAX)
    }

    /// Inserts or removes `key`.
    pub(crate) fn set(&mut self, key: &ServiceKey, is_member: bool) {
        let chunks = Arc::make_mut(&mut self.chunks);
        let at = chunks.partition_point(|chunk| chunk.first() <= Some(key)).saturating_sub(1);
        let Some(chunk) = chunks.get_mut(at) else {
            return chunks.extend(is_member.then(|| Arc::new(vec![key.clone()])));
        };
        match (chunk.binary_search(key), is_member) {
            (Err(position), true) => Arc::make_mut(chunk).insert(position, key.clone()),
            (Ok(position), false) => drop(Arc::make_mut(chunk).remove(position)),
            (Ok(_), true) | (Err(_), false) => {}
        }
        if chunk.is_empty() {
            chunks.remove(at);
        } else if chunk.len() > MAX_CHUNK_KEYS {
            let upper = chunk[MAX_CHUNK_KEYS / 2..].to_vec();
            // A copy, because the chunk has room for four times as many keys as it keeps.
            *chunk = Arc::new(chunk[..MAX_CHUNK_KEYS / 2].to_vec());
            chunks.insert(at + 1, Arc::new(upper));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn key(number: usize) -> ServiceKey {
        ServiceKey::new("", "", &format!("{number:04}"))
    }

    #[test]
    fn matches_a_btree_set_across_chunk_splits_and_removals() {
        let (mut keys, mut model) = (SortedKeys::default(), BTreeSet::new());
        for (step, count, is_member) in
            [(7, 2_000, true), (1, 900, false), (11, 3_000, true), (13, 3_000, false)]
        {
            let (copy, before) = (keys.clone(), model.clone());
            for key in (0..count).map(|index| key(index * step % 3_000)) {
                keys.set(&key, is_member);
                if is_member {
                    model.insert(key)
                } else {
                    model.remove(&key)
                };
            }
            assert!(keys.iter().eq(&model));
            assert!(copy.iter().eq(&before), "a reader's copy does not change");
            for start in (0..3_100).step_by(97) {
                assert!(keys.range(start..start + 300).eq(model.iter().skip(start).take(300)));
                let bound = key(start);
                assert_eq!(keys.partition_point(|key| *key < bound), model.range(..&bound).count());
            }
        }
        assert!(keys.is_empty());
    }
}
