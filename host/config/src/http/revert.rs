//! Builds the change that undoes an approved proposal. The caller submits it like any other change.

use super::bases::{self, serve_the_same};
use super::history::slot_for;
use super::lists::send_json;
use super::releases::{MAX_COMPARED_BYTES, compared_bytes, content_of, find_by_id, published};
use super::terms::MAX_COMMENT_CHARS;
use super::{Call, ConfigHttpState, review};
use crate::ReadError;
use ::http::StatusCode;
use muster_api::common::Verbatim;
use muster_api::configs::{ChangeEdit, EditAction, GetRevert, RevertEdit, RevertPlan, ReviewedVersion};
use muster_api::reasons::{ErrorReason, HasReason};
use muster_core::config::{
    Config, ConfigKey, ConfigOp, MAX_BASE_BYTES, ProposalOutcome, ProposedChange, ProposedEdit,
};
use muster_protocols::async_handler;
use muster_protocols::http::{ApiError, HttpResult, HttpRoutes, V3, codes, reply};
use std::collections::BTreeSet;

/// Why a proposal cannot be reverted.
#[derive(Debug, thiserror::Error)]
enum RevertError {
    #[error("only an approved proposal can be reverted: this one has published nothing")]
    NotApproved,
    #[error(
        "the proposal has not kept the earlier version of {key}, because it is from before the upgrade to \
         0.6.0 or replaced more than {} MiB: roll back each configuration from its history",
        MAX_BASE_BYTES >> 20
    )]
    BaseUnknown { key: ConfigKey },
    #[error(
        "reverting the proposal would undo later changes of {0}: unless it is already reverted, undo those \
         first, or correct the content by hand to keep them"
    )]
    Conflict(String),
    #[error("the proposal has changed nothing, so there is nothing to revert")]
    NoEffect,
}

impl HasReason for RevertError {
    fn reason(&self) -> Option<ErrorReason> {
        Some(match self {
            Self::BaseUnknown { key } => {
                ErrorReason::RevertBaseUnknown { config: key.to_string(), max: MAX_BASE_BYTES }
            }
            Self::Conflict(configs) => ErrorReason::RevertConflict { configs: configs.clone() },
            Self::NoEffect => ErrorReason::NothingToRevert,
            Self::NotApproved => return None,
        })
    }
}

impl From<RevertError> for ApiError {
    fn from(error: RevertError) -> Self {
        let response = match error {
            RevertError::Conflict(_) => {
                Self::coded(StatusCode::CONFLICT, codes::VERSION_CONFLICT, error.to_string())
            }
            RevertError::NotApproved | RevertError::BaseUnknown { .. } | RevertError::NoEffect => {
                Self::bad_request(codes::ILLEGAL_STATE, error.to_string())
            }
        };
        response.with_reason(&error)
    }
}

/// The states of a version that a proposal has edited. `None` means that it did not exist.
struct VersionStates<'p> {
    edit: &'p ProposedEdit,
    /// Its gray name.
    name: String,
    base: Option<ReviewedVersion>,
    approved: Option<ReviewedVersion>,
    current: Option<ReviewedVersion>,
}

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    table.route::<GetRevert>(V3, async_handler!(show));
}

async fn show(call: &Call<'_>) -> HttpResult {
    let proposal = find_by_id(call).await?;
    let slot = slot_for(call, compared_bytes(call, &proposal)).await?;
    let plan = Box::pin(plan(call, &proposal)).await?;
    send_json(slot, || reply::enveloped(plan)).await
}

/// Returns the edits that restore the bases of `proposal`.
async fn plan(call: &Call<'_>, proposal: &ProposedChange) -> Result<RevertPlan, ApiError> {
    let outcome = proposal.decision.as_ref().map(|decision| decision.outcome);
    if !matches!(outcome, Some(ProposalOutcome::Approved | ProposalOutcome::EmergencyApproved)) {
        return Err(RevertError::NotApproved.into());
    }
    let mut edits = Vec::new();
    let mut conflicts = BTreeSet::new();
    let mut budget = MAX_COMPARED_BYTES;
    for edit in &proposal.edits {
        let base = bases::open(&call.app.configs, proposal, edit);
        let base = base.ok_or_else(|| RevertError::BaseUnknown { key: edit.key.clone() })?;
        let current = call.app.configs.index().get(&edit.key);
        for name in edit.op.versions() {
            let states = VersionStates::new(call, edit, name, &base, current.as_deref());
            if states.base == states.approved {
                continue;
            }
            let opposite = states.opposite();
            match opposite.and_then(|one| guard_beta(one, proposal, &edit.key, &base, current.as_deref())) {
                Some(one) => edits.push(states.with_texts(call, proposal, one, &mut budget).await?),
                None => _ = conflicts.insert(edit.key.to_string()),
            }
        }
    }
    if !conflicts.is_empty() {
        return Err(RevertError::Conflict(Vec::from_iter(conflicts).join(", ")).into());
    }
    let first = proposal.keys().next().filter(|_| !edits.is_empty()).ok_or(RevertError::NoEffect)?;
    // The number of beta releases is limited after each edit.
    edits.sort_by_key(|one| one.edit.action != EditAction::Stop);
    let note = proposal.comment.as_ref().map(|note| format!(": {note}")).unwrap_or_default();
    let comment = format!("Revert {}{note}", proposal.id).chars().take(MAX_COMMENT_CHARS).collect();
    Ok(RevertPlan { namespace_id: first.namespace().to_owned(), comment, edits })
}

/// Binds an edit that restores a beta release to the formal version. Returns `None` if that has changed
/// outside the proposal, because the clients of the beta release would lose that change.
fn guard_beta(
    edit: ChangeEdit,
    proposal: &ProposedChange,
    key: &ConfigKey,
    base: &Config,
    current: Option<&Config>,
) -> Option<ChangeEdit> {
    let edits_formal = |own: &ProposedEdit| own.key == *key && own.op.versions().any(|name| name.is_empty());
    if edit.rule.is_none() || proposal.edits.iter().any(edits_formal) {
        return Some(edit);
    }
    let [old, now] = [Some(base), current].map(|config| review::stored(config, ""));
    let expected_formal_md5 = Some(condition(now.as_ref()));
    serve_the_same(old.as_ref(), now.as_ref()).then_some(ChangeEdit { expected_formal_md5, ..edit })
}

fn condition(version: Option<&ReviewedVersion>) -> String {
    version.and_then(|version| version.md5.clone()).unwrap_or_else(|| "none".into())
}

impl<'p> VersionStates<'p> {
    fn new(
        call: &Call<'_>,
        edit: &'p ProposedEdit,
        name: String,
        base: &Config,
        current: Option<&Config>,
    ) -> Self {
        let is_promoted_beta = matches!(edit.op, ConfigOp::Promote { .. }) && !name.is_empty();
        let mut approved = review::written(Some(base), &edit.op).filter(|_| !is_promoted_beta);
        if let Some((approved, (md5, ..))) = approved.as_mut().zip(content_of(call, edit)) {
            approved.md5 = Some(md5.to_string());
        }
        let [base, current] = [Some(base), current].map(|config| review::stored(config, &name));
        Self { edit, name, base, approved, current }
    }

    /// Returns the edit that restores the base, without its content, or `None` if it would undo
    /// a later change.
    fn opposite(&self) -> Option<ChangeEdit> {
        if !serve_the_same(self.approved.as_ref(), self.current.as_ref()) {
            return None;
        }
        let target = ChangeEdit {
            group_name: self.edit.key.group().into(),
            data_id: self.edit.key.data_id().into(),
            expected_md5: Some(condition(self.current.as_ref())),
            expected_rule: self.current.as_ref().and_then(|now| Some(now.rule.as_ref()?.expression.clone())),
            ..ChangeEdit::default()
        };
        let Some(base) = &self.base else {
            let version = Some(self.name.clone()).filter(|name| !name.is_empty());
            let action = if version.is_some() { EditAction::Stop } else { EditAction::Delete };
            return Some(ChangeEdit { action, version, ..target });
        };
        let mut edit = ChangeEdit { action: EditAction::Details, ..target };
        self.restore(&mut edit.description, |one| one.description.as_deref().unwrap_or_default().to_owned())?;
        self.restore(&mut edit.tags, |one| one.tags.iter().map(ToString::to_string).collect())?;
        if matches!(self.edit.op, ConfigOp::Annotate { .. }) {
            return Some(edit);
        }
        self.restore(&mut edit.app_name, |one| one.app_name.to_string())?;
        Some(ChangeEdit {
            action: EditAction::Publish,
            kind: Some(base.kind.clone()),
            rule: base.rule.clone(),
            ..edit
        })
    }

    /// Sets `field` to a detail of the base if the proposal has edited it.
    /// Fails if it was edited again since.
    fn restore<T: PartialEq>(&self, field: &mut Option<T>, detail: fn(&ReviewedVersion) -> T) -> Option<()> {
        let [base, approved, current] =
            [&self.base, &self.approved, &self.current].map(|version| version.as_ref().map(detail));
        let is_edited = base != approved;
        *field = base.filter(|_| is_edited);
        (!is_edited || current == approved).then_some(())
    }

    /// Adds the content that `edit` restores, and the one that it replaces.
    async fn with_texts(
        &self,
        call: &Call<'_>,
        proposal: &ProposedChange,
        mut edit: ChangeEdit,
        budget: &mut u64,
    ) -> Result<RevertEdit, ReadError> {
        let key = &self.edit.key;
        if let Some((_, base)) = proposal.base(key, &self.name).filter(|_| edit.action == EditAction::Publish)
        {
            let text = call.app.configs.base_text(proposal, key, &self.name).await?;
            edit.content = Some(Verbatim(text.ok_or(ReadError::Busy)?));
            edit.encrypted_data_key = Some(base.version.encrypted_key.to_string());
            edit.secret = base.version.seal.is_some();
        }
        let served = if self.current.is_some() { self.name.as_str() } else { "" };
        Ok(RevertEdit { edit, before: published(call, key, served, budget).await? })
    }
}
