//! Tries and switches the lookup on all members.

use crate::preview::LookupPreviewer;
use crate::switch::{LookupHandle, SWITCH_TIMEOUT};
use futures_util::future::join_all;
use muster_api::lookup::{LookupPreview, LookupRefusal, LookupReport, MemberLookup};
use muster_cluster::member::Member;
use muster_cluster::{MemberLinks, MemberRoster, PeerRequestError, RequestHandlers, RequestKind};
use muster_core::cluster::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

const PREVIEW: RequestKind = RequestKind { name: "lookup-preview" };
const SWITCH: RequestKind = RequestKind { name: "lookup-switch" };
/// Timeout of a request to another member.
const MEMBER_TIMEOUT: Duration = SWITCH_TIMEOUT.saturating_add(Duration::from_secs(3));

/// Shared state of the lookup routes.
pub struct LookupAdmin {
    /// This node's lookup.
    pub handle: LookupHandle,
    /// Tries the configured lookup on this node.
    pub previewer: LookupPreviewer,
    /// The member list; this node is the first.
    pub members: MemberRoster,
    /// Connections to the members; `None` on a standalone node.
    pub links: Option<MemberLinks>,
}

impl LookupAdmin {
    /// Registers the handlers for requests from other members.
    pub fn member_requests(self: &Arc<Self>, handlers: &mut RequestHandlers) {
        handlers.register_with(PREVIEW, self, |admin, ()| async move { Some(admin.preview().await) });
        handlers.register_with(
            SWITCH,
            self,
            |admin, kind: String| async move { Some(admin.switch(&kind).await) },
        );
    }

    /// Tries the configured lookup on every member.
    pub(crate) async fn preview_all(&self) -> LookupReport {
        LookupReport { refused: None, members: self.preview_members().await.1 }
    }

    /// Returns the members' ids and their previews, in the same order, this node first.
    async fn preview_members(&self) -> (Vec<Option<NodeId>>, Vec<MemberLookup>) {
        let mut members = self.members.members(|_| true);
        let mut seen = BTreeSet::new();
        // A member may be listed under several addresses.
        members.retain(|member| member.id.is_none_or(|id| seen.insert(id)));
        let previews = members.into_iter().enumerate().map(async |(index, Member { address, id, .. })| {
            let preview =
                if index == 0 { Ok(self.preview().await) } else { self.request(id, PREVIEW, &()).await };
            let error = preview.as_ref().err().cloned();
            (id, MemberLookup { member: address, lookup: preview.ok(), switched: false, error })
        });
        join_all(previews).await.into_iter().unzip()
    }

    /// Switches every member whose settings name the lookup `kind`, provided that it works on all of them.
    /// A lookup that omits members that are up needs `force`.
    pub(crate) async fn switch_all(&self, kind: &str, force: bool) -> LookupReport {
        let (ids, mut members) = self.preview_members().await;
        let refused = refusal(&members, kind, force);
        if let Some((this, others)) = members.split_first_mut().filter(|_| refused.is_none()) {
            let others = others.iter_mut().zip(ids.iter().copied().skip(1));
            let switches = others.filter(|(other, _)| is_configured(other, kind)).map(async |(other, id)| {
                let result: Result<Result<(), String>, String> = self.request(id, SWITCH, &kind).await;
                record_switch(other, result.and_then(|switched| switched));
            });
            join_all(switches).await;
            // Last, because its new list may close the connections to the others.
            if is_configured(this, kind) {
                record_switch(this, self.switch(kind).await);
            }
        }
        LookupReport { refused, members: without_dropped_addresses(members, &ids) }
    }

    async fn preview(&self) -> LookupPreview {
        let mut preview = self.previewer.preview().await;
        let progress = self.handle.progress();
        preview.running = progress.kind().to_string();
        preview.consecutive_failures = progress.consecutive_failures();
        preview
    }

    async fn switch(&self, kind: &str) -> Result<(), String> {
        self.handle.switch(kind).await.map_err(|error| error.public_message())
    }

    async fn request<A: DeserializeOwned>(
        &self,
        member: Option<NodeId>,
        kind: RequestKind,
        request: &(impl Serialize + Sync),
    ) -> Result<A, String> {
        let response = match self.links.as_ref().zip(member) {
            Some((links, id)) => links.request(id, kind, request, MEMBER_TIMEOUT).await,
            None => Err(PeerRequestError::NeverReached),
        };
        response.map_err(|error| error.to_string())
    }
}

/// Leaves out the addresses at which no member was ever reached, and which the switch has dropped.
fn without_dropped_addresses(members: Vec<MemberLookup>, ids: &[Option<NodeId>]) -> Vec<MemberLookup> {
    let own = members.first().filter(|this| this.switched).and_then(|this| this.lookup.as_ref());
    let dropped =
        own.and_then(|own| own.change.as_ref()).map(|change| change.dropped.clone()).unwrap_or_default();
    let remaining =
        members.into_iter().zip(ids).filter(|(member, id)| id.is_some() || !dropped.contains(&member.member));
    remaining.map(|(member, _)| member).collect()
}

fn is_configured(member: &MemberLookup, kind: &str) -> bool {
    member.lookup.as_ref().is_some_and(|lookup| lookup.configured.as_deref() == Some(kind))
}

fn record_switch(member: &mut MemberLookup, result: Result<(), String>) {
    member.switched = result.is_ok();
    member.error = result.err();
}

fn refusal(members: &[MemberLookup], kind: &str, force: bool) -> Option<LookupRefusal> {
    // Invalid settings may have been meant to name it.
    let lookups = members.iter().filter_map(|member| member.lookup.as_ref());
    let affected = lookups.filter(|lookup| lookup.configured.as_deref().is_none_or(|name| name == kind));
    match affected.map(|lookup| lookup.change.as_ref()).collect::<Option<Vec<_>>>() {
        None => Some(LookupRefusal::LookupFailed),
        Some(changes) if changes.is_empty() => Some(LookupRefusal::NotConfigured),
        Some(changes) if !force && changes.iter().any(|change| !change.dropped_up.is_empty()) => {
            Some(LookupRefusal::DropsMembers)
        }
        Some(_) => None,
    }
}
