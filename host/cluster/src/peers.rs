//! Requests to the other members on behalf of an operator, with a record of those that did not respond.

use crate::links::{MemberLinks, PeerRequestError};
use crate::request_handlers::RequestKind;
use crate::roster::MemberRoster;
use futures_util::future::join_all;
use muster_core::cluster::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// Timeout for a member's response. Source: Nacos's default request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum size of a response whose length depends on the data.
/// It shares its connection with Raft's heartbeats.
const MAX_RESPONSE_BYTES: usize = 4 << 20;
/// Maximum number of queries in flight, which bounds the memory of their responses. Further queries wait.
const MAX_CONCURRENT_QUERIES: usize = 16;

/// A member whose part of a result is missing or incomplete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MissingMember {
    /// Its address in the member list.
    pub member: String,
    /// The kind of cause: `unreachable`, `older-release` or `incomplete`.
    pub code: &'static str,
    /// The cause, for operators.
    pub reason: String,
}

/// Converts the members that a result lacks to the type of the admin API.
pub fn missing_members(missing: Vec<MissingMember>) -> Vec<muster_api::common::MissingMember> {
    let convert = |MissingMember { member, code, reason }| muster_api::common::MissingMember {
        member,
        reason,
        code: Some(code.into()),
    };
    missing.into_iter().map(convert).collect()
}

impl MissingMember {
    /// Records that the response of `member` is incomplete because of `reason`.
    pub fn new(member: &str, reason: impl Display) -> Self {
        Self { member: member.to_owned(), code: "incomplete", reason: reason.to_string() }
    }

    /// Records that a request to `member` failed.
    pub fn failed(member: &str, error: PeerRequestError) -> Self {
        let code = match error {
            PeerRequestError::NeverReached | PeerRequestError::NoResponse => "unreachable",
            PeerRequestError::Unsupported => "older-release",
            PeerRequestError::Overloaded | PeerRequestError::Failed => "incomplete",
        };
        Self { code, ..Self::new(member, error) }
    }

    /// Sorts `missing` and keeps one entry per member, for a result that took several requests.
    pub fn merge(mut missing: Vec<Self>) -> Vec<Self> {
        missing.sort_by(|a, b| a.member.cmp(&b.member));
        missing.dedup_by(|a, b| a.member == b.member);
        missing
    }
}

/// A result for the whole cluster.
/// Serializes as the object `value`, plus `missingMembers` if it is incomplete.
#[derive(Debug, Serialize)]
pub struct Aggregated<T> {
    /// The combined result of the members that responded.
    #[serde(flatten)]
    pub value: T,
    /// Empty if the result is complete.
    #[serde(rename = "missingMembers", skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<MissingMember>,
}

impl<T> Aggregated<T> {
    /// Wraps a complete result.
    pub fn complete(value: T) -> Self {
        Self { value, missing: Vec::new() }
    }

    /// Converts the value and keeps the missing members.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Aggregated<U> {
        Aggregated { value: convert(self.value), missing: self.missing }
    }
}

/// The response of one member.
#[derive(Debug)]
pub struct PeerResponse<A> {
    /// The member's id.
    pub id: NodeId,
    /// Its address in the member list.
    pub member: String,
    /// The response.
    pub value: A,
}

/// A list truncated to fit into one response between members.
#[derive(Debug, Serialize, Deserialize)]
pub struct BoundedList<T> {
    /// The items that fit.
    pub items: Vec<T>,
    /// Whether items were left out.
    pub truncated: bool,
}

impl<T: Serialize> FromIterator<T> for BoundedList<T> {
    fn from_iter<I: IntoIterator<Item = T>>(iter: I) -> Self {
        let mut items = Vec::new();
        let mut bytes = 0_usize;
        for item in iter {
            bytes = bytes.saturating_add(encoded_len(&item)).saturating_add(1);
            if bytes > MAX_RESPONSE_BYTES {
                return Self { items, truncated: true };
            }
            items.push(item);
        }
        Self { items, truncated: false }
    }
}

/// Returns whether `value` is small enough for one response between members.
pub fn fits_in_response(value: &impl Serialize) -> bool {
    encoded_len(value) <= MAX_RESPONSE_BYTES
}

fn encoded_len(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).map_or(usize::MAX, |bytes| bytes.len())
}

/// Sends requests to the other members of the member list. Cheap to clone.
///
/// Members trust each other: the caller checks the operator's permissions.
#[derive(Clone, Debug)]
pub struct MemberClient {
    own_id: NodeId,
    roster: MemberRoster,
    links: Option<MemberLinks>,
    permits: Arc<Semaphore>,
    timeout: Duration,
}

impl MemberClient {
    /// Creates the handle. A standalone node has no `links`.
    pub fn new(own_id: NodeId, roster: MemberRoster, links: Option<MemberLinks>) -> Self {
        Self::with_timeout(own_id, roster, links, REQUEST_TIMEOUT)
    }

    /// Returns a handle that waits `timeout` for a member, and does not queue behind the queries of this one.
    #[must_use]
    pub fn separate(&self, timeout: Duration) -> Self {
        Self::with_timeout(self.own_id, self.roster.clone(), self.links.clone(), timeout)
    }

    fn with_timeout(
        own_id: NodeId,
        roster: MemberRoster,
        links: Option<MemberLinks>,
        timeout: Duration,
    ) -> Self {
        Self { own_id, roster, links, permits: Arc::new(Semaphore::new(MAX_CONCURRENT_QUERIES)), timeout }
    }

    /// Returns the id of this node.
    pub fn own_id(&self) -> NodeId {
        self.own_id
    }

    /// Returns whether this node is not part of a cluster.
    pub fn is_standalone(&self) -> bool {
        self.links.is_none()
    }

    /// Returns the address of a member, which may be this node; its id if it has just left the member list.
    pub fn address_of(&self, id: NodeId) -> String {
        let found = self.roster.members(|member| member.id == Some(id));
        found.into_iter().next().map_or_else(|| id.to_string(), |member| member.address)
    }

    /// Sends a request to one other member.
    ///
    /// # Errors
    /// Fails if the member is unreachable, times out, or runs a release that does not support `kind`.
    pub async fn request_one<A: DeserializeOwned>(
        &self,
        id: NodeId,
        kind: RequestKind,
        request: &impl Serialize,
    ) -> Result<A, MissingMember> {
        let _permit = self.permits.acquire().await;
        self.send(id, kind, request).await.map_err(|error| MissingMember::failed(&self.address_of(id), error))
    }

    /// Sends a request to all other members at once. Each of them is either among the responses or missing.
    pub async fn request_all<A: DeserializeOwned>(
        &self,
        kind: RequestKind,
        request: &impl Serialize,
    ) -> Aggregated<Vec<PeerResponse<A>>> {
        let _permit = self.permits.acquire().await;
        let mut members = self.roster.members(|_| true);
        // A member may be listed under several addresses.
        let mut seen = BTreeSet::from([self.own_id]);
        members.retain(|member| member.id.is_none_or(|id| seen.insert(id)));
        let requests = members.into_iter().map(|member| async move {
            let missing = |error| MissingMember::failed(&member.address, error);
            let id = member.id.ok_or(PeerRequestError::NeverReached).map_err(missing)?;
            let value = self.send(id, kind, request).await.map_err(missing)?;
            Ok(PeerResponse { id, member: member.address, value })
        });
        let mut aggregated = Aggregated::complete(Vec::new());
        for result in join_all(requests).await {
            match result {
                Ok(response) => aggregated.value.push(response),
                Err(missing) => aggregated.missing.push(missing),
            }
        }
        aggregated
    }

    /// Like [`Self::request_all`], but also includes this node's own response, which is computed meanwhile.
    pub async fn gather<A: DeserializeOwned>(
        &self,
        kind: RequestKind,
        request: &impl Serialize,
        own: impl Future<Output = Option<A>>,
    ) -> Aggregated<Vec<PeerResponse<A>>> {
        let (mut all, own) = tokio::join!(self.request_all(kind, request), own);
        let member = self.roster.address();
        match own {
            Some(value) => all.value.insert(0, PeerResponse { id: self.own_id, member, value }),
            None => all.missing.push(MissingMember::new(&member, "it is overloaded or shutting down")),
        }
        all
    }

    async fn send<A: DeserializeOwned>(
        &self,
        id: NodeId,
        kind: RequestKind,
        request: &impl Serialize,
    ) -> Result<A, PeerRequestError> {
        self.links
            .as_ref()
            .ok_or(PeerRequestError::NeverReached)?
            .request(id, kind, request, self.timeout)
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::{MemberFrame, own};
    use crate::member::{Member, MemberState};
    use crate::request_handlers::CallBody;
    use arc_swap::ArcSwap;
    use muster_base::clock::Clock;
    use serde_json::json;

    #[tokio::test]
    async fn every_other_member_responds_once_or_is_missing() {
        let member = |(port, id): (u16, Option<u64>)| Member {
            id: id.map(NodeId),
            ..Member::new("127.0.0.1", port, MemberState::Up)
        };
        // This node, a member with two addresses, an older release, an unreachable member, and
        // one never reached.
        let list = [(1, Some(1)), (2, Some(2)), (22, Some(2)), (3, Some(3)), (4, Some(4)), (5, None)];
        let list = Arc::new(ArcSwap::from_pointee(list.map(member).to_vec()));
        let links = MemberLinks::default();
        let roster = MemberRoster::new(list, Arc::default(), Clock::system());
        let peers = MemberClient::new(NodeId(1), roster, Some(links.clone()));
        let mut queues =
            [2, 3].map(|id| links.admit(NodeId(1), NodeId(id), 1, NodeId(1), Default::default()).unwrap().1);
        let respond = async {
            let bodies = [(2, CallBody::new("count", &7).unwrap()), (3, CallBody::bare(own::UNKNOWN))];
            for (queue, (id, body)) in queues.iter_mut().zip(bodies) {
                let Some(MemberFrame::Call { call, .. }) = queue.recv().await else { panic!("a call") };
                links.complete_call(NodeId(id), call, body);
            }
        };
        let kind = RequestKind { name: "count" };
        let (all, ()) = tokio::join!(peers.request_all::<u32>(kind, &()), respond);

        let responses: Vec<_> = all.value.iter().map(|item| (item.member.as_str(), item.value)).collect();
        assert_eq!(responses, [("127.0.0.1:2", 7)]);
        let missing = [
            MissingMember::failed("127.0.0.1:3", PeerRequestError::Unsupported),
            MissingMember::failed("127.0.0.1:4", PeerRequestError::NoResponse),
            MissingMember::failed("127.0.0.1:5", PeerRequestError::NeverReached),
        ];
        assert_eq!(all.missing, missing);
    }

    #[test]
    fn only_an_incomplete_result_has_missing_members() {
        let mut result = Aggregated::complete(json!({"count": 1}));
        assert_eq!(json!(result), json!({"count": 1}));
        result.missing.push(MissingMember::new("127.0.0.1:2", "down"));
        let missing = json!([{"member": "127.0.0.1:2", "code": "incomplete", "reason": "down"}]);
        assert_eq!(json!(result), json!({"count": 1, "missingMembers": missing}));
    }

    #[test]
    fn a_list_is_truncated_at_the_size_limit() {
        let item = "x".repeat(MAX_RESPONSE_BYTES / 4);
        let three: BoundedList<_> = std::iter::repeat_n(&item, 3).collect();
        assert_eq!((three.items.len(), three.truncated), (3, false));
        let endless: BoundedList<_> = std::iter::repeat(&item).collect();
        assert_eq!((endless.items.len(), endless.truncated), (3, true));
        assert!(fits_in_response(&endless) && !fits_in_response(&[&item; 4]));
    }
}
