//! CPU time, requests and bytes of every command, page and list, for a company and for ten times as much.

mod data;
mod relay;
mod rows;

use crate::check_target::Listener;
use crate::context::Context;
use crate::http1::Connection;
use crate::metrics::Metrics;
use crate::node::temp_dir;
use crate::process::{CpuTime, Process, Server};
use crate::report::{self, grouped, quantity};
use crate::wait::{eventually, with_timeout};
use anyhow::Context as _;
use data::{ADMINISTRATOR, Company, PASSWORD, Started};
use relay::Relay;
use rows::{Row, Step};
use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::task::{JoinSet, block_in_place};
use tokio::time::{Instant, sleep};

const GROWTH: usize = 10;
/// A request is too short to be timed once.
const REPETITIONS: u32 = 5;
/// The providers send heartbeats between the rows, so that those count towards none.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(30);
const HEADER: &str = "| command or request | CPU | at ten times the size | growth | requests | bytes | probes | \
                      slow steps |\n|---|--:|--:|--:|--:|--:|--:|--:|";

#[derive(Debug, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct CommandOptions {
    /// Seed of the companies of `commands` [default: 0]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Services of the smaller company of `commands` [default: 1000]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(20..=2_000))]
    services: Option<u16>,
}

/// What one row has cost the node and the command together.
struct Cost {
    cpu: Duration,
    requests: usize,
    bytes: usize,
    probes: usize,
    /// The steps of the naming state above 10 ms.
    slow_steps: usize,
}

/// A node with its company.
struct Stage<'a> {
    context: &'a Context,
    node: Server,
    relay: Relay,
    company: Company,
    started: Started,
    files: &'a Path,
}

pub(super) async fn run(context: &mut Context, options: &CommandOptions) -> anyhow::Result<()> {
    let services = options.services.map_or(context.size(1_000, 20), usize::from);
    let seed = options.seed.unwrap_or_default();
    let rows = rows::all()?;
    let usual = measure(context, Company { seed, services }, &rows).await?;
    let large = measure(context, Company { seed, services: services * GROWTH }, &rows).await?;
    let timed = rows.iter().zip(usual.iter().zip(&large)).filter(|(row, _)| row.is_timed);
    let lines = timed.map(|(row, (usual, large))| {
        let [before, after] = [usual, large].map(|cost| quantity(cost.cpu.as_secs_f64() * 1e3, "ms"));
        let both =
            |count: fn(&Cost) -> usize| format!("{} / {}", grouped(count(usual)), grouped(count(large)));
        let counts = [
            both(|cost| cost.requests),
            both(|cost| cost.bytes),
            both(|cost| cost.probes),
            both(|cost| cost.slow_steps),
        ];
        let counts = counts.join(" | ");
        format!(
            "| `{}` | {before} | {after} | {:.1} | {counts} |",
            row.name,
            large.cpu.div_duration_f64(usual.cpu)
        )
    });
    context.report.summarise_case(HEADER.into(), lines.collect())
}

async fn measure(context: &Context, company: Company, rows: &[Row]) -> anyhow::Result<Vec<Cost>> {
    report::print(&format!("\nMeasuring a company of {} services.", grouped(company.services)))?;
    let directory = temp_dir()?;
    let files = temp_dir()?;
    let password = directory.path().join("password");
    std::fs::write(&password, PASSWORD)?;
    let settings = format!(
        "[access]\nclients = 'login'\nbootstrap-password = 'secret:first'\nanonymous-metrics = true\n\
         [secrets]\nfirst = {{ file = {password:?} }}\n[dns]\nbind = '127.0.0.1:0'\nnamespaces = ['prod']"
    );
    let node = context.nodes.start(&directory, &settings)?;
    let mut tasks = JoinSet::new();
    let relay = Relay::start(node.http, &mut tasks).await?;
    company.write_files(files.path())?;
    let started = company.start(&node, &mut tasks).await?;
    let stage = Stage { context, node, relay, company, started, files: files.path() };
    let mut costs = Vec::new();
    let mut failures = Vec::new();
    let mut renewed_at = Instant::now();
    for row in rows {
        // A heartbeat soon after the outage would end a part of it.
        if renewed_at.elapsed() > RENEWAL_INTERVAL || row.step == Step::Outage {
            Company::renew(&stage.node, &stage.started).await?;
            renewed_at = Instant::now();
        }
        match stage.measure(row).await {
            Ok(cost) => costs.push(cost),
            Err(error) => failures.push(format!("{}: {error:#}", row.name)),
        }
    }
    drop(stage);
    tasks.shutdown().await;
    anyhow::ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(costs)
}

impl Stage<'_> {
    async fn measure(&self, row: &Row) -> anyhow::Result<Cost> {
        let user = row.user.as_deref().unwrap_or(ADMINISTRATOR);
        let token = self.started.tokens.get(user).context("no such user")?;
        let expand = |text: &str| text.replace("{instance}", &self.started.providers[0].to_string());
        let count_probes = || self.started.targets.iter().map(Listener::accepted).sum::<usize>();
        let count_slow_steps =
            async || Metrics::scrape(&self.node).await?.count("muster_naming_slow_steps_total");
        let slow_steps = count_slow_steps().await?;
        let probes = count_probes();
        let start = CpuTime::now(self.node.process.id())?;
        let (own_cpu, runs) = match &row.step {
            Step::Command(line) => {
                (block_in_place(|| self.run_command(&expand(line), token, row.exit_code))?, 1)
            }
            Step::Get(path) => {
                let request = data::with_token("GET", &expand(path), token);
                let mut connection = Connection::open(self.relay.address).await?;
                for _ in 0..REPETITIONS {
                    with_timeout("a response", connection.send(&request, 0)).await?;
                }
                (Duration::ZERO, REPETITIONS)
            }
            Step::Dns(name) => {
                for _ in 0..REPETITIONS {
                    with_timeout("an answer", resolve(self.node.dns.context("DNS is off")?, name)).await?;
                }
                (Duration::ZERO, REPETITIONS)
            }
            Step::Idle => {
                until_idle(&self.node).await?;
                (Duration::ZERO, 1)
            }
            Step::Outage => {
                self.company.cause_outage(&self.node, &self.started).await?;
                (Duration::ZERO, 1)
            }
        };
        let cpu = (start.elapsed()? + own_cpu) / runs;
        let [requests, bytes] = self.relay.take().map(|count| count / runs as usize);
        let probes = count_probes() - probes;
        let slow_steps = (count_slow_steps().await? - slow_steps) as usize;
        Ok(Cost { cpu, requests, bytes, probes, slow_steps })
    }

    /// Returns the CPU time of the command.
    fn run_command(&self, line: &str, token: &str, exit_code: i32) -> anyhow::Result<Duration> {
        let errors = self.files.join("errors");
        let mut command = self.context.nodes.command();
        command
            .args(line.split(' '))
            .current_dir(self.files)
            .env("HOME", self.files)
            .env("MUSTER_TOKEN", token);
        command.env("MUSTER_SERVER", format!("http://{}/nacos", self.relay.address));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(File::create(&errors)?);
        let (status, cpu) = Process::spawn(&mut command)?.finish()?;
        anyhow::ensure!(status.code() == Some(exit_code), "{status}: {}", std::fs::read_to_string(errors)?);
        Ok(cpu)
    }
}

/// Waits until `node` uses less than a tenth of a core for a second.
async fn until_idle(node: &Server) -> anyhow::Result<()> {
    eventually("an idle node", async || {
        let start = CpuTime::now(node.process.id())?;
        sleep(Duration::from_secs(1)).await;
        Ok(start.elapsed()? < Duration::from_millis(100))
    })
    .await
}

/// Asks for the addresses of `name`, and fails unless there is one.
async fn resolve(server: SocketAddr, name: &str) -> anyhow::Result<()> {
    let mut query = b"\0\x07\0\0\0\x01\0\0\0\0\0\0".to_vec();
    for label in name.split('.') {
        query.push(u8::try_from(label.len())?);
        query.extend(label.bytes());
    }
    query.extend([0, 0, 1, 0, 1]);
    let socket = UdpSocket::bind("127.0.0.1:0").await?;
    socket.send_to(&query, server).await?;
    let mut response = [0; 512];
    socket.recv(&mut response).await?;
    anyhow::ensure!(response[6..8] != [0, 0], "no address: {:?}", &response[..12]);
    Ok(())
}
