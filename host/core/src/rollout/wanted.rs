//! The replicated desired state of a plugin, and the operations that change it.
//!
//! An operation identifies its version by serial and is ignored if that version is gone, so duplicate, late
//! and concurrent proposals are safe.

use crate::health::Scope;
use crate::plugin::Settings;
use crate::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Identifies a plugin version by the digests of its files.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Digests {
    /// sha256 of the component, lower-case hex
    pub component: String,
    /// SHA-256 of the manifest. Different grants make a different version.
    pub manifest: String,
    /// sha256 of the signatures, where there are any
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signature: Option<String>,
}

/// The desired state of one plugin on all members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Wanted {
    /// Serial of the most recently installed version.
    pub serial: u64,
    /// The active version. If `None`, each member uses its bundled or local one.
    pub active: Option<Digests>,
    /// Serial of the active version, or 0.
    pub active_serial: u64,
    /// The previous version; `None` as in [`DesiredPlugin::active`].
    pub previous: Option<Digests>,
    /// Whether there is a version to roll back to.
    pub has_previous: bool,
    /// The version being rolled out.
    pub candidate: Option<Coming>,
    /// The most recently rolled back version.
    pub withdrawn: Option<Withdrawn>,
    /// Whether an operator has disabled the plugin.
    pub called_off: bool,
    /// Cluster-wide grants.
    #[serde(skip_serializing_if = "Granted::is_empty")]
    pub granted: Granted,
    /// Cluster-wide bindings of a push filter.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub bound: Vec<Bound>,
}

/// Binds a push filter to services on all members, like `[[filter]]` in a node's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Bound {
    /// Services to filter; `cluster` is unused.
    pub scope: Scope,
    /// Settings passed to the plugin.
    pub settings: Settings,
    /// Fallback if the plugin fails, as written in the settings. `None` uses the manifest's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_fault: Option<String>,
    /// Timeout of one call.
    pub timeout: Millis,
}

/// Maximum number of bindings per filter. Further ones are ignored.
pub const MAX_BOUND: usize = 64;

/// A version being rolled out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Coming {
    /// Serial of the version.
    pub serial: u64,
    /// Digests of its files.
    pub version: Digests,
    /// Digest of a version approved to request more than the active one.
    pub approved: Option<String>,
    /// Whether the member that received it already had a version of the plugin.
    pub replaces: bool,
    /// Members on which it is ready, with whether it was exercised there.
    pub ready: BTreeMap<u64, bool>,
    /// Stage to which an operator has promoted it.
    pub pushed: Push,
}

/// A version that was rolled back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Withdrawn {
    /// Serial of the version.
    pub serial: u64,
    /// Digests of its files.
    pub version: Digests,
    /// The member that detected the failure, or `None` for an operator.
    pub by: Option<u64>,
    /// Human-readable reason.
    pub why: String,
    /// Whether it was the active one.
    pub was_active: bool,
}

/// Stage to which an operator has promoted a candidate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Push {
    /// Not promoted.
    #[default]
    None,
    /// Past shadow.
    Canary,
    /// Active.
    Active,
}

/// Cluster-wide grants of a plugin, in addition to those in each member's settings.
///
/// Stored as text that the granting member validated. A member ignores entries that it cannot parse.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Granted {
    /// Hosts other than its targets.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub hosts: BTreeSet<String>,
    /// Names of secrets, never their values.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub secrets: BTreeSet<String>,
}

/// Maximum number of hosts, and of secrets, per plugin. A grant that would exceed it is ignored.
pub const MAX_GRANTED: usize = 128;

impl Granted {
    /// Returns whether nothing is granted.
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty() && self.secrets.is_empty()
    }

    /// Returns the union, or `None` if it exceeds [`MAX_GRANTS`].
    #[must_use]
    pub fn with(&self, more: &Self) -> Option<Self> {
        let all = Self { hosts: &self.hosts | &more.hosts, secrets: &self.secrets | &more.secrets };
        (all.hosts.len() <= MAX_GRANTED && all.secrets.len() <= MAX_GRANTED).then_some(all)
    }

    /// Returns these grants without `removed`.
    #[must_use]
    pub fn without(&self, less: &Self) -> Self {
        Self { hosts: &self.hosts - &less.hosts, secrets: &self.secrets - &less.secrets }
    }
}

/// An operation proposed by a member or an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Act {
    /// Installs a candidate, replacing the current one.
    Install {
        /// Digests of its files.
        version: Digests,
        /// Digest of a version approved to request more than the active one.
        approved: Option<String>,
        /// Whether the member that received it already has a version of the plugin.
        replaces: bool,
    },
    /// Marks the candidate as ready on one member.
    Ready {
        /// Serial of the candidate.
        serial: u64,
        /// The member.
        node: u64,
        /// Whether it was called for a target there.
        tried: bool,
    },
    /// Promotes the candidate at an operator's request.
    Push {
        /// Serial of the candidate.
        serial: u64,
        /// Target stage.
        to: Push,
    },
    /// Activates the candidate. Proposed by the leader ([`may_activate`]).
    Activate {
        /// Serial of the candidate.
        serial: u64,
    },
    /// Discards the candidate, or reverts the active version to the previous one.
    Withdraw {
        /// Serial of the version.
        serial: u64,
        /// The member that detected the failure, or `None` for an operator.
        by: Option<u64>,
        /// Human-readable reason.
        why: String,
    },
    /// Disables or enables the plugin.
    CallOff {
        /// True to disable it.
        off: bool,
    },
    /// Adds grants.
    Grant(Granted),
    /// Revokes grants.
    Revoke(Granted),
    /// Revokes all grants.
    RevokeAll,
    /// Binds a push filter, replacing any binding with the same scope.
    Bind(Bound),
    /// Removes the binding of a scope.
    Unbind(Scope),
}

/// Returns the row after applying `act`, or `None` if it is unchanged.
pub fn act(row: Option<&Wanted>, act: &Act) -> Option<Wanted> {
    let mut new = row.cloned().unwrap_or_default();
    new.take(act);
    (row != Some(&new)).then_some(new)
}

impl Wanted {
    /// Returns the candidate if it has this serial.
    fn coming(&mut self, serial: u64) -> Option<&mut Coming> {
        self.candidate.as_mut().filter(|coming| coming.serial == serial)
    }

    fn take(&mut self, act: &Act) {
        match act {
            Act::Install { version, approved, replaces } => {
                self.serial += 1;
                self.candidate = Some(Coming {
                    serial: self.serial,
                    version: version.clone(),
                    approved: approved.clone(),
                    replaces: *replaces,
                    ready: BTreeMap::new(),
                    pushed: Push::None,
                });
            }
            Act::Ready { serial, node, tried } => {
                if let Some(coming) = self.coming(*serial) {
                    coming.ready.insert(*node, *tried);
                }
            }
            Act::Push { serial, to } => {
                if let Some(coming) = self.coming(*serial) {
                    coming.pushed = coming.pushed.max(*to);
                }
            }
            Act::Activate { serial } => self.activate(*serial),
            Act::Withdraw { serial, by, why } => {
                if let Some((version, was_active)) = self.withdraw(*serial) {
                    let (serial, by, why) = (*serial, *by, why.clone());
                    self.withdrawn = Some(Withdrawn { serial, version, by, why, was_active });
                }
            }
            Act::CallOff { off } => self.called_off = *off,
            Act::Grant(more) => {
                if let Some(all) = self.granted.with(more) {
                    self.granted = all;
                }
            }
            Act::Revoke(less) => self.granted = self.granted.without(less),
            Act::RevokeAll => self.granted = Granted::default(),
            Act::Bind(bound) => match self.bound.iter().position(|known| known.scope == bound.scope) {
                Some(at) => self.bound[at] = bound.clone(),
                None if self.bound.len() < MAX_BOUND => self.bound.push(bound.clone()),
                None => {}
            },
            Act::Unbind(scope) => self.bound.retain(|known| known.scope != *scope),
        }
    }

    fn activate(&mut self, serial: u64) {
        let Some(coming) = self.candidate.take_if(|coming| coming.serial == serial) else { return };
        self.has_previous = self.active.is_some() || coming.replaces;
        self.previous = self.active.replace(coming.version);
        (self.active_serial, self.called_off) = (serial, false);
    }

    /// Returns the removed version and whether it was active.
    fn withdraw(&mut self, serial: u64) -> Option<(Digests, bool)> {
        if let Some(coming) = self.candidate.take_if(|coming| coming.serial == serial) {
            return Some((coming.version, false));
        }
        if self.active_serial != serial || !self.has_previous {
            return None;
        }
        let version = std::mem::replace(&mut self.active, self.previous.take())?;
        (self.active_serial, self.has_previous, self.called_off) = (0, false, false);
        Some((version, true))
    }
}

/// Returns whether the candidate is ready on all live members and was exercised on at least one member.
/// Members that are down receive the version when they return.
pub fn may_activate(coming: &Coming, alive: &BTreeSet<u64>) -> bool {
    let is_ready = |id: &u64| coming.ready.contains_key(id);
    !alive.is_empty() && alive.iter().all(is_ready) && coming.ready.values().any(|tried| *tried)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(name: &str) -> Digests {
        Digests { component: name.into(), manifest: "m".into(), signature: None }
    }

    fn install(name: &str) -> Act {
        Act::Install { version: version(name), approved: None, replaces: true }
    }

    fn withdraw(serial: u64) -> Act {
        Act::Withdraw { serial, by: Some(1), why: "it trapped".into() }
    }

    /// Returns the row after applying `acts`.
    fn after(acts: &[Act]) -> Wanted {
        acts.iter().fold(Wanted::default(), |row, one| act(Some(&row), one).unwrap_or(row))
    }

    #[test]
    fn a_version_becomes_active_and_the_one_before_it_comes_back() {
        let row = after(&[install("one"), Act::Activate { serial: 1 }, install("two")]);
        assert_eq!((row.active.clone(), row.active_serial), (Some(version("one")), 1));
        let row = act(Some(&row), &Act::Activate { serial: 2 }).unwrap();
        assert_eq!((&row.active, &row.previous), (&Some(version("two")), &Some(version("one"))));
        let row = act(Some(&row), &withdraw(2)).unwrap();
        assert_eq!((row.active.clone(), row.previous.clone()), (Some(version("one")), None));
        assert!(row.withdrawn.as_ref().is_some_and(|gone| gone.was_active && gone.version == version("two")));
        assert_eq!(act(Some(&row), &withdraw(2)), None, "said by a second member");
    }

    #[test]
    fn the_first_version_makes_room_for_what_each_member_has_by_itself() {
        let row = after(&[install("one"), Act::Activate { serial: 1 }, withdraw(1)]);
        assert_eq!((row.active, row.has_previous), (None, false));
        let alone = Act::Install { version: version("new"), approved: None, replaces: false };
        let row = after(&[alone, Act::Activate { serial: 1 }]);
        assert_eq!(act(Some(&row), &withdraw(1)), None, "there is nothing to go back to");
    }

    #[test]
    fn what_is_said_of_a_candidate_that_was_replaced_changes_nothing() {
        let row = after(&[install("one"), install("two")]);
        let late = [
            Act::Ready { serial: 1, node: 3, tried: true },
            Act::Push { serial: 1, to: Push::Active },
            Act::Activate { serial: 1 },
            withdraw(1),
        ];
        for late in late {
            assert_eq!(act(Some(&row), &late), None, "{late:?}");
        }
        assert_eq!(row.candidate.map(|coming| coming.version), Some(version("two")));
    }

    #[test]
    fn a_push_only_goes_forward() {
        let push = |to| Act::Push { serial: 1, to };
        let row = after(&[install("one"), push(Push::Active), push(Push::Canary)]);
        assert_eq!(row.candidate.map(|coming| coming.pushed), Some(Push::Active));
    }

    #[test]
    fn every_live_member_has_to_be_ready_and_one_of_them_has_to_have_called_it() {
        let ready = |nodes: &[(u64, bool)]| {
            let acts = nodes.iter().map(|(node, tried)| Act::Ready { serial: 1, node: *node, tried: *tried });
            let acts: Vec<_> = std::iter::once(install("one")).chain(acts).collect();
            after(&acts).candidate.unwrap()
        };
        let alive = BTreeSet::from([1, 2]);
        assert!(!may_activate(&ready(&[(1, true)]), &alive));
        assert!(may_activate(&ready(&[(1, true), (2, false)]), &alive));
        assert!(!may_activate(&ready(&[(1, false), (2, false)]), &alive), "nobody has seen it work");
        assert!(may_activate(&ready(&[(1, true)]), &BTreeSet::from([1])), "the other is not alive");
        assert!(!may_activate(&ready(&[(1, true)]), &BTreeSet::new()));
    }

    #[test]
    fn an_activation_lets_the_plugin_be_called_again() {
        let row = after(&[Act::CallOff { off: true }, install("one"), Act::Activate { serial: 1 }]);
        assert!(!row.called_off);
    }

    fn granted(hosts: &[&str], secrets: &[&str]) -> Granted {
        let set = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
        Granted { hosts: set(hosts), secrets: set(secrets) }
    }

    #[test]
    fn grants_add_up_and_are_taken_back() {
        let first = Act::Grant(granted(&["a.example:443"], &["one"]));
        let second = Act::Grant(granted(&["b.example:443"], &["one", "two"]));
        let row = after(&[first.clone(), second]);
        assert_eq!(row.granted, granted(&["a.example:443", "b.example:443"], &["one", "two"]));
        assert_eq!(act(Some(&row), &first), None, "said again");
        let row = act(Some(&row), &Act::Revoke(granted(&["a.example:443"], &["two", "three"]))).unwrap();
        assert_eq!(row.granted, granted(&["b.example:443"], &["one"]));
        let row = act(Some(&row), &Act::RevokeAll).unwrap();
        assert_eq!((row.granted, row.serial), (Granted::default(), 0));
    }

    #[test]
    fn grants_are_bounded_and_stay_with_the_plugin_when_its_versions_change() {
        let row = after(&[Act::Grant(granted(&[], &["one"])), install("one"), Act::Activate { serial: 1 }]);
        assert_eq!(row.granted, granted(&[], &["one"]));
        let many = (0..MAX_GRANTED).map(|n| n.to_string()).collect();
        let many = Act::Grant(Granted { secrets: many, hosts: BTreeSet::new() });
        assert_eq!(act(Some(&row), &many), None, "one too many");
        assert_eq!(after(&[many]).granted.secrets.len(), MAX_GRANTED);
    }

    #[test]
    fn a_filter_is_bound_once_to_a_scope_and_to_so_many() {
        let scope = |service: &str| Scope { service: Some(service.into()), ..Scope::default() };
        let bind = |service: &str, ms| {
            let settings = Settings::new();
            Act::Bind(Bound { scope: scope(service), settings, on_fault: None, timeout: Millis(ms) })
        };
        let row = after(&[bind("a", 1), bind("b", 2), bind("a", 3)]);
        assert_eq!(row.bound.iter().map(|bound| bound.timeout.0).collect::<Vec<_>>(), [3, 2]);
        assert_eq!(act(Some(&row), &bind("b", 2)), None, "said again");
        let row = act(Some(&row), &Act::Unbind(scope("a"))).unwrap();
        assert_eq!((row.bound.len(), act(Some(&row), &Act::Unbind(scope("a")))), (1, None));
        let many: Vec<Act> = (0..=MAX_BOUND).map(|nth| bind(&nth.to_string(), 1)).collect();
        assert_eq!(after(&many).bound.len(), MAX_BOUND);
    }

    #[test]
    fn a_row_of_a_release_that_knew_less_can_be_read() {
        let row: Wanted = serde_json::from_str(r#"{"serial": 3, "calledOff": true}"#).unwrap();
        assert_eq!(row, Wanted { serial: 3, called_off: true, ..Wanted::default() });
        let text = serde_json::to_string(&row).unwrap();
        assert!(
            !text.contains("granted") && !text.contains("bound"),
            "without either it is what it was: {text}"
        );
        let row: Wanted = serde_json::from_str(r#"{"granted": {"secrets": ["one"], "later": 1}}"#).unwrap();
        assert_eq!(row.granted, granted(&[], &["one"]));
    }
}
