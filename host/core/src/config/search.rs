//! Configuration search.

use super::{Config, ConfigKey, ConfigType, WildcardPattern};

/// Search criteria, all of which must match.
#[derive(Clone, Debug, Default)]
pub struct ConfigSearch {
    /// Id of the namespace.
    pub namespace: String,
    /// The data id.
    pub data_id: WildcardPattern,
    /// The group.
    pub group: WildcardPattern,
    /// Application name; empty matches all.
    pub app: String,
    /// Matches any of these tags; empty matches all (C040).
    pub tags: Vec<String>,
    /// Matches any of these types; empty matches all.
    pub kinds: Vec<ConfigType>,
}

impl ConfigSearch {
    /// Returns whether the search matches every configuration of its namespace.
    pub fn is_unfiltered(&self) -> bool {
        self.data_id.matches_all()
            && self.group.matches_all()
            && self.app.is_empty()
            && self.tags.is_empty()
            && self.kinds.is_empty()
    }

    /// Returns whether the data id and the group match.
    pub fn matches_name(&self, key: &ConfigKey) -> bool {
        self.data_id.matches(key.data_id()) && self.group.matches(key.group())
    }

    /// Returns whether the configuration matches. One without a formal version never does.
    pub fn matches(&self, key: &ConfigKey, config: &Config) -> bool {
        let Some(formal) = &config.formal else { return false };
        if key.namespace() != self.namespace || !self.matches_name(key) {
            return false;
        }
        let matches_app = self.app.is_empty() || *formal.app == *self.app;
        let matches_kind = self.kinds.is_empty() || self.kinds.contains(&formal.kind);
        let matches_tags = self.tags.is_empty()
            || formal.tags().iter().any(|tag| self.tags.iter().any(|expected| **tag == **expected));
        matches_app && matches_kind && matches_tags
    }
}
