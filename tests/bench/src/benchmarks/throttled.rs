//! A node with a tenth of a core runs more scripts than it has time for. No working instance may fail.

use crate::context::Context;
use crate::http1::fetch;
use crate::node::temp_dir;
use crate::process::{CpuTime, Server};
use crate::requests::{address, request};
use crate::wait::eventually;
use anyhow::Context as _;
use bytes::Bytes;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep};

const PAGE_BYTES: usize = 108_000;
/// The manual's `metric.rhai`, with the default timing.
const SETTINGS: &str = r#"
[health.checks.bench]
type = 'SCRIPT'
settings.script = '''
let page = http_get("/metrics");
if page.status != 200 { return failed(`status ${page.status}`); }
let parts = split("\n" + page.body, "\netcd_server_has_leader ");
if parts.len() < 2 { return inconclusive("the page does not have the metric"); }
if parts[1].capture("\\S+").parse_float() >= 1 { passed() } else { failed("it has no leader") }
'''
[[health.rule]]
service = 'checked'
check = 'bench'
"#;

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let working = context.size(250, 2);
    let dir = temp_dir()?;
    let node = context.nodes.start(&dir, SETTINGS)?;
    let target = Arc::new(Target::new());
    let mut servers = JoinSet::new();
    for index in 0..working {
        servers.spawn(target.clone().serve(register(&node, index).await?));
    }
    let crashing = servers.spawn(target.clone().serve(register(&node, working).await?));
    eventually("the first probes", async || Ok(target.probes() > working)).await?;

    let cpu = CpuTime::now(node.process.id())?;
    let before = target.probes();
    let start = Instant::now();
    let duration = Duration::from_secs(context.size(30, 1));
    let mut failed = BTreeSet::new();
    let observe = async {
        let mut crashed_at = None;
        eventually("the crashed instance to be unhealthy", async || {
            sleep(Duration::from_secs(1)).await;
            let mut unhealthy = unhealthy(&node).await?;
            let is_noticed = unhealthy.remove(&address(working)) && crashed_at.is_some();
            failed.append(&mut unhealthy);
            if start.elapsed() >= duration {
                crashing.abort();
                crashed_at.get_or_insert_with(Instant::now);
            }
            Ok(is_noticed)
        })
        .await?;
        crashed_at.context("no crash")
    };
    let crashed_at = tokio::select! {
        crashed_at = observe => crashed_at?,
        // As with a container's limit of `100m`.
        end = node.process.throttle(|ran| Ok(ran * 9)) => match end? {},
    };
    let seconds = start.elapsed().as_secs_f64();
    let report = &mut context.report;
    report.add(&format!("wrongly unhealthy, of {working}"), failed.len() as f64, "instances")?;
    report.add("a crashed instance is unhealthy", crashed_at.elapsed().as_secs_f64(), "s")?;
    report.add("checks", (target.probes() - before) as f64 / seconds, "per second")?;
    report.add("CPU", cpu.elapsed()?.as_secs_f64() / seconds, "cores")
}

/// Registers a persistent instance, and returns its socket.
async fn register(node: &Server, index: usize) -> anyhow::Result<TcpListener> {
    let ip = address(index);
    let listener = TcpListener::bind((ip.as_str(), 0)).await?;
    let port = listener.local_addr()?.port();
    let path = format!("/nacos/v1/ns/instance?serviceName=checked&ip={ip}&port={port}&ephemeral=false");
    fetch(node.http, &request("POST", &path)).await?;
    Ok(listener)
}

/// Returns the addresses of the unhealthy instances.
async fn unhealthy(node: &Server) -> anyhow::Result<BTreeSet<String>> {
    let list =
        fetch(node.http, &request("GET", "/nacos/v3/admin/ns/instance/list?serviceName=checked")).await?;
    let list: Value = serde_json::from_slice(&list)?;
    let all = list["data"].as_array().context("the list has no instances")?;
    Ok(all
        .iter()
        .filter(|one| one["healthy"] != true)
        .filter_map(|one| one["ip"].as_str())
        .map(Into::into)
        .collect())
}

/// Serves a page of metrics.
struct Target {
    response: Bytes,
    probes: AtomicUsize,
}

impl Target {
    fn new() -> Self {
        let line = "grpc_server_handled_total{grpc_code=\"OK\",grpc_method=\"Range\"} 0\n";
        let page = format!("etcd_server_has_leader 1\n{}", line.repeat(PAGE_BYTES / line.len()));
        let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", page.len());
        Self { response: (head + &page).into(), probes: AtomicUsize::new(0) }
    }

    fn probes(&self) -> usize {
        self.probes.load(Ordering::Relaxed)
    }

    async fn serve(self: Arc<Self>, listener: TcpListener) {
        while let Ok((stream, _)) = listener.accept().await {
            self.probes.fetch_add(1, Ordering::Relaxed);
            // The node may disconnect at any time.
            let _ = self.respond(stream).await;
        }
    }

    async fn respond(&self, stream: TcpStream) -> std::io::Result<()> {
        let mut stream = BufReader::new(stream);
        while stream.read_line(&mut String::new()).await? > 2 {}
        stream.write_all(&self.response).await
    }
}
