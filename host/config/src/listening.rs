//! Who listens to what, over all members.

use crate::{Heard, Index};
use futures_util::future::join_all;
use muster_cluster::{Links, Subject};
use muster_core::cluster::NodeId;
use muster_core::config::ConfigKey;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// What a member is asked.
pub const LISTENING: Subject = Subject { name: "config-listening", is_old: false };

/// How long another member may take. People wait for it.
const PATIENCE: Duration = Duration::from_secs(3);
/// Listeners that a member tells of.
const MOST: usize = 20_000;

/// Whose listeners are wanted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Wanted {
    /// those of a configuration
    Config(ConfigKey),
    /// the clients at an address
    Client(String),
}

impl Index {
    /// Who listens at this node.
    pub fn heard(&self, wanted: &Wanted) -> Vec<Heard> {
        let mut heard = match wanted {
            Wanted::Config(key) => self.listening(key),
            Wanted::Client(ip) => self.listening_from(ip),
        };
        heard.truncate(MOST);
        heard
    }

    /// Who listens at any member, and how many members did not say.
    pub(crate) async fn heard_by_all(&self, links: Option<&Links>, wanted: &Wanted) -> (Vec<Heard>, usize) {
        let mut heard = self.heard(wanted);
        let Some(links) = links else { return (heard, 0) };
        let others = links.connected();
        let asks = others.into_iter().map(|id| links.ask(NodeId(id), LISTENING, wanted, PATIENCE));
        let mut silent = 0;
        for answer in join_all(asks).await {
            match answer {
                Ok::<Vec<Heard>, _>(more) => heard.extend(more),
                Err(_) => silent += 1,
            }
        }
        (heard, silent)
    }
}
