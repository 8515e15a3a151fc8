//! Half of all instances stop answering. The time runs until the lists are right.

mod case;
mod consoles;
mod layout;
mod lists;
mod providers;
mod summary;
mod target;
mod trial;
mod visitors;

pub(super) use case::{Case, OutageOptions};
pub(super) use layout::Layout;
pub(super) use providers::Providers;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::http1::fetch;
use crate::load::{Load, Protocol};
use crate::node::temp_dir;
use crate::peers::CONSUL;
use crate::process::Server;
use crate::report::{Series, grouped};
use crate::requests::{encode, request};
use anyhow::Context as _;
use bytes::Bytes;
use case::{PREFIX, Timing};
use clap::ValueEnum;
use lists::{Anomalies, Expected};
use serde_json::json;
use std::sync::Arc;
use target::{PORT, Target};
use tokio::task::JoinSet;
use trial::{Row, Trial};

const QUICK_INSTANCES: usize = 20;
/// With default settings, these are up to 2,000 checks a second.
const NACOS_INSTANCES: usize = 1_000;

/// Who checks the instances.
enum Side {
    Node,
    Cluster,
    Consul,
    Nacos(Server),
}

/// The rows of one side, and why the others are missing.
struct Outcome {
    rows: Vec<Row>,
    end: anyhow::Result<()>,
}

pub(super) async fn run(
    context: &mut Context,
    cases: &[Case],
    options: &OutageOptions,
) -> anyhow::Result<()> {
    let all = context.size(Case::value_variants(), &[Case::Cluster]);
    let mut failures = Vec::new();
    for &case in if cases.is_empty() { all } else { cases } {
        let layout =
            Layout::new(PREFIX, options.instances.unwrap_or(context.size(case.instances(), QUICK_INSTANCES)))
                .with_interfaces(case.interfaces());
        let side = if case.has_one_node() { Side::Node } else { Side::Cluster };
        let ours = measure(context, case, layout, side).await?;
        let theirs = match case {
            Case::Small => Some((CONSUL, measure(context, case, layout, Side::Consul).await?)),
            _ => None,
        };
        let name = format!("`{}`", case.name());
        let instances = grouped(layout.instances());
        let rows = std::iter::once((name.as_str(), &ours))
            .chain(theirs.iter().map(|(peer, outcome)| (*peer, outcome)))
            .filter(|(_, outcome)| !outcome.rows.is_empty())
            .map(|(side, outcome)| summary::row(&format!("{side}, {instances}"), &outcome.rows))
            .collect();
        match report(context, &format!("{name}, {instances} instances"), ours, theirs) {
            Ok(()) => context.report.summarise_case(summary::header(), rows)?,
            Err(error) => failures.push(format!("{}: {error:#}", case.name())),
        }
    }
    anyhow::ensure!(failures.is_empty(), "{}", failures.join("; "));
    Ok(())
}

/// Compares one node with `nacos`. Both have their default timing, because the timeout of Nacos is fixed.
pub(super) async fn against_nacos(
    context: &mut Context,
    options: &OutageOptions,
    nacos: Server,
) -> anyhow::Result<()> {
    let layout =
        Layout::new(PREFIX, options.instances.unwrap_or(context.size(NACOS_INSTANCES, QUICK_INSTANCES)));
    let theirs = (nacos.name, measure(context, Case::Defaults, layout, Side::Nacos(nacos)).await?);
    let ours = measure(context, Case::Defaults, layout, Side::Node).await?;
    report(context, &format!("outage, {} instances", grouped(layout.instances())), ours, Some(theirs))
}

/// Waits until `server` lists all instances as healthy.
pub(super) async fn until_listed(layout: Layout, server: &Server) -> anyhow::Result<()> {
    lists::until_right(layout, &[server], Expected::AllHealthy, &mut Anomalies::default()).await
}

fn report(
    context: &mut Context,
    title: &str,
    ours: Outcome,
    theirs: Option<(&'static str, Outcome)>,
) -> anyhow::Result<()> {
    let series = |row: &Row| Series::new(vec![row.value], row.unit);
    for row in &ours.rows {
        let other = theirs.as_ref().and_then(|(peer, outcome)| {
            Some((*peer, series(outcome.rows.iter().find(|other| other.name == row.name)?)))
        });
        context.report.compare(&format!("{title}: {}", row.name), &series(row), other.as_slice())?;
    }
    ours.end?;
    theirs.map_or(Ok(()), |(peer, outcome)| outcome.end.context(peer))
}

/// Runs one side against a target of its own.
async fn measure(context: &Context, case: Case, layout: Layout, side: Side) -> anyhow::Result<Outcome> {
    let target = Arc::new(Target::default());
    let mut serving = JoinSet::new();
    serving.spawn(target.clone().serve(Target::listen(context.network()?)?));
    let mut rows = Vec::new();
    let trial = Trial { context, case, layout, target: &target, rows: &mut rows };
    let end = tokio::select! {
        end = Box::pin(start_and_run(trial, side)) => end,
        Some(end) = serving.join_next() => end?,
    };
    // Frees the port for the next side.
    serving.shutdown().await;
    Ok(Outcome { rows, end })
}

async fn start_and_run(mut trial: Trial<'_>, side: Side) -> anyhow::Result<()> {
    let Trial { context, case, layout, .. } = trial;
    let timing = context.size(Timing::FULL, Timing::QUICK);
    let settings = case.settings(timing);
    let dir = temp_dir()?;
    match side {
        Side::Node => register_and_run(trial, &[context.nodes.start(&dir, &settings)?]).await,
        Side::Cluster => {
            let cluster = Cluster::start_with(&context.nodes, &settings).await?;
            register_and_run(trial, &cluster.members).await
        }
        Side::Consul => {
            let services = consul_services(layout, timing);
            let Some(agent) = context.peers.consul(context.cores, &dir, "services", &services).await? else {
                return Ok(());
            };
            trial.run(&[agent]).await
        }
        Side::Nacos(server) => {
            for request in check_selections(layout).chain(registrations(layout)) {
                fetch(server.http, &request).await?;
            }
            trial.run(&[server]).await
        }
    }
}

async fn register_and_run(mut trial: Trial<'_>, members: &[Server]) -> anyhow::Result<()> {
    if trial.case.has_sdk_clients() {
        let addresses: Vec<_> = members.iter().map(|member| member.grpc).collect();
        let _providers = Providers::start(trial.layout, &addresses).await?;
        return trial.run(members).await;
    }
    if trial.case == Case::Bound {
        trial.context.nodes.run_cli(&members[0], &["check", "bind", "HTTP", "--instances", "persistent"])?;
    }
    // More writers would starve three unoptimised members on one core.
    let writers = trial.context.size(64, 2);
    Load::new(&members[0], Protocol::Http, writers, registrations(trial.layout).collect(), "ok")
        .send_all()
        .await?;
    trial.run(members).await
}

fn registrations(layout: Layout) -> impl Iterator<Item = Bytes> {
    layout.all().map(|(service, ip)| {
        request(
            "POST",
            &format!("/nacos/v1/ns/instance?serviceName={service}&ip={ip}&port={PORT}&ephemeral=false"),
        )
    })
}

/// Returns the requests that create the services in Nacos, and select their check.
fn check_selections(layout: Layout) -> impl Iterator<Item = Bytes> {
    let checker = encode(r#"{"type":"HTTP","path":"/"}"#);
    let check =
        format!("clusterName=DEFAULT&checkPort={PORT}&useInstancePort4Check=true&healthChecker={checker}");
    (0..layout.services).flat_map(move |service| {
        let name = layout.name(service);
        [
            request("POST", &format!("/nacos/v1/ns/service?serviceName={name}")),
            request("PUT", &format!("/nacos/v1/ns/cluster?serviceName={name}&{check}")),
        ]
    })
}

fn consul_services(layout: Layout, timing: Timing) -> Vec<serde_json::Value> {
    let [interval, timeout] = [timing.interval_ms, timing.timeout_ms].map(|ms| format!("{ms}ms"));
    let service = |(name, ip)| {
        let check = json!({"http": format!("http://{ip}:{PORT}/"), "interval": interval, "timeout": timeout});
        json!({"id": format!("at-{ip}"), "name": name, "address": ip, "port": PORT, "check": check})
    };
    layout.all().map(service).collect()
}
