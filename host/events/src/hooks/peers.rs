//! Exchanges the queue of a hook with the other members.

use crate::bus::Events;
use crate::queue::{HookQueue, QueueUpdate, UpdateReply};
use futures_util::future::join_all;
use muster_cluster::{MemberLinks, RequestHandlers, RequestKind};
use muster_core::cluster::NodeId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// Carries a [`QueueUpdate`]. The reply is `None` from a member without that hook.
const HOOK_QUEUE: RequestKind = RequestKind { name: "hook-queue" };
/// Maximum time by which an unresponsive member delays a delivery.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(1);

impl Events {
    /// Registers the handler for the other members' hook queues.
    pub fn member_requests(&self, handlers: &mut RequestHandlers) {
        let events = self.clone();
        handlers.register(HOOK_QUEUE, move |update: QueueUpdate| {
            let queue = events.hooks().into_iter().find(|queue| queue.name == update.hook);
            let date = events.date().unwrap_or_default();
            async move { Some(queue.map(|queue| queue.lock().receive(date, &update))) }
        });
    }
}

/// The other members, as one hook sees them. All methods are cancel safe.
pub(super) struct Peers {
    pub(super) links: Option<MemberLinks>,
    pub(super) queue: Arc<HookQueue>,
}

impl Peers {
    /// Brings the other members' copies up to date. One that fails catches up at a later call.
    /// Returns the number below which the events were announced.
    pub(super) async fn update_all(&self) -> u64 {
        let (members, end) = {
            let state = self.queue.lock();
            (state.outdated_members(), state.next_number())
        };
        join_all(members.into_iter().map(|member| self.update(member, end))).await;
        end
    }

    /// Passes all queued events to `member`, and returns whether it has taken them.
    pub(super) async fn hand_over(&self, member: NodeId) -> bool {
        loop {
            // Only the member that derived an event announces it, so all must hear of it first.
            let end = self.update_all().await;
            if self.send(member, end, true).await != Some(true) {
                return false;
            }
            if self.queue.lock().stats().queued == 0 {
                return true;
            }
        }
    }

    /// Passes the queue and the duty to another member, and returns whether one has taken them.
    pub(super) async fn leave(&self) -> bool {
        let successors = self.queue.lock().successors();
        for member in successors {
            if self.hand_over(member).await {
                tracing::info!(hook = self.queue.name, %member, "handed the hook over to another member");
                self.update_all().await;
                return true;
            }
        }
        false
    }

    /// Sends updates until `member` has the events below `end`, or the time is up.
    async fn update(&self, member: NodeId, end: u64) {
        let updates = async {
            while self.send(member, end, false).await.is_some()
                && !self.queue.lock().has_confirmed(member, end)
            {}
        };
        let _ = timeout(UPDATE_TIMEOUT, updates).await;
    }

    /// Sends one update.
    /// Returns whether the member has taken over the events, or `None` if it did not respond.
    async fn send(&self, member: NodeId, end: u64, is_hand_over: bool) -> Option<bool> {
        let links = self.links.as_ref()?;
        let update = self.queue.lock().update_for(member, end, is_hand_over)?;
        let reply: Option<UpdateReply> =
            match links.request(member, HOOK_QUEUE, &update, UPDATE_TIMEOUT).await {
                Ok(reply) => reply,
                Err(error) => {
                    tracing::debug!(hook = self.queue.name, %member, %error, "failed to send a hook's queue");
                    return None;
                }
            };
        Some(self.queue.lock().confirm(member, &update, reply))
    }
}
