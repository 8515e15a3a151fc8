//! Cache of configuration contents and their precomputed response headers.

use crate::md5_of;
use bytes::Bytes;
use http::HeaderValue;
use muster_core::Millis;
use muster_core::config::{ConfigKey, Md5};
use parking_lot::{Mutex, MutexGuard};
use quick_cache::sync::Cache;
use quick_cache::{OptionsBuilder, Weighter};
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, UNIX_EPOCH};

/// Memory used by an entry in addition to its content.
const ENTRY_OVERHEAD_BYTES: u64 = 384;
/// Used to estimate the number of entries.
const TYPICAL_CONTENT_BYTES: u64 = 2_048;
/// An entry must fit into one shard, and the default would be four shards per core.
const SHARDS: usize = 4;
/// Smaller content is faster to copy than to share.
const COPY_THRESHOLD_BYTES: usize = 4 << 10;

/// Includes the configuration key, so that an MD5 collision cannot serve another configuration's content.
type CacheKey = (ConfigKey, Md5);

/// Above this size, all readers share one copy, and processing moves to a blocking thread.
pub(super) const LARGE_CONTENT_BYTES: usize = 64 << 10;

/// Content with the values that are precomputed for all its readers.
#[derive(Debug)]
pub(super) struct CachedContent {
    pub(super) text: Arc<str>,
    /// The content as a JSON string, if it is large.
    json: Option<Box<[u8]>>,
    pub(super) md5: HeaderValue,
    /// The modification time and its HTTP date.
    modified: (Millis, HeaderValue),
}

/// One encoding of the content, shared by responses. It keeps the whole entry alive for the next reader.
struct SharedBytes(Arc<CachedContent>, fn(&CachedContent) -> &[u8]);

impl AsRef<[u8]> for SharedBytes {
    fn as_ref(&self) -> &[u8] {
        self.1(&self.0)
    }
}

impl CachedContent {
    /// Creates an entry, or returns `None` if `md5` does not match `text`.
    pub(super) fn verified(text: String, md5: Md5, modified: Millis) -> Option<Arc<Self>> {
        (md5_of(&text) == md5).then(|| {
            let json = (text.len() > LARGE_CONTENT_BYTES)
                .then(|| serde_json::to_vec(&text).ok().map(Into::into))
                .flatten();
            let md5 = ascii(&md5.to_string());
            let modified = (modified, date(modified));
            Arc::new(Self { text: text.into(), json, md5, modified })
        })
    }

    /// Returns the content, without copying unless it is small.
    pub(super) fn bytes(self: &Arc<Self>) -> Bytes {
        if self.text.len() < COPY_THRESHOLD_BYTES {
            return Bytes::copy_from_slice(self.text.as_bytes());
        }
        Bytes::from_owner(SharedBytes(self.clone(), |content| content.text.as_bytes()))
    }

    /// Returns large content as a JSON string, without copying.
    pub(super) fn json(self: &Arc<Self>) -> Option<Bytes> {
        let shared = || SharedBytes(self.clone(), |content| content.json.as_deref().unwrap_or_default());
        self.json.is_some().then(|| Bytes::from_owner(shared()))
    }

    /// Returns `at` as an HTTP date. It differs from the cached one if the same content was republished.
    pub(super) fn modified(&self, at: Millis) -> HeaderValue {
        let (cached_at, formatted) = &self.modified;
        if *cached_at == at { formatted.clone() } else { date(at) }
    }
}

fn date(at: Millis) -> HeaderValue {
    ascii(&httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(at.0)))
}

/// Converts text that is known to be printable ASCII.
fn ascii(text: &str) -> HeaderValue {
    HeaderValue::from_str(text).unwrap_or_else(|_| HeaderValue::from_static(""))
}

#[derive(Clone)]
struct SizeWeighter;

impl Weighter<CacheKey, Arc<CachedContent>> for SizeWeighter {
    fn weight(&self, _: &CacheKey, content: &Arc<CachedContent>) -> u64 {
        (content.text.len() + content.json.as_deref().map_or(0, <[u8]>::len)) as u64 + ENTRY_OVERHEAD_BYTES
    }
}

/// Size-bounded cache of contents.
pub(super) struct ContentCache {
    entries: Cache<CacheKey, Arc<CachedContent>, SizeWeighter>,
    /// Large contents that are in use. The cache does not admit an entry that would evict most others.
    large: Mutex<HashMap<CacheKey, Weak<CachedContent>>>,
    /// Held while loading large content, because all listeners request it at once after a change.
    pub(super) load_lock: tokio::sync::Mutex<()>,
}

impl ContentCache {
    /// Creates a cache with a capacity of `bytes`.
    pub(super) fn new(bytes: u64) -> Self {
        let capacity = usize::try_from(bytes / TYPICAL_CONTENT_BYTES).unwrap_or(usize::MAX);
        let capacity = capacity.clamp(16, 1 << 20);
        let options = OptionsBuilder::new()
            .estimated_items_capacity(capacity)
            .weight_capacity(bytes)
            .shards(SHARDS)
            .build();
        let entries = options.map_or_else(
            |_| Cache::with_weighter(capacity, bytes, SizeWeighter),
            |options| Cache::with_options(options, SizeWeighter, Default::default(), Default::default()),
        );
        Self { entries, large: Mutex::default(), load_lock: tokio::sync::Mutex::default() }
    }

    pub(super) fn get(&self, key: &ConfigKey, md5: Md5) -> Option<Arc<CachedContent>> {
        let key = (key.clone(), md5);
        self.entries.get(&key).or_else(|| self.large().get(&key)?.upgrade())
    }

    pub(super) fn put(&self, key: &ConfigKey, md5: Md5, content: &Arc<CachedContent>) {
        if content.text.len() > LARGE_CONTENT_BYTES {
            let mut large = self.large();
            large.retain(|_, content| content.strong_count() > 0);
            large.insert((key.clone(), md5), Arc::downgrade(content));
        }
        self.entries.insert((key.clone(), md5), content.clone());
    }

    fn large(&self) -> MutexGuard<'_, HashMap<CacheKey, Weak<CachedContent>>> {
        self.large.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cached_content(text: String) -> Arc<CachedContent> {
        let md5 = md5_of(&text);
        CachedContent::verified(text, md5, Millis(0)).unwrap()
    }

    #[test]
    fn oversized_content_is_shared_while_it_is_being_sent() {
        let (cache, key, md5) = (ContentCache::new(1_000), ConfigKey::new("", "G", "long"), Md5([0; 16]));
        for encode in [CachedContent::bytes, |text: &Arc<CachedContent>| text.json().unwrap()] {
            let text = cached_content("\n".repeat(LARGE_CONTENT_BYTES + 1));
            cache.put(&key, md5, &text);
            let sent = encode(&text);
            drop(text);
            assert_eq!(encode(&cache.get(&key, md5).unwrap()).as_ptr(), sent.as_ptr());
            drop(sent);
            assert!(cache.get(&key, md5).is_none());
        }
    }

    #[test]
    fn cache_stays_within_its_capacity() {
        let cache = ContentCache::new(100_000);
        let text = cached_content("x".repeat(10_000));
        let key = |number: u8| (ConfigKey::new("", "G", &number.to_string()), Md5([number; 16]));
        for number in 0..100 {
            let (key, md5) = key(number);
            cache.put(&key, md5, &text);
        }
        let entries = (0..100).filter(|number| cache.get(&key(*number).0, key(*number).1).is_some()).count();
        assert!((1..10).contains(&entries), "{entries}");
    }
}
