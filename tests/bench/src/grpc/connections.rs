//! `connections`: what an idle connection occupies in the server, against a bare tonic server with the same streams.

use super::crowd::{self, Manner};
use crate::Context;
use crate::node::Site;
use crate::process::{Server, bytes_each, resident_when_idle, settled};
use crate::report::Goal;
use crate::stats::median;
use std::ffi::OsStr;

/// As `--only` names it.
pub(crate) const NAME: &str = "connections";
/// What a client costs etcd, which keeps watchers over the same protocol. Printed beside ours.
const ETCD_KB: f64 = 17.0;

/// Runs it.
///
/// # Errors
/// A server does not start, or refuses a connection.
pub(crate) fn run(context: &mut Context) -> anyhow::Result<()> {
    let count = if context.quick { 1_000 } else { 10_000 };
    let (mut ratios, mut ours, mut bare, mut subscribed) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for _ in 0..context.shape.rounds.min(3) {
        let baseline = each(&Server::ourselves(&[OsStr::new("serve-tonic")])?, count, Manner::Idle)?;
        let muster = idle_kb(context, count)?;
        subscribed.push(each(&Site::new(&context.binary)?.start()?, count, Manner::Subscribe)?);
        ratios.push(muster / baseline);
        ours.push(muster);
        bare.push(baseline);
    }
    let details = [
        ("ratio", median(&ratios)),
        ("bare-kb", median(&bare)),
        ("subscribed-kb", median(&subscribed)),
        ("etcd-kb", ETCD_KB),
    ];
    let name = format!("memory of an idle connection of {count}");
    context.report.add(NAME, name, (median(&ours), "KB"), Goal::AtMost(24.0), &details)
}

/// What each of `count` idle connections adds to a new node, in units of 1,000 bytes.
///
/// # Errors
/// As [`run`].
pub(crate) fn idle_kb(context: &Context, count: usize) -> anyhow::Result<f64> {
    each(&Site::new(&context.binary)?.start()?, count, Manner::Idle)
}

/// Resident memory that each connection adds, in units of 1,000 bytes.
fn each(server: &Server, count: usize, manner: Manner) -> anyhow::Result<f64> {
    // The first connections make what all of them share.
    drop(crowd::start(server.grpc()?, 8, manner, 1)?);
    // What a node gives back after its start would be taken off the connections.
    resident_when_idle(server)?;
    let before = settled(server)?;
    let clients = crowd::start(server.grpc()?, count, manner, 1)?;
    let after = settled(server)?;
    drop(clients);
    anyhow::ensure!(after > before, "{count} connections took no memory");
    Ok(bytes_each(after - before, count) / 1_000.0)
}
