//! Cache of configuration contents and their precomputed response headers.

use crate::md5_of;
use bytes::Bytes;
use http::HeaderValue;
use muster_core::Millis;
use muster_core::config::{ConfigKey, Md5};
use quick_cache::sync::Cache;
use quick_cache::{OptionsBuilder, Weighter};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, UNIX_EPOCH};

/// Memory used by an entry in addition to its content.
const OVERHEAD: u64 = 384;
/// Used to estimate the number of entries.
const USUAL: u64 = 2_048;
/// An entry must fit into one shard, and the default would be four shards per core.
const SHARDS: usize = 4;
/// Smaller content is faster to copy than to share.
const COPIED: usize = 4 << 10;

/// Includes the configuration key, so that an MD5 collision cannot serve another configuration's content.
type Key = (ConfigKey, Md5);

/// Above this size, all readers share one copy, and processing moves to a blocking thread.
pub(super) const LONG: usize = 64 << 10;

/// Content with the values that are precomputed for all its readers.
#[derive(Debug)]
pub(super) struct Text {
    pub(super) text: Arc<str>,
    /// The content as a JSON string, if it is large.
    json: Option<Box<[u8]>>,
    pub(super) md5: HeaderValue,
    /// The modification time and its HTTP date.
    modified: (Millis, HeaderValue),
}

/// One encoding of the content, shared by responses. It keeps the whole entry alive for the next reader.
struct Shared(Arc<Text>, fn(&Text) -> &[u8]);

impl AsRef<[u8]> for Shared {
    fn as_ref(&self) -> &[u8] {
        self.1(&self.0)
    }
}

impl Text {
    /// Creates an entry, or returns `None` if `md5` does not match `text`.
    pub(super) fn checked(text: String, md5: Md5, modified: Millis) -> Option<Arc<Self>> {
        (md5_of(&text) == md5).then(|| {
            let json = (text.len() > LONG).then(|| serde_json::to_vec(&text).ok().map(Into::into)).flatten();
            let (md5, modified) = (ascii(&md5.to_string()), (modified, date(modified)));
            Arc::new(Self { text: text.into(), json, md5, modified })
        })
    }

    /// Returns the content, without copying unless it is small.
    pub(super) fn bytes(self: &Arc<Self>) -> Bytes {
        if self.text.len() < COPIED {
            return Bytes::copy_from_slice(self.text.as_bytes());
        }
        Bytes::from_owner(Shared(self.clone(), |text| text.text.as_bytes()))
    }

    /// Returns large content as a JSON string, without copying.
    pub(super) fn json(self: &Arc<Self>) -> Option<Bytes> {
        let shared = || Shared(self.clone(), |text| text.json.as_deref().unwrap_or_default());
        self.json.is_some().then(|| Bytes::from_owner(shared()))
    }

    /// Returns `at` as an HTTP date. It differs from the cached one if the same content was republished.
    pub(super) fn modified(&self, at: Millis) -> HeaderValue {
        let (known, words) = &self.modified;
        if *known == at { words.clone() } else { date(at) }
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
struct ByLength;

impl Weighter<Key, Arc<Text>> for ByLength {
    fn weight(&self, _: &Key, text: &Arc<Text>) -> u64 {
        (text.text.len() + text.json.as_deref().map_or(0, <[u8]>::len)) as u64 + OVERHEAD
    }
}

/// Size-bounded cache of contents.
pub(super) struct Texts {
    kept: Cache<Key, Arc<Text>, ByLength>,
    /// Large contents that are in use. The cache does not admit an entry that would evict most others.
    long: Mutex<HashMap<Key, Weak<Text>>>,
    /// Held while loading large content, because all listeners request it at once after a change.
    pub(super) reading: tokio::sync::Mutex<()>,
}

impl Texts {
    /// Creates a cache with a capacity of `bytes`.
    pub(super) fn new(bytes: u64) -> Self {
        let usual = usize::try_from(bytes / USUAL).unwrap_or(usize::MAX);
        let usual = usual.clamp(16, 1 << 20);
        let options = OptionsBuilder::new()
            .estimated_items_capacity(usual)
            .weight_capacity(bytes)
            .shards(SHARDS)
            .build();
        let kept = options.map_or_else(
            |_| Cache::with_weighter(usual, bytes, ByLength),
            |options| Cache::with_options(options, ByLength, Default::default(), Default::default()),
        );
        Self { kept, long: Mutex::default(), reading: tokio::sync::Mutex::default() }
    }

    pub(super) fn get(&self, key: &ConfigKey, md5: Md5) -> Option<Arc<Text>> {
        let key = (key.clone(), md5);
        self.kept.get(&key).or_else(|| self.long().get(&key)?.upgrade())
    }

    pub(super) fn put(&self, key: &ConfigKey, md5: Md5, text: &Arc<Text>) {
        if text.text.len() > LONG {
            let mut long = self.long();
            long.retain(|_, text| text.strong_count() > 0);
            long.insert((key.clone(), md5), Arc::downgrade(text));
        }
        self.kept.insert((key.clone(), md5), text.clone());
    }

    fn long(&self) -> MutexGuard<'_, HashMap<Key, Weak<Text>>> {
        self.long.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(text: String) -> Arc<Text> {
        let md5 = md5_of(&text);
        Text::checked(text, md5, Millis(0)).unwrap()
    }

    #[test]
    fn a_text_that_is_too_long_to_be_kept_is_found_while_any_form_of_it_is_being_sent() {
        let (texts, key, md5) = (Texts::new(1_000), ConfigKey::new("", "G", "long"), Md5([0; 16]));
        for form in [Text::bytes, |text: &Arc<Text>| text.json().unwrap()] {
            let text = checked("\n".repeat(LONG + 1));
            texts.put(&key, md5, &text);
            let sent = form(&text);
            drop(text);
            assert_eq!(form(&texts.get(&key, md5).unwrap()).as_ptr(), sent.as_ptr());
            drop(sent);
            assert!(texts.get(&key, md5).is_none());
        }
    }

    #[test]
    fn texts_are_kept_within_the_bound() {
        let texts = Texts::new(100_000);
        let text = checked("x".repeat(10_000));
        let key = |number: u8| (ConfigKey::new("", "G", &number.to_string()), Md5([number; 16]));
        for number in 0..100 {
            let (key, md5) = key(number);
            texts.put(&key, md5, &text);
        }
        let kept = (0..100).filter(|number| texts.get(&key(*number).0, key(*number).1).is_some()).count();
        assert!((1..10).contains(&kept), "{kept}");
    }
}
