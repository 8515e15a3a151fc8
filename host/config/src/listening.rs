//! Who listens to what, over all members.

use crate::{Heard, Index};
use muster_cluster::{Aggregated, MissingMember, Peers, Subject};
use muster_core::access::{Action, Who};
use muster_core::config::ConfigKey;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::task::{JoinError, spawn_blocking};

/// What a member is asked.
pub const LISTENING: Subject = Subject { name: "config-listening", is_old: false };

/// Maximum number of listeners in one response to another member.
const MAX_LISTENERS: usize = 20_000;

/// Whose listeners are wanted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Wanted {
    /// those of a configuration
    Config(ConfigKey),
    /// the clients at an address
    Client(String),
}

impl Index {
    /// Answers [`LISTENING`] with the first listeners at this node.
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
                let reason = format!("it sent only {MAX_LISTENERS} listeners; ask it with aggregation=false");
                missing.push(MissingMember::new(&response.member, reason));
            }
            listeners.extend(response.value.into_iter().filter(|heard| sees(&heard.key)));
        }
        Ok(Aggregated { value: listeners, missing })
    }
}
