//! Tries a service's check before it is saved: as a dry run, or briefly for a warning or a refusal.

use crate::output::{OutputArgs, count, rows};
use crate::{Failure, Progress, print_line, warn};
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use muster_api::naming::{InstanceHealth, InstanceState, OriginKind, ServiceContents};
use muster_api::views::{CheckTest, CheckTestResult};
use muster_command::service_client::ServiceClient;
use muster_core::model::service::ClusterSettings;
use muster_core::verdicts::facts::{KEY_ROLE, LIKELY_MISTAKE, ROLE, changed_role};
use muster_core::verdicts::plugin::Outcome;
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// The flags that try a check without saving it.
#[derive(Debug, clap::Args)]
pub(super) struct DryRunArgs {
    #[arg(long)]
    pub(super) dry_run: bool,
    #[arg(long, requires = "dry_run")]
    pub(super) exit_code: bool,
}

impl DryRunArgs {
    /// Returns a function for `mut_args` that gives the flags the help texts of one command.
    pub(super) fn help(dry_run: &'static str, exit_code: &'static str) -> impl Fn(clap::Arg) -> clap::Arg {
        move |flag| match flag.get_id().as_str() {
            "dry_run" => flag.help(dry_run),
            "exit_code" => flag.help(exit_code),
            _ => flag,
        }
    }
}

/// Maximum number of instances that are probed. The console has the same limit.
const MAX_INSTANCES: usize = 100;
/// Number of instances that are probed at once, each with up to two checks. All may be on one host.
const CONCURRENCY: usize = 16;

/// Time for which a command starts probes with a check that it is about to save.
pub(super) const BRIEF_COMPARISON: Duration = Duration::from_secs(3);

/// How much longer such a command waits for the unhealthy instances than the healthy ones took. Many would
/// only time out.
const UNHEALTHY_GRACE: Duration = Duration::from_millis(500);

pub(super) const REFUSAL: &str = "Nothing was saved; correct the check, or pass --force";

/// Splits the instances of a service cluster into those that a check would probe, and the number of
/// imported instances.
pub(super) fn without_imported<'a>(
    state: &'a ServiceContents,
    cluster: &str,
) -> (Vec<&'a InstanceState>, usize) {
    let instances = state.instances.iter().filter(|one| one.cluster_name == cluster);
    let (imported, own): (Vec<_>, Vec<_>) = instances
        .partition(|one| one.origin.as_ref().is_some_and(|origin| origin.kind == OriginKind::Imported));
    (own, imported.len())
}

/// Returns whether a new check has to pass an instance, because clients get it as healthy.
fn must_pass(instance: &InstanceState) -> bool {
    use InstanceHealth::{HeldBack, Standby, Unhealthy};
    instance.spared || !matches!(instance.check.health, Unhealthy | Standby | HeldBack)
}

pub(super) fn warn_of_imported(subject: &str, copied: usize) {
    if copied > 0 {
        let instances = count(copied, "imported instance");
        warn(format!("{subject} leaves out {instances}; each has the health that its source reports"));
    }
}

/// Refuses a check that would give the calls of most instances to the few that pass it. If none passes, all
/// keep their calls.
pub(super) fn refuse_majority(subject: &str, failing: usize, passing: usize) -> Result<(), Failure> {
    if passing == 0 || failing <= passing {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "{subject} fails {}, and would give their calls to {passing}. {REFUSAL}",
        count(failing, "healthy instance")
    )))
}

/// Returns the role of an instance, if a verdict would give it another one, or pass it without any.
fn lost_role<'a>(instance: &'a InstanceState, result: &CheckTestResult) -> Option<&'a String> {
    let fact = |name: &str| result.facts.get(name).map(String::as_str);
    let is_dropped = is_pass(result) && fact(ROLE).is_none();
    instance.values.metadata.get(KEY_ROLE).filter(|role| is_dropped || changed_role(role, fact).is_some())
}

/// Probes the healthy instances with `check`, and warns unless all pass in their present roles. Returns
/// whether they do. It starts probes for `time_limit`, and lets them end, so that timeouts count too.
///
/// Fails if the check's account is too weak for it. Unless it `is_forced`, also fails if most instances do,
/// or if one would change its role.
pub(super) async fn passes_or_warn(
    client: &ServiceClient<'_>,
    state: &ServiceContents,
    (cluster, check): (&str, &ClusterSettings),
    time_limit: Duration,
    is_forced: bool,
) -> Result<bool, Failure> {
    if check.checker.is_none() {
        return Ok(true);
    }
    let subject = format!("the new check of {}", client.label());
    let (instances, copied) = without_imported(state, cluster);
    warn_of_imported(&subject, copied);
    let (healthy, others): (Vec<_>, Vec<_>) = instances.into_iter().partition(|one| must_pass(one));
    let began = Instant::now();
    let started = stream::iter(healthy.iter().copied()).take_until(tokio::time::sleep(time_limit));
    let results: Vec<_> = probe(client, check, started).collect().await;
    warn_of_mistakes(&subject, results.iter().map(|(_, result)| result));
    if let Some((instance, result)) = results.iter().find(|(_, result)| lacks_grant(result)) {
        let address = instance.address();
        let text = format!("{subject} cannot follow the replication; {address}: {}", result.message);
        // The timing of a check in use must remain adjustable.
        if !follows_replication(state, cluster) {
            return Err(Failure::failed(format!("{text}. Nothing was saved")));
        }
        warn(text);
    }
    let not_probed = healthy.len() - results.len();
    let unpassed = results.iter().filter(|(_, result)| !is_pass(result));
    let (inconclusive, failed): (Vec<_>, Vec<_>) =
        unpassed.partition(|(_, result)| result.outcome.0 == Outcome::Inconclusive.as_str());
    for (found, what) in [(&failed, "fails"), (&inconclusive, "gives no verdict")] {
        if let Some((instance, result)) = found.first() {
            let address = instance.address();
            let instances = count(found.len(), "healthy instance");
            warn(format!("{subject} {what} on {instances}; {address}: {}", describe(Some(result))));
        }
    }
    if not_probed > 0 {
        warn(format!("{subject} could not be tried on {} in time", count(not_probed, "healthy instance")));
    }
    let mut lost_roles =
        results.iter().filter_map(|(one, result)| Some((one, result, lost_role(one, result)?)));
    let lost =
        lost_roles.clone().find(|(_, result, _)| result.facts.contains_key(ROLE)).or(lost_roles.next());
    if let Some((instance, result, role)) = lost {
        let new = result.facts.get(ROLE);
        let change = new.map_or_else(|| "no role".to_owned(), |new| format!("the role {new}"));
        let text = format!("{subject} gives {} {change} instead of {role}", instance.address());
        if new.is_some() && !is_forced {
            return Err(Failure::failed(format!("{text}. {REFUSAL}")));
        }
        warn(text);
    }
    if !is_forced {
        let passed: Vec<_> = results.iter().map(|(_, result)| result).filter(|one| is_pass(one)).collect();
        let passed_roles: BTreeSet<_> = passed.iter().filter_map(|one| one.facts.get(ROLE)).collect();
        // A check for writers is meant to fail all replicas.
        let has_other_role = |role| !passed_roles.is_empty() && !passed_roles.contains(role);
        let failing = failed.iter().filter(|(_, result)| !result.facts.get(ROLE).is_some_and(has_other_role));
        refuse_majority(&subject, failing.count(), passed.len())?;
    }
    warn_of_recoveries(client, &subject, check, others, began.elapsed() + UNHEALTHY_GRACE).await;
    Ok(failed.len() + inconclusive.len() + not_probed == 0 && lost.is_none())
}

/// Returns the results of `check` for those of `instances` on which the node could try it.
fn probe<'a>(
    client: &'a ServiceClient<'_>,
    check: &'a ClusterSettings,
    instances: impl Stream<Item = &'a InstanceState>,
) -> impl Stream<Item = (&'a InstanceState, CheckTestResult)> {
    let probes = instances
        .map(move |one| async move { Some((one, client.test_check(one, check, false).await.ok()?.result?)) });
    probes.buffer_unordered(CONCURRENCY).filter_map(std::future::ready)
}

/// Warns if `check` passes unhealthy instances. Either the old check is wrong, or the new one misses a fault.
async fn warn_of_recoveries(
    client: &ServiceClient<'_>,
    subject: &str,
    check: &ClusterSettings,
    mut instances: Vec<&InstanceState>,
    time_limit: Duration,
) {
    instances.retain(|one| one.check.health == InstanceHealth::Unhealthy);
    let results = probe(client, check, stream::iter(instances));
    let results: Vec<_> = results.take_until(tokio::time::sleep(time_limit)).collect().await;
    let passed: Vec<_> = results.iter().filter(|(_, result)| is_pass(result)).collect();
    if let Some((example, _)) = passed.first() {
        let instances = count(passed.len(), "unhealthy instance");
        warn(format!("{subject} passes {instances}, such as {}, which then get calls", example.address()));
    }
}

/// Returns whether the check's account may not see the replication of a database.
fn lacks_grant(result: &CheckTestResult) -> bool {
    result.code.ends_with(".missing-grant")
}

fn follows_replication(state: &ServiceContents, cluster: &str) -> bool {
    let setting = state.check(cluster).and_then(|check| check.health_checker.settings.get("replication"));
    setting.is_some_and(|value| value == "follow")
}

/// Prints each likely mistake that the probes have found once.
fn warn_of_mistakes<'a>(subject: &str, results: impl Iterator<Item = &'a CheckTestResult>) {
    for mistake in results.filter_map(|result| result.facts.get(LIKELY_MISTAKE)).collect::<BTreeSet<_>>() {
        warn(format!("{subject}: {mistake}"));
    }
}

fn is_pass(result: &CheckTestResult) -> bool {
    [Outcome::Passed, Outcome::Warning].iter().any(|outcome| result.outcome.0 == outcome.as_str())
}

/// Lists the verdicts that would change. Returns whether the healthy instances that were probed pass in
/// their present roles.
pub(super) async fn run(
    client: &ServiceClient<'_>,
    state: &ServiceContents,
    (cluster, check): (&str, &ClusterSettings),
    probes_all: bool,
    output: OutputArgs,
) -> Result<bool, Failure> {
    client.validate_check(cluster, &check.checker).await?.warnings.into_iter().for_each(warn);
    let (instances, copied) = without_imported(state, cluster);
    warn_of_imported("the check", copied);
    if instances.is_empty() && copied == 0 {
        return Err(Failure::failed(format!(
            "the settings are valid, but cluster {cluster} has no instance to probe; select another one with \
             --cluster"
        )));
    }
    if instances.is_empty() && probes_all {
        return Err(Failure::failed(format!(
            "the check was not tried: cluster {cluster} has only imported instances"
        )));
    }
    let limit = if probes_all { instances.len() } else { MAX_INSTANCES };
    let server = client.server.batching();
    let batching = &ServiceClient::new(&server, client.key.clone());
    let progress = &Progress::counting("Probing", "instances", Some(limit.min(instances.len())));
    let probes = instances.iter().take(limit).map(|instance| async move {
        let test = batching.test_check(instance, check, true).await?;
        progress.advance(1);
        match test.errors.first() {
            Some(error) => Err(Failure::failed(&error.message)),
            None => Ok((instance.address(), test)),
        }
    });
    let tests: Vec<(String, CheckTest)> = stream::iter(probes).buffered(CONCURRENCY).try_collect().await?;
    warn_of_mistakes("the check", tests.iter().filter_map(|(_, test)| test.result.as_ref()));
    let mut healthy = instances.iter().zip(&tests).filter(|(instance, _)| must_pass(instance));
    let is_accepted =
        |one, result| is_pass(result) && !lacks_grant(result) && lost_role(one, result).is_none();
    let all_pass =
        healthy.all(|(one, (_, test))| test.result.as_ref().is_some_and(|new| is_accepted(one, new)));
    let to_json = |(address, test): &(String, CheckTest)| {
        json!({
            "address": address,
            "changes": test.changes,
            "current": test.current,
            "new": test.result,
        })
    };
    let results: Vec<_> = tests.iter().map(to_json).collect();
    if output.print(&json!({"instances": instances.len(), "copied": copied, "results": results}))? {
        return Ok(all_pass);
    }
    let changed: Vec<_> = tests.iter().filter(|(_, test)| test.changes == Some(true)).collect();
    if !changed.is_empty() {
        let cells = changed.iter().map(|(address, test)| {
            vec![address.clone(), describe(test.current.as_ref()), describe(test.result.as_ref())]
        });
        rows(&["INSTANCE", "NOW", "WOULD BE"], cells);
    }
    let skipped = match instances.len() - tests.len() {
        0 => String::new(),
        count => format!(", and {count} more instances were not probed"),
    };
    print_line(&format!(
        "{} of {} verdicts would change{skipped}; nothing was saved.",
        changed.len(),
        tests.len()
    ));
    Ok(all_pass)
}

fn describe(result: Option<&CheckTestResult>) -> String {
    let Some(CheckTestResult { outcome, code, message, facts, .. }) = result else {
        return "not checked".into();
    };
    let message = if message.is_empty() { String::new() } else { format!("({message})") };
    let facts = facts.iter().filter(|(name, _)| *name != LIKELY_MISTAKE);
    let facts = facts.map(|(name, value)| format!("{name}={value}"));
    let parts = [outcome.0.clone(), code.clone(), message].into_iter().chain(facts);
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
}
