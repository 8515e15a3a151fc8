//! `muster service watch`: prints the changes of a service's instances.

use crate::output::{WatchFormat, date, or_dash, pairs, print_raw};
use crate::{Failure, eprint_line, warn};
use muster_api::naming::InstanceState;
use muster_base::clock::Clock;
use muster_base::escape;
use muster_command::service_client::ServiceClient;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Instances by address and service cluster.
type Instances = BTreeMap<(String, String), InstanceState>;

/// Prints the instances, then their changes. Returns only if the first request fails or the output is closed.
pub(super) async fn run(client: &ServiceClient<'_>, format: WatchFormat) -> Result<(), Failure> {
    let clock = Clock::system();
    let mut known = Instances::new();
    let mut is_connected = true;
    let mut response = Ok(client.state().await?);
    if matches!(response, Ok(None)) {
        warn(format!("service {} does not exist yet; waiting for it", client.label()));
    }
    loop {
        match response {
            Ok(state) => {
                if !std::mem::replace(&mut is_connected, true) {
                    eprint_line("muster: connected again");
                }
                let instances = state.unwrap_or_default().instances.into_iter();
                let current = instances.map(|one| ((one.address(), one.cluster_name.clone()), one)).collect();
                for (change, instance) in changes(&known, &current) {
                    let line = match format {
                        WatchFormat::Json => {
                            json!({ "time": clock.date(), "change": change, "instance": instance })
                                .to_string()
                        }
                        WatchFormat::Table => {
                            format!("{}  {change:<7}  {}", date(clock.date().0), describe(instance))
                        }
                    };
                    print_raw(&format!("{}\n", escape::line(&line)))?;
                }
                known = current;
            }
            Err(reason) => {
                if std::mem::take(&mut is_connected) {
                    warn(format!("{reason}; retrying"));
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        response = client.state().await;
    }
}

fn changes<'a>(before: &'a Instances, after: &'a Instances) -> Vec<(&'static str, &'a InstanceState)> {
    let removed = before.iter().filter(|(key, _)| !after.contains_key(*key)).map(|(_, one)| ("removed", one));
    let others = after.iter().filter_map(|(key, instance)| match before.get(key) {
        None => Some(("added", instance)),
        Some(previous) => (previous != instance).then_some(("changed", instance)),
    });
    removed.chain(others).collect()
}

fn describe(instance: &InstanceState) -> String {
    let values = &instance.values;
    format!(
        "{}  {}  {}  {}  weight {}  {}",
        instance.address(),
        instance.cluster_name,
        instance.check.health.as_str(),
        if values.enabled { "enabled" } else { "disabled" },
        values.weight,
        or_dash(pairs(&values.metadata))
    )
}
