//! Converts metadata keys to Prometheus label names.
//!
//! One invalid name makes Prometheus reject the whole list, and names that begin with `__` control the
//! scrape, so an instance must not be able to produce either.

use muster_core::Metadata;
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

/// The label names of the latest metadata. The next instance mostly has the same keys.
#[derive(Default)]
pub(super) struct LabelNames<'a> {
    keys: Vec<&'a str>,
    names: Vec<Cow<'a, str>>,
}

impl<'a> LabelNames<'a> {
    /// Returns one name for each key of `metadata`, in their order.
    pub(super) fn of(&mut self, metadata: &'a Metadata) -> &[Cow<'a, str>] {
        let keys = || metadata.iter().map(|(key, _)| key);
        if !keys().eq(self.keys.iter().copied()) {
            self.keys = keys().collect();
            self.names = names(&self.keys);
        }
        &self.names
    }
}

/// Returns one name for each key. A key that is a valid name keeps it. If converted keys collide, the later
/// ones get the suffixes `_2`, `_3` and so on.
fn names<'a>(keys: &[&'a str]) -> Vec<Cow<'a, str>> {
    let mut taken: HashSet<_> =
        keys.iter().copied().filter(|key| is_allowed(key)).map(Cow::Borrowed).collect();
    let mut last_suffixes = HashMap::<String, usize>::new();
    let name_of = |&key: &&'a str| {
        if is_allowed(key) {
            return Cow::Borrowed(key);
        }
        let base = convert(key);
        let mut name = base.clone();
        while !taken.insert(Cow::Owned(name.clone())) {
            let suffix = last_suffixes.entry(base.clone()).or_insert(1);
            *suffix += 1;
            // The base may be `_`, which must not become `__2`.
            name = format!("{}_{suffix}", base.strip_suffix('_').unwrap_or(&base));
        }
        Cow::Owned(name)
    };
    keys.iter().map(name_of).collect()
}

fn is_allowed(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && !name.starts_with("__")
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Replaces ASCII punctuation with `_`, and other characters with their code points.
fn convert(key: &str) -> String {
    let mut name = String::with_capacity(key.len());
    for character in key.chars() {
        match character {
            _ if character.is_ascii_alphanumeric() => name.push(character),
            _ if character.is_ascii() => name.push('_'),
            _ => name.push_str(&format!("u{:04x}", u32::from(character))),
        }
    }
    if is_allowed(&name) { name } else { format!("metadata_{name}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_gets_its_own_allowed_name() {
        let alphabet = ["", "_", ".", "2", "a", "é", "metadata"];
        let pairs = alphabet.iter().flat_map(|first| alphabet.map(|second| format!("{first}{second}")));
        let keys: std::collections::BTreeSet<String> =
            pairs.flat_map(|start| alphabet.map(|last| format!("{start}{last}"))).collect();
        let keys: Vec<_> = keys.iter().map(String::as_str).collect();
        let names = names(&keys);
        assert_eq!(names.iter().collect::<HashSet<_>>().len(), keys.len());
        for (name, key) in names.iter().zip(keys) {
            assert!(is_allowed(name), "{key} became {name}");
            assert_eq!(name == key, is_allowed(key), "{key} became {name}");
        }
    }

    #[test]
    fn names_follow_the_keys_of_each_instance() {
        let all: [Metadata; 4] = [&["a.b", "a_b"][..], &["a.b"], &["a.b", "c"], &[]]
            .map(|keys| keys.iter().map(|key| (key, "1")).collect());
        let mut names = LabelNames::default();
        let found = all.each_ref().map(|metadata| names.of(metadata).join(" "));
        assert_eq!(found, ["a_b_2 a_b", "a_b", "a_b c", ""]);
    }
}
