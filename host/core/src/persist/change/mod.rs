//! Applies a list of edits atomically, at once or after its approval.

use super::config::{self, Origin};
use super::staged::StagedRows;
use super::{Reply, Row, RowChange, RowKey, Rows, proposal, put, remove, upload};
use crate::config::{
    ConfigEdit, ConfigOp, EditTerms, HistoryRetention, ProposalDecision, ProposalOutcome, ProposedChange,
    ProposedEdit,
};
use serde::{Deserialize, Serialize};

/// An operation on a list of edits, each of another version.
/// Their conditions refer to the state before the first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ChangeCommand {
    /// Applies all edits, or none.
    Apply(Vec<ConfigEdit>),
    /// Stores the edits as a proposal, if they could be applied now. The first has its author, time and note.
    Propose {
        /// Its id.
        id: Box<str>,
        /// See [`ProposedChange::author_names`].
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        author_names: Vec<String>,
        /// Its edits.
        edits: Vec<ConfigEdit>,
        /// See [`ProposedChange::bytes`].
        bytes: u64,
        /// The proposals of the same author that it ends.
        replaces: Vec<Box<str>>,
        /// The rows of ended proposals to remove, which keeps them bounded.
        forget: Vec<RowKey>,
        /// Whether to store the bases of the edits.
        /// Unset in entries from before all members ran release 0.6.0, which must apply as they did.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        keeps_bases: bool,
    },
    /// Ends a waiting proposal. An approval applies its edits in the name of its author.
    Decide {
        /// Its id.
        id: Box<str>,
        /// The decision.
        decision: ProposalDecision,
        /// History retention limits.
        retention: HistoryRetention,
    },
}

/// Computes the reply and the row changes for `command`.
pub(super) fn run<R: Rows>(rows: &R, command: &ChangeCommand) -> Result<(Reply, Vec<RowChange>), R::Error> {
    let mut staged = StagedRows::new(rows);
    let reply = match command {
        ChangeCommand::Apply(edits) => apply(&mut staged, edits.clone())?,
        ChangeCommand::Propose { id, author_names, edits, bytes, replaces, forget, keeps_bases } => {
            for key in forget {
                staged.stage(proposal::forget(rows, key)?);
            }
            let reply = match apply(&mut StagedRows::new(rows), edits.clone())? {
                Reply::Done => propose(&mut staged, id, author_names.clone(), edits, *bytes, replaces)?,
                rejection => rejection,
            };
            if *keeps_bases && reply == Reply::Done {
                proposal::keep_bases(&mut staged, id)?;
            }
            reply
        }
        ChangeCommand::Decide { id, decision, retention } => decide(&mut staged, id, decision, *retention)?,
    };
    Ok((reply, if reply == Reply::Done { staged.into_changes() } else { Vec::new() }))
}

fn apply<R: Rows>(rows: &mut StagedRows<'_, R>, mut edits: Vec<ConfigEdit>) -> Result<Reply, R::Error> {
    for edit in &mut edits {
        if !edit.terms.hold_for(config::read_config(rows, &edit.key)?.as_deref()) {
            return Ok(Reply::Conflict);
        }
        edit.terms.expected.clear();
    }
    for edit in &edits {
        match config::edit(rows, edit, Origin::Local)? {
            (Reply::Done, changes) => rows.stage(changes),
            (rejection, _) => return Ok(rejection),
        }
    }
    Ok(Reply::Done)
}

fn propose<R: Rows>(
    rows: &mut StagedRows<'_, R>,
    id: &str,
    author_names: Vec<String>,
    edits: &[ConfigEdit],
    bytes: u64,
    replaces: &[Box<str>],
) -> Result<Reply, R::Error> {
    let Some(first) = edits.first() else { return Ok(Reply::Missing) };
    let mut new = ProposedChange {
        id: id.into(),
        author: first.user.clone().unwrap_or_default(),
        author_names,
        ip: first.ip.clone(),
        at: first.at,
        comment: first.terms.comment.clone(),
        edits: Vec::new(),
        bases: Vec::new(),
        bytes,
        decision: None,
        is_slot: false,
    };
    if rows.get(&new.row())?.is_some() {
        return Ok(Reply::Exists);
    }
    for (position, ConfigEdit { key, op, terms, .. }) in edits.iter().enumerate() {
        // A beta release is derived from the version for all clients, so it would undo a fix of that.
        let base = matches!(op, ConfigOp::Publish { .. } | ConfigOp::CommitUpload { .. }).then(String::new);
        let seen = terms.expected.iter().map(|seen| seen.name.to_string());
        let watched = op.versions().chain(base).chain(seen).collect();
        let (text, size) = match op {
            ConfigOp::Publish { content, .. } => (Some(Row::Text(content.clone())), content.len() as u64),
            ConfigOp::CommitUpload { upload: id, .. } => {
                let Some(pending) = upload::pending(rows, *id)? else { return Ok(Reply::IncompleteUpload) };
                rows.stage([remove(RowKey::Upload(*id))]);
                (Some(Row::Chunked(pending.reference(*id))), pending.bytes)
            }
            ConfigOp::PublishPieces { .. } => return Ok(Reply::IncompleteUpload),
            _ => (None, 0),
        };
        rows.stage(text.map(|text| put(new.text_row(position, key), text)));
        let op = match op {
            ConfigOp::Publish { md5, metadata, gray, .. }
            | ConfigOp::CommitUpload { md5, metadata, gray, .. } => {
                let metadata = metadata.clone();
                let gray = gray.clone();
                ConfigOp::Publish { content: String::new(), md5: *md5, metadata, gray, expected_md5: None }
            }
            op => op.clone(),
        };
        new.edits.push(ProposedEdit { key: key.clone(), op, size, watched, has_base: false });
    }
    for id in replaces {
        if let Some(old) = proposal::waiting(rows, id)?.filter(|old| old.author == new.author) {
            proposal::end(rows, *old, first, ProposalOutcome::Replaced)?;
        }
    }
    proposal::write(rows, new)?;
    Ok(Reply::Done)
}

fn decide<R: Rows>(
    rows: &mut StagedRows<'_, R>,
    id: &str,
    decision: &ProposalDecision,
    retention: HistoryRetention,
) -> Result<Reply, R::Error> {
    let Some(found) = proposal::waiting(rows, id)? else { return Ok(Reply::Missing) };
    // First, so that its own edits do not supersede it.
    proposal::write(rows, ProposedChange { decision: Some(decision.clone()), ..(*found).clone() })?;
    let is_emergency = decision.outcome == ProposalOutcome::EmergencyApproved;
    if !is_emergency && decision.outcome != ProposalOutcome::Approved {
        return Ok(Reply::Done);
    }
    let comment = found.comment.clone();
    let approver = decision.user.clone();
    let terms = EditTerms { comment, approver, is_emergency, ..EditTerms::default() };
    let mut edits = Vec::new();
    for (position, edit) in found.edits.iter().enumerate() {
        let key = edit.key.clone();
        let mut op = found.rebased(edit, config::read_config(rows, &key)?.as_deref());
        if let ConfigOp::Publish { content, .. } = &mut op {
            let text = proposal::copy_text(rows, &found.text_row(position, &key))?;
            let Some(text) = text else { return Ok(Reply::IncompleteUpload) };
            *content = text;
        }
        let user = Some(found.author.clone());
        let ip = found.ip.clone();
        edits.push(ConfigEdit { key, op, at: decision.at, user, ip, retention, terms: terms.clone() });
    }
    apply(rows, edits)
}

#[cfg(test)]
mod tests;
