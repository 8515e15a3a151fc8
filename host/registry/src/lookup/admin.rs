//! Tries and switches the lookup on all members.

use super::preview::{LookupPreview, LookupPreviewer};
use super::switch::{LookupHandle, SWITCH_TIMEOUT};
use futures_util::future::join_all;
use muster_base::member::Member;
use muster_cluster::{MemberLinks, MemberRoster, PeerRequestError, RequestHandlers, RequestKind};
use muster_core::cluster::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

const PREVIEW: RequestKind = RequestKind { name: "lookup-preview", supported_by_all: false };
const SWITCH: RequestKind = RequestKind { name: "lookup-switch", supported_by_all: false };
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

/// One member's part of a preview or switch.
#[derive(Debug, Serialize)]
pub(crate) struct MemberReport {
    member: String,
    #[serde(skip)]
    id: Option<NodeId>,
    /// `None` if the member did not respond.
    lookup: Option<LookupPreview>,
    switched: bool,
    /// Why the member did not respond or failed to switch.
    error: Option<String>,
}

/// The result of a preview or switch.
#[derive(Debug, Serialize)]
pub(crate) struct ClusterReport {
    /// Why no member was switched.
    refused: Option<SwitchRefusal>,
    /// This node first.
    members: Vec<MemberReport>,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
enum SwitchRefusal {
    /// No member's settings name the lookup.
    NotConfigured,
    /// It fails on a member whose settings name it, or a member's settings are invalid.
    LookupFailed,
    /// It would drop a member that is up.
    DropsMembers,
}

impl LookupAdmin {
    /// Registers the handlers for requests from other members.
    pub fn member_requests(self: &Arc<Self>, handlers: &mut RequestHandlers) {
        let admin = self.clone();
        handlers.register(PREVIEW, move |()| {
            let admin = admin.clone();
            async move { Some(admin.preview().await) }
        });
        let admin = self.clone();
        handlers.register(SWITCH, move |kind: String| {
            let admin = admin.clone();
            async move { Some(admin.switch(&kind).await) }
        });
    }

    /// Tries the configured lookup on every member.
    pub(crate) async fn preview_all(&self) -> ClusterReport {
        let (mut members, mut seen) = (self.members.members(|_| true), BTreeSet::new());
        // A member may be listed under several addresses.
        members.retain(|member| member.id.is_none_or(|id| seen.insert(id)));
        let previews = members.into_iter().enumerate().map(async |(index, Member { address, id, .. })| {
            let preview =
                if index == 0 { Ok(self.preview().await) } else { self.request(id, PREVIEW, &()).await };
            let error = preview.as_ref().err().cloned();
            MemberReport { member: address, id, lookup: preview.ok(), switched: false, error }
        });
        ClusterReport { refused: None, members: join_all(previews).await }
    }

    /// Switches every member whose settings name the lookup `kind`, provided that it works on all of them.
    /// Members that are up are dropped only with `force`.
    pub(crate) async fn switch_all(&self, kind: &str, force: bool) -> ClusterReport {
        let mut report = self.preview_all().await;
        report.refused = refusal(&report.members, kind, force);
        let Some((this, others)) = report.members.split_first_mut().filter(|_| report.refused.is_none())
        else {
            return report;
        };
        let switches = others.iter_mut().filter(|other| other.is_configured(kind)).map(async |other| {
            let result: Result<Result<(), String>, String> = self.request(other.id, SWITCH, &kind).await;
            other.record_switch(result.and_then(|switched| switched));
        });
        join_all(switches).await;
        // Last, because its new list may close the connections to the others.
        if this.is_configured(kind) {
            this.record_switch(self.switch(kind).await);
        }
        report
    }

    async fn preview(&self) -> LookupPreview {
        let (mut preview, progress) = (self.previewer.preview().await, self.handle.progress());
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

impl MemberReport {
    fn is_configured(&self, kind: &str) -> bool {
        self.lookup.as_ref().is_some_and(|lookup| lookup.configured.as_deref() == Some(kind))
    }

    fn record_switch(&mut self, result: Result<(), String>) {
        (self.switched, self.error) = (result.is_ok(), result.err());
    }
}

fn refusal(members: &[MemberReport], kind: &str, force: bool) -> Option<SwitchRefusal> {
    // Invalid settings may have been meant to name it.
    let lookups = members.iter().filter_map(|member| member.lookup.as_ref());
    let affected = lookups.filter(|lookup| lookup.configured.as_deref().is_none_or(|name| name == kind));
    match affected.map(|lookup| lookup.change.as_ref()).collect::<Option<Vec<_>>>() {
        None => Some(SwitchRefusal::LookupFailed),
        Some(changes) if changes.is_empty() => Some(SwitchRefusal::NotConfigured),
        Some(changes) if !force && changes.iter().any(|change| !change.dropped_up.is_empty()) => {
            Some(SwitchRefusal::DropsMembers)
        }
        Some(_) => None,
    }
}
