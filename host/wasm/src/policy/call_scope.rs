//! Access scope of a call: the intersection of what the manifest, the operator and the caller allow.

use crate::input::candidates::FilterView;
use crate::net::egress::Beyond;
use crate::policy::operator_limits::Narrowed;
use muster_core::plugin::Settings;
use std::{collections::BTreeMap, net::SocketAddr, path::PathBuf, sync::Arc};

/// Resources that a call may access.
pub(crate) enum Reach {
    /// For `describe`, `validate` and the time between calls.
    Nothing,
    /// A health check: the target and the URLs that its manifest names.
    Target(SocketAddr, Option<Arc<Endpoints>>),
    /// A lookup: what both its manifest and the caller allow.
    Lookup(Arc<Folder>, Arc<Endpoints>, Arc<Names>),
    /// A filter: the list and the subscriber.
    Filter(Box<FilterView>),
}

/// A plugin's egress policy and the DNS server used to evaluate it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reaching {
    pub(crate) beyond: Arc<Beyond>,
    pub(crate) name_server: Option<SocketAddr>,
    /// Limits capped by the operator.
    pub(crate) narrowed: Narrowed,
}

/// URLs that may be fetched, by setting key. `None` if the setting is empty.
pub(crate) type Endpoints = BTreeMap<String, Option<String>>;

/// Returns the endpoints in the settings that both the manifest and the caller name.
pub(crate) fn endpoints(granted: &[String], asked: &[String], settings: &Settings) -> Arc<Endpoints> {
    let both = granted.iter().filter(|key| asked.contains(key));
    let url = |key| settings.get(key).filter(|url| !url.is_empty()).cloned();
    Arc::new(both.map(|key| (key.clone(), url(key))).collect())
}

/// A directory and the files in it that may be read.
#[derive(Clone, Debug, Default)]
pub(crate) struct Folder {
    pub(crate) path: PathBuf,
    pub(crate) names: Vec<String>,
    /// Files that the manifest requests but the caller does not grant.
    pub(crate) withheld: Vec<String>,
    /// The caller's hint for a request for a withheld file, URL or name.
    pub(crate) lacking: Option<String>,
}

/// Names that a lookup may resolve, by setting key (`None` if the setting is empty), and the server to query.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    pub(crate) by_key: BTreeMap<String, Option<String>>,
    pub(crate) server: Option<SocketAddr>,
}

impl Names {
    /// Collects the settings that both the manifest and the caller name.
    pub(crate) fn new(
        granted: &[String],
        asked: &[String],
        settings: &Settings,
        server: Option<SocketAddr>,
    ) -> Arc<Self> {
        let both = granted.iter().filter(|key| asked.contains(key));
        let name = |key: &String| settings.get(key).map(|name| name.trim()).filter(|name| !name.is_empty());
        let named = both.map(|key| (key.clone(), name(key).map(str::to_owned)));
        Arc::new(Self { by_key: named.collect(), server })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_needs_both_the_manifest_and_the_caller_and_must_be_there() {
        let settings = [("a", "a.example"), ("b", "b.example"), ("empty", " ")];
        let settings = settings.map(|(key, name)| (key.to_owned(), name.to_owned())).into();
        let given = |granted: &[&str], asked: &[&str]| {
            let owned = |keys: &[&str]| keys.iter().map(|key| (*key).to_owned()).collect::<Vec<_>>();
            Names::new(&owned(granted), &owned(asked), &settings, None).by_key.values().flatten().count()
        };
        assert_eq!(given(&["a", "b", "empty"], &["a", "empty"]), 1);
        assert_eq!(given(&["a"], &["b"]), 0);
        assert_eq!(given(&["absent"], &["absent"]), 0);
    }

    #[test]
    fn an_endpoint_needs_both_the_manifest_and_the_caller() {
        let settings = [("a".into(), "http://a/".into()), ("b".into(), "http://b/".into())].into();
        let given = |granted: &[&str], asked: &[&str]| {
            let owned = |keys: &[&str]| keys.iter().map(|k| (*k).to_owned()).collect::<Vec<_>>();
            endpoints(&owned(granted), &owned(asked), &settings).values().flatten().count()
        };
        assert_eq!(given(&["a", "b"], &["a"]), 1);
        assert_eq!(given(&["a"], &["b"]), 0);
        assert_eq!(given(&["absent"], &["absent"]), 0);
    }
}
