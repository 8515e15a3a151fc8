//! Host grants from the operator, which can change at runtime.

use super::HostRule;
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::Arc};

/// Hosts currently granted to one plugin. All its versions and instances read this on every dial.
#[derive(Clone, Debug, Default)]
pub(crate) struct GrantedHosts(Arc<ArcSwap<Vec<HostRule>>>);

impl GrantedHosts {
    pub(crate) fn current(&self) -> Arc<Vec<HostRule>> {
        self.0.load_full()
    }
}

impl From<Vec<HostRule>> for GrantedHosts {
    fn from(hosts: Vec<HostRule>) -> Self {
        Self(Arc::new(ArcSwap::from_pointee(hosts)))
    }
}

/// Host grants of all plugins, by name.
#[derive(Debug, Default)]
pub(crate) struct HostGrants(Mutex<BTreeMap<String, GrantedHosts>>);

impl HostGrants {
    pub(crate) fn new(hosts: BTreeMap<String, Vec<HostRule>>) -> Self {
        Self(Mutex::new(hosts.into_iter().map(|(name, hosts)| (name, hosts.into())).collect()))
    }

    /// Returns a live handle to the plugin's grants.
    pub(crate) fn for_plugin(&self, plugin: &str) -> GrantedHosts {
        let mut all = self.0.lock();
        all.entry(plugin.to_owned()).or_default().clone()
    }

    /// Replaces the plugin's grants.
    pub(crate) fn grant(&self, plugin: &str, hosts: Vec<HostRule>) {
        self.for_plugin(plugin).0.store(Arc::new(hosts));
    }
}

#[cfg(test)]
mod tests {
    use super::{super::EgressPolicy, *};

    #[test]
    fn loaded_plugin_sees_later_grants_and_revocations() {
        let rules = |text: &str| vec![text.parse().unwrap()];
        let operator = HostGrants::new(BTreeMap::from([("other".into(), rules("10.0.0.0/8:443"))]));
        let egress =
            EgressPolicy { requested: rules("10.0.0.0/8:443"), granted: operator.for_plugin("ping") };
        let reaches = || egress.allows(None, "10.1.2.3".parse().unwrap(), 443).is_ok();
        assert!(!reaches(), "granted to another plugin");
        operator.grant("ping", rules("10.1.0.0/16:443"));
        assert!(reaches());
        operator.grant("ping", Vec::new());
        assert!(!reaches());
    }
}
