//! Cluster-wide listener queries.

use crate::{Heard, Index};
use muster_cluster::{Aggregated, MissingMember, Peers, Subject};
use muster_core::access::{Action, Who};
use muster_core::config::ConfigKey;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::task::{JoinError, spawn_blocking};

/// The member request for a node's listeners.
pub const LISTENING: Subject = Subject { name: "config-listening", is_old: false };

/// Maximum number of listeners in one response to another member.
const MAX_LISTENERS: usize = 20_000;

/// Selects the listeners to return.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Wanted {
    /// The listeners of a configuration.
    Config(ConfigKey),
    /// The clients at an address.
    Client(String),
}

impl Index {
    /// Handles a [`LISTENING`] request. Returns this node's listeners, up to the limit.
    pub async fn heard(self: Arc<Self>, wanted: Wanted) -> Option<Vec<Heard>> {
        spawn_blocking(move || self.find_listeners(&wanted, MAX_LISTENERS, |_| true)).await.ok()
    }

    fn find_listeners(&self, wanted: &Wanted, most: usize, wants: impl Fn(&ConfigKey) -> bool) -> Vec<Heard> {
        match wanted {
            Wanted::Config(key) => self.listening(key).into_iter().take(most).collect(),
            Wanted::Client(ip) => self.listening_from(ip, most, wants),
        }
    }

    /// Returns the listeners that `who` may see, at this node and at `peers`.
    pub(crate) async fn visible_listeners(
        self: Arc<Self>,
        peers: Option<&Peers>,
        wanted: Wanted,
        who: &Who,
    ) -> Result<Aggregated<Vec<Heard>>, JoinError> {
        let Aggregated { value: responses, mut missing } = match peers {
            Some(peers) => peers.ask_all::<Vec<Heard>>(LISTENING, &wanted).await,
            None => Aggregated::complete(Vec::new()),
        };
        let who = who.clone();
        let sees = move |key: &ConfigKey| who.may(Action::Read, &key.into());
        let local_sees = sees.clone();
        let mut listeners =
            spawn_blocking(move || self.find_listeners(&wanted, usize::MAX, local_sees)).await?;
        for response in responses {
            if response.value.len() >= MAX_LISTENERS {
                let reason = format!("it returned only {MAX_LISTENERS} listeners; query it directly with aggregation=false");
                missing.push(MissingMember::new(&response.member, reason));
            }
            listeners.extend(response.value.into_iter().filter(|heard| sees(&heard.key)));
        }
        Ok(Aggregated { value: listeners, missing })
    }
}
