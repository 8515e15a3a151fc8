//! Three nodes as one cluster.

use crate::http1::fetch;
use crate::metrics::Metrics;
use crate::node::{Nodes, temp_dir};
use crate::process::Server;
use crate::requests::request;
use crate::wait::eventually;
use muster_tests::ports::free_port;
use tempfile::TempDir;

pub(crate) const MEMBERS: usize = 3;
/// The gauge that is 1 on the leader.
pub(crate) const LEADER: &str = r#"muster_raft_role{role="leader"}"#;

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) members: Vec<Server>,
    /// The HTTP port and the directory of each member.
    places: Vec<(u16, TempDir)>,
    settings: String,
}

impl Cluster {
    /// Starts the members, and waits until all are ready and vote.
    pub(crate) async fn start(nodes: &Nodes) -> anyhow::Result<Self> {
        Self::start_with(nodes, "").await
    }

    /// Like [`Cluster::start`], with additional `settings`.
    pub(crate) async fn start_with(nodes: &Nodes, settings: &str) -> anyhow::Result<Self> {
        let places = (0..MEMBERS).map(|_| Ok((free_port(), temp_dir()?))).collect::<anyhow::Result<_>>()?;
        let mut cluster = Self { members: Vec::new(), places, settings: settings.into() };
        for index in 0..MEMBERS {
            cluster.start_member(nodes, index)?;
        }
        cluster.until_ready().await?;
        Ok(cluster)
    }

    /// Waits until all members are ready and vote.
    pub(crate) async fn until_ready(&self) -> anyhow::Result<()> {
        for member in &self.members {
            eventually("three voters", async || {
                let voters = Metrics::scrape(member).await?.get("muster_raft_voters")?;
                Ok(is_ready(member).await && voters == MEMBERS as f64)
            })
            .await?;
        }
        Ok(())
    }

    /// Kills a member and starts it again. It may not be ready yet.
    pub(crate) fn restart(&mut self, nodes: &Nodes, index: usize) -> anyhow::Result<()> {
        drop(self.members.remove(index));
        self.start_member(nodes, index)
    }

    fn start_member(&mut self, nodes: &Nodes, index: usize) -> anyhow::Result<()> {
        let (port, dir) = &self.places[index];
        let list = dir.path().join("members.conf");
        let addresses: Vec<_> = self.places.iter().map(|(port, _)| format!("127.0.0.1:{port}")).collect();
        std::fs::write(&list, addresses.join("\n"))?;
        let settings = format!(
            "[cluster]\nsecret = 'only-for-this-benchmark'\n[lookup]\ntype = 'file'\nsettings.file = '{}'\n",
            list.display()
        );
        self.members.insert(index, nodes.start_on(*port, dir, &(settings + &self.settings))?);
        Ok(())
    }
}

pub(crate) async fn is_ready(member: &Server) -> bool {
    fetch(member.http, &request("GET", "/nacos/v1/console/health/readiness")).await.is_ok()
}

/// Returns the indices of the leader of `members`, which is the one whose `gauge` is 1, and of a follower.
pub(crate) async fn leader_and_follower(members: &[Server], gauge: &str) -> anyhow::Result<[usize; 2]> {
    let mut leader = 0;
    eventually("a leader", async || {
        leader = (leader + 1) % members.len();
        Ok(Metrics::scrape(&members[leader]).await?.get(gauge)? == 1.0)
    })
    .await?;
    Ok([leader, (leader + 1) % members.len()])
}
