//! Problems of plugins.

use crate::survey::cluster::{ClusterSurvey, SurveyedMember};
use crate::survey::problem::{Problem, ProblemText, Subject};
use muster_api::overview::ProblemCode as Code;
use muster_base::date::format_utc;
use muster_base::shell;
use muster_core::Millis;
use muster_core::cluster::plugin_failure::{FailureKind, LastingFailures, PluginFailure};
use std::collections::{BTreeMap, BTreeSet};

/// The members' reports on one plugin.
#[derive(Default)]
struct Reports {
    members: BTreeSet<String>,
    /// The date and message of the oldest failure.
    oldest: Option<(Millis, String)>,
    findings: Vec<ProblemText>,
}

impl Reports {
    fn add(&mut self, member: &str, finding: ProblemText) {
        self.members.insert(member.to_owned());
        self.findings.push(finding);
    }
}

/// Returns one problem per plugin and kind, with the members that report it.
///
/// A check without verdicts is a warning about its service instead. Otherwise one team's wrong password would
/// fail `muster status --wait`, and so stop every rolling restart.
pub(crate) fn of_plugins(survey: &ClusterSurvey, is_visible: impl Fn(&str) -> bool) -> Vec<Problem> {
    let mut found = BTreeMap::<(Code, String), Reports>::new();
    for member in &survey.members {
        let (name, Some(status)) = (&member.listed.address, &member.status) else { continue };
        for plugin in &status.quarantined_plugins {
            found
                .entry((Code::PluginQuarantined, plugin.clone()))
                .or_default()
                .add(name, quarantine(name, plugin));
        }
        for plugin in &status.missing_plugins {
            let finding = ProblemText::new(
                format!("{name} does not run the plugin {plugin}, which is in use"),
                format!("if that lasts, `muster plugin status {plugin}` says why it cannot fetch the files"),
            );
            found.entry((Code::PluginFailing, plugin.clone())).or_default().add(name, finding);
        }
        let LastingFailures { total, items } = &status.plugin_failures;
        let unlisted = total.saturating_sub(items.len());
        let failures: Vec<_> = items.iter().filter_map(|one| Some((one, describe(name, one)?))).collect();
        for (index, (failure, finding)) in failures.iter().enumerate() {
            let is_quarantined = status.quarantined_plugins.contains(&failure.plugin);
            let code = if is_quarantined { Code::PluginQuarantined } else { Code::PluginFailing };
            let reports = found.entry((code, failure.plugin.clone())).or_default();
            reports.add(name, finding.clone());
            reports.oldest =
                reports.oldest.take().into_iter().chain([(failure.since, failure.message.clone())]).min();
            if unlisted > 0 && index + 1 == failures.len() {
                reports.add(
                    name,
                    ProblemText::new(
                        format!("{name} has {unlisted} more lasting plugin failures"),
                        "see its log, and the metric muster_health_unchecked",
                    ),
                );
            }
        }
    }
    let problems =
        found.into_iter().filter(|((_, plugin), _)| is_visible(plugin)).map(|((code, plugin), reports)| {
            let (since, detail) = reports.oldest.unzip();
            let subject = Subject::Plugin { plugin, members: reports.members.into_iter().collect(), detail };
            Problem::new(code, subject, reports.findings).with_since(since)
        });
    problems.collect()
}

/// Returns one problem for each paused rollout, however many members report it.
pub(crate) fn of_rollouts(
    survey: &ClusterSurvey,
    is_visible: impl Fn(&str) -> bool,
    since: impl Fn(&str) -> Option<Millis>,
) -> Vec<Problem> {
    let paused: BTreeSet<_> = survey.statuses().flat_map(|status| &status.paused_rollouts).collect();
    let problems = paused.into_iter().filter(|name| is_visible(name)).map(|name| {
        let is_paused =
            |member: &&SurveyedMember| member.status.iter().any(|own| own.paused_rollouts.contains(name));
        let members = survey.members.iter().filter(is_paused).map(|member| member.listed.address.as_str());
        let members = members.collect::<Vec<_>>().join(", ");
        let finding = ProblemText::new(
            format!(
                "the rollout of the plugin {name} is paused on {members}: the new version differs from \
                     the active one"
            ),
            format!(
                "review the differences with `muster plugin status {name}`, which prints the commands \
                 `muster plugin accept {name}` and `muster plugin rollback {name}` for that version"
            ),
        );
        let subject = Subject::Plugin { plugin: name.clone(), members: Vec::new(), detail: None };
        Problem::new(Code::RolloutPaused, subject, vec![finding]).with_since(since(name))
    });
    problems.collect()
}

fn quarantine(member: &str, plugin: &str) -> ProblemText {
    ProblemText::new(
        format!(
            "{member} has quarantined the plugin {plugin}, after repeated faults or at an operator's request"
        ),
        format!(
            "see `muster plugin status {plugin}` for the reason; its instances keep their current health"
        ),
    )
}

/// Returns `None` for a check.
fn describe(member: &str, failure: &PluginFailure) -> Option<ProblemText> {
    let PluginFailure { plugin, message, count, .. } = failure;
    let service = failure.service().unwrap_or_default();
    let target = failure.target.as_deref().unwrap_or("-");
    let [namespace, group, name] = [&failure.namespace_id, &failure.group_name, &failure.service_name]
        .map(|name| name.as_deref().unwrap_or_default());
    let explain = format!(
        "muster explain subscriber {} {}",
        shell::select(namespace, group, name),
        shell::quote(target)
    );
    let (subject, advice) = match failure.kind {
        FailureKind::Lookup => (
            format!("the lookup {plugin}"),
            "the last member list stays in use; fix its source or settings, and try them with \
             `muster lookup show`"
                .into(),
        ),
        FailureKind::Check => return None,
        FailureKind::Filter => (
            format!("the filter {plugin} for subscriber {target} of {service}"),
            format!(
                "the subscriber gets the list that on-fault selects; see `{explain}` and \
                 `muster plugin status {plugin}`"
            ),
        ),
        FailureKind::Hook => (
            format!("the hook {target} ({plugin})"),
            "events are not delivered; check its endpoint and settings. The next delivery ends this report"
                .into(),
        ),
    };
    let since = format_utc(failure.since, "%F %T UTC");
    Some(ProblemText::new(
        format!("on {member}, {subject} has failed {count} times since {since}: {message}"),
        advice,
    ))
}
