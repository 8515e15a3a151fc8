//! Builds and starts the node under test.

use crate::cores::Cores;
use crate::process::{Server, output, target_dir};
use anyhow::Context;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

pub(crate) const NAME: &str = "Muster";

#[derive(Debug, clap::Args)]
pub(crate) struct NodeOptions {
    /// Give every node this environment variable, such as MUSTER_NAMING__PUSH_DELAY=1s; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_variable, conflicts_with = "update_page")]
    node_env: Vec<(String, String)>,
    /// Append the nodes' logs, at the level info, to files in this directory
    #[arg(long, value_name = "DIR", conflicts_with = "update_page")]
    logs: Option<PathBuf>,
}

fn parse_variable(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(name, value)| (name.into(), value.into())).ok_or("give NAME=VALUE")
}

/// Starts nodes of one binary. They share a cache of compiled plugins.
#[derive(Debug)]
pub(crate) struct Nodes {
    binary: PathBuf,
    cores: Cores,
    options: NodeOptions,
    plugin_cache: TempDir,
    /// A shared library for the nodes that start from now on.
    pub(crate) preload: Option<PathBuf>,
}

impl Nodes {
    pub(crate) fn new(binary: PathBuf, cores: Cores, options: NodeOptions) -> anyhow::Result<Self> {
        Ok(Self { binary, cores, options, plugin_cache: temp_dir()?, preload: None })
    }

    /// Returns the log file `name`, opened for appending, if the run keeps logs.
    pub(crate) fn log_file(&self, name: &str) -> anyhow::Result<Option<File>> {
        let Some(dir) = &self.options.logs else { return Ok(None) };
        let path = dir.join(format!("{name}.log"));
        let file =
            std::fs::create_dir_all(dir).and_then(|()| File::options().create(true).append(true).open(&path));
        file.map(Some).with_context(|| format!("cannot write {}", path.display()))
    }

    /// Returns a command for the binary, on the servers' core.
    pub(crate) fn command(&self) -> Command {
        self.cores.command(&self.binary)
    }

    /// Runs a command of the CLI against `node`.
    pub(crate) fn run_cli(&self, node: &Server, arguments: &[&str]) -> anyhow::Result<()> {
        let mut command = self.command();
        output(command.args(arguments).env("MUSTER_SERVER", format!("http://{}/nacos", node.http))).map(drop)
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
        let mut command = self.command();
        command.arg("serve").arg("--config").arg(file).env("MUSTER_LOG", "error");
        command.env("MUSTER_PLUGINS__CACHE_DIR", self.plugin_cache.path().join("compiled"));
        if let Some(log) = self.log_file(&format!("node-{port}"))? {
            command.env("MUSTER_LOG", "info").stderr(log);
        }
        command.envs(self.preload.iter().map(|library| ("LD_PRELOAD", library)));
        command.envs(self.options.node_env.iter().cloned());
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
