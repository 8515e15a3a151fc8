//! Which parts of a source are read.

use crate::source::notice::{NoticeKind, Notices};
use muster_core::base::time::Millis;
use muster_core::config::{ConfigKey, canonical_namespace};
use muster_core::migration::is_dubbo_metadata;

/// The parts of a source to read. Namespaces are always read.
#[derive(Clone, Debug)]
pub struct Selection {
    /// Configurations and gray releases.
    pub configs: bool,
    /// Users, role bindings and permissions.
    pub access: bool,
    /// Services and all their instances. A dump has none.
    pub naming: bool,
    /// History from this time on. Needs `configs`.
    pub history_since: Option<Millis>,
    /// Leave out what [`is_dubbo_metadata`] matches.
    pub skip_dubbo_metadata: bool,
    /// Leave out the services that a running server fails to list or return, instead of failing.
    pub skip_unreadable_services: bool,
    /// Ids of the namespaces to read. Empty means all.
    pub namespaces: Vec<String>,
}

impl Default for Selection {
    fn default() -> Self {
        Self {
            configs: true,
            access: true,
            naming: true,
            history_since: None,
            skip_dubbo_metadata: false,
            skip_unreadable_services: false,
            namespaces: Vec::new(),
        }
    }
}

impl Selection {
    /// Returns whether the namespace with the canonical id `id` is selected.
    pub fn has_namespace(&self, id: &str) -> bool {
        self.namespaces.is_empty() || self.namespaces.iter().any(|wanted| canonical_namespace(wanted) == id)
    }

    /// Returns whether the configuration is selected.
    pub fn has_config(&self, key: &ConfigKey) -> bool {
        self.configs
            && self.has_namespace(key.namespace())
            && !(self.skip_dubbo_metadata && is_dubbo_metadata(key))
    }

    /// Counts the configuration if it is Dubbo metadata in a selected namespace.
    pub(crate) fn count_dubbo_metadata(&self, key: &ConfigKey, notices: &mut Notices) {
        if self.has_namespace(key.namespace()) && is_dubbo_metadata(key) {
            let is_skipped = self.skip_dubbo_metadata;
            notices.add(
                if is_skipped { NoticeKind::DubboMetadataSkipped } else { NoticeKind::DubboMetadata },
                key,
            );
        }
    }
}
