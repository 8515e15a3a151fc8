//! Cluster-wide listener queries.

use crate::{ConfigIndex, ListenerInfo};
use muster_cluster::{Aggregated, MemberClient, MissingMember, RequestKind};
use muster_core::access::{Action, Principal};
use muster_core::config::ConfigKey;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::task::{JoinError, spawn_blocking};

/// The member request for a node's listeners.
pub const LISTENER_QUERY: RequestKind = RequestKind { name: "config-listening" };

/// Maximum number of listeners in one response to another member.
const MAX_LISTENERS: usize = 20_000;
/// Maximum size of a response that describes the listeners' clients.
const MAX_DESCRIBED_BYTES: usize = 3 << 20;

/// Selects the listeners to return.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ListenerQuery {
    /// The listeners of a configuration.
    Config(ConfigKey),
    /// The clients at an address.
    Client(String),
}

/// Omits the descriptions of clients if they could make a response too large for a member.
fn within_response_limit(mut listeners: Vec<ListenerInfo>) -> Vec<ListenerInfo> {
    if !serde_json::to_vec(&listeners).is_ok_and(|json| json.len() <= MAX_DESCRIBED_BYTES) {
        listeners.iter_mut().for_each(|listener| listener.client = None);
    }
    listeners
}

impl ConfigIndex {
    /// Handles a [`LISTENER_QUERY`] request. Returns this node's listeners, up to the limit.
    pub async fn serve_listener_query(self: Arc<Self>, query: ListenerQuery) -> Option<Vec<ListenerInfo>> {
        let find = move || within_response_limit(self.find_listeners(&query, MAX_LISTENERS, |_| true));
        spawn_blocking(find).await.ok()
    }

    fn find_listeners(
        &self,
        query: &ListenerQuery,
        max: usize,
        predicate: impl Fn(&ConfigKey) -> bool,
    ) -> Vec<ListenerInfo> {
        match query {
            ListenerQuery::Config(key) => self.listeners_of(key).into_iter().take(max).collect(),
            ListenerQuery::Client(ip) => self.listeners_at(ip, max, predicate),
        }
    }

    /// Returns the listeners that `principal` may see, at this node and at `peers`.
    pub(crate) async fn visible_listeners(
        self: Arc<Self>,
        peers: Option<&MemberClient>,
        query: ListenerQuery,
        principal: &Principal,
    ) -> Result<Aggregated<Vec<ListenerInfo>>, JoinError> {
        let Aggregated { value: responses, mut missing } = match peers {
            Some(peers) => peers.request_all::<Vec<ListenerInfo>>(LISTENER_QUERY, &query).await,
            None => Aggregated::complete(Vec::new()),
        };
        let principal = principal.clone();
        let may_read = move |key: &ConfigKey| principal.allows(Action::Read, &key.into());
        let may_read_local = may_read.clone();
        let mut listeners =
            spawn_blocking(move || self.find_listeners(&query, usize::MAX, may_read_local)).await?;
        for response in responses {
            if response.value.len() >= MAX_LISTENERS {
                let reason = format!(
                    "it returned only {MAX_LISTENERS} listeners; query it directly with aggregation=false"
                );
                missing.push(MissingMember::new(&response.member, reason));
            }
            listeners.extend(response.value.into_iter().filter(|listener| may_read(&listener.key)));
        }
        Ok(Aggregated { value: listeners, missing })
    }
}
