//! Verifies that a decision on a rollout has reached every member.
//!
//! Each member rolls out an unsigned file by itself, and behind a load balancer the caller cannot tell which
//! of them got a command.

use super::availability::{list_members, plugins};
use crate::Failure;
use crate::node_api::NodeClient;
use muster_api::plugins::{MemberPlugins, PluginVersion, PluginVersionState as State, PluginVersions};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Time in which members apply a decision.
const SETTLING_TIME: Duration = Duration::from_secs(1);
/// How often a replicated rollback gets that time. A member may have to compile the previous version.
const REPLICATED_WAITS: u32 = 15;

#[derive(Clone, Copy)]
pub(super) enum Decision {
    Accept,
    Promote,
    Install,
    RollBack,
}

impl Decision {
    /// Returns each member's versions of a plugin, or fails if a member may still need this decision.
    pub(super) async fn confirm(
        self,
        server: &NodeClient,
        name: &str,
        kind: Option<&str>,
    ) -> Result<Vec<MemberPlugins>, Failure> {
        let mut members = read_members(server, name, kind).await?;
        let (waits, advice) = if is_replicated(&members) {
            let advice = "A member that joined later may lack the previous version. If `muster plugin status \
                          --cluster` still shows a difference, install that version's files again, with \
                          --server set to that member.";
            (REPLICATED_WAITS, advice)
        } else if matches!(self, Self::RollBack) {
            (1, "Repeat it with --server set to a member that runs 0.7.0 or later, or that needs it.")
        } else {
            let advice = "Each member rolls out an unsigned file by itself. Repeat the command with --server \
                          for each member that needs it, not through a load balancer.";
            (1, advice)
        };
        for _ in 0..waits {
            if self.is_complete(&members) {
                break;
            }
            tokio::time::sleep(SETTLING_TIME).await;
            members = read_members(server, name, kind).await?;
        }
        if self.is_complete(&members) {
            return Ok(members);
        }
        Err(Failure::failed(format!(
            "the command has not reached every member:\n{}\n{advice}",
            describe(&members)
        )))
    }

    fn is_complete(self, members: &[MemberPlugins]) -> bool {
        let all = || members.iter().flat_map(plugins);
        let has_one_version = all().map(digests).collect::<BTreeSet<_>>().len() <= 1;
        if is_replicated(members) || members.len() == 1 {
            // Every member gets a replicated decision, at the latest when it returns. But a rollback may
            // need files that a member never had.
            return has_one_version || !matches!(self, Self::RollBack);
        }
        let is_applied = match self {
            Self::Accept => all().all(|plugin| !has_candidate(plugin) || is_accepted(plugin)),
            Self::Promote => !all().any(has_candidate),
            Self::Install => has_one_version,
            Self::RollBack => all().filter_map(withdrawn).all(|version| {
                let gone = (version.sha256.as_str(), version.manifest_sha256.as_deref());
                all().all(|plugin| digests(plugin) != Some(gone))
            }),
        };
        is_applied && members.iter().all(|member| member.plugins.is_some())
    }
}

fn is_replicated(members: &[MemberPlugins]) -> bool {
    members.iter().any(|member| member.local_rollout == Some(false))
}

pub(super) async fn read_members(
    server: &NodeClient,
    name: &str,
    kind: Option<&str>,
) -> Result<Vec<MemberPlugins>, Failure> {
    let mut members = list_members(server, name).await.map_err(|cause| {
        Failure::failed(format!(
            "one member has executed the command, but the state of the others is not known: {cause}. See \
             `muster plugin status {name} --cluster` before you repeat it"
        ))
    })?;
    for plugins in members.iter_mut().filter_map(|member| member.plugins.as_mut()) {
        plugins.retain(|plugin| kind.is_none_or(|kind| plugin.kind == kind));
    }
    Ok(members)
}

/// Returns the version that a member last rolled back, unless that version had failed.
pub(super) fn withdrawn(plugin: &PluginVersions) -> Option<&PluginVersion> {
    plugin.versions.get(plugin.in_use().count()).filter(|version| version.state == State::Withdrawn)
}

/// Returns the digests of the version that a member runs once its rollout is over.
fn digests(plugin: &PluginVersions) -> Option<(&str, Option<&str>)> {
    plugin.in_use().last().map(|version| (version.sha256.as_str(), version.manifest_sha256.as_deref()))
}

fn has_candidate(plugin: &PluginVersions) -> bool {
    plugin.in_use().any(|version| !matches!(version.state, State::Active | State::Quarantined))
}

fn is_accepted(plugin: &PluginVersions) -> bool {
    plugin.rollout.as_ref().is_some_and(|rollout| rollout.accepted)
}

/// Says what a rollback has withdrawn, and what is in use now. `before` is empty if it is not known.
pub(super) fn rollback_summary(before: &[MemberPlugins], after: &[MemberPlugins]) -> String {
    let mut gone = BTreeSet::new();
    let mut is_known = true;
    for member in after.iter().filter(|member| member.plugins.is_some()) {
        let earlier =
            before.iter().find(|one| one.member == member.member).and_then(|one| one.plugins.as_deref());
        is_known &= earlier.is_some();
        for old in earlier.unwrap_or_default().iter().flat_map(PluginVersions::in_use) {
            let mut in_use = plugins(member).iter().flat_map(PluginVersions::in_use);
            if !in_use.any(|new| new.sha256 == old.sha256 && new.manifest_sha256 == old.manifest_sha256) {
                gone.insert(format!("{} {:.12}", old.version.as_deref().unwrap_or("version"), old.sha256));
            }
        }
    }
    let change = match (gone.is_empty(), is_known) {
        (false, _) => format!("Withdrawn: {}", Vec::from_iter(gone).join(", ")),
        (true, true) => "Nothing was rolled back: the versions in use are unchanged".to_owned(),
        (true, false) => "It is not known whether this command withdrew a version".to_owned(),
    };
    format!("{change}.\n{}", in_use_now(after))
}

pub(super) fn in_use_now(members: &[MemberPlugins]) -> String {
    format!("In use now:\n{}", describe(members))
}

/// Lists the members by their versions.
fn describe(members: &[MemberPlugins]) -> String {
    let label = |version: &PluginVersion| {
        let number = version.version.as_ref().map(|number| format!("{number} ")).unwrap_or_default();
        format!("{number}{:.12} {}", version.sha256, version.state)
    };
    let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for member in members {
        let versions: Vec<_> = plugins(member).iter().flat_map(PluginVersions::in_use).map(label).collect();
        let summary = match &member.plugins {
            None => "not known".to_owned(),
            Some(_) if versions.is_empty() => "no version".to_owned(),
            Some(plugins) if plugins.iter().any(is_accepted) => versions.join(" and ") + ", accepted",
            Some(_) => versions.join(" and "),
        };
        groups.entry(summary).or_default().push(&member.member);
    }
    let lines = groups.iter().map(|(summary, members)| format!("  {}: {summary}", members.join(", ")));
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member without versions is down.
    fn member(is_local: bool, versions: &[(&str, State)]) -> MemberPlugins {
        let version = |&(sha256, state): &(&str, State)| PluginVersion {
            sha256: sha256.into(),
            state,
            ..Default::default()
        };
        let plugin =
            PluginVersions { versions: versions.iter().map(version).collect(), ..Default::default() };
        let plugins = (!versions.is_empty()).then(|| vec![plugin]);
        MemberPlugins {
            member: "a".into(),
            state: None,
            plugins,
            error: None,
            skipped_files: None,
            local_rollout: Some(is_local),
        }
    }

    #[test]
    fn a_replicated_rollback_is_incomplete_while_a_running_member_keeps_the_version() {
        let is_complete = |other: &[(&str, State)]| {
            Decision::RollBack.is_complete(&[member(false, &[("old", State::Active)]), member(false, other)])
        };
        assert!(is_complete(&[("old", State::Active)]) && is_complete(&[]));
        assert!(!is_complete(&[("new", State::Active)]));
    }

    #[test]
    fn a_local_rollback_is_complete_once_no_member_uses_the_version() {
        let done = member(true, &[("old", State::Active), ("new", State::Withdrawn)]);
        let is_complete =
            |other: &[(&str, State)]| Decision::RollBack.is_complete(&[done.clone(), member(true, other)]);
        assert!(is_complete(&[("unrelated", State::Active)]));
        assert!(!is_complete(&[("new", State::Active)]) && !is_complete(&[]));
    }

    #[test]
    fn a_local_decision_is_complete_only_once_every_member_has_it() {
        let paused: &[_] = &[("old", State::Active), ("new", State::Paused)];
        let withdrawn: &[_] = &[("old", State::Active), ("new", State::Withdrawn)];
        let active: &[_] = &[("new", State::Active)];
        let down: &[(&str, State)] = &[];
        for (decision, done) in
            [(Decision::Accept, active), (Decision::Promote, active), (Decision::Install, withdrawn)]
        {
            for (other, expected) in [(done, true), (paused, false), (down, false)] {
                assert_eq!(decision.is_complete(&[member(true, done), member(true, other)]), expected);
                assert!(decision.is_complete(&[member(false, done), member(false, other)]));
            }
        }
    }
}
