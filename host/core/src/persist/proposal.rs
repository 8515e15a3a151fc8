//! The rows of proposals, and how a write supersedes them.

use super::staged::StagedRows;
use super::{Row, RowChange, RowKey, Rows, put, remove, upload};
use crate::config::{
    BaseVersion, Config, ConfigEdit, ConfigKey, ConfigVersion, GrayRule, MAX_BASE_BYTES, PROPOSAL_CONTENT,
    ProposalDecision, ProposalOutcome, ProposedChange, ProposedEdit,
};
use std::collections::BTreeSet;

impl ProposedChange {
    /// Returns the key of its row.
    pub fn row(&self) -> RowKey {
        match self.keys().next().filter(|_| self.is_slot) {
            Some(key) => RowKey::Proposal(key.clone()),
            None => RowKey::ProposedChange(self.id.to_string()),
        }
    }

    /// Returns the key of the row with the text at `position`, which is for `key`.
    pub fn text_row(&self, position: usize, key: &ConfigKey) -> RowKey {
        let suffix = if self.is_slot { String::new() } else { format!("-{}-{position}", self.id) };
        RowKey::ConfigContent(key.clone(), format!("{PROPOSAL_CONTENT}{suffix}"))
    }
}

/// Returns the proposal `id`, if it waits.
pub(super) fn waiting<R: Rows>(rows: &R, id: &str) -> Result<Option<Box<ProposedChange>>, R::Error> {
    Ok(match rows.get(&RowKey::ProposedChange(id.to_owned()))? {
        Some(Row::ProposedChange(proposal)) if proposal.decision.is_none() => Some(proposal),
        _ => None,
    })
}

fn waiting_ids<R: Rows>(rows: &R, key: &ConfigKey) -> Result<Vec<String>, R::Error> {
    Ok(match rows.get(&RowKey::WaitingChanges(key.clone()))? {
        Some(Row::WaitingChanges(ids)) => ids,
        _ => Vec::new(),
    })
}

/// Writes `proposal`, and lists it for its configurations only while it waits.
pub(super) fn write<R: Rows>(rows: &mut StagedRows<'_, R>, proposal: ProposedChange) -> Result<(), R::Error> {
    for key in proposal.keys() {
        let mut ids = waiting_ids(rows, key)?;
        ids.retain(|id| **id != *proposal.id);
        ids.extend(proposal.decision.is_none().then(|| proposal.id.to_string()));
        let row = (!ids.is_empty()).then_some(Row::WaitingChanges(ids));
        rows.stage([RowChange { key: RowKey::WaitingChanges(key.clone()), row }]);
    }
    rows.stage([put(proposal.row(), Row::ProposedChange(Box::new(proposal)))]);
    Ok(())
}

/// Returns a copy of the content in the row `key`, since chunks have one owner.
pub(super) fn copy_text<R: Rows>(rows: &R, key: &RowKey) -> Result<Option<String>, R::Error> {
    match rows.get(key)? {
        Some(Row::Text(text)) => Ok(Some(text)),
        Some(Row::Chunked(chunks)) => chunks.join(|key| rows.get(key)),
        _ => Ok(None),
    }
}

/// Copies the current versions into the waiting proposal `id`, for each edit whose base fits.
pub(super) fn keep_bases<R: Rows>(rows: &mut StagedRows<'_, R>, id: &str) -> Result<(), R::Error> {
    let Some(mut proposal) = waiting(rows, id)? else { return Ok(()) };
    let mut budget = MAX_BASE_BYTES;
    let mut edits = proposal.edits.clone();
    for edit in &mut edits {
        let bases = missing_bases(rows, &proposal, edit)?;
        let Some(rest) = budget.checked_sub(bases.iter().map(BaseVersion::bytes).sum()) else { continue };
        budget = rest;
        edit.has_base = true;
        for base in bases {
            let text = copy_text(rows, &RowKey::ConfigContent(edit.key.clone(), base.name()))?;
            let row = proposal.text_row(proposal.edits.len() + proposal.bases.len(), &edit.key);
            rows.stage(text.map(|text| put(row, Row::Text(text))));
            proposal.bases.push(base);
        }
    }
    proposal.edits = edits;
    proposal.bytes = proposal.bytes.saturating_add(MAX_BASE_BYTES - budget);
    write(rows, *proposal)
}

/// Returns the formal version and the one that `edit` acts on, unless `proposal` has them for another edit.
fn missing_bases<R: Rows>(
    rows: &R,
    proposal: &ProposedChange,
    ProposedEdit { key, op, .. }: &ProposedEdit,
) -> Result<Vec<BaseVersion>, R::Error> {
    let Some(Row::Config(current)) = rows.get(&RowKey::Config(key.clone()))? else { return Ok(Vec::new()) };
    let names = BTreeSet::from([String::new(), op.version()]);
    let missing = names.iter().filter(|name| proposal.base(key, name).is_none());
    Ok(missing.filter_map(|name| BaseVersion::of(key, &current, name)).collect())
}

/// Records `edit` as the end of `proposal`.
pub(super) fn end<R: Rows>(
    rows: &mut StagedRows<'_, R>,
    proposal: ProposedChange,
    edit: &ConfigEdit,
    outcome: ProposalOutcome,
) -> Result<(), R::Error> {
    let decision = ProposalDecision { outcome, user: edit.user.clone(), at: edit.at, reason: None };
    write(rows, ProposedChange { decision: Some(decision), ..proposal })
}

/// Returns the changes that remove the proposal in the row `key` with its texts, if it has ended.
pub(super) fn forget<R: Rows>(rows: &R, key: &RowKey) -> Result<Vec<RowChange>, R::Error> {
    let mut changes = vec![remove(key.clone())];
    match rows.get(key)? {
        Some(Row::Proposal(slot)) if slot.decision.is_some() => {}
        Some(Row::ProposedChange(proposal)) if proposal.decision.is_some() => {
            for (position, config, _, size, _) in proposal.texts() {
                changes.extend(upload::remove_content(rows, proposal.text_row(position, config), size)?);
            }
        }
        _ => changes.clear(),
    }
    Ok(changes)
}

/// Returns the changes that end each proposal which would undo something that `edit` does in `changes`.
pub(super) fn supersede<R: Rows>(
    rows: &R,
    edit: &ConfigEdit,
    changes: &[RowChange],
) -> Result<Vec<RowChange>, R::Error> {
    let ids = waiting_ids(rows, &edit.key)?;
    let key = RowKey::Config(edit.key.clone());
    let Some(after) = changes.iter().find(|change| !ids.is_empty() && change.key == key) else {
        return Ok(Vec::new());
    };
    let before = rows.get(&key)?;
    let has_changed =
        |name: &String| match (version(before.as_ref(), name), version(after.row.as_ref(), name)) {
            (Some((old, old_rule)), Some((new, new_rule))) => {
                (old.md5 != new.md5 && edit.terms.same_as != Some(old.md5))
                    || (old.kind, &old.encrypted_key, old_rule) != (new.kind, &new.encrypted_key, new_rule)
            }
            (old, new) => old.is_some() != new.is_some(),
        };
    let mut staged = StagedRows::new(rows);
    for id in ids {
        if let Some(proposal) = waiting(rows, &id)?
            && proposal.edits.iter().any(|own| own.key == edit.key && own.watched.iter().any(has_changed))
        {
            end(&mut staged, *proposal, edit, ProposalOutcome::Superseded)?;
        }
    }
    Ok(staged.into_changes())
}

fn version<'a>(row: Option<&'a Row>, name: &str) -> Option<(&'a ConfigVersion, Option<&'a GrayRule>)> {
    let Some(Row::Config(config)) = row else { return None };
    let Config { formal, gray, .. } = &**config;
    match name {
        "" => Some((formal.as_ref()?, None)),
        name => gray.get(name).map(|gray| (&gray.version, Some(&gray.rule))),
    }
}
