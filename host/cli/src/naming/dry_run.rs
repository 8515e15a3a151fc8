//! `muster service check --dry-run`: lists the verdicts that a check would change.

use crate::output::{OutputArgs, rows};
use crate::{Failure, print_line};
use futures_util::{StreamExt, TryStreamExt, stream};
use muster_api::naming::ServiceState;
use muster_api::views::{CheckTest, CheckTestResult};
use muster_command::service_client::ServiceClient;
use muster_core::service::ClusterSettings;
use serde_json::json;

/// Maximum number of instances that are probed, and how many at once. The console has the same limits.
const MAX_INSTANCES: usize = 100;
const CONCURRENCY: usize = 4;

pub(super) async fn run(
    client: &ServiceClient<'_>,
    state: &ServiceState,
    (cluster, check): (&str, &ClusterSettings),
    output: OutputArgs,
) -> Result<(), Failure> {
    client.validate_check(cluster, &check.checker).await?;
    let instances: Vec<_> = state.instances.iter().filter(|one| one.cluster_name == cluster).collect();
    if instances.is_empty() {
        return Err(Failure::failed(format!(
            "the settings are valid, but cluster {cluster} has no instance to probe; select another one with --cluster"
        )));
    }
    let probes = instances.iter().take(MAX_INSTANCES).map(|instance| async move {
        let test = client.compare_check(instance, check).await?;
        match test.errors.first() {
            Some(error) => Err(Failure::failed(&error.message)),
            None if test.changes.is_none() => Err(Failure::failed(
                "the node runs an older release, which cannot compare checks; pass an upgraded member with --server",
            )),
            None => Ok((instance.address(), test)),
        }
    });
    let tests: Vec<(String, CheckTest)> = stream::iter(probes).buffered(CONCURRENCY).try_collect().await?;
    let to_json = |(address, test): &(String, CheckTest)| json!({"address": address, "changes": test.changes, "current": test.current, "new": test.result});
    let results: Vec<_> = tests.iter().map(to_json).collect();
    if output.print(&json!({"instances": instances.len(), "results": results}))? {
        return Ok(());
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
    Ok(())
}

fn describe(result: Option<&CheckTestResult>) -> String {
    let Some(CheckTestResult { outcome, code, message, facts, .. }) = result else {
        return "not checked".into();
    };
    let message = if message.is_empty() { String::new() } else { format!("({message})") };
    let facts = facts.iter().map(|(name, value)| format!("{name}={value}"));
    let parts = [outcome.0.clone(), code.clone(), message].into_iter().chain(facts);
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
}
