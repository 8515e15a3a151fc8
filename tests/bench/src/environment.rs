//! Describes what is measured and where: commit, build profile, hardware and peer versions.

use crate::peers::Peers;
use crate::process::{output, target_dir};
use std::path::Path;
use std::process::Command;

const UNKNOWN: &str = "unknown";

/// Returns a Markdown list. Call it before pinning this thread, which changes the number of cores that it sees.
pub(crate) fn describe(binary: &Path, peers: &Peers, rounds: usize, quick: bool) -> anyhow::Result<String> {
    let quick = if quick { "; quick run, so the figures mean nothing" } else { "" };
    let (build, machine, peers) = (build(binary)?, machine(), peers.describe()?);
    Ok(format!("- Muster: {build}\n- Machine: {machine}\n- Peers: {peers}\n- Rounds: {rounds}{quick}"))
}

fn build(binary: &Path) -> anyhow::Result<String> {
    let git = |arguments: &[&str]| {
        output(Command::new("git").current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments))
    };
    let commit = git(&["rev-parse", "--short", "HEAD"]).unwrap_or_else(|_| UNKNOWN.into());
    // The page is excluded because an earlier run may have rewritten it.
    let changes = git(&[
        "status",
        "--porcelain",
        "--untracked-files=no",
        "--",
        ":/",
        ":(top,exclude)host/docs/reference/performance.md",
    ]);
    let changes = if changes.is_ok_and(|list| !list.is_empty()) { " with uncommitted changes" } else { "" };
    let current_exe = std::env::current_exe()?;
    let exe_dir = current_exe.parent().unwrap_or(&current_exe);
    let profile = exe_dir.strip_prefix(target_dir()?)?.display();
    let checkout = format!("commit `{commit}`{changes}, `{profile}` build");
    Ok(if binary.parent() == Some(exe_dir) {
        checkout
    } else {
        format!("`{}`; the benchmark and its in-process checks are {checkout}", binary.display())
    })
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
