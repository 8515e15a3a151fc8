//! Replaces what older rows reveal of a secret: texts that are plain or under another key, and the MD5s
//! of plain texts.

use super::{Row, RowChange, RowKey, Rows, put, upload};
use crate::access::audit::{AuditEntry, ResourceChange};
use crate::config::{
    BaseVersion, ConfigCounters, ConfigKey, ConfigOp, ConfigVersion, Md5, ProposedChange, ProposedEdit, Seal,
};
use serde::{Deserialize, Serialize};

/// A text that the proposing node has encrypted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedText {
    /// The cipher text; empty for a record that was stored without its content.
    pub text: String,
    /// The MD5 of `text`.
    pub md5: Md5,
    /// The key, and the encrypted digest of the plain text.
    pub seal: Box<Seal>,
}

/// New forms of stored rows. Those that no longer exist are skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reseal {
    /// The contents of history records, by distinct numbers. A record's chunks are removed, so the older
    /// records that share them must be replaced first, or by the same command.
    History(Vec<(u64, SealedText)>),
    /// A text of a waiting or ended proposal.
    Proposal {
        /// The row of the proposal.
        row: RowKey,
        /// Its id, since a slot is used again.
        id: Box<str>,
        /// The position of the text.
        position: usize,
        /// The text.
        sealed: SealedText,
    },
    /// Entries of the audit log, by distinct numbers.
    Audit(Vec<(u64, AuditEntry)>),
}

pub(super) fn run<R: Rows>(rows: &R, reseal: &Reseal) -> Result<Vec<RowChange>, R::Error> {
    let mut changes = Vec::new();
    match reseal {
        Reseal::History(records) => {
            let Some(Row::ConfigCounters(mut counters)) = rows.get(&RowKey::ConfigCounters)? else {
                return Ok(changes);
            };
            for (number, sealed) in records {
                changes.extend(history_record(rows, *number, sealed, &mut counters)?);
            }
            changes.push(put(RowKey::ConfigCounters, Row::ConfigCounters(counters)));
        }
        Reseal::Proposal { row, id, position, sealed } => {
            return proposed_text(rows, row, id, *position, sealed);
        }
        Reseal::Audit(entries) => {
            for (number, entry) in entries {
                let key = RowKey::Audit(*number);
                changes.extend(rows.get(&key)?.map(|_| put(key, Row::Audit(Box::new(entry.clone())))));
            }
        }
    }
    Ok(changes)
}

fn history_record<R: Rows>(
    rows: &R,
    number: u64,
    sealed: &SealedText,
    counters: &mut ConfigCounters,
) -> Result<Vec<RowChange>, R::Error> {
    let locator_key = RowKey::HistoryLocator(number);
    let size = sealed.text.len() as u64;
    let seal = |version: &mut ConfigVersion| {
        version.md5 = sealed.md5;
        version.size = size;
        version.seal = Some(sealed.seal.clone());
    };
    let (old_size, mut changes) = match rows.get(&locator_key)? {
        Some(Row::Appended(mut appended)) => {
            let old_size = appended.record.version.size;
            seal(&mut appended.record.version);
            (old_size, vec![put(locator_key, Row::Appended(appended))])
        }
        Some(Row::HistoryLocator(mut locator)) => {
            let key = RowKey::History(locator.key.clone(), number);
            let Some(Row::History(mut record)) = rows.get(&key)? else { return Ok(Vec::new()) };
            seal(&mut record.version);
            let old_size = std::mem::replace(&mut locator.bytes, size);
            (old_size, vec![put(key, Row::History(record)), put(locator_key, Row::HistoryLocator(locator))])
        }
        _ => return Ok(Vec::new()),
    };
    counters.history_bytes = counters.history_bytes.saturating_sub(old_size).saturating_add(size);
    counters.has_secrets = true;
    changes.extend(replace_text(rows, RowKey::HistoryContent(number), old_size, sealed)?);
    Ok(changes)
}

fn proposed_text<R: Rows>(
    rows: &R,
    key: &RowKey,
    id: &str,
    position: usize,
    sealed: &SealedText,
) -> Result<Vec<RowChange>, R::Error> {
    let size = sealed.text.len() as u64;
    let seal = Some(sealed.seal.clone());
    let (row, text_key, old_size) = match (key, rows.get(key)?) {
        (RowKey::Proposal(config), Some(Row::Proposal(mut slot))) if *slot.id == *id => {
            slot.md5 = sealed.md5;
            slot.metadata.seal = seal;
            let old_size = std::mem::replace(&mut slot.size, size);
            // An ended slot has only the digest.
            let text_key = slot.decision.is_none().then(|| super::legacy::slot::content_key(config));
            (Row::Proposal(slot), text_key, old_size)
        }
        (_, Some(Row::ProposedChange(mut proposal))) => {
            let text = proposal.texts().find(|text| text.0 == position);
            let Some((_, config, _, old_size, _)) = text else { return Ok(Vec::new()) };
            let text_key = Some(proposal.text_row(position, config));
            set_digest(&mut proposal, position, sealed);
            (Row::ProposedChange(proposal), text_key, old_size)
        }
        _ => return Ok(Vec::new()),
    };
    let mut changes = vec![put(key.clone(), row)];
    if let Some(text_key) = text_key {
        changes.extend(replace_text(rows, text_key, old_size, sealed)?);
    }
    Ok(changes)
}

/// Describes `sealed` in the edit or the base whose text is at `position`.
fn set_digest(proposal: &mut ProposedChange, position: usize, sealed: &SealedText) {
    let digest = (sealed.md5, sealed.text.len() as u64, Some(sealed.seal.clone()));
    let base = position.checked_sub(proposal.edits.len()).and_then(|index| proposal.bases.get_mut(index));
    match (proposal.edits.get_mut(position), base) {
        (Some(ProposedEdit { op: ConfigOp::Publish { md5, metadata, .. }, size, .. }), _) => {
            (*md5, *size, metadata.seal) = digest;
        }
        (_, Some(BaseVersion { version, .. })) => (version.md5, version.size, version.seal) = digest,
        _ => {}
    }
}

fn replace_text<R: Rows>(
    rows: &R,
    key: RowKey,
    old_size: u64,
    sealed: &SealedText,
) -> Result<Vec<RowChange>, R::Error> {
    let mut changes = upload::remove_content(rows, key.clone(), old_size)?;
    changes.retain(|change| change.key != key);
    changes.push(put(key, Row::Text(sealed.text.clone())));
    Ok(changes)
}

impl AuditEntry {
    /// Hides the MD5s of the plain texts of configurations that are secrets now.
    /// Returns whether there were any.
    pub fn hide_plain_digests(&mut self, is_secret: impl Fn(&ConfigKey) -> bool) -> bool {
        let secrets =
            self.changes.iter_mut().filter(|change| change.config().is_some_and(|key| is_secret(&key)));
        secrets.map(hide_plain_digests).filter(|is_changed| *is_changed).count() > 0
    }
}

fn hide_plain_digests(change: &mut ResourceChange) -> bool {
    let seals: Vec<_> =
        change.fields.iter().filter(|field| field.name.ends_with("seal.digest")).cloned().collect();
    let mut is_changed = false;
    for field in &mut change.fields {
        // The row of a migration is an MD5, and so has no field name.
        let Some(version) = field.name.strip_suffix("md5").or(field.name.is_empty().then_some("")) else {
            continue;
        };
        // The MD5 of a cipher text always changes together with its seal.
        let seal = seals.iter().find(|seal| seal.name.starts_with(version));
        let is_sealed = seal.map_or([false; 2], |seal| [!seal.before.is_empty(), !seal.after.is_empty()]);
        for (value, is_sealed) in [&mut field.before, &mut field.after].into_iter().zip(is_sealed) {
            if !is_sealed && value.parse::<Md5>().is_ok() {
                *value = super::audit::REDACTED.into();
                is_changed = true;
            }
        }
    }
    is_changed
}
