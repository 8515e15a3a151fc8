//! Selects the changes that preceded an incident.

use crate::access::{ResourceKind, ResourceRef};
use crate::base::hash::HashSet;
use crate::base::ids::ServiceKey;
use crate::base::scope::Scope;
use crate::base::time::Millis;
use crate::checks::check_binding::BindingScope;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

const LOOK_BACK: Millis = Millis::from_secs(600);
const MAX_LISTED_CHANGES: usize = 20;

/// The kind of a change. `drained`: an operator has disabled instances of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PrecedingChangeKind")]
#[expect(missing_docs, reason = "the names explain the variants")]
pub enum ChangeKind {
    ConfigPublished,
    BetaChanged,
    ConfigDeleted,
    CheckChanged,
    ServiceChanged,
    BindingChanged,
    Drained,
    InstanceChanged,
    PluginChanged,
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// A change without its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PrecedingChange {
    /// Time since the Unix epoch.
    #[schemars(with = "u64")]
    pub at: Millis,
    /// The kind of change.
    pub kind: ChangeKind,
    /// Empty for a plugin or a binding.
    pub namespace_id: String,
    /// Empty for a plugin or a binding.
    pub group_name: String,
    /// A data id, a service, a plugin, or the scope of a binding.
    pub name: String,
    /// The host of an instance.
    pub host: Option<String>,
    /// Null without a login.
    pub author: Option<String>,
}

/// The changes before an incident whose objects the caller may read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChangeSearch {
    /// The latest of each kind and object, before the first failure and after it; at most 20. Newest first.
    pub changes: Vec<PrecedingChange>,
    /// Including those that are not listed.
    pub count: usize,
    /// Whether all records of that time were searched.
    pub complete: bool,
}

/// The recent changes of all objects.
#[derive(Debug, Default)]
pub struct ChangeHistory {
    /// In any order.
    pub changes: Vec<PrecedingChange>,
    /// The periods of which changes may be missing, each with its first and last time.
    pub gaps: Vec<(Millis, Millis)>,
    /// The service clusters of each binding, by the name that its changes have.
    pub(super) bindings: BTreeMap<String, Scope>,
}

impl ChangeHistory {
    /// Returns an empty history that knows which services the changes of these bindings concern.
    pub fn new<'a>(bindings: impl IntoIterator<Item = &'a BindingScope>) -> Self {
        let bindings = bindings.into_iter().map(|scope| (scope.to_string(), scope.clusters())).collect();
        Self { bindings, ..Self::default() }
    }

    /// Returns the changes before any of the `failures` that may concern `services`, all of which the caller
    /// may read. The first failure may be unrelated to the others.
    pub fn before(
        &self,
        failures: RangeInclusive<Millis>,
        services: &BTreeSet<ServiceKey>,
        may_read: impl Fn(&ResourceRef<'_>) -> bool,
    ) -> ChangeSearch {
        let (since, end) = failures.into_inner();
        let start = since - LOOK_BACK;
        let namespaces: HashSet<_> = services.iter().map(ServiceKey::namespace).collect();
        let is_related = |change: &PrecedingChange| {
            let PrecedingChange { namespace_id: namespace, group_name: group, name, .. } = change;
            let is_readable = |kind| may_read(&ResourceRef { kind, namespace, group, name });
            match change.kind {
                ChangeKind::ConfigPublished | ChangeKind::BetaChanged | ChangeKind::ConfigDeleted => {
                    namespaces.contains(namespace.as_str()) && is_readable(ResourceKind::Configs)
                }
                ChangeKind::PluginChanged => is_readable(ResourceKind::Plugins),
                // The readers of a service may list the bindings that cover it.
                ChangeKind::BindingChanged => self
                    .bindings
                    .get(name)
                    .is_some_and(|scope| services.iter().any(|key| scope.covers_service(key))),
                _ => services.contains(&ServiceKey::new(namespace, group, name)),
            }
        };
        let recent = self.changes.iter().filter(|change| (start..=end).contains(&change.at));
        let mut found: Vec<_> = recent.filter(|change| is_related(change)).collect();
        found.sort_by_key(|change| Reverse(change.at));
        let mut seen = HashSet::default();
        found.retain(|&change| {
            // One drain changes all services of its host.
            let object = (&change.namespace_id, &change.group_name, &change.name);
            // A rollback must not hide the change that it undoes.
            seen.insert((
                change.at <= since,
                change.kind,
                &change.host,
                change.host.is_none().then_some(object),
            ))
        });
        ChangeSearch {
            changes: found.iter().take(MAX_LISTED_CHANGES).copied().cloned().collect(),
            count: found.len(),
            complete: self.gaps.iter().all(|(first, last)| *last < start || end < *first),
        }
    }
}
