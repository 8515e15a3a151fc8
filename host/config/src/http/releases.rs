//! `/v3/admin/muster/config/release`: proposals and their approval.

use super::history::slot_for;
use super::lists::send_json;
use super::terms::{comment, terms};
use super::{Call, ConfigHttpState, common};
use crate::ReadError;
use muster_api::configs::{
    AbortRelease, ApproveRelease, ConfigApproval, ConfigRelease, GetRelease, ListReleases, ProposeConfig,
    ProposedRelease, ReleaseDetail, ReleaseState,
};
use muster_core::access::Action;
use muster_core::approval::ApprovalKind;
use muster_core::config::{ConfigKey, Proposal, ProposalOutcome, canonical_namespace};
use muster_protocols::access::AccessDenied;
use muster_protocols::http::{ApiError, HttpResult, HttpRoutes, V3, codes, reply};
use muster_protocols::{async_handler, route};

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    table.route::<ProposeConfig>(V3, async_handler!(propose));
    table.route::<GetRelease>(V3, async_handler!(show));
    route!(table, V3, ListReleases => list);
    route!(table, V3, untyped ApproveRelease => async approve);
    route!(table, V3, untyped AbortRelease => async abort);
}

/// Describes the rule for `key`, if there is one.
pub(super) fn approval(call: &Call<'_>, key: &ConfigKey) -> Option<ConfigApproval> {
    let (rule, caller) = (call.app.configs.approval_rules().resolve(key)?, &call.principal);
    let may_write = caller.allows(Action::Write, &key.into());
    Some(ConfigApproval {
        approvers: rule.approvers.clone(),
        may_publish: may_write && rule.may_publish(caller),
        may_delete: may_write && rule.may_delete(caller),
    })
}

pub(super) fn describe(call: &Call<'_>, key: &ConfigKey, proposal: &Proposal) -> ConfigRelease {
    let (rules, decision) = (call.app.configs.approval_rules(), proposal.decision.as_ref());
    let approval = rules.admit_approval(key, proposal, &call.principal).ok().filter(|_| decision.is_none());
    let (outcome, metadata) = (decision.map(|decision| decision.outcome), &proposal.metadata);
    let opened =
        metadata.seal.as_ref().and_then(|seal| call.app.configs.index().keyring().open_digest(key, seal));
    let (md5, size) = opened.unwrap_or((proposal.md5, proposal.size));
    ConfigRelease {
        namespace_id: key.namespace().to_owned(),
        group_name: key.group().to_owned(),
        data_id: key.data_id().to_owned(),
        id: proposal.id.to_string(),
        state: match outcome {
            None => ReleaseState::Waiting,
            Some(ProposalOutcome::Approved | ProposalOutcome::EmergencyApproved) => ReleaseState::Approved,
            Some(ProposalOutcome::Aborted) => ReleaseState::Aborted,
            Some(ProposalOutcome::Superseded) => ReleaseState::Superseded,
        },
        author: proposal.author.to_string(),
        proposed: proposal.at.0,
        comment: proposal.comment.as_deref().map(Into::into),
        md5: md5.to_string(),
        size,
        kind: metadata.kind.map(Into::into),
        app_name: metadata.app.clone(),
        description: metadata.description.clone(),
        tags: metadata.tags.clone(),
        decided_by: decision.and_then(|decision| decision.user.as_deref()).map(Into::into),
        decided: decision.map(|decision| decision.at.0),
        reason: decision.and_then(|decision| decision.reason.as_deref()).map(Into::into),
        emergency: outcome == Some(ProposalOutcome::EmergencyApproved),
        may_approve: approval.is_some(),
        needs_reason: approval == Some(ApprovalKind::Emergency),
        may_abort: decision.is_none() && rules.admit_abort(key, proposal, &call.principal).is_ok(),
        secret: metadata.seal.is_some() || call.app.configs.is_current_secret(key),
    }
}

async fn propose(call: &Call<'_>) -> HttpResult {
    call.principal.name().ok_or(AccessDenied::Unauthenticated)?;
    let publication = common::publication(call)?;
    if publication.gray.is_some() {
        return Err(ApiError::illegal(
            "a beta release cannot be proposed: propose the content for all clients",
        ));
    }
    let (id, warning) = call.app.configs.propose(publication, common::author(call), terms(call, "")?).await?;
    Ok(common::with_warning(reply::data(&ProposedRelease { id: id.into() })?, warning))
}

fn list(call: &Call<'_>, request: ListReleases) -> Result<Vec<ConfigRelease>, ApiError> {
    call.app.configs.ensure_caught_up()?;
    let namespace = request.namespace_id.as_deref().map(canonical_namespace);
    let mut waiting = call.app.configs.index().proposals().waiting();
    waiting.retain(|(key, _)| namespace.is_none_or(|only| only == key.namespace()) && call.may_read(key));
    waiting.sort_by_key(|(_, proposal)| proposal.at);
    Ok(waiting.iter().map(|(key, proposal)| describe(call, key, proposal)).collect())
}

async fn show(call: &Call<'_>) -> HttpResult {
    let (key, configs) = (common::key(call)?, &call.app.configs);
    configs.read_barrier().await.map_err(|error| ApiError::unavailable(&error))?;
    let missing = || ApiError::not_found(codes::RESOURCE_NOT_FOUND, "the configuration has no proposal");
    let proposal = configs.index().proposals().get(&key).ok_or_else(missing)?;
    let mut detail =
        ReleaseDetail { release: describe(call, &key, &proposal), content: None, formal_content: None };
    if proposal.decision.is_some() {
        return reply::data(&detail);
    }
    let slot = slot_for(call, proposal.size.max(configs.largest_version(&key))).await?;
    // Read first: if it changes, the proposal ends and its content is gone.
    detail.formal_content = configs.version(&key, "").await?.map(|formal| formal.content().to_string());
    detail.content = Some(configs.proposed_content(&key, &proposal).await?.ok_or(ReadError::Busy)?);
    send_json(slot, || reply::enveloped(detail)).await
}

/// Returns the configuration, the id and the reason of a decision.
fn decision<'c>(call: &'c Call<'_>) -> Result<(ConfigKey, &'c str, Option<Box<str>>), ApiError> {
    let key = common::key(call)?;
    if call.app.configs.approval_rules().resolve(&key).is_some() {
        call.principal.name().ok_or(AccessDenied::Unauthenticated)?;
    }
    common::guards(call)?.reject_remaining("a decision on a proposal")?;
    Ok((key, call.params.get("id").ok_or_else(|| ApiError::missing("id"))?, comment(call, "reason")?))
}

async fn approve(call: &Call<'_>) -> Result<bool, ApiError> {
    let (key, id, reason) = decision(call)?;
    call.app.configs.approve(key, id, common::author(call), reason).await?;
    Ok(true)
}

async fn abort(call: &Call<'_>) -> Result<bool, ApiError> {
    let (key, id, reason) = decision(call)?;
    call.app.configs.abort(key, id, common::author(call), reason).await?;
    Ok(true)
}
