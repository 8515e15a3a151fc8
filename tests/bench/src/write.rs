//! `write`: registrations and beats over HTTP, against a bare server that reads the same request and answers `ok`.

use crate::load::{self, Client};
use crate::node::{self, Site};
use crate::process::Server;
use crate::report::Goal;
use crate::{Context, cluster, durable};
use bytes::Bytes;
use std::ffi::OsStr;
use std::sync::Arc;

/// As `--only` names it.
pub(crate) const NAME: &str = "write";
/// Different instances.
pub(crate) const INSTANCES: usize = 10_000;
/// Instances of one service.
const PER_SERVICE: usize = 10;
/// Instances of large services, and whether an operator has disabled one of them.
const LARGE: [(usize, bool); 4] = [(1_000, false), (10_000, false), (20_000, false), (20_000, true)];
/// Who registers persistent instances at a time.
const WRITERS: usize = 32;
/// What clients say of themselves.
const METADATA: &str = r#"{"version":"1.4.2","zone":"az-1"}"#;

/// Runs it.
///
/// # Errors
/// A server does not start, or answers what it should not.
pub(crate) fn run(context: &mut Context) -> anyhow::Result<()> {
    let runtime = load::runtime()?;
    // Nothing is remembered from one node to the next.
    let site = Site::with(&context.binary, "[naming]\nrestart-hold = \"0s\"\n")?;
    let node = site.start()?;
    let bare = Server::ourselves(&[OsStr::new("serve-baseline")])?;
    let (connections, quick) = (context.shape.connections, context.quick);
    // Each is sent once before it counts: all instances are there then.
    let connect = |server: &Server, requests: &Arc<[Bytes]>| {
        let mut client =
            runtime.block_on(Client::connect(server.id(), server.address, requests.clone(), connections))?;
        if !quick {
            runtime.block_on(client.each_once())?;
        }
        anyhow::Ok(client)
    };
    let small = registrations(INSTANCES, service);
    for (name, requests, goal) in [("register", &small, 0.7), ("beat", &beats(), 0.85)] {
        let (bare, node) = (&mut connect(&bare, requests)?, &mut connect(&node, requests)?);
        let paired = load::paired(&runtime, context.shape, bare, node)?;
        let name = format!("{name} / bare hyper that parses it");
        context.report.add_rate(NAME, name, &paired, Goal::AtLeast(goal))?;
    }
    drop((bare, node));
    for (size, has_overlay) in LARGE {
        // A node of its own: the instances of the one before would expire in the middle of the rounds.
        let node = site.start()?;
        let name = format!("large-{size}-{has_overlay}");
        let large = registrations(size, |_| name.clone());
        if has_overlay {
            runtime.block_on(load::fetch(node.address, &large[0]))?;
            runtime.block_on(load::fetch(node.address, &node::disable(&name, 0)))?;
        }
        let (small, large) = (&mut connect(&node, &small)?, &mut connect(&node, &large)?);
        let paired = load::paired(&runtime, context.shape, small, large)?;
        let with = if has_overlay { ", one disabled" } else { "" };
        let name = format!("register into one service of {size}{with} / into services of {PER_SERVICE}");
        context.report.add_rate(NAME, name, &paired, Goal::AtLeast(0.9))?;
    }
    let node = site.start()?;
    let mut writers =
        runtime.block_on(Client::connect(node.id(), node.address, cluster::persistent(0), WRITERS))?;
    let name = format!("persistent register, {WRITERS} writers");
    durable::rate(context, (NAME, &name), &node, |time| runtime.block_on(writers.round(time)))
}

/// Every instance twice, with another weight: no registration is a repetition, each one makes a new list.
pub(crate) fn registrations(count: usize, service: impl Fn(usize) -> String) -> Arc<[Bytes]> {
    let of = |weight| (0..count).map(move |i| (i, weight));
    let register = |(i, weight)| node::register(&service(i), i, weight, METADATA);
    of(1).chain(of(2)).map(register).collect()
}

/// A beat of each instance of the small services.
pub(crate) fn beats() -> Arc<[Bytes]> {
    (0..INSTANCES).map(|i| node::beat(&service(i), i)).collect()
}

/// The small service of an instance.
pub(crate) fn service(index: usize) -> String {
    node::service(index / PER_SERVICE)
}
