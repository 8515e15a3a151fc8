//! The one hasher of this crate, and the maps that use it.
//!
//! The order of a map decides the order of effects. So the key is an input, like the time: a node sets a
//! random one, because clients choose the names, and tests keep the default, so that a seed replays.

use std::hash::{BuildHasher, DefaultHasher, Hash, Hasher};
use std::sync::OnceLock;

/// A map with the process's key. Create it with `default`.
pub type HashMap<K, V> = MapWithHasher<K, V, KeyedState>;
/// A set with the process's key. Create it with `default`.
pub type HashSet<T> = SetWithHasher<T, KeyedState>;
/// A map that names its hasher, for keys that carry a hash of [`KeyedState`].
pub(crate) type MapWithHasher<K, V, S> = std::collections::HashMap<K, V, S>;
/// The set of the same kind.
pub(crate) type SetWithHasher<T, S> = std::collections::HashSet<T, S>;

/// Fixed by the first hash, because stored hashes must stay valid.
static KEY: OnceLock<Key> = OnceLock::new();

struct Key {
    /// The hasher after it has read the key, so that a hash does not pay for that.
    hasher: DefaultHasher,
    is_set: bool,
}

impl Key {
    fn new(key: Option<u128>) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write_u128(key.unwrap_or_default());
        Self { hasher, is_set: key.is_some() }
    }
}

/// Sets the key of this process. It has no effect once anything has been hashed; see [`has_key`].
pub fn set_key(key: u128) {
    KEY.get_or_init(|| Key::new(Some(key)));
}

/// Returns whether [`set_key`] has taken effect. A node must not serve otherwise.
pub fn has_key() -> bool {
    KEY.get().is_some_and(|key| key.is_set)
}

/// Returns a hash that is the same in every process of this build. A client can make it collide.
pub(crate) fn without_key(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Builds hashers with the process's key.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyedState;

impl BuildHasher for KeyedState {
    type Hasher = DefaultHasher;

    #[inline]
    fn build_hasher(&self) -> DefaultHasher {
        KEY.get_or_init(|| Key::new(None)).hasher.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_depend_on_the_key() {
        let [one, other] = [1, 2].map(|key| Key::new(Some(key)).hasher.finish());
        assert_ne!(one, other);
    }

    #[test]
    fn a_key_that_comes_after_the_first_hash_is_not_taken() {
        let before = KeyedState.hash_one("orders");
        set_key(7);
        assert!(!has_key());
        assert_eq!(KeyedState.hash_one("orders"), before);
    }
}
