//! Who listens to what, over all members.

use crate::{Heard, Index};
use muster_cluster::{Aggregated, MissingMember, Peers, Subject};
use muster_core::config::ConfigKey;
use serde::{Deserialize, Serialize};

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
    pub fn heard(&self, wanted: &Wanted) -> Vec<Heard> {
        let mut heard = self.local_listeners(wanted);
        heard.truncate(MAX_LISTENERS);
        heard
    }

    /// Returns the listeners at this node.
    pub(crate) fn local_listeners(&self, wanted: &Wanted) -> Vec<Heard> {
        match wanted {
            Wanted::Config(key) => self.listening(key),
            Wanted::Client(ip) => self.listening_from(ip),
        }
    }

    /// Returns the listeners at all members.
    pub(crate) async fn cluster_listeners(&self, peers: &Peers, wanted: &Wanted) -> Aggregated<Vec<Heard>> {
        let Aggregated { value: responses, mut missing } =
            peers.ask_all::<Vec<Heard>>(LISTENING, wanted).await;
        let mut listeners = self.local_listeners(wanted);
        for response in responses {
            if response.value.len() >= MAX_LISTENERS {
                let reason = format!("it sent only {MAX_LISTENERS} listeners; ask it with aggregation=false");
                missing.push(MissingMember::new(&response.member, reason));
            }
            listeners.extend(response.value);
        }
        Aggregated { value: listeners, missing }
    }
}
