//! Waits until a rollback or an installation has reached every member that responds.

use super::availability::{list_members, obstacles, plugins};
use crate::node_api::NodeClient;
use crate::{Failure, warn};
use muster_api::plugins::{
    InstalledPlugin, MemberPlugins, PluginVersion, PluginVersionState as State, PluginVersions,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Allows 15 s, in which a member may have to compile the previous version.
const MAX_POLLS: u32 = 30;
/// Allows 2 minutes while a member that has been away compiles a version.
const MAX_POLLS_DURING_CATCH_UP: u32 = 240;

/// Returns each member's versions of a plugin, or fails with `advice` if they stay incomplete.
pub(super) async fn confirm(
    server: &NodeClient,
    (name, kind): (&str, Option<&str>),
    is_complete: impl Fn(&[MemberPlugins]) -> bool,
    advice: &str,
) -> Result<Vec<MemberPlugins>, Failure> {
    let mut polls = 0;
    loop {
        let members = read_members(server, name, kind).await?;
        if is_complete(&members) {
            return Ok(members);
        }
        let mut versions = members.iter().flat_map(plugins).flat_map(PluginVersions::in_use);
        let is_catching_up =
            versions.any(|one| matches!(one.state, State::Preparing | State::Shadow | State::Canary));
        if polls >= if is_catching_up { MAX_POLLS_DURING_CATCH_UP } else { MAX_POLLS } {
            obstacles(&members).for_each(warn);
            let members = describe(&members);
            return Err(Failure::failed(format!(
                "the command has not reached every member:\n{members}\n{advice}"
            )));
        }
        polls += 1;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether the members agree. One that lacks files cannot, but it must not run a withdrawn version.
pub(super) fn have_one_version(members: &[MemberPlugins]) -> bool {
    let all = || members.iter().flat_map(plugins);
    let gone: Vec<_> = all().filter_map(withdrawn).map(version_digests).collect();
    let counts = |plugin: &&PluginVersions| {
        plugin.obstacle.is_none() || digests(plugin).is_some_and(|version| gone.contains(&version))
    };
    all().filter(counts).map(digests).collect::<BTreeSet<_>>().len() <= 1
}

/// Returns whether every member that responds runs the `installed` version with its signature, past
/// its probation.
/// A member that lacks unsigned files is excused, because they may be copied to one member at a time.
pub(super) fn have_installed(members: &[MemberPlugins], installed: &InstalledPlugin) -> bool {
    let has_version = |plugin: &PluginVersions| {
        let found =
            plugin.in_use().find(|one| one.has_digests(&installed.sha256, &installed.manifest_sha256));
        let Some(version) = found else {
            return plugin.obstacle.is_some() && installed.signature_sha256.is_none();
        };
        let is_signed =
            |stored: &Vec<String>| installed.signature_sha256.iter().all(|one| stored.contains(one));
        matches!(version.state, State::Active | State::Quarantined)
            && version.signatures.iter().all(is_signed)
            && !is_on_probation(plugin, installed)
    };
    members.iter().filter_map(|member| member.plugins.as_ref()).all(|all| all.iter().any(has_version))
}

pub(super) fn is_on_probation(plugin: &PluginVersions, installed: &InstalledPlugin) -> bool {
    let is_installed =
        |active: &PluginVersion| active.has_digests(&installed.sha256, &installed.manifest_sha256);
    plugin.rollout.as_ref().is_some_and(|rollout| rollout.stage == "probation")
        && plugin.versions.first().is_some_and(is_installed)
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
    plugin.in_use().last().map(version_digests)
}

fn version_digests(version: &PluginVersion) -> (&str, Option<&str>) {
    (&version.sha256, version.manifest_sha256.as_deref())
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
    fn member(versions: &[(&str, State)]) -> MemberPlugins {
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
            local_rollout: None,
        }
    }

    #[test]
    fn a_rollback_is_incomplete_while_a_running_member_keeps_the_version() {
        let is_complete =
            |other: &[(&str, State)]| have_one_version(&[member(&[("old", State::Active)]), member(other)]);
        assert!(is_complete(&[("old", State::Active)]) && is_complete(&[]));
        assert!(!is_complete(&[("new", State::Active)]));

        let done = member(&[("old", State::Active), ("new", State::Withdrawn)]);
        for (version, expected) in [("older", true), ("new", false)] {
            let mut lacking = member(&[(version, State::Active)]);
            lacking.plugins.as_mut().unwrap()[0].obstacle = Some("lacks the files".into());
            assert_eq!(have_one_version(&[done.clone(), lacking]), expected);
        }
    }
}
