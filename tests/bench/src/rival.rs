//! `--r-nacos`: the same requests to r-nacos and to Muster, in turn.

use crate::configs::{WRITERS, changes};
use crate::grpc::publishers;
use crate::load::{self, Client, fetch, request};
use crate::node::{self, Site};
use crate::report::Goal;
use crate::wait::eventually;
use crate::{Context, configs, cores, list, listeners, write};
use anyhow::Context as _;
use bytes::Bytes;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use tokio::process::{Child, Command};

const NAME: &str = "r-nacos";

/// Runs it with the r-nacos at `program`.
///
/// # Errors
/// A server does not start, or answers what it should not.
pub(crate) fn run(context: &mut Context, program: &Path) -> anyhow::Result<()> {
    let (runtime, folder, site) = (load::runtime()?, tempfile::tempdir()?, Site::new(&context.binary)?);
    let (node, (rival, address, grpc)) =
        (site.start()?, runtime.block_on(async { start(program, folder.path()) })?);
    let both = [(rival.id().context("r-nacos has ended")?, address), (node.id(), node.address)];
    let text = configs::publish("read", &"x".repeat(256));
    for (_, address) in both {
        runtime.block_on(eventually("a text is taken", async || Ok(fetch(address, &text).await.is_ok())))?;
    }
    listeners::compared(context, NAME, grpc, node.grpc()?)?;
    let mut rows: Vec<(String, Arc<[Bytes]>)> = Vec::new();
    for size in [10, 100, 1_000] {
        let service = node::service(format!("listed-{size}"));
        let query = node::list_of(&service, "DEFAULT", false, 0);
        for (_, address) in both {
            for index in 0..size {
                runtime.block_on(fetch(address, &node::register(&service, index, 1, list::METADATA)))?;
            }
            let body = String::from_utf8(runtime.block_on(fetch(address, &query))?)?;
            anyhow::ensure!(
                body.matches("\"instanceId\"").count() == size,
                "not {size} instances at {address}"
            );
        }
        rows.push((format!("list of {size}, one cluster"), [query].into()));
    }
    rows.push(("configuration".into(), [request("GET", "/nacos/v1/cs/configs?dataId=read&group=G")].into()));
    rows.push(("register".into(), write::registrations(write::INSTANCES, write::service)));
    rows.push(("beat".into(), write::beats()));
    for (name, requests) in rows {
        let connect = |(process, address)| {
            Client::connect(process, address, requests.clone(), context.shape.connections)
        };
        let [theirs, ours] = both.map(|server| runtime.block_on(connect(server)));
        let paired = load::paired(&runtime, context.shape, &mut theirs?, &mut ours?)?;
        context.report.add_rate(NAME, format!("{name} / r-nacos"), &paired, Goal::Reported)?;
    }
    published(context, both, [grpc, node.grpc()?])
}

/// Muster's are durable when they are answered, and those of r-nacos are not.
fn published(
    context: &mut Context,
    both: [(u32, SocketAddr); 2],
    grpc: [SocketAddr; 2],
) -> anyhow::Result<()> {
    let runtime = load::runtime()?;
    let [theirs, ours] = both
        .map(|(process, address)| runtime.block_on(Client::connect(process, address, changes(), WRITERS)));
    let (mut theirs, mut ours) = (theirs?, ours?);
    let over_http = load::paired_by(
        context.shape,
        |time| runtime.block_on(theirs.round(time)),
        |time| runtime.block_on(ours.round(time)),
    )?;
    context.report.add_rate(NAME, "published over HTTP / r-nacos", &over_http, Goal::Reported)?;
    let [theirs, ours] = [0, 1].map(|side| publishers((both[side].0, grpc[side]), WRITERS));
    let over_grpc = load::paired_by(context.shape, theirs?, ours?)?;
    context.report.add_rate(NAME, "published over gRPC / r-nacos", &over_grpc, Goal::Reported)
}

/// On free ports of loopback, for HTTP and gRPC, keeping instances for an hour without beats; killed when it is dropped.
fn start(program: &Path, folder: &Path) -> anyhow::Result<(Child, SocketAddr, SocketAddr)> {
    let program = program.canonicalize().with_context(|| format!("there is no {}", program.display()))?;
    let free = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0"));
    let [http, grpc, console] = free.map(|listener| listener?.local_addr());
    let (http, grpc, mut command) = (http?, grpc?, Command::from(cores::server(program.as_os_str())));
    for (name, address) in [("HTTP", http), ("GRPC", grpc), ("HTTP_CONSOLE", console?)] {
        command.env(format!("RNACOS_{name}_PORT"), address.port().to_string());
    }
    command.env("RNACOS_DATA_DIR", folder).envs([
        ("RNACOS_SDK_HOST", "127.0.0.1"),
        ("RNACOS_CONSOLE_HOST", "127.0.0.1"),
        ("RNACOS_NAMING_HEALTH_TIMEOUT_SECOND", "3600"),
        ("RNACOS_NAMING_INSTANCE_TIMEOUT_SECOND", "7200"),
        ("RUST_LOG", "error"),
    ]);
    Ok((command.current_dir(folder).stdout(Stdio::null()).kill_on_drop(true).spawn()?, http, grpc))
}
