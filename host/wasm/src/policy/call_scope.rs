//! What a call may reach, as far as manifest, operator and caller agree.

use crate::input::candidates::FilterView;
use crate::net::egress::Beyond;
use crate::policy::operator_limits::Narrowed;
use muster_core::plugin::Settings;
use std::{collections::BTreeMap, net::SocketAddr, path::PathBuf, sync::Arc};

/// What a call may reach.
pub(crate) enum Reach {
    /// describe, validate, and whatever a guest does between calls
    Nothing,
    /// a health check: the target, and the URLs that its manifest names
    Target(SocketAddr, Option<Arc<Endpoints>>),
    /// a lookup: what its manifest and the caller allow
    Lookup(Arc<Folder>, Arc<Endpoints>, Arc<Names>),
    /// a filter: the list and whoever it is for
    Filter(Box<FilterView>),
}

/// What a plugin may reach beyond the targets of its checks, and whom names are asked of.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reaching {
    pub(crate) beyond: Arc<Beyond>,
    pub(crate) name_server: Option<SocketAddr>,
    /// limits that are the operator's
    pub(crate) narrowed: Narrowed,
}

/// URLs that may be asked, by the setting that holds them; none where it is not set.
pub(crate) type Endpoints = BTreeMap<String, Option<String>>;

/// The endpoints: settings that the manifest and the caller both name.
pub(crate) fn endpoints(granted: &[String], asked: &[String], settings: &Settings) -> Arc<Endpoints> {
    let both = granted.iter().filter(|key| asked.contains(key));
    let url = |key| settings.get(key).filter(|url| !url.is_empty()).cloned();
    Arc::new(both.map(|key| (key.clone(), url(key))).collect())
}

/// A folder and the names in it that may be read.
#[derive(Clone, Debug, Default)]
pub(crate) struct Folder {
    pub(crate) path: PathBuf,
    pub(crate) names: Vec<String>,
    /// names that the manifest asks for and the caller does not grant
    pub(crate) withheld: Vec<String>,
    /// what the caller says to who asks for a place that it withholds: a file, a URL or a name
    pub(crate) lacking: Option<String>,
}

/// Names that a lookup may ask for, by the setting that holds them (none where it is not set), and whom it asks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    pub(crate) by_key: BTreeMap<String, Option<String>>,
    pub(crate) server: Option<SocketAddr>,
}

impl Names {
    /// The settings that the manifest and the caller both name.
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
