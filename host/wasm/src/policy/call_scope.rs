//! Access scope of a call: the intersection of what the manifest, the operator and the caller allow.

use crate::input::candidates::FilterView;
use crate::input::settings_change::SettingsChange;
use crate::net::egress::EgressPolicy;
use crate::net::proxy::HttpProxy;
use crate::net::route::TargetRoute;
use crate::policy::operator_limits::CappedLimits;
use muster_core::verdicts::plugin::Settings;
use std::{collections::BTreeMap, net::SocketAddr, path::PathBuf, sync::Arc};

/// Resources that a call may access.
#[derive(Default)]
pub(crate) enum CallScope {
    /// For `describe` and the time between calls.
    #[default]
    Nothing,
    /// For `validate`: only its occasion. Collects the warnings that the plugin logs.
    Validation(SettingsChange, Vec<String>),
    /// A health check: the target and the URLs that its manifest names.
    Target(TargetRoute, Option<Arc<GrantedEndpoints>>),
    /// A lookup: what both its manifest and the caller allow.
    Lookup(Arc<GrantedFiles>, Arc<GrantedEndpoints>, Arc<GrantedNames>),
    /// A hook: the URLs that its manifest names, and the proxy that leads to them.
    Hook(Arc<GrantedEndpoints>, Option<Box<HttpProxy>>),
    /// A filter: the list and the subscriber.
    Filter(Box<FilterView>),
}

impl CallScope {
    /// Returns the route to the target of a health check.
    pub(crate) const fn route(&self) -> Option<&TargetRoute> {
        if let Self::Target(route, _) = self { Some(route) } else { None }
    }

    pub(crate) const fn route_mut(&mut self) -> Option<&mut TargetRoute> {
        if let Self::Target(route, _) = self { Some(route) } else { None }
    }

    /// Notes that the target has answered at `peer`.
    pub(crate) fn note_reached(&mut self, peer: SocketAddr) {
        if let Some(route) = self.route_mut() {
            route.note_reached(peer);
        }
    }
}

/// A plugin's egress policy and the DNS server used to evaluate it.
#[derive(Clone, Debug, Default)]
pub(crate) struct EgressContext {
    pub(crate) policy: Arc<EgressPolicy>,
    pub(crate) name_server: Option<SocketAddr>,
    /// Limits capped by the operator.
    pub(crate) capped: CappedLimits,
}

/// URLs that may be fetched, by setting key. `None` if the setting is empty.
pub(crate) type GrantedEndpoints = BTreeMap<String, Option<String>>;

/// Returns the endpoints in the settings that both the manifest and the caller name.
pub(crate) fn endpoints(
    granted: &[String],
    requested: &[String],
    settings: &Settings,
) -> Arc<GrantedEndpoints> {
    let common = granted.iter().filter(|key| requested.contains(key));
    let url = |key| settings.get(key).filter(|url| !url.is_empty()).cloned();
    Arc::new(common.map(|key| (key.clone(), url(key))).collect())
}

/// A directory and the files in it that may be read.
#[derive(Clone, Debug, Default)]
pub(crate) struct GrantedFiles {
    pub(crate) path: PathBuf,
    pub(crate) names: Vec<String>,
    /// Files that the manifest requests but the caller does not grant.
    pub(crate) withheld: Vec<String>,
    /// The caller's hint for a request for a withheld file, URL or name.
    pub(crate) denial_hint: Option<String>,
}

/// Names that a lookup may resolve, by setting key (`None` if the setting is empty), and the server to query.
#[derive(Clone, Debug, Default)]
pub(crate) struct GrantedNames {
    pub(crate) by_key: BTreeMap<String, Option<String>>,
    pub(crate) server: Option<SocketAddr>,
}

impl GrantedNames {
    /// Collects the settings that both the manifest and the caller name.
    pub(crate) fn new(
        granted: &[String],
        requested: &[String],
        settings: &Settings,
        server: Option<SocketAddr>,
    ) -> Arc<Self> {
        let common = granted.iter().filter(|key| requested.contains(key));
        let name = |key: &String| settings.get(key).map(|name| name.trim()).filter(|name| !name.is_empty());
        let entries = common.map(|key| (key.clone(), name(key).map(str::to_owned)));
        Arc::new(Self { by_key: entries.collect(), server })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_requires_manifest_caller_and_a_value() {
        let settings = [("a", "a.example"), ("b", "b.example"), ("empty", " ")];
        let settings = settings.map(|(key, name)| (key.to_owned(), name.to_owned())).into();
        let count_granted = |granted: &[&str], requested: &[&str]| {
            let owned = |keys: &[&str]| keys.iter().map(|key| (*key).to_owned()).collect::<Vec<_>>();
            GrantedNames::new(&owned(granted), &owned(requested), &settings, None)
                .by_key
                .values()
                .flatten()
                .count()
        };
        assert_eq!(count_granted(&["a", "b", "empty"], &["a", "empty"]), 1);
        assert_eq!(count_granted(&["a"], &["b"]), 0);
        assert_eq!(count_granted(&["absent"], &["absent"]), 0);
    }

    #[test]
    fn endpoint_requires_manifest_and_caller() {
        let settings = [("a".into(), "http://a/".into()), ("b".into(), "http://b/".into())].into();
        let count_granted = |granted: &[&str], requested: &[&str]| {
            let owned = |keys: &[&str]| keys.iter().map(|k| (*k).to_owned()).collect::<Vec<_>>();
            endpoints(&owned(granted), &owned(requested), &settings).values().flatten().count()
        };
        assert_eq!(count_granted(&["a", "b"], &["a"]), 1);
        assert_eq!(count_granted(&["a"], &["b"]), 0);
        assert_eq!(count_granted(&["absent"], &["absent"]), 0);
    }
}
