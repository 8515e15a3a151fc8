//! Identifies on whose behalf a plugin is called, so that faults for one caller spare the others.

use muster_core::verdicts::plugin::{Settings, Target};
use std::hash::{DefaultHasher, Hash, Hasher as _};

/// On whose behalf a call is made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum PluginCaller {
    /// The node itself.
    #[default]
    Node,
    /// A filtered service, whose owners control its instances.
    Service(u64),
    /// The subscribers of a service on whose attributes a filter has faulted.
    Subscribers(u64),
    /// The target of a health check, with its privileged settings, which may be code.
    Target(u64),
    /// Validation or test of proposed settings. Faults here affect no other caller.
    Validation(u64),
}

impl PluginCaller {
    pub(crate) fn for_service(namespace: &str, group: &str, service: &str) -> Self {
        Self::Service(hash_of(&(namespace, group, service)))
    }

    /// A change of one of the `privileged` settings, such as a corrected script, ends the target's back-off.
    pub(crate) fn for_check(target: &Target, settings: &Settings, privileged: &[String]) -> Self {
        let values: Vec<_> = privileged.iter().map(|key| settings.get(key)).collect();
        let Target { namespace, group, service, cluster, address, port, metadata: _ } = target;
        Self::Target(hash_of(&(namespace, group, service, cluster, address, port, values)))
    }

    pub(crate) fn for_validation(settings: &Settings) -> Self {
        Self::Validation(hash_of(settings))
    }

    pub(crate) fn for_test(settings: &Settings) -> Self {
        Self::Validation(hash_of(&("test", settings)))
    }
}

pub(super) fn hash_of(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
