//! Selects the version that a rollback withdraws, from the members' reports on one plugin.

use muster_api::plugins::{PluginHistoryEntry, PluginVersion, PluginVersionState, PluginVersions};
use muster_core::rollout::PluginDigests;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// Minimum length of an abbreviated digest, as in Git.
const MIN_DIGITS: usize = 7;

/// The version that a rollback withdraws. Displayed as `COMPONENT-MANIFEST`, both abbreviated.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RollbackTarget {
    component: String,
    manifest: String,
}

impl fmt::Display for RollbackTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.12}-{:.12}", self.component, self.manifest)
    }
}

impl RollbackTarget {
    /// Returns `None` for a bundled version.
    fn of(version: &PluginVersion) -> Option<Self> {
        Some(Self { component: version.sha256.clone(), manifest: version.manifest_sha256.clone()? })
    }

    pub(crate) fn matches(&self, digests: &PluginDigests) -> bool {
        self.component == digests.component && self.manifest == digests.manifest
    }

    pub(crate) fn is_used_by(&self, member: &PluginVersions) -> bool {
        member.in_use().any(|version| version.has_digests(&self.component, &self.manifest))
    }

    /// Returns its name and role on `members`, such as `version 1.2.0 (active)`.
    pub(crate) fn describe(&self, members: &[&PluginVersions]) -> String {
        let is_this = |version: &&PluginVersion| version.has_digests(&self.component, &self.manifest);
        let current = members.iter().flat_map(|member| &member.versions).filter(is_this);
        let former = members
            .iter()
            .flat_map(|member| &member.former)
            .filter(|one| one.sha256 == self.component && one.manifest_sha256 == self.manifest);
        let mut names = current.map(|one| &one.version).chain(former.map(|one| &one.version));
        let name = names.find_map(Option::as_deref).unwrap_or("without a name");
        let in_use = members.iter().copied().flat_map(PluginVersions::in_use).find(is_this);
        let role = match in_use.map(|version| &version.state) {
            Some(PluginVersionState::Active | PluginVersionState::Quarantined) => "active",
            Some(_) => "candidate",
            None if members.iter().any(|member| last_withdrawn(member).as_ref() == Some(self)) => {
                "already withdrawn"
            }
            None => "not in use",
        };
        format!("version {name} ({role})")
    }

    /// Returns whether `member` has a successor of this version, as its candidate or active.
    fn is_superseded_on(&self, member: &PluginVersions) -> bool {
        let is_previous = member.previous.as_ref() == Some(&self.component)
            && member.former.iter().any(|former| former.manifest_sha256 == self.manifest);
        newest(member).as_ref() != Some(self) && (is_previous || self.is_used_by(member))
    }
}

/// Returns the current and former versions that match `COMPONENT` or `COMPONENT-MANIFEST`.
pub(crate) fn by_digest(members: &[&PluginVersions], digest: &str) -> BTreeSet<RollbackTarget> {
    let (component, manifest) = digest.split_once('-').unwrap_or((digest, ""));
    let matches = |version: &RollbackTarget| {
        component.len() >= MIN_DIGITS
            && version.component.starts_with(component)
            && version.manifest.starts_with(manifest)
    };
    members.iter().copied().flat_map(histories).map(|(version, _)| version).filter(matches).collect()
}

/// Returns the versions that a rollback without a digest may mean, whichever member is asked.
///
/// A member that has not reported may have missed the last rollback. The operator may then mean to finish
/// that one, or to go back by a further version, so both are returned.
pub(crate) fn by_default(members: &[&PluginVersions], have_all_reported: bool) -> BTreeSet<RollbackTarget> {
    let all: BTreeSet<_> = members.iter().copied().filter_map(newest).collect();
    let mut latest = all.clone();
    latest.retain(|version| !members.iter().any(|member| version.is_superseded_on(member)));
    // Members may have got the same versions in opposite orders.
    let mut meant = if latest.is_empty() { all } else { latest };
    if !have_all_reported {
        meant.extend(members.iter().copied().filter_map(last_withdrawn));
    }
    meant
}

fn newest(member: &PluginVersions) -> Option<RollbackTarget> {
    member.in_use().last().and_then(RollbackTarget::of)
}

/// Returns the version that an operator last withdrew, unless a version in use has arrived since.
fn last_withdrawn(member: &PluginVersions) -> Option<RollbackTarget> {
    let has_code = |entry: &PluginHistoryEntry, code: &str| entry.code.as_deref() == Some(code);
    let events = histories(member).filter_map(|(version, history)| {
        let entry = if version.is_used_by(member) {
            history.first().filter(|entry| !has_code(entry, "restored"))
        } else {
            history.iter().rfind(|entry| has_code(entry, "rollback-requested"))
        };
        Some((entry?.time, version))
    });
    events.max().map(|(_, version)| version).filter(|version| !version.is_used_by(member))
}

fn histories(member: &PluginVersions) -> impl Iterator<Item = (RollbackTarget, &[PluginHistoryEntry])> {
    let current = member.versions.iter().filter_map(|version| {
        Some((RollbackTarget::of(version)?, version.story.as_deref().unwrap_or_default()))
    });
    current.chain(member.former.iter().map(|former| {
        let version =
            RollbackTarget { component: former.sha256.clone(), manifest: former.manifest_sha256.clone() };
        (version, former.story.as_slice())
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// The versions share their component. Each number is a manifest, and the time of the last event.
    fn member(states: &[(u64, &str)]) -> PluginVersions {
        let version = |&(number, state): &(u64, &str)| {
            let code = if state == "withdrawn" { "rollback-requested" } else { "found" };
            json!({
                "state": state, "sha256": "abcdef012", "manifestSha256": number.to_string(),
                "story": [{"time": number, "text": "", "code": code, "values": {}}],
            })
        };
        let (former, versions): (Vec<Value>, Vec<Value>) =
            states.iter().map(version).partition(|version| version["state"] == "previous");
        PluginVersions {
            previous: former.first().map(|_| "abcdef012".into()),
            versions: serde_json::from_value(versions.into()).unwrap(),
            former: serde_json::from_value(former.into()).unwrap(),
            ..Default::default()
        }
    }

    fn numbers(versions: BTreeSet<RollbackTarget>) -> String {
        versions.into_iter().map(|version| version.manifest).collect()
    }

    #[test]
    fn the_default_is_the_latest_version_on_any_member() {
        let old = member(&[(2, "active"), (1, "previous")]);
        for (other, expected) in [
            (member(&[]), "2"),
            (member(&[(2, "active"), (3, "paused")]), "3"),
            (member(&[(3, "active"), (2, "previous")]), "3"),
            (member(&[(3, "active"), (1, "previous")]), "23"),
            (member(&[(1, "active"), (2, "previous")]), "12"),
        ] {
            assert_eq!(numbers(by_default(&[&old, &other], true)), expected);
        }
    }

    #[test]
    fn the_default_is_ambiguous_while_a_member_may_have_missed_the_last_rollback() {
        let done = member(&[(2, "active"), (3, "withdrawn"), (1, "previous")]);
        assert_eq!(numbers(by_default(&[&done], false)), "23");
        assert_eq!(numbers(by_default(&[&done], true)), "2");
        let upgraded = member(&[(4, "active"), (3, "withdrawn"), (2, "previous")]);
        assert_eq!(numbers(by_default(&[&upgraded], false)), "4");
    }

    #[test]
    fn a_digest_also_matches_versions_that_are_no_longer_in_use() {
        let done = member(&[(2, "active"), (3, "withdrawn"), (1, "previous")]);
        for (digest, expected) in [("abcdef0", "123"), ("abcdef0-3", "3"), ("abc", ""), ("0123456", "")] {
            assert_eq!(numbers(by_digest(&[&done], digest)), expected, "{digest}");
        }
    }
}
