//! `fanout`: from one change of a service to the last of its subscribers, against a bare tonic server that sends the
//! same bytes to as many streams.

use super::crowd::{self, Manner};
use super::payload;
use super::subscriber::Subscriber;
use crate::node::Site;
use crate::process::{CpuTime, Server};
use crate::report::Goal;
use crate::stats::{Paired, Round, median};
use crate::{Context, load};
use anyhow::Context as _;
use bytes::Bytes;
use std::ffi::OsStr;
use std::time::Duration;

/// As `--only` names it.
pub(crate) const NAME: &str = "fanout";
/// Subscribers of the service.
const SIZES: [usize; 3] = [1_000, 5_000, 10_000];
/// Changes that follow each other faster wait for each other: the node's default, and a little more.
const ALONE: Duration = Duration::from_millis(600);

/// Runs it.
///
/// # Errors
/// A server does not start, or does not deliver.
pub(crate) fn run(context: &mut Context) -> anyhow::Result<()> {
    let sizes = if context.quick { &SIZES[..1] } else { &SIZES[..] };
    let folder = tempfile::tempdir()?;
    for &size in sizes {
        let site = Site::new(&context.binary)?;
        let node = site.start()?;
        let push = push(&node)?;
        let file = folder.path().join("push");
        std::fs::write(&file, &push)?;
        let bare = Server::ourselves(&[OsStr::new("serve-tonic"), file.as_os_str()])?;
        let mut listeners = crowd::start(bare.grpc()?, size, Manner::Listen, 1)?;
        let mut subscribers = crowd::start(node.grpc()?, size, Manner::Subscribe, 1)?;
        let (mut paired, mut firsts, mut lasts) = (Paired::default(), Vec::new(), Vec::new());
        for round in 0..=context.shape.rounds {
            let (baseline, (_, bare_last)) = deliver(&bare, &mut listeners, size)?;
            muster_tests::wait::pause(ALONE);
            let (muster, (first, last)) = deliver(&node, &mut subscribers, size)?;
            if round > 0 {
                paired.push(baseline, muster);
                firsts.push(first / 1_000.0);
                lasts.push((bare_last / 1_000.0, last / 1_000.0));
            }
        }
        let of = |what: fn(&(f64, f64)) -> f64| median(&lasts.iter().map(what).collect::<Vec<_>>());
        let (bare_cpu, node_cpu) = paired.medians(|round| round.cpu_us);
        let details = [
            ("bare-last-ms", of(|times| times.0)),
            ("muster-last-ms", of(|times| times.1)),
            ("muster-first-ms", median(&firsts)),
            ("baseline-cpu-us", bare_cpu),
            ("muster-cpu-us", node_cpu),
            ("bytes", f64::from(u32::try_from(push.len())?)),
        ];
        let ratio = (1.0 / paired.rate_ratio(), "x");
        let name = format!("last of {size} subscribers / bare tonic");
        context.report.add(NAME, name, ratio, Goal::AtMost(2.0), &details)?;
    }
    Ok(())
}

/// CPU of a node for one push, in microseconds, when `services` change that all of `connections` subscribe to.
///
/// # Errors
/// As [`run`].
pub(crate) fn pushed(context: &Context, connections: usize, services: usize) -> anyhow::Result<f64> {
    let site = Site::new(&context.binary)?;
    let node = site.start()?;
    let mut subscribers = crowd::start(node.grpc()?, connections, Manner::Subscribe, services)?;
    let round = |_| {
        muster_tests::wait::pause(ALONE);
        Ok(deliver(&node, &mut subscribers, connections * services)?.0.cpu_us)
    };
    Ok(median(&(0..context.shape.rounds).map(round).collect::<anyhow::Result<Vec<_>>>()?))
}

/// The bytes of a push, without the five before them.
fn push(node: &Server) -> anyhow::Result<Bytes> {
    load::runtime()?.block_on(async {
        let mut client = Subscriber::connect(node.grpc()?).await?;
        client.call(&payload::register_all(&crowd::service(0), crowd::HOSTS, 1)).await?;
        client.call(&payload::subscribe(&crowd::service(0))).await?;
        client.message().await?.context("no push")
    })
}

/// One change, delivered to all: as a round, and when the first and the last came, in microseconds since the change.
fn deliver(server: &Server, crowd: &mut Server, size: usize) -> anyhow::Result<(Round, (f64, f64))> {
    let before = CpuTime::of(server.id())?;
    crowd.tell("change")?;
    let line = crowd.line()?.context("the clients are gone")?;
    let (first, last) = line.split_once(' ').context("two times")?;
    let (first, last): (f64, f64) = (first.parse()?, last.parse()?);
    let cpu = CpuTime::of(server.id())?.since(&before);
    Ok((Round::new(size as u64, last / 1e6, cpu), (first, last)))
}
