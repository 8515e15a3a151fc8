//! `growth`: what one piece of work costs at the usual size, at a tenth of it, and at ten times as much.

use crate::load::{self, Client};
use crate::node::{self, LASTING, Site};
use crate::process::{bytes_each, resident_when_idle};
use crate::report::Goal;
use crate::stats::float;
use crate::{Context, cores, grpc, memory, start};
use bytes::Bytes;
use std::sync::Arc;

/// As `--only` names it.
pub(crate) const NAME: &str = "growth";
/// Services that each connection subscribes to: a process has no 100,000 open files.
const SUBSCRIBED: usize = 10;

/// Runs it.
///
/// # Errors
/// A server does not start, or answers what it should not.
pub(crate) fn run(context: &mut Context) -> anyhow::Result<()> {
    cores::apart(|| {
        let rows = ["ephemeral instances: bytes each", "ephemeral instances: µs a registration"];
        measure(context, rows, 100_000, |context, count| {
            memory::in_a_node(context, count, |_| LASTING.into()).map(|(bytes, round)| [bytes, round.cpu_us])
        })?;
        let rows = [
            "instances of a service: µs a change",
            "instances of a service: µs a beat",
            "instances of a service: ns each in a list",
        ];
        measure(context, rows, 5_000, one_service)
    })?;
    let rows = [
        "persistent instances: µs a registration",
        "persistent instances: µs each at a start",
        "persistent instances: bytes each",
    ];
    measure(context, rows, 100_000, |context, count| {
        let (site, round) = start::stored(context, count)?;
        let node = site.start()?;
        Ok([
            round.cpu_us,
            node.took.as_secs_f64() * 1e6 / float(count),
            bytes_each(resident_when_idle(&node)?, count),
        ])
    })?;
    measure(context, ["subscriptions: µs a push"], 10_000, |context, count| {
        Ok([grpc::pushed(context, count / SUBSCRIBED, SUBSCRIBED)?])
    })?;
    measure(context, ["connections: KB each"], 1_500, |context, count| Ok([grpc::idle_kb(context, count)?]))
}

/// Reports for each of `rows` what it `costs` at ten times the `usual` size, over what it costs at that. Work that grew with the
/// size would make it 10.
fn measure<const N: usize>(
    context: &mut Context,
    rows: [&str; N],
    usual: usize,
    costs: impl Fn(&Context, usize) -> anyhow::Result<[f64; N]>,
) -> anyhow::Result<()> {
    let tenth = costs(context, usual / 10)?;
    if context.quick {
        let mut each = rows.into_iter().zip(tenth);
        return each
            .try_for_each(|(row, cost)| context.report.add(NAME, row, (cost, ""), Goal::Reported, &[]));
    }
    let (whole, tenfold) = (costs(context, usual)?, costs(context, usual * 10)?);
    for (at, row) in rows.into_iter().enumerate() {
        let details =
            [("size", float(usual)), ("tenth", tenth[at]), ("usual", whole[at]), ("tenfold", tenfold[at])];
        context.report.add(NAME, row, (tenfold[at] / whole[at], "x"), Goal::Reported, &details)?;
    }
    Ok(())
}

/// CPU for a change, a beat and each instance of a list, in a service that has an overlay and a subscriber.
fn one_service(context: &Context, size: usize) -> anyhow::Result<[f64; 3]> {
    let (runtime, site, service) = (load::runtime()?, Site::new(&context.binary)?, node::service("large"));
    let node = site.start()?;
    let changes: Arc<[Bytes]> =
        (0..2 * size).map(|at| node::register(&service, at % size, 1 + at / size, LASTING)).collect();
    let beats = (0..size).map(|at| node::beat(&service, at)).collect();
    // divides every size, so that an instance has its two weights in turn
    let connect = |requests| Client::connect(node.id(), node.address, requests, 25);
    let cpu = async |requests| anyhow::Ok(connect(requests).await?.round(context.shape.round).await?.cpu_us);
    runtime.block_on(async {
        connect(changes.clone()).await?.each_once().await?;
        load::fetch(node.address, &node::disable(&service, 0)).await?;
        let mut subscriber = grpc::Subscriber::connect(node.grpc()?).await?;
        subscriber.call(&grpc::payload::subscribe("orders-large")).await?;
        runtime.spawn(async move { while let Ok(Some(_)) = subscriber.message().await {} });
        Ok([
            cpu(changes).await?,
            cpu(beats).await?,
            cpu([node::list(&service)].into()).await? * 1_000.0 / float(size),
        ])
    })
}
