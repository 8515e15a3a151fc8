//! Derives events from a change of a configuration.

use super::event::{Event, Subject};
use super::kind::EventKind;
use crate::base::time::Millis;
use crate::cluster::owner::hash;
use crate::config::{Config, ConfigKey, ConfigVersion};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the versions by gray name, which is `None` for the formal one.
fn versions(config: Option<&Config>) -> BTreeMap<Option<&str>, &ConfigVersion> {
    let Some(config) = config else { return BTreeMap::new() };
    let gray = config.gray.iter().map(|(name, gray)| (Some(&**name), &gray.version));
    config.formal.iter().map(|formal| (None, formal)).chain(gray).collect()
}

/// Returns one event for each version that was published or deleted.
pub fn config_events(
    at: Millis,
    key: &ConfigKey,
    before: Option<&Config>,
    after: Option<&Config>,
) -> Vec<Event> {
    let id = after.or(before).map(|config| config.id);
    let before = versions(before);
    let after = versions(after);
    let names: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let changed = names.into_iter().filter(|name| match (before.get(name), after.get(name)) {
        (Some(before), Some(after)) => before != after && !after.is_reencryption_of(before),
        _ => true,
    });
    let event = |name: &Option<&str>| {
        let version = after.get(name);
        let kind = if version.is_some() { EventKind::ConfigPublished } else { EventKind::ConfigDeleted };
        let md5 = version.filter(|version| version.seal.is_none()).map(|version| version.md5);
        let user = version.and_then(|version| version.user.clone());
        let change = (key.namespace(), key.group(), key.data_id(), id, name, before.get(name), version);
        let change = hash(serde_json::json!(change).to_string().as_bytes());
        Event {
            at,
            kind,
            subject: Subject::Config {
                key: key.clone(),
                gray: name.map(Into::into),
                md5,
                user,
                change,
                release: None,
            },
        }
    };
    changed.map(event).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn config(md5: char, modified: u64) -> Config {
        let formal = json!({"md5": md5.to_string().repeat(32), "size": 1, "kind": crate::config::ConfigType::Text, "modified": modified});
        serde_json::from_value(json!({"id": 1, "created": 1, "formal": formal})).unwrap()
    }

    fn change(at: u64, data_id: &str, before: Option<&Config>, after: Option<&Config>) -> u64 {
        match config_events(Millis(at), &ConfigKey::new("public", "G", data_id), before, after)[..] {
            [Event { subject: Subject::Config { change, .. }, .. }] => change,
            ref other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_change_is_identified_by_its_data_and_not_by_when_a_member_applies_it() {
        let states = [config('a', 1), config('b', 2), config('a', 3), config('b', 4)];
        let states: Vec<_> = [None].into_iter().chain(states.iter().map(Some)).chain([None]).collect();
        let changes = |at, data_id| -> BTreeSet<_> {
            states.windows(2).map(|pair| change(at, data_id, pair[0], pair[1])).collect()
        };
        assert_eq!(changes(10, "x").len(), 5);
        assert_eq!(changes(10, "x"), changes(60_000, "x"));
        assert!(changes(10, "x").is_disjoint(&changes(10, "y")));
    }
}
