//! Starts the servers that Muster is compared with, on loopback only.

use crate::cluster::MEMBERS;
use crate::cores::Cores;
use crate::grpc::etcd;
use crate::nacos::Nacos;
use crate::process::{Process, Server, locate, version};
use crate::wait::eventually;
use crate::{http1, requests};
use anyhow::Context;
use serde_json::{Value, json};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tempfile::TempDir;

pub(crate) const CONSUL: &str = "Consul";
const R_NACOS_STARTS: usize = 8;
/// r-nacos may acknowledge a write before it can be read.
const R_NACOS_APPLY_TIME: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Peer {
    Nacos,
    RNacos,
    Etcd,
    Consul,
}

impl Peer {
    /// Returns the name of the option that gives it.
    pub(crate) fn option(self) -> &'static str {
        match self {
            Self::Nacos => "nacos",
            Self::RNacos => "r-nacos",
            Self::Etcd => "etcd",
            Self::Consul => "consul",
        }
    }
}

/// The binaries of the peers that the user gave.
#[derive(Debug)]
pub(crate) struct Peers {
    pub(crate) nacos: Option<Nacos>,
    r_nacos: Option<PathBuf>,
    etcd: Option<PathBuf>,
    consul: Option<PathBuf>,
}

impl Peers {
    pub(crate) fn new(
        nacos: Option<PathBuf>,
        r_nacos: Option<PathBuf>,
        etcd: Option<PathBuf>,
        consul: Option<PathBuf>,
    ) -> anyhow::Result<Self> {
        let locate = |path: Option<PathBuf>| path.as_deref().map(locate).transpose();
        let nacos = nacos.as_deref().map(Nacos::locate).transpose()?;
        Ok(Self { nacos, r_nacos: locate(r_nacos)?, etcd: locate(etcd)?, consul: locate(consul)? })
    }

    /// Returns the name and version of `peer`, if it is given.
    pub(crate) fn describe(&self, peer: Peer) -> anyhow::Result<Option<String>> {
        let binary = match peer {
            Peer::Nacos => return self.nacos.as_ref().map(Nacos::describe).transpose(),
            Peer::RNacos => &self.r_nacos,
            Peer::Etcd => &self.etcd,
            Peer::Consul => &self.consul,
        };
        binary.as_deref().map(|binary| Ok(format!("{} {}", peer.option(), version(binary)?))).transpose()
    }

    /// Starts r-nacos, if given. It keeps instances without heartbeats for an hour.
    pub(crate) async fn r_nacos(&self, cores: Cores, dir: &TempDir) -> anyhow::Result<Option<Server>> {
        let Some(binary) = &self.r_nacos else { return Ok(None) };
        // On one core, a thread of r-nacos 0.8.8 panics in about one start in five. It then discards writes.
        for attempt in 0..R_NACOS_STARTS {
            let server = Self::start_r_nacos(binary, cores, dir, attempt).await?;
            tokio::time::sleep(R_NACOS_APPLY_TIME).await;
            if http1::fetch(server.http, &requests::read_config("ready")).await.is_ok() {
                return Ok(Some(server));
            }
        }
        anyhow::bail!("r-nacos lost its first write in each of {R_NACOS_STARTS} starts")
    }

    async fn start_r_nacos(
        binary: &Path,
        cores: Cores,
        dir: &TempDir,
        attempt: usize,
    ) -> anyhow::Result<Server> {
        let [http, grpc, console] = free_addresses()?;
        let mut command = cores.command(binary);
        for (name, address) in [("HTTP", http), ("GRPC", grpc), ("HTTP_CONSOLE", console)] {
            command.env(format!("RNACOS_{name}_PORT"), address.port().to_string());
        }
        command.env("RNACOS_DATA_DIR", dir.path().join(format!("r-nacos-{attempt}"))).envs([
            ("RNACOS_SDK_HOST", "127.0.0.1"),
            ("RNACOS_CONSOLE_HOST", "127.0.0.1"),
            ("RNACOS_NAMING_HEALTH_TIMEOUT_SECOND", "3600"),
            ("RNACOS_NAMING_INSTANCE_TIMEOUT_SECOND", "7200"),
            ("RUST_LOG", "error"),
        ]);
        let mut process = Process::spawn(command.current_dir(dir).stdout(Stdio::null()))?;
        let write = requests::publish("ready", "yes");
        eventually("the first write", async || {
            process.ensure_running()?;
            Ok(http1::fetch(http, &write).await.is_ok())
        })
        .await
        .context("cannot start r-nacos")?;
        Ok(Server { name: "r-nacos", process, http, grpc, dns: None })
    }

    /// Starts `count` members of etcd, if given. They have the default settings, so they sync their logs before they
    /// acknowledge.
    pub(crate) async fn etcd(
        &self,
        cores: Cores,
        dir: &TempDir,
        count: usize,
    ) -> anyhow::Result<Vec<Server>> {
        let Some(binary) = &self.etcd else { return Ok(Vec::new()) };
        let addresses = free_addresses::<{ 2 * MEMBERS }>()?;
        let (clients, peers) = addresses.split_at(MEMBERS);
        let list: Vec<_> = (0..count).map(|index| format!("{index}=http://{}", peers[index])).collect();
        let mut members = Vec::new();
        for (index, (&client, peer)) in clients.iter().zip(peers).take(count).enumerate() {
            let mut command = cores.command(binary);
            command.arg("--data-dir").arg(dir.path().join(format!("etcd-{index}"))).args([
                format!("--name={index}"),
                format!("--listen-client-urls=http://{client}"),
                format!("--advertise-client-urls=http://{client}"),
                format!("--listen-peer-urls=http://{peer}"),
                format!("--initial-advertise-peer-urls=http://{peer}"),
                format!("--initial-cluster={}", list.join(",")),
            ]);
            let process = Process::spawn(command.args(["--logger=zap", "--log-level=error"]))?;
            members.push(Server { name: "etcd", process, http: client, grpc: client, dns: None });
        }
        for member in &mut members {
            eventually("the first read", async || {
                member.process.ensure_running()?;
                Ok(etcd::get(member.grpc, "ready").await.is_ok())
            })
            .await
            .context("cannot start etcd")?;
        }
        Ok(members)
    }

    /// Starts a Consul agent, if given, with `definitions` of `kind` (`checks`, or `services` with one).
    /// It keeps its state in memory, and has update checks and its DNS, gRPC and WAN listeners turned off.
    pub(crate) async fn consul(
        &self,
        cores: Cores,
        dir: &TempDir,
        kind: &str,
        definitions: &[Value],
    ) -> anyhow::Result<Option<Server>> {
        let Some(binary) = &self.consul else { return Ok(None) };
        let [http, server, serf] = free_addresses()?;
        let config = json!({
            "bind_addr": "127.0.0.1", "client_addr": "127.0.0.1", "log_level": "error",
            "disable_update_check": true, "disable_anonymous_signature": true,
            "connect": {"enabled": false},
            "ports": {
                "http": http.port(), "server": server.port(), "serf_lan": serf.port(),
                "serf_wan": -1, "dns": -1, "grpc": -1,
            },
            kind: definitions,
        });
        let file = dir.path().join("consul.json");
        std::fs::write(&file, config.to_string())?;
        let mut command = cores.command(binary);
        command.args(["agent", "-dev", "-config-file"]).arg(file).env("CHECKPOINT_DISABLE", "1");
        let mut process = Process::spawn(command.stdout(Stdio::null()))?;
        // The catalog has one more check, of the agent itself.
        let passing = requests::request("GET", "/v1/health/state/passing");
        eventually("all checks to pass", async || {
            process.ensure_running()?;
            let body = http1::fetch(http, &passing).await.unwrap_or_default();
            Ok(memchr::memmem::find_iter(&body, b"\"CheckID\"").count() > definitions.len())
        })
        .await
        .context("cannot start Consul")?;
        Ok(Some(Server { name: CONSUL, process, http, grpc: http, dns: None }))
    }
}

fn free_addresses<const N: usize>() -> anyhow::Result<[SocketAddr; N]> {
    let mut addresses = [SocketAddr::from(([127, 0, 0, 1], 0)); N];
    // The listeners stay open until all ports are chosen, so that the ports differ.
    let mut listeners = Vec::new();
    for address in &mut addresses {
        let listener = TcpListener::bind(*address)?;
        *address = listener.local_addr()?;
        listeners.push(listener);
    }
    Ok(addresses)
}
