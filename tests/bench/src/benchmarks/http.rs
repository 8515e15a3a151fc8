//! HTTP requests that are served from memory, against r-nacos and a bare server.

use crate::bare;
use crate::context::Context;
use crate::http1::fetch;
use crate::load::{Load, Protocol};
use crate::node::temp_dir;
use crate::process::Server;
use crate::report::{Series, grouped};
use crate::requests::{self, METADATA, count_instances, lasting_metadata};
use crate::stats::alternate;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

const CONNECTIONS: usize = 32;
/// A virtual machine can lose a third of its speed from one second to the next, so the sides alternate quickly.
const SLICE: Duration = Duration::from_millis(100);
const SLICES_PER_ROUND: usize = 6;
const INSTANCES_PER_SERVICE: usize = 10;

struct Workload {
    name: String,
    requests: Arc<[Bytes]>,
    /// Text near the start of every response.
    expected: &'static str,
    /// The bare server's constant response. Without one, it parses the request and responds with `ok`.
    bare_response: Option<Vec<u8>>,
    /// If not, each request is sent once, and a turn is a share of the requests instead of a time.
    is_repeatable: bool,
}

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let dirs = [temp_dir()?, temp_dir()?];
    let servers = start(context, &dirs[0]).await?;
    for size in [10, 100, 1_000] {
        compare(context, &servers, list(&servers, size).await?).await?;
    }
    compare(context, &servers, read_config(&servers).await?).await?;
    // A multiple of the connections, so that one connection sends all requests for an instance, in order.
    let instances = CONNECTIONS * context.size(320, 10);
    compare(context, &servers, heartbeats(&servers, instances).await?).await?;
    // Last, because these instances expire, which would disturb another workload.
    compare(context, &servers, registrations(&servers, instances).await?).await?;
    drop(servers);
    let (servers, workload) = (start(context, &dirs[1]).await?, new_instances(context.size(150_000, 320)));
    compare(context, &servers, workload).await
}

async fn start(context: &Context, dir: &TempDir) -> anyhow::Result<Vec<Server>> {
    let mut servers = vec![context.nodes.start(dir, "")?];
    servers.extend(context.peers.r_nacos(context.cores, dir).await?);
    Ok(servers)
}

async fn list(servers: &[Server], size: usize) -> anyhow::Result<Workload> {
    let (service, metadata) = (format!("listed-{size}"), lasting_metadata("1.4.2"));
    register(servers, (0..size).map(|index| requests::register(&service, index, 1, &metadata)).collect())
        .await?;
    let request = requests::list(&service);
    for server in servers {
        let listed = count_instances(&fetch(server.http, &request).await?);
        anyhow::ensure!(listed == size, "{} lists {listed} of {size} instances", server.name);
    }
    Ok(Workload {
        name: format!("HTTP list of {} instances", grouped(size)),
        bare_response: Some(fetch(servers[0].http, &request).await?),
        is_repeatable: true,
        requests: [request].into(),
        expected: r#""hosts":[{"#,
    })
}

async fn read_config(servers: &[Server]) -> anyhow::Result<Workload> {
    const PATTERN: &str = "0123456789abcdef";
    let (content, request) = (PATTERN.repeat(16), requests::read_config("read"));
    for server in servers {
        fetch(server.http, &requests::publish("read", &content)).await?;
        let read = fetch(server.http, &request).await?;
        anyhow::ensure!(read == content.as_bytes(), "{} returns {}", server.name, read.escape_ascii());
    }
    Ok(Workload {
        name: "HTTP configuration read".into(),
        requests: [request].into(),
        expected: PATTERN,
        bare_response: Some(content.into()),
        is_repeatable: true,
    })
}

async fn heartbeats(servers: &[Server], instances: usize) -> anyhow::Result<Workload> {
    let service = |index| format!("beating-{}", index / INSTANCES_PER_SERVICE);
    let metadata = lasting_metadata("1.4.2");
    register(servers, (0..instances).map(|i| requests::register(&service(i), i, 1, &metadata)).collect())
        .await?;
    Ok(Workload {
        name: "HTTP heartbeat".into(),
        requests: (0..instances).map(|index| requests::heartbeat(&service(index), index)).collect(),
        expected: r#""code":10200"#,
        bare_response: None,
        is_repeatable: true,
    })
}

/// Every instance alternates between two weights, so that each registration is a change. Neither is 1, which
/// r-nacos takes as "unchanged".
async fn registrations(servers: &[Server], instances: usize) -> anyhow::Result<Workload> {
    let service = |index| format!("orders-{}", index / INSTANCES_PER_SERVICE);
    let with_weight =
        |weight| (0..instances).map(move |i| requests::register(&service(i), i, weight, METADATA));
    register(servers, with_weight(3).collect()).await?;
    Ok(Workload {
        name: "HTTP registration of a changed instance".into(),
        requests: with_weight(2).chain(with_weight(3)).collect(),
        expected: "ok",
        bare_response: None,
        is_repeatable: true,
    })
}

fn new_instances(count: usize) -> Workload {
    let metadata = lasting_metadata("1.4.2");
    let register = |i| requests::register(&format!("new-{}", i / INSTANCES_PER_SERVICE), i, 1, &metadata);
    Workload {
        name: "HTTP registration of a new instance".into(),
        requests: (0..count).map(register).collect(),
        expected: "ok",
        bare_response: None,
        is_repeatable: false,
    }
}

async fn register(servers: &[Server], requests: Arc<[Bytes]>) -> anyhow::Result<()> {
    for server in servers {
        Load::new(server, Protocol::Http, CONNECTIONS, requests.clone(), "ok").send_all().await?;
    }
    Ok(())
}

/// Compares the first of `servers` with the others and with a bare server.
async fn compare(context: &mut Context, servers: &[Server], workload: Workload) -> anyhow::Result<()> {
    let bare = bare::start_http(context.cores, workload.bare_response.as_deref())?;
    let load = |server, expected| {
        Load::new(server, Protocol::Http, CONNECTIONS, workload.requests.clone(), expected)
    };
    let mut loads: Vec<_> = servers.iter().map(|server| load(server, workload.expected)).collect();
    loads.push(load(&bare, if workload.bare_response.is_some() { workload.expected } else { "ok" }));
    let slices = context.rounds * context.size(SLICES_PER_ROUND, 1);
    let share = workload.requests.len() / (slices + 1);
    let rounds = alternate(&mut loads, slices, async |load| {
        if workload.is_repeatable { load.round(SLICE).await } else { load.send_next(share).await }
    })
    .await?;
    let series: Vec<_> =
        loads.iter().zip(&rounds).map(|(load, rounds)| (load.server, Series::rates(rounds))).collect();
    context.report.compare(&workload.name, &series[0].1, &series[1..])
}
