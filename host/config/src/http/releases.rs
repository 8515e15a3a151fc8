//! `/v3/admin/muster/config/release`: proposals and their approval.

use super::history::slot_for;
use super::lists::send_json;
use super::terms::{comment, on_terms};
use super::{Call, ConfigHttpState, bases, common, review};
use crate::admission::{Purpose, Run, Verdict};
use crate::change::Edit;
use crate::{PublishError, ReadError, version_of};
use muster_api::configs::{
    AbortRelease, ApproveRelease, ChangeReview, ConfigApproval, ConfigRelease, GetRelease, ListReleases,
    ProposeConfig, ProposedRelease, ReleaseDetail, ReleaseEdit, ReleaseOutcome, ReleaseState,
};
use muster_core::access::Action;
use muster_core::access::approval::ApprovalKind;
use muster_core::config::{
    ConfigKey, ConfigOp, Md5, ProposalOutcome, ProposedChange, ProposedEdit, PublishMetadata,
    canonical_namespace,
};
use muster_protocols::access::AccessDenied;
use muster_protocols::http::params::BoolSyntax;
use muster_protocols::http::{ApiError, HttpResult, HttpRoutes, V3, codes, reply};
use muster_protocols::{async_handler, route};
use std::sync::Arc;

/// Maximum size of the published contents in the description of one proposal.
pub(super) const MAX_COMPARED_BYTES: u64 = 16 << 20;

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    table.route::<ProposeConfig>(V3, async_handler!(propose));
    table.route::<GetRelease>(V3, async_handler!(show));
    route!(table, V3, ListReleases => list);
    route!(table, V3, untyped ApproveRelease => async approve);
    route!(table, V3, untyped AbortRelease => async abort);
}

/// Describes the rule for `key`, if there is one.
pub(super) fn approval(call: &Call<'_>, key: &ConfigKey) -> Option<ConfigApproval> {
    let rules = call.app.configs.rules();
    let caller = &call.principal;
    let rule = rules.approval.resolve(key)?;
    let may_write = caller.allows(Action::Write, &key.into());
    Some(ConfigApproval {
        approvers: rule.approvers.clone(),
        may_publish: may_write && rule.may_publish(caller),
        may_delete: may_write && rule.may_delete(caller),
    })
}

fn is_visible(call: &Call<'_>, proposal: &ProposedChange) -> bool {
    proposal.keys().all(|key| call.may_read(key))
}

/// Returns the newest waiting proposal that edits `key`, or else the last to end.
pub(super) fn latest(call: &Call<'_>, key: &ConfigKey) -> Option<Arc<ProposedChange>> {
    let all = call.app.configs.index().proposals().all().into_iter();
    all.filter(|one| one.keys().any(|own| own == key) && is_visible(call, one)).max_by_key(|one| {
        let decision = one.decision.as_ref();
        // An approval ends the others in the same write.
        let is_superseded = decision.is_some_and(|decision| decision.outcome == ProposalOutcome::Superseded);
        (decision.is_none(), decision.map(|decision| decision.at), !is_superseded, one.at)
    })
}

/// Returns the position of the edit of `key`, or else of the first.
fn position(proposal: &ProposedChange, key: Option<&ConfigKey>) -> usize {
    proposal.keys().position(|own| Some(own) == key).unwrap_or_default()
}

/// Returns the MD5 and the size of a proposed content as clients would see them, and its metadata.
pub(super) fn content_of<'e>(
    call: &Call<'_>,
    edit: &'e ProposedEdit,
) -> Option<(Md5, u64, &'e PublishMetadata)> {
    let ConfigOp::Publish { md5, metadata, .. } = &edit.op else { return None };
    let open = |seal| call.app.configs.index().keyring().open_digest(&edit.key, seal);
    let (md5, size) = metadata.seal.as_deref().and_then(open).unwrap_or((*md5, edit.size));
    Some((md5, size, metadata))
}

pub(super) fn describe(
    call: &Call<'_>,
    proposal: &ProposedChange,
    key: Option<&ConfigKey>,
) -> Option<ConfigRelease> {
    let configs = &call.app.configs;
    let decision = proposal.decision.as_ref();
    let rules = configs.rules();
    let approval =
        rules.approval.admit_approval(proposal, &call.principal).ok().filter(|_| decision.is_none());
    let edit = proposal.edits.get(position(proposal, key))?;
    let content = content_of(call, edit);
    let metadata = content.map(|(.., metadata)| metadata.clone()).unwrap_or_default();
    let (state, outcome) = match decision.map(|decision| decision.outcome) {
        None => (ReleaseState::Waiting, None),
        Some(ProposalOutcome::Approved | ProposalOutcome::EmergencyApproved) => {
            (ReleaseState::Approved, Some(ReleaseOutcome::Approved))
        }
        Some(_) if proposal.is_withdrawn() => (ReleaseState::Aborted, Some(ReleaseOutcome::Withdrawn)),
        Some(ProposalOutcome::Aborted) => (ReleaseState::Aborted, Some(ReleaseOutcome::Rejected)),
        Some(ProposalOutcome::Superseded) => (ReleaseState::Superseded, Some(ReleaseOutcome::Superseded)),
        Some(ProposalOutcome::Replaced) => (ReleaseState::Superseded, Some(ReleaseOutcome::Replaced)),
    };
    let edits = proposal.edits.iter().map(|edit| ReleaseEdit {
        target: review::target(&edit.key, &edit.op),
        md5: content_of(call, edit).map(|(md5, ..)| md5.to_string()),
    });
    let author = (call.app.author_status)(&proposal.author, proposal.at);
    Some(ConfigRelease {
        namespace_id: edit.key.namespace().to_owned(),
        group_name: edit.key.group().to_owned(),
        data_id: edit.key.data_id().to_owned(),
        id: proposal.id.to_string(),
        state,
        outcome,
        edits: edits.collect(),
        author: proposal.author.to_string(),
        author_removed: author.is_removed,
        author_logged_out: author.is_logged_out,
        own: call.principal.name() == Some(&proposal.author),
        proposed: proposal.at.0,
        comment: proposal.comment.as_deref().map(Into::into),
        md5: content.map(|(md5, ..)| md5.to_string()).unwrap_or_default(),
        size: content.map_or(0, |(_, size, _)| size),
        kind: metadata.kind.map(Into::into),
        app_name: metadata.app,
        description: metadata.description,
        tags: metadata.tags,
        decided_by: decision.and_then(|decision| decision.user.as_deref()).map(Into::into),
        decided: decision.map(|decision| decision.at.0),
        reason: decision.and_then(|decision| decision.reason.as_deref()).map(Into::into),
        emergency: decision.is_some_and(|decision| decision.outcome == ProposalOutcome::EmergencyApproved),
        may_approve: approval.is_some(),
        needs_reason: approval == Some(ApprovalKind::Emergency),
        may_abort: decision.is_none() && rules.approval.admit_abort(proposal, &call.principal).is_ok(),
        secret: proposal.texts().any(|(.., seal)| seal.is_some())
            || proposal.keys().any(|key| configs.is_current_secret(key)),
    })
}

async fn propose(call: &Call<'_>) -> HttpResult {
    let name = call.principal.name().ok_or(AccessDenied::Unauthenticated)?;
    let configs = &call.app.configs;
    let author = common::author(call);
    configs.read_barrier_before_write().await.map_err(PublishError::from)?;
    let edit = Edit::from(common::publication(call)?);
    let is_replaced = |old: &Arc<ProposedChange>| {
        let is_alike =
            matches!(&old.edits[..], [one] if one.key == edit.key && one.op.version() == edit.op.version());
        is_alike && old.decision.is_none() && *old.author == *name
    };
    let replaces =
        configs.index().proposals().all().into_iter().filter(is_replaced).map(|old| old.id.clone()).collect();
    let mut change = on_terms(call, edit)?;
    change.replaces = replaces;
    let admitted = Box::pin(configs.admit(change, &author, Purpose::Propose, Run::Real)).await?.accept()?;
    let warnings = admitted.warnings();
    let id = Box::pin(configs.propose(admitted, &author)).await?;
    Ok(common::with_warning(reply::data(&ProposedRelease { id: id.into() })?, warnings))
}

fn list(call: &Call<'_>, request: ListReleases) -> Result<Vec<ConfigRelease>, ApiError> {
    call.app.configs.ensure_caught_up()?;
    let ListReleases { namespace_id, group_name, data_id, ended } = request;
    let is_selected = |key: &&ConfigKey| {
        namespace_id.as_deref().is_none_or(|id| canonical_namespace(id) == key.namespace())
            && group_name.as_deref().is_none_or(|group| group == key.group())
            && data_id.as_deref().is_none_or(|name| name == key.data_id())
    };
    let mut all = call.app.configs.index().proposals().all();
    all.retain(|one| one.decision.is_some() == ended && is_visible(call, one));
    all.sort_by_key(|one| (std::cmp::Reverse(one.decision.as_ref().map(|decision| decision.at)), one.at));
    Ok(all.iter().filter_map(|one| describe(call, one, Some(one.keys().find(is_selected)?))).collect())
}

/// The proposal that a request means.
struct Selection<'c> {
    id: Option<&'c str>,
    key: Option<ConfigKey>,
    /// Whether the caller knows that a proposal can have edits besides a publish of `key`.
    is_whole: bool,
}

impl<'c> Selection<'c> {
    fn read(call: &'c Call<'_>) -> Result<Self, ApiError> {
        let id = call.params.get("id");
        let key =
            (id.is_none() || call.params.get("dataId").is_some()).then(|| common::key(call)).transpose()?;
        let is_whole = key.is_none() || call.params.flag("whole", BoolSyntax::Strict)? == Some(true);
        Ok(Self { id, key, is_whole })
    }

    fn find(&self, call: &Call<'_>) -> Option<Arc<ProposedChange>> {
        let Some(id) = self.id else { return latest(call, self.key.as_ref()?) };
        let found = call.app.configs.index().proposals().get(id).filter(|found| is_visible(call, found))?;
        self.key.as_ref().is_none_or(|key| found.keys().any(|own| own == key)).then_some(found)
    }
}

fn missing() -> ApiError {
    ApiError::not_found(codes::RESOURCE_NOT_FOUND, "there is no such proposal")
}

/// Estimates the size of the texts of `proposal` and of the versions that it edits.
pub(super) fn compared_bytes(call: &Call<'_>, proposal: &ProposedChange) -> u64 {
    proposal.bytes.max(proposal.keys().map(|key| call.app.configs.largest_version(key)).sum())
}

/// Returns the proposal whose id the request has, if the caller may read it.
pub(super) async fn find_by_id(call: &Call<'_>) -> Result<Arc<ProposedChange>, ApiError> {
    let selection = Selection::read(call)?;
    selection.id.ok_or_else(|| ApiError::missing("id"))?;
    call.app.configs.read_barrier().await.map_err(super::barrier_error)?;
    selection.find(call).ok_or_else(missing)
}

async fn show(call: &Call<'_>) -> HttpResult {
    let selection = Selection::read(call)?;
    let configs = &call.app.configs;
    let reveal = call.params.flag("reveal", BoolSyntax::Strict)? == Some(true);
    configs.read_barrier().await.map_err(super::barrier_error)?;
    let proposal = selection.find(call).ok_or_else(missing)?;
    let key = selection.key.as_ref();
    let release = describe(call, &proposal, key).ok_or_else(missing)?;
    let slot = slot_for(call, compared_bytes(call, &proposal)).await?;
    let review = Box::pin(review_of(call, &proposal, reveal)).await?;
    let named = review.edits.get(position(&proposal, key)).filter(|_| key.is_some());
    let content = named.and_then(|edit| edit.after.as_ref()?.content.clone());
    let formal_content =
        named.filter(|_| proposal.decision.is_none()).and_then(|edit| edit.before.as_ref()?.content.clone());
    let detail =
        ReleaseDetail { release, content, formal_content, review: selection.is_whole.then_some(review) };
    send_json(slot, || reply::enveloped(detail)).await
}

/// Describes the edits of `proposal` with their contents, and checks them as an approval would if it waits.
async fn review_of(
    call: &Call<'_>,
    proposal: &ProposedChange,
    reveal: bool,
) -> Result<ChangeReview, ApiError> {
    let configs = &call.app.configs;
    let is_waiting = proposal.decision.is_none();
    let (change, unreadable) = configs.proposed_change(proposal).await;
    let (mut edits, refusal) = match unreadable {
        Some(error @ PublishError::Read(ReadError::Get(_) | ReadError::Busy)) => return Err(error.into()),
        None if is_waiting => {
            let author = common::author(call);
            let run = Run::Dry { reveal };
            let admission = configs.admit(change.clone(), &author, Purpose::Approve, run).await?;
            (review::edits(call, &change, &admission.verdicts), admission.accept().err())
        }
        unreadable => {
            let unchecked = |Edit { key, op, .. }: &Edit| Verdict {
                may_write: call.principal.allows(Action::Write, &key.into()),
                is_secret: op.is_sealed() || configs.is_current_secret(key),
                ..Verdict::default()
            };
            let verdicts: Vec<_> = change.edits.iter().map(unchecked).collect();
            (review::edits(call, &change, &verdicts), unreadable.filter(|_| is_waiting))
        }
    };
    let mut budget = MAX_COMPARED_BYTES;
    for (Edit { key, op, .. }, edit) in change.edits.into_iter().zip(&mut edits) {
        let rules = configs.rules();
        edit.approvers = rules.approval.resolve(&key).map(|rule| rule.approvers.clone());
        let replaced = crate::change::replaced_version(configs.index().get(&key).as_deref(), &op);
        let content = match op {
            ConfigOp::Annotate { .. } => continue,
            ConfigOp::Publish { content, .. } => Some(content).filter(|content| !content.is_empty()),
            ConfigOp::Promote { gray } => published(call, &key, &gray, &mut budget).await?,
            _ => None,
        };
        if let Some(after) = &mut edit.after {
            after.content = content;
        }
        if let Some(before) = &mut edit.before {
            before.content = published(call, &key, &replaced, &mut budget).await?;
        }
    }
    for (stored, edit) in proposal.edits.iter().zip(&mut edits) {
        bases::describe(configs, proposal, stored, edit).await?;
    }
    Ok(ChangeReview { refusal: refusal.map(|error| review::refusal(&error.into())), edits })
}

/// Returns the content of the version `name`, unless it cannot be decrypted or exceeds `budget`.
pub(super) async fn published(
    call: &Call<'_>,
    key: &ConfigKey,
    name: &str,
    budget: &mut u64,
) -> Result<Option<String>, ReadError> {
    let config = call.app.configs.index().get(key);
    let version = config.as_deref().and_then(|config| version_of(config, name));
    let Some(size) = version.filter(|one| !one.is_locked() && one.size <= *budget).map(|one| one.size) else {
        return Ok(None);
    };
    *budget -= size;
    Ok(call.app.configs.version(key, name).await?.map(|found| found.content().to_string()))
}

/// Returns the waiting proposal of a decision, whether the caller means all of it, and the reason.
async fn decision(call: &Call<'_>) -> Result<(Arc<ProposedChange>, bool, Option<Box<str>>), ApiError> {
    let selection = Selection::read(call)?;
    let configs = &call.app.configs;
    common::guards(call)?.reject_remaining("a decision on a proposal")?;
    selection.id.ok_or_else(|| ApiError::missing("id"))?;
    configs.read_barrier_before_write().await.map_err(PublishError::from)?;
    let proposal = selection.find(call).ok_or(PublishError::ProposalUnknown)?;
    let rules = configs.rules();
    if proposal.decision.is_some() {
        return Err(PublishError::ProposalOutdated.into());
    }
    if proposal.keys().any(|key| rules.approval.resolve(key).is_some()) {
        call.principal.name().ok_or(AccessDenied::Unauthenticated)?;
    }
    Ok((proposal, selection.is_whole, comment(call, "reason")?))
}

async fn approve(call: &Call<'_>) -> Result<bool, ApiError> {
    let (proposal, is_whole, reason) = decision(call).await?;
    if !is_whole && !proposal.is_single_publish() {
        return Err(ApiError::illegal(
            "this proposal does more than publish this configuration: review all of it in the console or \
             with the current `muster`, or send whole=true",
        ));
    }
    Box::pin(call.app.configs.approve(&proposal, &common::author(call), reason)).await?;
    Ok(true)
}

async fn abort(call: &Call<'_>) -> Result<bool, ApiError> {
    let (proposal, _, reason) = decision(call).await?;
    call.app.configs.abort(&proposal, &common::author(call), reason).await?;
    Ok(true)
}
