//! The servers of a case.

use super::case::Case;
use crate::cluster::{Cluster, LEADER, leader_and_follower};
use crate::context::Context;
use crate::node::temp_dir;
use crate::process::Server;
use anyhow::Context as _;
use muster_tests::ports::free_port;
use std::net::SocketAddr;
use std::time::Duration;
use tempfile::TempDir;

/// In a quick run, the crash follows the restart at once, so the old connections' instances are still retained.
const QUICK_SETTINGS: &str = "[naming]\nreconnect-grace = '5s'\n";

pub(super) struct Servers<'a> {
    context: &'a Context,
    case: Case,
    kind: Kind,
    /// The CPU time of the processes that were killed.
    past_cpu: Duration,
}

enum Kind {
    /// A node or Nacos. The server is absent during its restart.
    Single {
        server: Option<Server>,
        port: u16,
        dir: TempDir,
    },
    Cluster(Cluster),
}

impl<'a> Servers<'a> {
    pub(super) async fn start(context: &'a Context, case: Case) -> anyhow::Result<Self> {
        let kind = if matches!(case, Case::Single | Case::Nacos) {
            let (port, dir) = (free_port(), temp_dir()?);
            Kind::Single { server: Some(start_single(context, case, port, &dir).await?), port, dir }
        } else {
            Kind::Cluster(Cluster::start_with(&context.nodes, context.size("", QUICK_SETTINGS)).await?)
        };
        let servers = Self { context, case, kind, past_cpu: Duration::ZERO };
        if case.is_checked() {
            let interval = context.size("5s", "1s");
            let bind = ["check", "bind", "HTTP", "--readiness", "--fall", "1", "--interval", interval];
            context.nodes.run_cli(&servers.all()[0], &bind)?;
        }
        Ok(servers)
    }

    pub(super) fn all(&self) -> &[Server] {
        match &self.kind {
            Kind::Single { server, .. } => server.as_slice(),
            Kind::Cluster(cluster) => &cluster.members,
        }
    }

    pub(super) fn grpc_addresses(&self) -> Vec<SocketAddr> {
        self.all().iter().map(|server| server.grpc).collect()
    }

    /// Returns the CPU time of all servers since the start of the case.
    pub(super) fn cpu_time(&self) -> anyhow::Result<Duration> {
        self.all().iter().try_fold(self.past_cpu, |sum, server| Ok(sum + server.process.cpu_time()?))
    }

    /// Returns the index of the server to restart. In a cluster it is a follower, so that runs are comparable.
    pub(super) async fn restart_candidate(&self) -> anyhow::Result<usize> {
        match &self.kind {
            Kind::Single { .. } => Ok(0),
            Kind::Cluster(cluster) => Ok(leader_and_follower(&cluster.members, LEADER).await?[1]),
        }
    }

    /// Kills a server and starts it again. A member may not be ready yet.
    pub(super) async fn restart(&mut self, index: usize) -> anyhow::Result<()> {
        self.past_cpu += self.all()[index].process.cpu_time()?;
        match &mut self.kind {
            Kind::Single { server, port, dir } => {
                *server = None;
                *server = Some(start_single(self.context, self.case, *port, dir).await?);
                Ok(())
            }
            Kind::Cluster(cluster) => cluster.restart(&self.context.nodes, index),
        }
    }

    pub(super) async fn until_ready(&self) -> anyhow::Result<()> {
        match &self.kind {
            Kind::Single { .. } => Ok(()),
            Kind::Cluster(cluster) => cluster.until_ready().await,
        }
    }
}

async fn start_single(context: &Context, case: Case, port: u16, dir: &TempDir) -> anyhow::Result<Server> {
    if case == Case::Nacos {
        let nacos = context.peers.nacos.as_ref().context("this run has no Nacos")?;
        return nacos.start(context.network()?, context.cores, dir).await;
    }
    context.nodes.start_on(port, dir, context.size("", QUICK_SETTINGS))
}
