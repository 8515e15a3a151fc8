//! The object of an access.

use super::Thing;
use crate::config::{ConfigKey, canonical_namespace};
use crate::ids::ServiceKey;
use std::fmt;

pub(super) const NAMING: &str = "naming";
pub(super) const CONFIG: &str = "config";

/// The resource that a request reads or writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place<'a> {
    /// Kind of resource.
    pub thing: Thing,
    /// Empty for global resources.
    pub namespace: &'a str,
    /// Empty for global resources.
    pub group: &'a str,
    /// Resource name, or `*` for all.
    pub name: &'a str,
}

impl<'a> From<&'a ServiceKey> for Place<'a> {
    fn from(key: &'a ServiceKey) -> Self {
        Self { thing: Thing::Services, namespace: key.namespace(), group: key.group(), name: key.name() }
    }
}

impl<'a> From<&'a ConfigKey> for Place<'a> {
    fn from(key: &'a ConfigKey) -> Self {
        Self { thing: Thing::Configs, namespace: key.namespace(), group: key.group(), name: key.data_id() }
    }
}

impl<'a> Place<'a> {
    /// Creates a reference to a resource outside any namespace.
    pub const fn own(thing: Thing, name: &'a str) -> Self {
        Self { thing, namespace: "", group: "", name }
    }

    /// All services, or all configurations, of a namespace.
    pub const fn all_in(thing: Thing, namespace: &'a str) -> Self {
        Self { thing, namespace, group: "*", name: "*" }
    }

    /// Parses a resource in permission syntax.
    pub fn parse(text: &'a str) -> Option<Self> {
        let of_word = |word: &str| Thing::ALL.into_iter().find(|thing| thing.word() == word);
        let Some((namespace, rest)) = text.split_once(':') else {
            let (word, name) = text.split_once('/').unwrap_or((text, "*"));
            return of_word(word)
                .filter(|thing| !thing.is_in_namespaces())
                .map(|thing| Self::own(thing, name));
        };
        let (place, name) = rest.split_once('/')?;
        let (group, word) = place.rsplit_once(':')?;
        let thing = match word {
            NAMING => Thing::Services,
            CONFIG => Thing::Configs,
            _ => return None,
        };
        Some(Self { thing, namespace: canonical_namespace(namespace), group, name })
    }
}

/// Writes it as permissions name it. Source: Nacos `joinResource`.
impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { thing, namespace, group, name } = self;
        match thing {
            Thing::Services => write!(f, "{namespace}:{group}:{NAMING}/{name}"),
            Thing::Configs => write!(f, "{namespace}:{group}:{CONFIG}/{name}"),
            other => write!(f, "{}/{name}", other.word()),
        }
    }
}
