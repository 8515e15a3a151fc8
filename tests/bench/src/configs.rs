//! `configs`: reading, publishing and listening, and what many configurations take.

use crate::load::{self, Client, request};
use crate::node::Site;
use crate::process::{Server, mib, resident_when_idle};
use crate::report::Goal;
use crate::{Context, durable, grpc, listeners};
use bytes::Bytes;
use std::ffi::OsStr;
use std::sync::Arc;
use std::time::Duration;

/// As `--only` names it.
pub(crate) const NAME: &str = "configs";
/// Writers at a time.
pub(crate) const WRITERS: usize = 64;

/// A publication as old clients send it.
pub(crate) fn publish(name: &str, text: &str) -> Bytes {
    request("POST", &format!("/nacos/v1/cs/configs?dataId={name}&group=G&content={text}"))
}

/// Runs it.
///
/// # Errors
/// A server does not start, or answers what it should not.
pub(crate) fn run(context: &mut Context) -> anyhow::Result<()> {
    let site = Site::new(&context.binary)?;
    let node = site.start()?;
    load::runtime()?.block_on(load::fetch(node.address, &publish("read", &"x".repeat(256))))?;
    let path = "/nacos/v1/cs/configs?dataId=read&group=G";
    get(context, &node, path, "configuration over HTTP")?;
    get(context, &node, "/nacos/v3/client/cs/config?dataId=none&groupName=G", "missing one over HTTP (v3)")?;
    grpc::config(context, &node, "read")?;
    published(context, &node)?;
    listeners::told(context, NAME, &[node.grpc()?], (200, 4.0))
}

fn get(context: &mut Context, node: &Server, path: &str, what: &str) -> anyhow::Result<()> {
    let (runtime, folder) = (load::runtime()?, tempfile::tempdir()?);
    let query = request("GET", path);
    let body = runtime.block_on(load::fetch(node.address, &query))?;
    let file = folder.path().join("body");
    std::fs::write(&file, &body)?;
    let bare = Server::ourselves(&[OsStr::new("serve-baseline"), file.as_os_str()])?;
    let requests: Arc<[Bytes]> = [query].into();
    let connect = |server: &Server| {
        let connections = context.shape.connections;
        runtime.block_on(Client::connect(server.id(), server.address, requests.clone(), connections))
    };
    let paired = load::paired(&runtime, context.shape, &mut connect(&bare)?, &mut connect(node)?)?;
    let name = format!("{what} ({} bytes) / bare hyper", body.len());
    context.report.add_rate(NAME, name, &paired, Goal::AtLeast(0.8))
}

/// Each text twice, with another end: every publication is a change.
pub(crate) fn changes() -> Arc<[Bytes]> {
    let of = |end| (0..WRITERS * 64).map(move |at| publish(&format!("w{at}"), &("x".repeat(255) + end)));
    of("1").chain(of("2")).collect()
}

fn published(context: &mut Context, node: &Server) -> anyhow::Result<()> {
    let runtime = load::runtime()?;
    let mut client = runtime.block_on(Client::connect(node.id(), node.address, changes(), WRITERS))?;
    let name = |how| format!("published over {how}, {WRITERS} writers");
    durable::rate(context, (NAME, &name("HTTP")), node, |time| runtime.block_on(client.round(time)))?;
    let publish = grpc::publishers((node.id(), node.grpc()?), WRITERS)?;
    durable::rate(context, (NAME, &name("gRPC")), node, publish)
}

/// Memory and start with many of them.
///
/// # Errors
/// As [`run`].
pub(crate) fn many(context: &mut Context) -> anyhow::Result<()> {
    let count: usize = if context.quick { 5_000 } else { 100_000 };
    let (runtime, site) = (load::runtime()?, Site::new(&context.binary)?);
    drop(site.start()?);
    let empty = site.start()?;
    let (few, few_ready) = (resident_when_idle(&empty)?, empty.took);
    let text = "x".repeat(2_000);
    let texts: Arc<[Bytes]> =
        (0..count).map(|at| publish(&format!("many-{at}"), &format!("{at}{text}"))).collect();
    let written =
        async { Client::connect(empty.id(), empty.address, texts, WRITERS).await?.each_once().await };
    runtime.block_on(written)?;
    empty.stop()?;
    let full = site.start()?;
    let more = mib(resident_when_idle(&full)?.saturating_sub(few));
    let milliseconds = |time: Duration| time.as_secs_f64() * 1_000.0;
    let details = [("ready-without-ms", milliseconds(few_ready))];
    let name = format!("{count} configurations of 2 KB:");
    context.report.add(NAME, format!("{name} more memory"), (more, "MiB"), Goal::AtMost(60.0), &[])?;
    let ready = (milliseconds(full.took), "ms");
    context.report.add(NAME, format!("{name} ready"), ready, Goal::AtMost(1_000.0), &details)
}
