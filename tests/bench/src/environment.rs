//! Describes what is measured and where: commit, build profile, hardware and peer versions.

use crate::benchmarks::Benchmark;
use crate::peers::Peers;
use crate::process::{output, version};
use crate::report::{grouped, print};
use crate::tables::{NO_PEERS, PEER_SEPARATOR, Setup};
use anyhow::Context;
use std::path::Path;
use std::process::Command;

const UNKNOWN: &str = "unknown";

/// The source of a binary, which itself records only its version.
#[derive(Debug, clap::Args)]
pub(crate) struct Origin {
    /// The commit from which the binary of --muster was built
    #[arg(long, value_name = "REV", requires_all = ["muster", "profile"])]
    commit: Option<String>,
    /// The Cargo profile with which the binary of --muster was built
    #[arg(long, value_name = "NAME", requires = "commit")]
    profile: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Build {
    version: String,
    commit: Option<String>,
    kind: String,
}

impl Build {
    /// Describes a node that this run has built.
    pub(crate) fn of_checkout(binary: &Path) -> anyhow::Result<Self> {
        Ok(Self { version: version(binary)?, commit: checkout(), kind: kind(binary, Some("dist")) })
    }

    /// Describes the binary of `--muster`, which need not come from the checkout.
    pub(crate) fn of_given(binary: &Path, origin: &Origin) -> anyhow::Result<Self> {
        let version = version(binary)?;
        let commit = origin.commit.as_deref().map(|revision| resolve(revision, &version)).transpose()?;
        Ok(Self { version, commit, kind: kind(binary, origin.profile.as_deref()) })
    }

    fn of_this_program() -> anyhow::Result<Self> {
        let binary = std::env::current_exe()?;
        let profile = binary.parent().and_then(|dir| dir.file_name()?.to_str());
        // Unless Cargo started it, the checkout may have changed since it was built.
        let is_current =
            std::env::var_os("CARGO_PKG_NAME").is_some_and(|name| name == env!("CARGO_PKG_NAME"));
        let commit = if is_current { checkout() } else { None };
        Ok(Self { version: env!("CARGO_PKG_VERSION").into(), commit, kind: kind(&binary, profile) })
    }
}

#[derive(Debug)]
pub(crate) struct Environment {
    node: Build,
    program: Build,
    machine: String,
}

impl Environment {
    /// Call it before pinning this thread, which changes the number of cores that it sees.
    pub(crate) fn new(node: Build, open_files: usize) -> anyhow::Result<Self> {
        let machine = format!("{}, {} open files", machine(), grouped(open_files));
        Ok(Self { node, program: Build::of_this_program()?, machine })
    }

    /// Fails if the commit of the code that `benchmark` measures is unknown.
    pub(crate) fn ensure_commit(&self, benchmark: Benchmark) -> anyhow::Result<()> {
        let fix = if benchmark == Benchmark::Checks {
            "`checks` measures this program, so start it with `cargo run`"
        } else {
            "with --muster, give --commit and --profile"
        };
        anyhow::ensure!(
            self.measured(benchmark).commit.is_some(),
            "--update-page needs a Git checkout and the measured commit; {fix}"
        );
        Ok(())
    }

    /// Describes a run of `benchmark`, and prints which of its peers are left out.
    pub(crate) fn setup(&self, benchmark: Benchmark, peers: &Peers, rounds: usize) -> anyhow::Result<Setup> {
        let Build { version, commit, kind } = self.measured(benchmark);
        let mut muster = format!("{version}, commit {}, {kind}", commit.as_deref().unwrap_or(UNKNOWN));
        if *kind != self.program.kind {
            muster += &format!("; load generator: {}", self.program.kind);
        }
        let mut given = Vec::new();
        for &peer in benchmark.peers() {
            match peers.describe(peer)? {
                Some(description) => given.push(description),
                None => {
                    print(&format!("- {}: no `--{}`, so it is left out", benchmark.title(), peer.option()))?
                }
            }
        }
        let peers = if given.is_empty() { NO_PEERS.into() } else { given.join(PEER_SEPARATOR) };
        let rounds = if benchmark.runs_once() { 1 } else { rounds };
        Ok(Setup { muster, machine: self.machine.clone(), peers, rounds: rounds.to_string() })
    }

    fn measured(&self, benchmark: Benchmark) -> &Build {
        if benchmark == Benchmark::Checks { &self.program } else { &self.node }
    }
}

fn kind(binary: &Path, profile: Option<&str>) -> String {
    let is_static = output(Command::new("ldd").arg(binary)).is_ok_and(|text| text == "statically linked");
    let profile = profile.map_or_else(|| UNKNOWN.into(), |name| format!("`{name}`"));
    format!("{}{profile} build", if is_static { "static " } else { "" })
}

fn git(arguments: &[&str]) -> anyhow::Result<String> {
    output(Command::new("git").current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments))
}

/// Returns the commit that `revision` names. It must have `version`.
fn resolve(revision: &str, version: &str) -> anyhow::Result<String> {
    let commit = git(&["rev-parse", "--short=8", "--end-of-options", &format!("{revision}^{{commit}}")])
        .with_context(|| format!("--commit {revision} is not a commit of this repository"))?;
    anyhow::ensure!(
        git(&["show", &format!("{commit}:Cargo.toml")])?.contains(&format!("\nversion = \"{version}\"")),
        "the binary is Muster {version}, but {revision} is not; give the commit from which it was built"
    );
    Ok(format!("`{commit}`"))
}

/// Returns the commit of the checkout, and says if files differ from it.
fn checkout() -> Option<String> {
    let commit = git(&["rev-parse", "--short=8", "HEAD"]).ok()?;
    // The pages of results are excluded because an earlier run may have rewritten them.
    let changes = git(&[
        "status",
        "--porcelain",
        "--untracked-files=no",
        "--",
        ":/",
        ":(top,exclude)host/docs/reference/performance.md",
        ":(top,exclude)tests/bench/RESULTS.md",
    ]);
    let changes = if changes.ok()?.is_empty() { "" } else { " with uncommitted changes" };
    Some(format!("`{commit}`{changes}"))
}

fn machine() -> String {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let field = |path: &str, name: &str| {
        read(path)
            .lines()
            .find_map(|line| Some(line.strip_prefix(name)?.split_once(':')?.1.trim().to_owned()))
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let cpu = field("/proc/cpuinfo", "model name").unwrap_or_else(|| UNKNOWN.into());
    let kib =
        field("/proc/meminfo", "MemTotal").and_then(|text| text.trim_end_matches(" kB").parse::<f64>().ok());
    let memory = kib.map_or_else(|| UNKNOWN.into(), |kib| format!("{:.0} GiB", kib / 1024.0 / 1024.0));
    let kernel = read("/proc/sys/kernel/osrelease");
    let mut findmnt = Command::new("findmnt");
    findmnt
        .args(["--noheadings", "--first-only", "--output", "FSTYPE", "--target"])
        .arg(std::env::temp_dir());
    let file_system = output(&mut findmnt).unwrap_or_else(|_| UNKNOWN.into());
    format!("{cores} cores ({cpu}), {memory} of memory, Linux {}, data on {file_system}", kernel.trim())
}
