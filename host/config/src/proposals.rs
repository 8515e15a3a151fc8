//! Stores changes as proposals, and approves or aborts them.

use crate::admission::{Admitted, Purpose, Run};
use crate::cache::LARGE_CONTENT_BYTES;
use crate::change::{Author, Change, Edit};
use crate::write::check_outcome;
use crate::{ConfigService, PublishError, ReadError, md5_of, offload_if};
use muster_core::access::approval::ApprovalKind;
use muster_core::config::{
    ConfigEdit, ConfigKey, ConfigOp, EditTerms, ProposalDecision, ProposalOutcome, ProposedChange,
};
use muster_core::persist::outcome::EditOutcome;
use muster_core::persist::{ChangeCommand, Row, RowKey};

impl ConfigService {
    /// Stores a change as a proposal of the authenticated `author`, and returns its id. Repeating it
    /// returns the same id while that proposal waits.
    pub(crate) async fn propose(
        &self,
        admitted: Admitted,
        author: &Author,
    ) -> Result<Box<str>, PublishError> {
        if let Some(id) = Box::pin(self.identical_proposal(admitted.change(), author)).await {
            return Ok(id);
        }
        let bytes = admitted.change().bytes();
        let (Change { edits, comment, replaces, .. }, verdicts) = admitted.into_parts();
        let terms = EditTerms { comment, ..EditTerms::default() };
        let mut staged = Vec::new();
        for (edit, verdict) in edits.into_iter().zip(verdicts) {
            staged.push(self.stage(edit, verdict.is_secret, author, terms.clone()).await?);
        }
        let id: Box<str> = hex::encode(rand::random::<[u8; 6]>()).into();
        let forget = self.index.proposals().expired(self.retention().since);
        let replaced: Vec<_> = replaces.iter().filter_map(|id| self.index.proposals().get(id)).collect();
        let replaces = replaced.iter().map(|old| old.id.clone()).collect();
        let author_names = author.principal.other_names();
        let command = ChangeCommand::Propose {
            id: id.clone(),
            author_names,
            edits: staged,
            bytes,
            replaces,
            forget,
            keeps_bases: true,
        };
        check_outcome(self.execute_change(command).await?, false)?;
        for old in replaced.iter().filter_map(|old| self.index.proposals().get(&old.id)) {
            if old.is_slot
                && old.decision.is_none()
                && let Err(error) = self.decide(&old, ProposalOutcome::Aborted, author, None).await
            {
                tracing::warn!(%error, id = &*old.id, "failed to withdraw a replaced proposal");
            }
        }
        Ok(id)
    }

    /// Applies a waiting proposal. The checks may have changed since it was stored, so they are made again.
    pub(crate) async fn approve(
        &self,
        proposal: &ProposedChange,
        approver: &Author,
        reason: Option<Box<str>>,
    ) -> Result<(), PublishError> {
        let kind = self.rules().approval.admit_approval(proposal, &approver.principal)?;
        let outcome = match kind {
            ApprovalKind::Ordinary => ProposalOutcome::Approved,
            ApprovalKind::Emergency if reason.is_some() => ProposalOutcome::EmergencyApproved,
            ApprovalKind::Emergency => return Err(PublishError::ReasonRequired),
        };
        let (change, unreadable) = self.proposed_change(proposal).await;
        unreadable.map_or(Ok(()), Err)?;
        let admitted = Box::pin(self.admit(change, approver, Purpose::Approve, Run::Real)).await?.accept()?;
        let _reservations = self.reserve_quota(&admitted)?;
        let bytes = proposal.edits.iter().map(|edit| self.largest_version(&edit.key).max(edit.size)).sum();
        self.history_limit.before_write(bytes).await;
        self.decide(proposal, outcome, approver, reason).await
    }

    /// Rejects or withdraws a waiting proposal.
    pub(crate) async fn abort(
        &self,
        proposal: &ProposedChange,
        author: &Author,
        reason: Option<Box<str>>,
    ) -> Result<(), PublishError> {
        self.rules().approval.admit_abort(proposal, &author.principal)?;
        self.decide(proposal, ProposalOutcome::Aborted, author, reason).await
    }

    /// Returns the change that `proposal` stores.
    /// A content that cannot be read is empty, and the first reason is returned too.
    pub(crate) async fn proposed_change(&self, proposal: &ProposedChange) -> (Change, Option<PublishError>) {
        let mut edits = Vec::new();
        let mut unreadable = None;
        for (position, stored) in proposal.edits.iter().enumerate() {
            let op = proposal.rebased(stored, self.index.get(&stored.key).as_deref());
            let mut edit = Edit::new(stored.key.clone(), op);
            if let ConfigOp::Publish { content, metadata, .. } = &mut edit.op {
                metadata.is_from_secret = metadata.seal.is_some();
                match self.proposed_text(proposal, position).await {
                    Ok(Some(text)) => *content = text,
                    Ok(None) => unreadable = unreadable.or(Some(PublishError::ProposalOutdated)),
                    Err(error) => unreadable = unreadable.or(Some(error.into())),
                }
            }
            edits.push(edit);
        }
        (Change { edits, comment: proposal.comment.clone(), ..Change::default() }, unreadable)
    }

    /// Returns the plain text of the base with the gray name `name`, if `proposal` has it.
    pub(crate) async fn base_text(
        &self,
        proposal: &ProposedChange,
        key: &ConfigKey,
        name: &str,
    ) -> Result<Option<String>, ReadError> {
        let Some((position, _)) = proposal.base(key, name) else { return Ok(None) };
        self.proposed_text(proposal, position).await
    }

    /// Returns the plain text at `position`, or `None` if there is none or it is gone.
    pub(crate) async fn proposed_text(
        &self,
        proposal: &ProposedChange,
        position: usize,
    ) -> Result<Option<String>, ReadError> {
        let Some((_, key, expected, _, seal)) = proposal.texts().find(|text| text.0 == position) else {
            return Ok(None);
        };
        let Some(Row::Text(text)) = self.store.get(&proposal.text_row(position, key)).await? else {
            return Ok(None);
        };
        let hashed = offload_if(text.len() > LARGE_CONTENT_BYTES, move || (md5_of(&text), text)).await;
        let (md5, text) = hashed.map_err(|_| ReadError::Busy)?;
        (md5 == expected).then(|| self.plain_text(key, seal, text)).transpose()
    }

    async fn decide(
        &self,
        proposal: &ProposedChange,
        outcome: ProposalOutcome,
        author: &Author,
        reason: Option<Box<str>>,
    ) -> Result<(), PublishError> {
        let id = proposal.id.clone();
        let decided = if let RowKey::Proposal(key) = proposal.row() {
            let op = match outcome {
                ProposalOutcome::Aborted => ConfigOp::Abort { id },
                _ => ConfigOp::Approve { id, emergency: outcome == ProposalOutcome::EmergencyApproved },
            };
            let terms = EditTerms { comment: reason, ..EditTerms::default() };
            self.execute_edit(ConfigEdit { terms, ..self.edit(key, op, author.clone()) }).await?
        } else {
            let decision =
                ProposalDecision { outcome, user: author.user.clone(), at: self.clock.date(), reason };
            self.execute_change(ChangeCommand::Decide { id, decision, retention: self.retention() }).await?
        };
        if decided == EditOutcome::Missing {
            Err(PublishError::ProposalOutdated)
        } else {
            check_outcome(decided, false)
        }
    }
}
