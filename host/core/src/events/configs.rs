//! Derives events from a change of a configuration.

use super::event::{Event, Subject};
use super::kind::EventKind;
use crate::config::{Config, ConfigKey, ConfigVersion};
use crate::time::Millis;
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
    let (before, after) = (versions(before), versions(after));
    let names: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let changed = names.into_iter().filter(|name| before.get(name) != after.get(name));
    let event = |name: &Option<&str>| {
        let version = after.get(name);
        let kind = if version.is_some() { EventKind::ConfigPublished } else { EventKind::ConfigDeleted };
        let (md5, user) =
            (version.map(|version| version.md5), version.and_then(|version| version.user.clone()));
        Event {
            at,
            kind,
            subject: Subject::Config { key: key.clone(), gray: name.map(Into::into), md5, user },
        }
    };
    changed.map(event).collect()
}
