//! Benchmarks of Muster, side by side with its peers. `tests/bench/README.md` describes the method.

mod bare;
mod benchmarks;
mod check_target;
mod cluster;
mod context;
mod cores;
mod environment;
mod grpc;
mod http1;
mod load;
mod metrics;
mod nacos;
mod network;
mod node;
mod page;
mod peers;
mod process;
mod report;
mod requests;
mod stats;
mod tables;
mod wait;

use benchmarks::{Benchmark, Options};
use clap::{Parser, Subcommand, ValueEnum};
use context::Context;
use cores::Cores;
use environment::{Build, Environment, Origin};
use network::PrivateNetwork;
use node::{NodeOptions, Nodes};
use peers::{Peer, Peers};
use report::Report;
use std::path::PathBuf;
use tokio::runtime::Runtime;

/// The node's allocator, for the bare server and for the plugin host that runs in this process.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measure Muster side by side with its peers and print Markdown tables
#[derive(Debug, Parser)]
#[command(name = "muster-bench", version)]
struct Arguments {
    /// Run every benchmark at a small size, to check that it works; the figures mean nothing
    #[arg(long)]
    quick: bool,
    /// Run only this benchmark; can be repeated [default: all]
    #[arg(long, value_name = "NAME")]
    only: Vec<Benchmark>,
    /// Rounds of each comparison [default: 5, with --quick 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    rounds: Option<u16>,
    /// Measure this binary instead of building the node with the dist profile
    #[arg(long, value_name = "PATH")]
    muster: Option<PathBuf>,
    #[command(flatten)]
    origin: Origin,
    /// The node that this run built before it started again in a network namespace
    #[arg(long, hide = true, conflicts_with = "muster")]
    built: Option<PathBuf>,
    /// Compare with the unpacked distribution of Nacos 2 in this directory
    #[arg(long, value_name = "DIR")]
    nacos: Option<PathBuf>,
    /// Compare with this r-nacos binary
    #[arg(long, value_name = "PATH")]
    r_nacos: Option<PathBuf>,
    /// Compare with this etcd binary
    #[arg(long, value_name = "PATH")]
    etcd: Option<PathBuf>,
    /// Compare with this consul binary
    #[arg(long, value_name = "PATH")]
    consul: Option<PathBuf>,
    /// Replace the tables that this run completes in the manual's performance.md and in RESULTS.md
    #[arg(long, conflicts_with = "quick")]
    update_page: bool,
    #[command(flatten)]
    node: NodeOptions,
    #[command(flatten)]
    options: Options,
    #[command(subcommand)]
    role: Option<Role>,
}

/// Servers that this program starts as child processes of itself.
#[derive(Debug, Subcommand)]
enum Role {
    #[command(hide = true)]
    Bare(bare::BareOptions),
    #[command(hide = true)]
    BareProbes(bare::probes::BareProbes),
    #[command(hide = true)]
    CheckTarget { protocol: check_target::Protocol },
}

fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    match arguments.role {
        Some(Role::Bare(options)) => Runtime::new()?.block_on(bare::serve(options)),
        Some(Role::BareProbes(options)) => bare::probes::run(&options),
        Some(Role::CheckTarget { protocol }) => check_target::serve(protocol),
        None => measure(arguments),
    }
}

fn measure(arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { quick, only, rounds, muster, nacos, r_nacos, etcd, consul, update_page, options, .. } =
        arguments;
    let selected = if only.is_empty() { Benchmark::value_variants() } else { &only };
    let has_firewall = selected.contains(&Benchmark::Outage) || selected.contains(&Benchmark::Company);
    let runs_nacos = nacos.is_some() && selected.iter().any(|one| one.peers().contains(&Peer::Nacos));
    options.ensure_used(selected, nacos.is_some())?;
    let sections = selected.iter().map(|benchmark| update_page.then(|| benchmark.section()).transpose());
    let sections = sections.collect::<anyhow::Result<Vec<_>>>()?;
    let peers = Peers::new(nacos, r_nacos, etcd, consul)?;
    let binary =
        muster.as_deref().or(arguments.built.as_deref()).map_or_else(node::build, process::locate)?;
    for benchmark in selected {
        benchmark.build();
    }
    // After the builds, which may download crates.
    let built = muster.is_none().then_some(binary.as_path());
    let network = (has_firewall || runs_nacos).then(|| PrivateNetwork::enter(built)).transpose()?;
    let rounds = usize::from(rounds.unwrap_or(if quick { 1 } else { 5 }));
    let open_files = process::raise_open_file_limit()?;
    let build = built.map_or_else(|| Build::of_given(&binary, &arguments.origin), Build::of_checkout)?;
    let environment = Environment::new(build, open_files)?;
    if update_page {
        selected.iter().try_for_each(|&benchmark| environment.ensure_commit(benchmark))?;
    }
    if quick {
        report::print("This is a quick run, so the figures mean nothing.")?;
    }
    let setups = selected.iter().map(|&benchmark| environment.setup(benchmark, &peers, rounds));
    let setups = setups.collect::<anyhow::Result<Vec<_>>>()?;
    let cores = Cores::split()?;
    let nodes = Nodes::new(binary, cores, arguments.node)?;
    let report = Report::default();
    let mut context = Context { nodes, peers, cores, network, open_files, quick, rounds, report };
    let mut failed = Vec::new();
    for ((benchmark, setup), section) in selected.iter().zip(setups).zip(sections) {
        context.report = Report::start(&benchmark.title(), setup, section)?;
        let outcome = benchmark.run(&mut context, &options);
        if outcome.is_err() {
            failed.push(benchmark);
        }
        context.report.finish(outcome)?;
    }
    anyhow::ensure!(failed.is_empty(), "these benchmarks failed: {failed:?}");
    Ok(())
}
