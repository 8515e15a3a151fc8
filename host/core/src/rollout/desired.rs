//! The desired state of a plugin, which Raft replicates, and the operations that take a rollout through that
//! state.
//!
//! [`DesiredPlugin`] is called the plugin's *row*. The row names the *active* version, the *previous* version
//! for a rollback, and the *candidate* that is being rolled out. The row also has the plugin's quarantine,
//! its cluster-wide grants and its filter bindings. A *bundled* version is built into Muster, and has no
//! digests in the row.
//!
//! Each installation gets the next *serial*. An operation names its version by serial, and is ignored if that
//! version is gone, so duplicate, late and concurrent proposals are safe. For example, members 1 and 2 both
//! propose the rollback of serial 7 at 10:00. The second proposal changes nothing.
//!
//! Change this file for the effect of a [`PluginOp`] on the row, and for the votes that an activation needs.
//! `version_op.rs` brings versions into the row, `guarded_op.rs` adds preconditions, and `member.rs` decides
//! what a member proposes. Operations and rows are stored, so serialised names and the effects of logged
//! operations must stay as they are.

use super::difference::{Difference, Review, merge_differences};
use super::reason::RollbackReason;
use super::version::{KnownVersion, PluginDigests, VersionId};
use crate::base::scope::{Names, Scope};
use crate::base::time::Millis;
use crate::verdicts::plugin::Settings;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The desired state of one plugin on all members: the plugin's row.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DesiredPlugin {
    /// Serial of the most recently installed version.
    pub serial: u64,
    /// The active version. If `None`, each member uses its bundled or local version.
    pub active: Option<PluginDigests>,
    /// Serial of the active version, or 0 if that version was adopted, or restored by a rollback.
    pub active_serial: u64,
    /// The version that a rollback restores. If `None` although `has_previous` is set, a rollback returns
    /// each member to its bundled or local version.
    pub previous: Option<PluginDigests>,
    /// Whether there is a version to roll back to. There is none after a rollback of the active version, or
    /// if the active version replaced nothing.
    pub has_previous: bool,
    /// The version being rolled out.
    pub candidate: Option<CandidateVersion>,
    /// The most recently rolled back version.
    #[serde(rename = "withdrawn")]
    pub rolled_back: Option<RolledBackVersion>,
    /// Whether an operator has put the plugin in quarantine. An activation ends the quarantine, and so does a
    /// rollback of the active version.
    #[serde(rename = "calledOff")]
    pub disabled: bool,
    /// Cluster-wide grants.
    #[serde(skip_serializing_if = "ClusterGrants::is_empty")]
    #[serde(rename = "granted")]
    pub grants: ClusterGrants,
    /// Cluster-wide bindings of a push filter.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "bound")]
    pub bindings: Vec<FilterBinding>,
    /// The differences of the most recently installed version, and the operator's decision about them.
    #[serde(skip_serializing_if = "Review::is_empty")]
    pub review: Review,
    /// The serial of the last version that was active without accepted differences when its review was
    /// replaced.
    ///
    /// No decision depends on this field, but members of 0.10.0 store the field, and the rows of all members
    /// must be equal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unaccepted_serial: Option<u64>,
    /// The versions that the row has named, oldest first, so that an old file starts no new rollout.
    /// `version_op.rs` adds the entries; a [`PluginOp`] adds none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<KnownVersion>,
    /// Whether `active` records what the members already ran, without a rollout. If `active` is `None`
    /// nevertheless, the members ran different versions.
    #[serde(rename = "adopted", skip_serializing_if = "std::ops::Not::not")]
    pub is_adopted: bool,
}

/// Binds a push filter to services on all members, like `[[filter]]` in a node's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FilterBinding {
    /// Services to filter.
    pub scope: BoundNames,
    /// Whether `*` in the scope's names is a wildcard, which requires command level 10. In a binding that an
    /// earlier release stored, `shop-*` matches only a service with exactly that name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_patterns: bool,
    /// Settings passed to the plugin.
    pub settings: Settings,
    /// Fallback if the plugin fails, as written in the settings. `None` uses the manifest's fallback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_fault: Option<String>,
    /// Timeout of one call.
    pub timeout: Millis,
}

impl FilterBinding {
    /// Returns the services that the binding covers, reading `*` according to `has_patterns`.
    pub fn effective_scope(&self) -> Scope {
        let BoundNames { namespace, group, service, .. } = self.scope.clone();
        let [namespace, group, service] = [namespace, group, service]
            .map(|text| if self.has_patterns { Names::patterns(text) } else { Names::literal(text) });
        Scope { namespace, group, service, ..Scope::default() }
    }
}

/// The stored form of a binding's scope, which identifies the binding.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundNames {
    /// Namespace id.
    pub namespace: Option<String>,
    /// Group.
    pub group: Option<String>,
    /// Bare service name.
    pub service: Option<String>,
    /// Unused. The field is kept so that all releases store the same row.
    pub cluster: Option<String>,
}

impl BoundNames {
    /// Returns whether a name contains `*`.
    pub fn has_star(&self) -> bool {
        [&self.namespace, &self.group, &self.service].into_iter().flatten().any(|name| name.contains('*'))
    }
}

/// Maximum number of bindings per filter. Further bindings are ignored. A replicated operation applies
/// this limit, so another value would change the effect of logged commands.
pub const MAX_BINDINGS: usize = 64;

/// A version being rolled out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CandidateVersion {
    /// Serial of the version.
    pub serial: u64,
    /// Digests of the version's files.
    pub version: PluginDigests,
    /// The package digest that an operator has approved with `install --approve`. Without an approval,
    /// members refuse a version that requests more access than the active version.
    pub approved: Option<String>,
    /// Whether the proposing member already had a version of the plugin, such as a bundled version. If so, a
    /// rollback is possible even if the row has no active version.
    pub replaces: bool,
    /// The members that are ready for the activation, by id. The value is `true` if the member has
    /// *exercised* the candidate, which has passed there, and `false` if the member only defers to the
    /// others.
    pub ready: BTreeMap<u64, bool>,
    /// Stage to which an operator has promoted the candidate.
    #[serde(rename = "pushed")]
    pub promotion: Promotion,
}

/// A version that was rolled back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RolledBackVersion {
    /// Serial of the version.
    pub serial: u64,
    /// Digests of the version's files.
    pub version: PluginDigests,
    /// The member that detected the failure, or `None` for an operator.
    pub by: Option<u64>,
    /// Human-readable reason.
    #[serde(rename = "why")]
    pub reason: String,
    /// Whether the version was active, and not just the candidate.
    pub was_active: bool,
}

/// Stage to which an operator has promoted a candidate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Promotion {
    /// Not promoted.
    #[default]
    None,
    /// The candidate skips the rest of shadow. The stored name is that of a stage of earlier releases.
    #[serde(rename = "canary")]
    PastShadow,
    /// The candidate skips the rest of shadow, and its differences count as accepted.
    Active,
}

/// Cluster-wide grants of a plugin, in addition to the grants in each member's settings.
///
/// Stored as text that the granting member validated. A member ignores entries that it cannot parse.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterGrants {
    /// Hosts that the plugin may reach besides its targets, such as `auth.example:443`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub hosts: BTreeSet<String>,
    /// Names of secrets, never their values.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub secrets: BTreeSet<String>,
}

/// Maximum number of hosts, and of secrets, per plugin. A grant that would exceed this limit is ignored as a
/// whole.
pub const MAX_GRANTS: usize = 128;

impl ClusterGrants {
    /// Returns whether nothing is granted.
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty() && self.secrets.is_empty()
    }

    /// Returns these grants together with `added`, or `None` if the result exceeds [`MAX_GRANTS`].
    #[must_use]
    pub fn with(&self, added: &Self) -> Option<Self> {
        let all = Self { hosts: &self.hosts | &added.hosts, secrets: &self.secrets | &added.secrets };
        (all.hosts.len() <= MAX_GRANTS && all.secrets.len() <= MAX_GRANTS).then_some(all)
    }

    /// Returns these grants without `removed`.
    #[must_use]
    pub fn without(&self, removed: &Self) -> Self {
        Self { hosts: &self.hosts - &removed.hosts, secrets: &self.secrets - &removed.secrets }
    }
}

/// An operation on a plugin's row, proposed by a member or an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PluginOp {
    /// Makes a version the candidate under a new serial, replacing any other candidate.
    ///
    /// This is not idempotent, so members propose [`VersionOp::Install`](super::VersionOp::Install), which
    /// applies this operation only if needed.
    Install {
        /// Digests of the version's files.
        version: PluginDigests,
        /// See [`CandidateVersion::approved`].
        approved: Option<String>,
        /// See [`CandidateVersion::replaces`].
        replaces: bool,
    },
    /// Records one member's vote for the activation of the candidate.
    Ready {
        /// Serial of the candidate.
        serial: u64,
        /// The id of the member.
        node: u64,
        /// Whether the candidate has passed on that member. If not, the member only defers to the others.
        #[serde(rename = "tried")]
        exercised: bool,
    },
    /// Promotes the candidate at an operator's request. A lower promotion never undoes a higher promotion.
    #[serde(rename = "push")]
    Promote {
        /// Serial of the candidate.
        serial: u64,
        /// Target stage.
        to: Promotion,
    },
    /// Reports differences, which pauses the candidate unless an operator has accepted them.
    ///
    /// If the version is active already, the previous version is restored, and the reported version becomes
    /// the candidate again. Members prevent that with a [`GuardedOp`](super::GuardedOp); the effect remains
    /// for operations that earlier releases have logged, and for pauses inherited from 0.7.0.
    Pause {
        /// Serial of the version.
        serial: u64,
        /// The member that found the differences.
        node: u64,
        /// The differences.
        differences: Vec<Difference>,
        /// Package digest of the version, used as the approval if the version becomes the candidate again.
        /// The access that the version requests was approved before the version first ran.
        approved: String,
    },
    /// Accepts the differences of a version at an operator's request.
    Accept {
        /// Serial of the version.
        serial: u64,
    },
    /// Activates the candidate, unless the candidate is paused. Proposed by the leader ([`may_activate`]).
    Activate {
        /// Serial of the candidate.
        serial: u64,
    },
    /// Discards the candidate, or replaces the active version with the previous version, depending on which
    /// has `serial`.
    #[serde(rename = "withdraw")]
    RollBack {
        /// Serial of the version.
        serial: u64,
        /// The member that detected the failure, or `None` for an operator.
        by: Option<u64>,
        /// Human-readable reason.
        #[serde(rename = "why")]
        reason: String,
    },
    /// Puts the plugin in quarantine, or releases the plugin.
    #[serde(rename = "call-off")]
    SetDisabled {
        /// True for the quarantine, false for the release.
        #[serde(rename = "off")]
        disabled: bool,
    },
    /// Adds grants.
    Grant(ClusterGrants),
    /// Revokes grants.
    Revoke(ClusterGrants),
    /// Revokes all grants.
    RevokeAll,
    /// Binds a push filter, replacing any binding with the same scope.
    Bind(FilterBinding),
    /// Removes the binding of a scope.
    Unbind(BoundNames),
}

/// Returns the row after applying `op`, or `None` if the row is unchanged.
pub fn apply_op(row: Option<&DesiredPlugin>, op: &PluginOp) -> Option<DesiredPlugin> {
    let mut new = row.cloned().unwrap_or_default();
    new.apply(op);
    (row != Some(&new)).then_some(new)
}

impl DesiredPlugin {
    /// Returns whether the active version replaced another version without accepted differences. Used only to
    /// maintain `unaccepted_serial`.
    pub(super) fn is_unaccepted(&self) -> bool {
        let is_unaccepted = if self.serial == self.active_serial {
            !self.review.accepted
        } else {
            self.unaccepted_serial == Some(self.active_serial)
        };
        self.active_serial > 0 && self.has_previous && is_unaccepted
    }

    /// Returns the candidate, provided that the candidate has this serial.
    fn candidate_mut(&mut self, serial: u64) -> Option<&mut CandidateVersion> {
        self.candidate.as_mut().filter(|candidate| candidate.serial == serial)
    }

    /// Applies `op` in place. An operation that does not fit the row changes nothing.
    pub(super) fn apply(&mut self, op: &PluginOp) {
        match op {
            PluginOp::Install { version, approved, replaces } => {
                self.serial += 1;
                self.review = Review::default();
                self.candidate = Some(CandidateVersion {
                    serial: self.serial,
                    version: version.clone(),
                    approved: approved.clone(),
                    replaces: *replaces,
                    ready: BTreeMap::new(),
                    promotion: Promotion::None,
                });
            }
            PluginOp::Ready { serial, node, exercised } => {
                if let Some(candidate) = self.candidate_mut(*serial) {
                    candidate.ready.insert(*node, *exercised);
                }
            }
            PluginOp::Promote { serial, to } => {
                if let Some(candidate) = self.candidate_mut(*serial) {
                    candidate.promotion = candidate.promotion.max(*to);
                    self.review.accepted |= *to == Promotion::Active && self.review.is_paused();
                }
            }
            PluginOp::Pause { serial, node, differences, approved } => {
                self.pause(*serial, *node, differences, approved);
            }
            PluginOp::Accept { serial } => self.review.accepted |= *serial == self.serial,
            PluginOp::Activate { serial } => self.activate(*serial),
            PluginOp::RollBack { serial, by, reason } => {
                if let Some((version, was_active)) = self.roll_back(*serial) {
                    if *serial == self.serial {
                        self.review = Review::default();
                    }
                    let serial = *serial;
                    let by = *by;
                    let reason = reason.clone();
                    self.rolled_back = Some(RolledBackVersion { serial, version, by, reason, was_active });
                }
            }
            PluginOp::SetDisabled { disabled } => self.disabled = *disabled,
            PluginOp::Grant(added) => {
                if let Some(all) = self.grants.with(added) {
                    self.grants = all;
                }
            }
            PluginOp::Revoke(removed) => self.grants = self.grants.without(removed),
            PluginOp::RevokeAll => self.grants = ClusterGrants::default(),
            PluginOp::Bind(binding) => {
                match self.bindings.iter().position(|existing| existing.scope == binding.scope) {
                    Some(at) => self.bindings[at] = binding.clone(),
                    None if self.bindings.len() < MAX_BINDINGS => self.bindings.push(binding.clone()),
                    None => {}
                }
            }
            PluginOp::Unbind(scope) => self.bindings.retain(|existing| existing.scope != *scope),
        }
    }

    /// Adds a member's differences to the review. See [`PluginOp::Pause`].
    fn pause(&mut self, serial: u64, node: u64, differences: &[Difference], approved: &str) {
        let is_promoted = self.candidate.as_ref().is_some_and(|item| item.promotion == Promotion::Active);
        // A member's report may arrive after another installation or an operator's decision, and must not
        // undo either.
        let is_outdated = serial != self.serial;
        let is_accepted_and_active = self.review.accepted && self.candidate.is_none();
        if is_outdated || is_promoted || is_accepted_and_active {
            return;
        }
        // The version is no longer the candidate. If that version is active, its rollout starts over.
        if self.candidate.is_none() {
            let Some(version) =
                self.active.clone().filter(|_| self.active_serial == serial && self.has_previous)
            else {
                return;
            };
            let reason = RollbackReason::Mismatch.to_string();
            self.apply(&PluginOp::RollBack { serial, by: Some(node), reason });
            self.apply(&PluginOp::Install { version, approved: Some(approved.to_owned()), replaces: true });
        }
        merge_differences(&mut self.review.differences, differences);
        if let Some(candidate) = self.candidate.as_mut().filter(|_| self.review.is_paused()) {
            // All votes are void: every member continues from the pause, and votes again after the decision.
            candidate.ready.clear();
        }
    }

    /// Makes the candidate the active version, unless the candidate has another serial or is paused.
    fn activate(&mut self, serial: u64) {
        let may_activate =
            |candidate: &mut CandidateVersion| candidate.serial == serial && !self.review.is_paused();
        let Some(candidate) = self.candidate.take_if(may_activate) else { return };
        self.review.differences.clear();
        self.has_previous = self.active.is_some() || candidate.replaces;
        self.set_withdrawn(&candidate.version.id(), false);
        self.is_adopted = false;
        self.previous = self.active.replace(candidate.version);
        self.active_serial = serial;
        self.disabled = false;
    }

    /// Removes the candidate or the active version with `serial`. Returns the removed version and whether
    /// that version was active, or `None` if there is nothing to roll back.
    fn roll_back(&mut self, serial: u64) -> Option<(PluginDigests, bool)> {
        if let Some(candidate) = self.candidate.take_if(|candidate| candidate.serial == serial) {
            // Under 0.7.0 each member rolled out its own files. If the members differed, some may already run
            // the candidate, and must stop.
            if self.is_adopted && self.active.is_none() {
                self.set_withdrawn(&candidate.version.id(), true);
            }
            return Some((candidate.version, false));
        }
        if self.active_serial != serial || !self.has_previous {
            return None;
        }
        let version = std::mem::replace(&mut self.active, self.previous.take())?;
        self.active_serial = 0;
        self.has_previous = false;
        self.disabled = false;
        self.is_adopted = false;
        self.set_withdrawn(&version.id(), true);
        Some((version, true))
    }

    /// Marks all entries of `version` in `known`, which has one entry for each signature.
    fn set_withdrawn(&mut self, version: &VersionId, is_withdrawn: bool) {
        for known in self.known.iter_mut().filter(|known| known.version.is(version)) {
            known.is_withdrawn = is_withdrawn;
        }
    }
}

/// Returns whether the candidate is ready on all live members, and was exercised on at least one member.
///
/// For example, member 1 has compared the candidate, member 2 has no targets and defers, and member 3 is
/// down: the candidate may be activated. Member 3 receives the version on its return. If all members only
/// defer, nobody has tested the candidate, and the rollout waits.
pub fn may_activate(candidate: &CandidateVersion, alive: &BTreeSet<u64>) -> bool {
    let is_ready = |id: &u64| candidate.ready.contains_key(id);
    !alive.is_empty() && alive.iter().all(is_ready) && candidate.ready.values().any(|exercised| *exercised)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(name: &str) -> PluginDigests {
        PluginDigests { component: name.into(), manifest: "m".into(), signature: None }
    }

    fn install(name: &str) -> PluginOp {
        PluginOp::Install { version: version(name), approved: None, replaces: true }
    }

    fn roll_back(serial: u64) -> PluginOp {
        PluginOp::RollBack { serial, by: Some(1), reason: "it trapped".into() }
    }

    /// Returns the row after applying `ops`.
    fn after(ops: &[PluginOp]) -> DesiredPlugin {
        ops.iter().fold(DesiredPlugin::default(), |row, op| apply_op(Some(&row), op).unwrap_or(row))
    }

    #[test]
    fn rollback_restores_the_previous_version() {
        let row = after(&[install("one"), PluginOp::Activate { serial: 1 }, install("two")]);
        assert_eq!((row.active.clone(), row.active_serial), (Some(version("one")), 1));
        let row = apply_op(Some(&row), &PluginOp::Activate { serial: 2 }).unwrap();
        assert_eq!((&row.active, &row.previous), (&Some(version("two")), &Some(version("one"))));
        let row = apply_op(Some(&row), &roll_back(2)).unwrap();
        assert_eq!((row.active.clone(), row.previous.clone()), (Some(version("one")), None));
        assert!(
            row.rolled_back
                .as_ref()
                .is_some_and(|rolled_back| rolled_back.was_active && rolled_back.version == version("two"))
        );
        assert_eq!(apply_op(Some(&row), &roll_back(2)), None, "proposed again by a second member");
    }

    #[test]
    fn rollback_of_the_first_version_restores_the_local_one() {
        let row = after(&[install("one"), PluginOp::Activate { serial: 1 }, roll_back(1)]);
        assert_eq!((row.active, row.has_previous), (None, false));
        let first_install = PluginOp::Install { version: version("new"), approved: None, replaces: false };
        let row = after(&[first_install, PluginOp::Activate { serial: 1 }]);
        assert_eq!(apply_op(Some(&row), &roll_back(1)), None, "there is no version to roll back to");
    }

    #[test]
    fn operations_on_a_replaced_candidate_are_ignored() {
        let row = after(&[install("one"), install("two")]);
        let late = [
            PluginOp::Ready { serial: 1, node: 3, exercised: true },
            PluginOp::Promote { serial: 1, to: Promotion::Active },
            PluginOp::Activate { serial: 1 },
            roll_back(1),
        ];
        for late in late {
            assert_eq!(apply_op(Some(&row), &late), None, "{late:?}");
        }
        assert_eq!(row.candidate.map(|candidate| candidate.version), Some(version("two")));
    }

    fn pause(serial: u64) -> PluginOp {
        let differences = Difference::lookup(&BTreeSet::new(), &BTreeSet::from(["127.0.0.2:1".to_owned()]));
        PluginOp::Pause {
            serial,
            node: 2,
            differences: Vec::from_iter(differences),
            approved: "digest".into(),
        }
    }

    #[test]
    fn paused_candidate_activates_only_after_a_decision() {
        let activate = PluginOp::Activate { serial: 1 };
        let paused = after(&[install("one"), pause(1)]);
        assert_eq!((apply_op(Some(&paused), &activate), apply_op(Some(&paused), &pause(1))), (None, None));
        for decision in
            [PluginOp::Accept { serial: 1 }, PluginOp::Promote { serial: 1, to: Promotion::Active }]
        {
            let row = after(&[install("one"), pause(1), decision, pause(1), activate.clone()]);
            assert_eq!(row.active, Some(version("one")));
            assert_eq!(apply_op(Some(&row), &pause(1)), None, "the decision holds through probation");
            assert!(
                apply_op(Some(&row), &install("two")).unwrap().review.is_empty(),
                "for this version only"
            );
        }
    }

    #[test]
    fn late_pause_of_an_earlier_release_restores_the_previous_version() {
        let activate = |serial| PluginOp::Activate { serial };
        let row = after(&[install("one"), activate(1), install("two"), activate(2), pause(2)]);
        let candidate = row.candidate.clone().unwrap();
        assert_eq!(
            (&row.active, candidate.version, candidate.serial),
            (&Some(version("one")), version("two"), 3)
        );
        assert!(row.review.is_paused() && candidate.approved.is_some());
        assert_eq!(apply_op(Some(&row), &pause(2)), None, "proposed again by a second member");
    }

    #[test]
    fn operations_of_older_releases_write_no_new_fields() {
        let promote = PluginOp::Promote { serial: 1, to: Promotion::Active };
        let ops = [install("one"), promote, PluginOp::Activate { serial: 1 }, roll_back(1)];
        let is_released =
            |row: DesiredPlugin| row.review.is_empty() && row.known.is_empty() && !row.is_adopted;
        assert!((0..=ops.len()).all(|count| is_released(after(&ops[..count]))));
    }

    #[test]
    fn promotion_is_monotonic() {
        let promote = |to| PluginOp::Promote { serial: 1, to };
        let row = after(&[install("one"), promote(Promotion::Active), promote(Promotion::PastShadow)]);
        assert_eq!(row.candidate.map(|candidate| candidate.promotion), Some(Promotion::Active));
    }

    #[test]
    fn activation_needs_all_live_members_ready_and_one_exercised() {
        let ready = |nodes: &[(u64, bool)]| {
            let ops = nodes.iter().map(|(node, exercised)| PluginOp::Ready {
                serial: 1,
                node: *node,
                exercised: *exercised,
            });
            let ops: Vec<_> = std::iter::once(install("one")).chain(ops).collect();
            after(&ops).candidate.unwrap()
        };
        let alive = BTreeSet::from([1, 2]);
        assert!(!may_activate(&ready(&[(1, true)]), &alive));
        assert!(may_activate(&ready(&[(1, true), (2, false)]), &alive));
        assert!(!may_activate(&ready(&[(1, false), (2, false)]), &alive), "no member has exercised it");
        assert!(may_activate(&ready(&[(1, true)]), &BTreeSet::from([1])), "the other is not alive");
        assert!(!may_activate(&ready(&[(1, true)]), &BTreeSet::new()));
    }

    #[test]
    fn activation_enables_a_disabled_plugin() {
        let row = after(&[
            PluginOp::SetDisabled { disabled: true },
            install("one"),
            PluginOp::Activate { serial: 1 },
        ]);
        assert!(!row.disabled);
    }

    fn granted(hosts: &[&str], secrets: &[&str]) -> ClusterGrants {
        let set = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
        ClusterGrants { hosts: set(hosts), secrets: set(secrets) }
    }

    #[test]
    fn grants_accumulate_and_can_be_revoked() {
        let first = PluginOp::Grant(granted(&["a.example:443"], &["one"]));
        let second = PluginOp::Grant(granted(&["b.example:443"], &["one", "two"]));
        let row = after(&[first.clone(), second]);
        assert_eq!(row.grants, granted(&["a.example:443", "b.example:443"], &["one", "two"]));
        assert_eq!(apply_op(Some(&row), &first), None, "a duplicate changes nothing");
        let row =
            apply_op(Some(&row), &PluginOp::Revoke(granted(&["a.example:443"], &["two", "three"]))).unwrap();
        assert_eq!(row.grants, granted(&["b.example:443"], &["one"]));
        let row = apply_op(Some(&row), &PluginOp::RevokeAll).unwrap();
        assert_eq!((row.grants, row.serial), (ClusterGrants::default(), 0));
    }

    #[test]
    fn grants_are_bounded_and_stay_with_the_plugin_when_its_versions_change() {
        let row = after(&[
            PluginOp::Grant(granted(&[], &["one"])),
            install("one"),
            PluginOp::Activate { serial: 1 },
        ]);
        assert_eq!(row.grants, granted(&[], &["one"]));
        let many = (0..MAX_GRANTS).map(|n| n.to_string()).collect();
        let many = PluginOp::Grant(ClusterGrants { secrets: many, hosts: BTreeSet::new() });
        assert_eq!(apply_op(Some(&row), &many), None, "one too many");
        assert_eq!(after(&[many]).grants.secrets.len(), MAX_GRANTS);
    }

    #[test]
    fn bindings_are_unique_per_scope_and_limited() {
        let scope = |service: &str| BoundNames { service: Some(service.into()), ..BoundNames::default() };
        let bind = |service: &str, ms| {
            let settings = Settings::new();
            PluginOp::Bind(FilterBinding {
                scope: scope(service),
                has_patterns: false,
                settings,
                on_fault: None,
                timeout: Millis(ms),
            })
        };
        let row = after(&[bind("a", 1), bind("b", 2), bind("a", 3)]);
        assert_eq!(row.bindings.iter().map(|binding| binding.timeout.0).collect::<Vec<_>>(), [3, 2]);
        assert_eq!(apply_op(Some(&row), &bind("b", 2)), None, "a duplicate changes nothing");
        let row = apply_op(Some(&row), &PluginOp::Unbind(scope("a"))).unwrap();
        assert_eq!((row.bindings.len(), apply_op(Some(&row), &PluginOp::Unbind(scope("a")))), (1, None));
        let many: Vec<PluginOp> = (0..=MAX_BINDINGS).map(|nth| bind(&nth.to_string(), 1)).collect();
        assert_eq!(after(&many).bindings.len(), MAX_BINDINGS);
    }

    #[test]
    fn a_star_that_an_older_release_stored_stays_literal() {
        let stored = r#"{"scope":{"namespace":null,"group":null,"service":"shop-*","cluster":null},"settings":{},"timeout":200}"#;
        let binding: FilterBinding = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&binding).unwrap(), stored);
        let shop = crate::ServiceKey::new("", "", "shop-a");
        assert!(!binding.effective_scope().covers_service(&shop));
        let again = FilterBinding { has_patterns: true, ..binding.clone() };
        let row = after(&[PluginOp::Bind(binding), PluginOp::Bind(again)]);
        assert!(matches!(&row.bindings[..], [only] if only.effective_scope().covers_service(&shop)));
    }

    #[test]
    fn rows_of_older_releases_can_be_read() {
        let row: DesiredPlugin = serde_json::from_str(r#"{"serial": 3, "calledOff": true}"#).unwrap();
        assert_eq!(row, DesiredPlugin { serial: 3, disabled: true, ..DesiredPlugin::default() });
        let text = serde_json::to_string(&row).unwrap();
        assert!(
            !text.contains("granted") && !text.contains("bound"),
            "empty grants and bindings are omitted: {text}"
        );
        let row: DesiredPlugin =
            serde_json::from_str(r#"{"granted": {"secrets": ["one"], "later": 1}}"#).unwrap();
        assert_eq!(row.grants, granted(&[], &["one"]));
    }
}
