//! Builds and starts the node under test.

use crate::cores::Cores;
use crate::process::{Server, target_dir};
use anyhow::Context;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

pub(crate) const NAME: &str = "Muster";

/// Starts nodes of one binary. They share a cache of compiled plugins.
#[derive(Debug)]
pub(crate) struct Nodes {
    binary: PathBuf,
    cores: Cores,
    plugin_cache: TempDir,
}

impl Nodes {
    pub(crate) fn new(binary: PathBuf, cores: Cores) -> anyhow::Result<Self> {
        Ok(Self { binary, cores, plugin_cache: temp_dir()? })
    }

    /// Starts a node with its data in `dir` and with additional `settings`, and waits until it is ready.
    pub(crate) fn start(&self, dir: &TempDir, settings: &str) -> anyhow::Result<Server> {
        self.start_on(0, dir, settings)
    }

    /// Like [`Nodes::start`], with this HTTP port.
    pub(crate) fn start_on(&self, port: u16, dir: &TempDir, settings: &str) -> anyhow::Result<Server> {
        let file = dir.path().join("muster.toml");
        let text = format!(
            r#"
[node]
address = "127.0.0.1"
[http]
bind = "127.0.0.1:{port}"
request-timeout = "5m"
[grpc]
bind = "127.0.0.1:0"
max-connections-per-client = 50000
{settings}"#
        );
        std::fs::write(&file, text)?;
        let mut command = self.cores.command(&self.binary);
        command.arg("serve").arg("--config").arg(file).env("MUSTER_LOG", "error");
        command.env("MUSTER_PLUGINS__CACHE_DIR", self.plugin_cache.path().join("compiled"));
        muster_tests::process::keep_to_loopback(&mut command);
        Server::start(NAME, &mut command)
    }
}

/// Creates a directory for the data of one server.
pub(crate) fn temp_dir() -> anyhow::Result<TempDir> {
    TempDir::with_prefix("muster-bench-").context("cannot create a temporary directory")
}

/// Builds the node with the `dist` profile and returns its path.
pub(crate) fn build() -> anyhow::Result<PathBuf> {
    let target = target_dir()?;
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."));
    cargo.args(["build", "--profile", "dist", "--target-dir"]).arg(&target);
    // `cargo run` sets these. Some build scripts watch them, and would cause a rebuild.
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            cargo.env_remove(name);
        }
    }
    let status = cargo.status().context("cannot run cargo; pass --muster PATH")?;
    anyhow::ensure!(status.success(), "cannot build the node; fix the build or pass --muster PATH");
    Ok(target.join("dist/muster"))
}
