//! The leader's part of a drain: it decides and commits under one lock.
//!
//! A drain may end at any point, by a timeout, a cancellation or an election. The next one starts with a
//! write barrier, so it sees every write of that drain which can still take effect.

use super::host::Host;
use crate::http::NamingApi;
use crate::http::error::ApiError;
use crate::naming::WriteError;
use futures_util::future::try_join_all;
use muster_api::naming::DrainRefusal;
use muster_api::reasons::{ErrorReason, HasReason};
use muster_cluster::RequestKind;
use muster_core::access::audit::AuditActor;
use muster_raft::{AuditContext, ProposeError};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// Asks the leader to drain a host.
pub(super) const DRAIN: RequestKind = RequestKind { name: "drain" };

/// Maximum number of a drain's writes in flight, which share log entries (group commit).
pub(super) const MAX_CONCURRENT_WRITES: usize = 64;
/// Maximum time that a drain waits for the lock and holds it. Source: the timeout of a write.
const DECISION_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct DrainRequest {
    /// Has only the services that the caller may change.
    pub(super) host: Host,
    pub(super) actor: Option<AuditActor>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum DrainOutcome {
    /// The instances that the deciding member knows are disabled.
    Committed,
    /// Nothing was written.
    Refused(Vec<DrainRefusal>),
    /// Any of the writes may have been committed.
    Failed(String, Option<ErrorReason>),
}

impl From<ApiError> for DrainOutcome {
    fn from(error: ApiError) -> Self {
        Self::Failed(error.text().into_owned(), error.reason())
    }
}

/// Passes a drain to the leader, which may be this member.
pub(super) async fn submit(app: &NamingApi, request: &DrainRequest) -> DrainOutcome {
    match app.naming.leader() {
        Some(leader) if leader == app.peers.own_id() => execute(app, request).await,
        Some(leader) => app.peers.request_one(leader, DRAIN, request).await.unwrap_or_else(|missing| {
            DrainOutcome::Failed(format!("leader {}: {}", missing.member, missing.reason), None)
        }),
        None => DrainOutcome::Failed("the cluster has no leader".into(), Some(ErrorReason::NoLeader)),
    }
}

/// Handles [`DRAIN`].
pub(super) async fn respond(app: Arc<NamingApi>, request: DrainRequest) -> Option<DrainOutcome> {
    Some(execute(&app, &request).await)
}

async fn execute(app: &NamingApi, request: &DrainRequest) -> DrainOutcome {
    let work = Box::pin(tokio::time::timeout(DECISION_TIMEOUT, decide(app, &request.host)));
    let result = match request.actor.clone() {
        Some(actor) => AuditContext::new(actor, app.clock.date()).scope(work).await,
        None => work.await,
    };
    match result {
        Ok(outcome) => outcome.unwrap_or_else(DrainOutcome::from),
        Err(_) => DrainOutcome::Failed(
            ProposeError::Timeout { after: DECISION_TIMEOUT }.to_string(),
            Some(ErrorReason::OutcomeUnknown),
        ),
    }
}

async fn decide(app: &NamingApi, host: &Host) -> Result<DrainOutcome, ApiError> {
    let (_lock, term) = app.naming.lock_drains().await?;
    app.lists.ensure_all_current()?;
    let state = host.state(app).await?;
    if !state.refusals.is_empty() {
        return Ok(DrainOutcome::Refused(state.refusals));
    }
    for commands in host.drain_commands(app, &state).chunks(MAX_CONCURRENT_WRITES) {
        let writes: Vec<_> = commands.iter().map(|command| term.propose(command.clone())).collect();
        try_join_all(writes).await.map_err(WriteError::from)?;
    }
    Ok(DrainOutcome::Committed)
}
