//! Translates the names that another site uses to those of this one.

use crate::base::ids::ServiceKey;
use crate::model::instance::Instance;
use arcstr::ArcStr;
use std::collections::BTreeMap;

/// The names that differ between another site and this one. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SiteMapping {
    /// The ID of the namespace there, and here.
    pub namespace: Option<(String, String)>,
    /// The names of service clusters here, by their names there.
    pub clusters: BTreeMap<String, ArcStr>,
}

impl SiteMapping {
    /// Returns the namespace to ask the site for, if its ID differs from that in the scope.
    pub fn remote_namespace(&self) -> Option<&str> {
        self.namespace.as_ref().map(|(remote, _)| remote.as_str())
    }

    /// Returns the key here of a service there, or `None` if it is not in the mapped namespace.
    pub fn service(&self, key: ServiceKey) -> Option<ServiceKey> {
        let Some((remote, own)) = &self.namespace else { return Some(key) };
        (key.namespace() == remote).then(|| ServiceKey::new(own, key.group(), key.name()))
    }

    /// Moves an instance to the service cluster that its own is mapped to.
    pub fn instance(&self, mut instance: Instance) -> Instance {
        if let Some(own) = self.clusters.get(&*instance.cluster) {
            instance.cluster = own.clone();
        }
        instance
    }
}
