//! Stores proposals in the form of release 0.4.0, one per configuration, and records their end.

use crate::config::{
    ConfigEdit, ConfigKey, Md5, NewProposal, PROPOSAL_CONTENT, Proposal, ProposalDecision, ProposalOutcome,
    PublishMetadata,
};
use crate::persist::{Reply, Row, RowChange, RowKey, Rows, put, remove, upload};

fn read<R: Rows>(rows: &R, key: &ConfigKey) -> Result<Option<Box<Proposal>>, R::Error> {
    Ok(match rows.get(&RowKey::Proposal(key.clone()))? {
        Some(Row::Proposal(proposal)) => Some(proposal),
        _ => None,
    })
}

/// Returns the proposal for `key`, if it is undecided.
pub(in crate::persist) fn waiting<R: Rows>(
    rows: &R,
    key: &ConfigKey,
) -> Result<Option<Box<Proposal>>, R::Error> {
    Ok(read(rows, key)?.filter(|proposal| proposal.decision.is_none()))
}

pub(in crate::persist) fn content_key(key: &ConfigKey) -> RowKey {
    RowKey::ConfigContent(key.clone(), PROPOSAL_CONTENT.to_owned())
}

/// Stores `content` as a proposal. Replies `Exists` if that of another author is waiting.
pub(in crate::persist) fn store<R: Rows>(
    rows: &R,
    edit: &ConfigEdit,
    new: &NewProposal,
    (md5, size, metadata): (Md5, u64, &PublishMetadata),
    content: Row,
) -> Result<(Reply, Vec<RowChange>), R::Error> {
    let author = edit.user.clone().unwrap_or_default();
    let content_key = content_key(&edit.key);
    let mut changes = match waiting(rows, &edit.key)? {
        Some(other) if other.author != author => return Ok((Reply::Exists, Vec::new())),
        Some(own) => upload::remove_content(rows, content_key.clone(), own.size)?,
        None => Vec::new(),
    };
    changes.retain(|change| change.key != content_key);
    if let Some(key) = new.evict.as_ref().filter(|key| **key != edit.key)
        && read(rows, key)?.is_some_and(|old| old.decision.is_some())
    {
        changes.push(remove(RowKey::Proposal(key.clone())));
    }
    let proposal = Proposal {
        id: new.id.clone(),
        author,
        ip: edit.ip.clone(),
        at: edit.at,
        comment: edit.terms.comment.clone(),
        md5,
        size,
        metadata: metadata.clone(),
        decision: None,
    };
    changes.push(put(RowKey::Proposal(edit.key.clone()), Row::Proposal(Box::new(proposal))));
    changes.push(put(content_key, content));
    Ok((Reply::Done, changes))
}

/// Returns the change that records `edit` as the end of `proposal`.
pub(in crate::persist) fn decide(
    edit: &ConfigEdit,
    mut proposal: Box<Proposal>,
    outcome: ProposalOutcome,
) -> RowChange {
    let user = edit.user.clone();
    let reason = edit.terms.comment.clone();
    proposal.decision = Some(ProposalDecision { outcome, user, at: edit.at, reason });
    put(RowKey::Proposal(edit.key.clone()), Row::Proposal(proposal))
}

/// Ends `proposal` and removes its content.
pub(in crate::persist) fn discard<R: Rows>(
    rows: &R,
    edit: &ConfigEdit,
    proposal: Box<Proposal>,
    outcome: ProposalOutcome,
) -> Result<Vec<RowChange>, R::Error> {
    let mut changes = upload::remove_content(rows, content_key(&edit.key), proposal.size)?;
    changes.push(decide(edit, proposal, outcome));
    Ok(changes)
}
