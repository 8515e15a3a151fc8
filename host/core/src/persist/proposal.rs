//! The rows of proposals, and how a write supersedes them.

use super::staged::StagedRows;
use super::{Row, RowChange, RowKey, Rows, put, remove, upload};
use crate::config::{
    Config, ConfigEdit, ConfigKey, ConfigVersion, GrayRule, PROPOSAL_CONTENT, ProposalDecision,
    ProposalOutcome, ProposedChange,
};

impl ProposedChange {
    /// Returns the key of its row.
    pub fn row(&self) -> RowKey {
        match self.keys().next().filter(|_| self.is_slot) {
            Some(key) => RowKey::Proposal(key.clone()),
            None => RowKey::ProposedChange(self.id.to_string()),
        }
    }

    /// Returns the key of the row with the text of the edit at `position`, which is for `key`.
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
    let (ids, key) = (waiting_ids(rows, &edit.key)?, RowKey::Config(edit.key.clone()));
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
