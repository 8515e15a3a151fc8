//! Texts that are kept in memory for the next reader, with what every answer says of them.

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

/// What an entry takes beside its text, bytes.
const OVERHEAD: u64 = 384;
/// Texts of this size that the cache is laid out for.
const USUAL: u64 = 2_048;
/// Parts of the cache, of which a text has to fit into one. Left to itself it has four for each core.
const SHARDS: usize = 4;
/// Bytes below which a text is quicker to copy than to share.
const COPIED: usize = 4 << 10;

/// Texts by their digest. The name goes with it, so that nobody is given a text that somebody else made for the same digest.
type Key = (ConfigKey, Md5);

/// Bytes from which on a text is long: all its readers share one copy, and requests do not wait for work on it.
pub(super) const LONG: usize = 64 << 10;

/// A text, and what is made once for all who read it.
#[derive(Debug)]
pub(super) struct Text {
    pub(super) text: Arc<str>,
    /// of a long one: as a string of JSON
    json: Option<Box<[u8]>>,
    pub(super) md5: HeaderValue,
    /// when it was published last, and the same in words
    modified: (Millis, HeaderValue),
}

/// A form of a text that several replies send at a time. It keeps the whole, so that the next reader finds that.
struct Shared(Arc<Text>, fn(&Text) -> &[u8]);

impl AsRef<[u8]> for Shared {
    fn as_ref(&self) -> &[u8] {
        self.1(&self.0)
    }
}

impl Text {
    /// None where `md5` is not that of `text`.
    pub(super) fn checked(text: String, md5: Md5, modified: Millis) -> Option<Arc<Self>> {
        (md5_of(&text) == md5).then(|| {
            let json = (text.len() > LONG).then(|| serde_json::to_vec(&text).ok().map(Into::into)).flatten();
            let (md5, modified) = (ascii(&md5.to_string()), (modified, date(modified)));
            Arc::new(Self { text: text.into(), json, md5, modified })
        })
    }

    /// Its bytes, from where they are kept.
    pub(super) fn bytes(self: &Arc<Self>) -> Bytes {
        if self.text.len() < COPIED {
            return Bytes::copy_from_slice(self.text.as_bytes());
        }
        Bytes::from_owner(Shared(self.clone(), |text| text.text.as_bytes()))
    }

    /// A long one as a string of JSON, from where that is kept.
    pub(super) fn json(self: &Arc<Self>) -> Option<Bytes> {
        let shared = || Shared(self.clone(), |text| text.json.as_deref().unwrap_or_default());
        self.json.is_some().then(|| Bytes::from_owner(shared()))
    }

    /// The date of a version with this text, in words: of one that changed since it was read only what is said of it may be new.
    pub(super) fn modified(&self, at: Millis) -> HeaderValue {
        let (known, words) = &self.modified;
        if *known == at { words.clone() } else { date(at) }
    }
}

fn date(at: Millis) -> HeaderValue {
    ascii(&httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(at.0)))
}

/// Of a text that has letters and digits only.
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

/// See the module.
pub(super) struct Texts {
    kept: Cache<Key, Arc<Text>, ByLength>,
    /// the long ones that anybody has: the cache takes none that would push most others out
    long: Mutex<HashMap<Key, Weak<Text>>>,
    /// held while a long one is read from the store: after a change all its listeners come at once
    pub(super) reading: tokio::sync::Mutex<()>,
}

impl Texts {
    /// Of `bytes` at most, all together.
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
