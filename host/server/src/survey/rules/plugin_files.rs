//! Plugin files that a member skips, and plugins that it lacks.

use crate::survey::cluster::{ClusterSurvey, SurveyedMember};
use crate::survey::problem::Problem;
use muster_api::overview::ProblemCode as Code;
use muster_api::plugins::SkippedPluginFile;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn problems(survey: &ClusterSurvey, member: &SurveyedMember) -> Vec<Problem> {
    let address = &member.listed.address;
    let files = member.status.iter().flat_map(|status| status.skipped_plugin_files.iter().flatten());
    let skipped = files.map(|SkippedPluginFile { path, reason, is_rejected, .. }| {
        let detail = format!("{path}: {reason}");
        let advice = "fix, replace or delete the file; the node notices that without a restart";
        let code = if *is_rejected { Code::PluginRejected } else { Code::PluginSkipped };
        Problem::of_member(code, address, format!("{address} skips {detail}"), advice)
            .with_detail(Some(&detail))
    });
    let obstacles =
        member.status.iter().flat_map(|status| status.plugin_obstacles.values()).map(|obstacle| {
            let advice = "see `muster plugin status --cluster`";
            Problem::of_member(Code::PluginsDiffer, address, format!("{address} {obstacle}"), advice)
                .with_detail(Some(&format!("it {obstacle}")))
        });
    let uncopied = member.status.iter().flat_map(|status| &status.uncopied_plugins).map(|name| {
        let detail = format!("needs {name} at a start, but lacks its active version in plugins.directory");
        let advice = format!("run `muster plugin export {name}` in that directory");
        Problem::of_member(Code::PluginFileMissing, address, format!("{address} {detail}"), advice)
            .with_detail(Some(&format!("it {detail}")))
    });
    skipped.chain(obstacles).chain(uncopied).chain(missing_plugins(survey, member)).collect()
}

/// Returns the plugins that are unused, and in no member's directory any more.
pub(super) fn abandoned(survey: &ClusterSurvey) -> Vec<Problem> {
    let Some(first) = survey.members.iter().min_by_key(|member| &member.listed.address) else {
        return Vec::new();
    };
    let reports = |member: &SurveyedMember, name: &String| {
        member.status.as_ref().is_some_and(|status| status.abandoned_plugins.contains(name))
    };
    let names = first.status.iter().flat_map(|status| &status.abandoned_plugins);
    let problems = names.filter(|name| survey.members.iter().all(|one| reports(one, name))).map(|name| {
        let detail = format!("the plugin {name} is unused, and in no plugins.directory any more");
        let advice = format!("if you no longer need it, run `muster plugin remove {name}`");
        Problem::of_member(Code::PluginFileMissing, &first.listed.address, detail.clone(), advice)
            .with_detail(Some(&detail))
    });
    problems.collect()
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
    let advice = "if that lasts, see `muster plugin status --cluster`";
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
