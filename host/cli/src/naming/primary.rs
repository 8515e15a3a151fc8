//! `muster service primary`: shows or sets the recorded primary of a service.

use super::instance_args::{InstanceSelector, address};
use crate::output::{OutputArgs, date, rows};
use crate::scope::ServiceArgs;
use crate::{Failure, exit, print_line, warn};
use muster_api::naming::{ChoosePrimary, ServiceContents, format_address};
use muster_base::escape;
use muster_command::service_client::ServiceClient;
use muster_core::naming::{PrimaryStatus, RivalServer, ServerAddress, ServerStatus};
use muster_core::primary::Standing;
use muster_core::verdicts::roles::Role;
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time for the next probe of a server: the longest default interval, and a timeout.
const PROBE_TIME: Duration = Duration::from_secs(8);

#[derive(Debug, clap::Args)]
pub(crate) struct PrimaryArgs {
    #[command(flatten)]
    service: ServiceArgs,
    /// Server to record as the primary; it must accept writes
    #[arg(value_name = "HOST:PORT", value_parser = address)]
    address: Option<(String, u16)>,
    /// Service cluster of that server [default: that of the instance at this address]
    #[arg(long, value_name = "NAME", requires = "address")]
    cluster: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(arguments: &PrimaryArgs) -> Result<u8, Failure> {
    let PrimaryArgs { service, address, cluster, output } = arguments;
    let client = service.client().await?;
    let Some(address) = address else { return show(&client, *output).await };
    let selector = InstanceSelector { address, cluster: cluster.as_deref() };
    choose(&client, selector, *output).await.map(|()| exit::OK)
}

fn status_of(client: &ServiceClient<'_>, state: &ServiceContents) -> Result<PrimaryStatus, Failure> {
    state.primary.clone().ok_or_else(|| {
        Failure::failed(format!(
            "service {} does not declare a single primary, and no check has found one with a replica; run \
             `muster service update {} --single-primary`",
            client.label(),
            client.arguments()
        ))
    })
}

async fn show(client: &ServiceClient<'_>, output: OutputArgs) -> Result<u8, Failure> {
    // The record matters most during an outage, in which the cluster may have no quorum.
    let state = match client.current_state().await {
        Ok(state) => state,
        Err(failure) => {
            let local = client.state().await?;
            warn(format!("this is the node's own copy of the record, which may be outdated: {failure}"));
            local
        }
    };
    let status = status_of(client, &client.existing(state)?)?;
    if !output.print(&json!(status))? {
        print_status(client, &status);
    }
    Ok(if status.rivals.is_empty() && !status.lacks_roles { exit::OK } else { exit::FAILED })
}

fn print_status(client: &ServiceClient<'_>, status: &PrimaryStatus) {
    let service = client.label();
    print_line(&match status.recorded.as_ref().zip(status.since) {
        Some((recorded, since)) => {
            format!(
                "The recorded primary of {service} is {}, since {}.",
                escape::line(&recorded.address),
                date(since)
            )
        }
        None => format!("No server is recorded as the primary of {service}."),
    });
    let arguments = client.arguments();
    if status.lacks_roles {
        print_line(&format!(
            "No server reports a role, so writers get every healthy one; see \
             `muster service check {arguments}`."
        ));
    } else if !status.is_working {
        print_line(&format!("Writers get no primary; see `muster instance list {arguments}`."));
    }
    if !status.servers.is_empty() {
        print_line("");
        rows(&["ADDRESS", "CLUSTER", "ROLE", "STANDING", "SOURCE"], status.servers.iter().map(server_cells));
    }
    if status.rivals.is_empty() {
        return;
    }
    print_line("\nConflict: these servers accept writes, and are not recorded.\n");
    let cells = |rival: &RivalServer| {
        let writers = match rival {
            RivalServer { is_listed: true, .. } => "yes",
            RivalServer { is_promoted: true, .. } => "once the recorded server fails or is demoted",
            _ => "no",
        };
        vec![rival.server.address.clone(), rival.server.cluster_name.clone(), writers.to_owned()]
    };
    rows(&["ADDRESS", "CLUSTER", "GETS WRITERS"], status.rivals.iter().map(cells));
    print_line("\nDemote, stop or disable all but the right server.");
    print_line(&format!("If that is one of these, run `muster service primary {arguments} HOST:PORT`."));
    if status.is_implied {
        print_line(&format!(
            "If they are shards, run `muster service update {arguments} --single-primary=false`."
        ));
    }
}

fn server_cells(status: &ServerStatus) -> Vec<String> {
    let role = match status.role {
        Some(Role::Primary) => "primary",
        Some(Role::Replica) => "replica",
        None => "-",
    };
    let standing = match status.standing {
        Standing::Recorded => "recorded",
        Standing::Replica => "follower",
        Standing::Promoted => "promoted",
        Standing::Inherited => "inherited",
        Standing::Outsider => "outsider",
    };
    let source = status.source.as_deref().unwrap_or(if status.is_streaming { "unknown" } else { "-" });
    let ServerAddress { address, cluster_name } = &status.server;
    [address, cluster_name, role, standing, source].map(str::to_owned).into()
}

/// Returns the status once it `holds`, or after the time for a probe.
async fn await_probe(
    client: &ServiceClient<'_>,
    holds: impl Fn(&PrimaryStatus) -> bool,
) -> Result<PrimaryStatus, Failure> {
    let deadline = Instant::now() + PROBE_TIME;
    loop {
        let status = status_of(client, &client.existing(client.current_state().await?)?)?;
        if holds(&status) || Instant::now() >= deadline {
            return Ok(status);
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn choose(
    client: &ServiceClient<'_>,
    selector: InstanceSelector<'_>,
    output: OutputArgs,
) -> Result<(), Failure> {
    let state = client.existing(client.current_state().await?)?;
    let before = status_of(client, &state)?;
    let instance = selector.find(client, &state)?;
    let address = format_address(&instance.ip, instance.port);
    let server = ServerAddress { address: address.clone(), cluster_name: instance.cluster_name.clone() };
    let is_recorded = |status: &PrimaryStatus| status.recorded.as_ref() == Some(&server);
    // The server may have been promoted a moment ago.
    let is_seen = |status: &PrimaryStatus| status.rivals.iter().any(|rival| rival.server == server);
    await_probe(client, |status| is_recorded(status) || is_seen(status)).await?;
    client.server.call(&ChoosePrimary { instance: client.instance(instance) }).await?;

    let status = await_probe(client, |status| status.is_working || !is_recorded(status)).await?;
    let service = client.label();
    if !is_recorded(&status) {
        let command = format!("muster service primary {}", client.arguments());
        return Err(Failure::failed(format!("the record has moved on from {address}; see `{command}`")));
    }
    if !status.is_working {
        return Err(Failure::failed(format!(
            "{address} is recorded as the primary of {service}, but gets no writers until it passes its \
             check; see `muster explain instance {} {}`",
            client.arguments(),
            muster_base::shell::quote(&address)
        )));
    }
    let result = if is_recorded(&before) {
        format!("{address} already is the recorded primary of {service}.")
    } else {
        format!("Recorded {address} as the primary of {service}. Writers get no other server.")
    };
    output.show(&json!(status), &result)?;
    for RivalServer { server, .. } in &status.rivals {
        warn(format!(
            "{} still accepts writes, also on its open connections; demote or stop it",
            server.address
        ));
    }
    Ok(())
}
