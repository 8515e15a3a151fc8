//! Converts metadata keys to Prometheus label names.
//!
//! One invalid name makes Prometheus reject the whole list, and names that begin with `__` control the
//! scrape, so an instance must not be able to produce either.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};

/// Returns one label for each pair. A key that is a valid name keeps it. If converted keys collide, the later
/// ones get the suffixes `_2`, `_3` and so on.
pub(super) fn from_metadata<'a>(
    pairs: impl Iterator<Item = (&'a str, &'a str)>,
) -> BTreeMap<Cow<'a, str>, &'a str> {
    let mut labels = BTreeMap::new();
    let mut converted = Vec::new();
    for (key, value) in pairs {
        if is_allowed(key) {
            labels.insert(Cow::Borrowed(key), value);
        } else {
            converted.push((convert(key), value));
        }
    }
    let mut last_suffixes = HashMap::<String, usize>::new();
    for (base, value) in converted {
        let mut name = base.clone();
        while labels.contains_key(name.as_str()) {
            let suffix = last_suffixes.entry(base.clone()).or_insert(1);
            *suffix += 1;
            // The base may be `_`, which must not become `__2`.
            name = format!("{}_{suffix}", base.strip_suffix('_').unwrap_or(&base));
        }
        labels.insert(Cow::Owned(name), value);
    }
    labels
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
        let labels = from_metadata(keys.iter().map(|key| (&**key, &**key)));
        assert_eq!(labels.len(), keys.len());
        for (name, key) in labels {
            assert!(is_allowed(&name), "{key} became {name}");
            assert_eq!(name == key, is_allowed(key), "{key} became {name}");
        }
    }
}
