//! Tells which members lack a plugin, and which files they skip.

use crate::node_api::NodeClient;
use futures_util::future::join_all;
use muster_api::plugins::{
    ListPluginVersions, MemberPlugins, PluginVersionList, PluginVersionState as State, PluginVersions,
};
use muster_command::warn;
use muster_core::verdicts::plugin::PluginKind;
use std::collections::BTreeSet;
use std::time::Duration;

/// Longer than the 3 s for which a node waits for the other members.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Warns of each check among `types` that a member lacks, or may lack. Returns whether there is one.
pub(crate) async fn warn_of_missing_checks(server: &NodeClient, types: &[&str]) -> bool {
    let bundled = muster_rollout::plugins::bundled().unwrap_or_default();
    let is_built_in = |name: &str| {
        let identity = (PluginKind::HealthCheck, name.to_owned());
        name.eq_ignore_ascii_case("NONE") || bundled.iter().any(|plugin| plugin.identity() == identity)
    };
    let names: BTreeSet<&str> = types.iter().copied().filter(|name| !is_built_in(name)).collect();
    let (are_on_all, warnings): (Vec<_>, Vec<_>) =
        join_all(names.into_iter().map(|name| ask_members(server, name))).await.into_iter().unzip();
    warnings.into_iter().flatten().for_each(warn);
    are_on_all.contains(&false)
}

pub(super) async fn list_members(server: &NodeClient, name: &str) -> Result<Vec<MemberPlugins>, String> {
    let request = ListPluginVersions { name: Some(name.into()), scope: Some("cluster".into()) };
    let response = server.send(&request, |request| request.with_timeout(REQUEST_TIMEOUT)).await;
    match response.map(|list| list.data) {
        Ok(PluginVersionList::Cluster(members)) => Ok(members),
        Ok(PluginVersionList::Node(_)) => Err("the node listed no members".to_owned()),
        Err(failure) => Err(failure.error.to_string()),
    }
}

/// Returns whether every member is known to run a check, and the warnings about it.
async fn ask_members(server: &NodeClient, name: &str) -> (bool, Vec<String>) {
    match list_members(server, name).await {
        Ok(members) => (is_check_on_all(&members, name), check_warnings(&members, name)),
        Err(cause) => {
            (false, vec![format!("cannot tell whether every member has the check {name}: {cause}")])
        }
    }
}

fn is_check_on_all(members: &[MemberPlugins], name: &str) -> bool {
    members.iter().all(|member| member.plugins.is_some())
        && lacking(members, PluginKind::HealthCheck.world(), name).is_none()
}

fn check_warnings(members: &[MemberPlugins], name: &str) -> Vec<String> {
    let kind = PluginKind::HealthCheck.world();
    // If no member has the check, the node refuses it.
    let exists = members.iter().flat_map(plugins).any(|plugin| plugin.kind == kind && is_in_use(plugin));
    let missing = lacking(members, kind, name).filter(|_| exists).map(|lacking| {
        format!(
            "the check {name} is not active on {lacking}. Instances that are probed from there keep their \
             health, unchecked, until it has the files. See `muster plugin status {name} --cluster`."
        )
    });
    missing.into_iter().chain(member_warnings(members)).collect()
}

/// Describes the plugins that only some members run, the skipped files, and the members that did not respond.
pub(super) fn warnings(members: &[MemberPlugins]) -> Vec<String> {
    let active = members.iter().flat_map(plugins).filter(|plugin| is_active(plugin));
    let active: BTreeSet<_> = active.map(|plugin| (&plugin.kind, &plugin.name)).collect();
    let missing = active.into_iter().filter_map(|(kind, name)| {
        Some(format!("the {kind} {name} is not active on {}", lacking(members, kind, name)?))
    });
    missing.chain(member_warnings(members)).collect()
}

/// Describes why members do not run what the cluster has decided.
pub(super) fn obstacles(members: &[MemberPlugins]) -> impl Iterator<Item = String> {
    members.iter().flat_map(|one| {
        plugins(one).iter().filter_map(|plugin| Some(format!("{} {}", one.member, plugin.obstacle.as_ref()?)))
    })
}

fn member_warnings(members: &[MemberPlugins]) -> Vec<String> {
    let mut lines: Vec<_> = obstacles(members).collect();
    for MemberPlugins { member, error, skipped_files, .. } in members {
        lines.extend(error.iter().map(|error| format!("the plugins of {member} are not known: {error}")));
        let files = skipped_files.iter().flatten();
        lines.extend(files.map(|file| format!("{member} skips {}: {}", file.path, file.reason)));
    }
    lines
}

/// Lists the members that are known to have no active version of a plugin, if there are any.
fn lacking(members: &[MemberPlugins], kind: &str, name: &str) -> Option<String> {
    let is_it = |plugin: &PluginVersions| plugin.kind == kind && plugin.name == name && is_active(plugin);
    let lacking =
        members.iter().filter(|member| member.plugins.is_some() && !plugins(member).iter().any(is_it));
    let addresses: Vec<&str> = lacking.map(|member| &*member.member).collect();
    (!addresses.is_empty()).then(|| addresses.join(", "))
}

pub(super) fn plugins(member: &MemberPlugins) -> &[PluginVersions] {
    member.plugins.as_deref().unwrap_or_default()
}

fn is_active(plugin: &PluginVersions) -> bool {
    plugin.versions.iter().any(|version| matches!(version.state, State::Active | State::Quarantined))
}

/// Returns whether a version is active or is being rolled out.
pub(super) fn is_in_use(plugin: &PluginVersions) -> bool {
    is_active(plugin) || plugin.rollout.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_an_active_plugin_of_the_kind_counts_and_silence_is_not_absence() {
        let member = |member: &str, kind: &str, state: &str| {
            let versions = json!([{"state": state, "sha256": "0a"}]);
            let plugin = json!({"kind": kind, "name": "ping", "versions": versions, "hasPrevious": false});
            json!({"member": member, "plugins": [plugin]})
        };
        let members = json!([
            member("a", "health-check", "active"),
            member("b", "health-check", "failed"),
            member("c", "push-filter", "active"),
            {"member": "d", "error": "unreachable"},
        ]);
        let members: Vec<MemberPlugins> = serde_json::from_value(members).unwrap();
        let lines = check_warnings(&members, "ping");
        assert!(lines[0].starts_with("the check ping is not active on b, c. "), "{lines:?}");
        assert_eq!(lines[1..], ["the plugins of d are not known: unreachable"]);
        assert!(check_warnings(&members[..1], "ping").is_empty());
        assert!(check_warnings(&members[1..3], "ping").is_empty());
        assert!(is_check_on_all(&members[..1], "ping"));
        for index in 1..4 {
            assert!(!is_check_on_all(&members[index..=index], "ping"));
        }
    }
}
