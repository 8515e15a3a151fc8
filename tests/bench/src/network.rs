//! A network namespace that has only loopback, and its firewall.

use crate::process::output;
use anyhow::Context;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

/// Proof that this process and its children are in a network of their own.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PrivateNetwork(());

impl PrivateNetwork {
    /// Starts this program again in a new namespace, unless it is in one.
    /// `built` is the node, if this run built it.
    pub(crate) fn enter(built: Option<&Path>) -> anyhow::Result<Self> {
        let links = output(system_tool("ip").args(["link", "show", "up"])).context("install iproute2")?;
        // Only in a new namespace is even loopback down.
        if links.is_empty() {
            output(system_tool("ip").args(["link", "set", "lo", "up"]))?;
            return Ok(Self(()));
        }
        let unshare = || {
            let mut command = Command::new("unshare");
            command.args(["--map-root-user", "--net"]);
            command
        };
        output(unshare().arg("true")).context(
            "`company`, `outage` and `nacos` need a network namespace; allow user namespaces, or use --only",
        )?;
        let mut command = unshare();
        command.arg(std::env::current_exe()?).args(std::env::args_os().skip(1));
        if let Some(binary) = built {
            command.arg("--built").arg(binary);
        }
        Err(command.exec()).context("cannot run unshare")
    }

    pub(crate) fn firewall(self) -> anyhow::Result<Firewall> {
        // On input, because a sender is told about a packet that is dropped on output.
        nft("add table ip bench; add chain ip bench faults { type filter hook input priority 0; }")
            .context("cannot create a firewall; install nftables")?;
        Ok(Firewall(()))
    }
}

/// Rules of nftables, which are removed when it is dropped.
#[derive(Debug)]
pub(crate) struct Firewall(());

impl Firewall {
    /// Drops all packets to and from `network`.
    pub(crate) fn isolate(&self, network: &str) -> anyhow::Result<()> {
        self.add(&format!("ip daddr {network} drop"))?;
        self.add(&format!("ip saddr {network} drop"))
    }

    /// Drops all packets to a port of 127.0.0.1.
    pub(crate) fn drop_port(&self, port: u16) -> anyhow::Result<()> {
        self.add(&format!("ip daddr 127.0.0.1 tcp dport {port} drop"))
    }

    /// Refuses connections to `port` in `network`.
    pub(crate) fn refuse(&self, network: &str, port: u16) -> anyhow::Result<()> {
        self.add(&format!("ip daddr {network} tcp dport {port} reject with tcp reset"))
    }

    pub(crate) fn clear(&self) -> anyhow::Result<()> {
        nft("flush chain ip bench faults")
    }

    fn add(&self, rule: &str) -> anyhow::Result<()> {
        nft(&format!("add rule ip bench faults {rule}"))
    }
}

impl Drop for Firewall {
    fn drop(&mut self) {
        // At the latest, the table ends with the namespace.
        let _ = nft("delete table ip bench");
    }
}

fn nft(commands: &str) -> anyhow::Result<()> {
    output(system_tool("nft").arg(commands)).map(drop)
}

/// Returns a command for a program that may be only on root's path.
fn system_tool(name: &str) -> Command {
    let mut path = std::env::var_os("PATH").unwrap_or_default();
    path.push(":/usr/sbin:/sbin");
    let mut command = Command::new(name);
    command.env("PATH", path);
    command
}
