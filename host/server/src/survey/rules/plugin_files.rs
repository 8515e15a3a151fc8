//! Plugin files that a member skips, and plugins that it lacks.

use crate::survey::cluster::{ClusterSurvey, SurveyedMember};
use crate::survey::problem::Problem;
use muster_api::overview::ProblemCode as Code;
use muster_api::plugins::SkippedPluginFile;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn problems(survey: &ClusterSurvey, member: &SurveyedMember) -> Vec<Problem> {
    let address = &member.listed.address;
    let files = member.status.iter().flat_map(|status| status.skipped_plugin_files.iter().flatten());
    let skipped = files.map(|SkippedPluginFile { path, reason, .. }| {
        let detail = format!("{path}: {reason}");
        let advice = "fix the cause, or copy the previous files back; the node notices that without a \
                      restart. Removing the file removes the plugin at the next start";
        Problem::of_member(Code::PluginSkipped, address, format!("{address} skips {detail}"), advice)
            .with_detail(Some(&detail))
    });
    let obstacles =
        member.status.iter().flat_map(|status| status.plugin_obstacles.values()).map(|obstacle| {
            let advice = "see `muster plugin status --cluster`";
            Problem::of_member(Code::PluginsDiffer, address, format!("{address} {obstacle}"), advice)
                .with_detail(Some(&format!("it {obstacle}")))
        });
    skipped.chain(obstacles).chain(missing_plugins(survey, member)).collect()
}

fn missing_plugins(survey: &ClusterSurvey, member: &SurveyedMember) -> Option<Problem> {
    let own = own_plugins(member)?;
    let all = survey.members.iter().filter_map(own_plugins).flat_map(BTreeMap::keys);
    let explained = &member.status.as_ref()?.plugin_obstacles;
    let is_missing = |plugin: &&str| !own.contains_key(*plugin) && !explained.contains_key(*plugin);
    let missing: BTreeSet<_> = all.map(String::as_str).filter(is_missing).collect();
    if missing.is_empty() {
        return None;
    }
    let address = &member.listed.address;
    let detail = format!("lacks {}, which another member runs", Vec::from_iter(missing).join(", "));
    let advice =
        "copy the plugin's files into its plugins.directory, or see `muster plugin status --cluster`";
    let problem = Problem::of_member(Code::PluginsDiffer, address, format!("{address} {detail}"), advice);
    Some(problem.with_detail(Some(&format!("it {detail}"))))
}

/// Returns whether the members that have a plugin are known to have the same version of it.
pub(super) fn differ_only_in_presence(survey: &ClusterSurvey) -> bool {
    let mut first_seen = BTreeMap::new();
    for member in survey.members.iter().filter(|member| member.status.is_some()) {
        let Some(plugins) = own_plugins(member) else { return false };
        if plugins.iter().any(|(plugin, digest)| *first_seen.entry(plugin).or_insert(digest) != digest) {
            return false;
        }
    }
    true
}

/// Returns `None` for a member that does not report its plugins, or may still be loading them.
fn own_plugins(member: &SurveyedMember) -> Option<&BTreeMap<String, String>> {
    member.status.as_ref().filter(|status| status.ready.ok)?.own_plugins.as_ref()
}
