//! Consistency checks for a data file.

use super::look_into;
use super::report::{Examination, Facts, Finding, Kind};
use crate::error::{OpenError, rebuild_advice, remedy};
use crate::membership::group::Group;
use crate::schema::records::{AppliedRecord, LogIdRecord, MembershipRecord, SnapshotRecord, VoteRecord};
use crate::schema::tables::{LOG, ROWS, meta};
use crate::state::quarantine::{self, Quarantined};
use crate::storage::db::{TxnError, get_meta};
use crate::storage::log_store::entry_of;
use crate::storage::rows::{change_of, payload};
use crate::storage::{corruption_marker, snapshot};
use crate::types::{Batch, EncodedCommand};
use openraft::EntryPayload;
use redb::{ReadTransaction, ReadableTable, ReadableTableMetadata};
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;

/// Findings of one kind that are listed one by one; the rest are counted.
const LISTED: usize = 20;

/// Checks the checksums, log, rows, snapshot and membership of a stopped node, without writing. An empty file
/// yields an empty result.
///
/// # Errors
/// Returns [`OpenError::Corrupt`] if checksums are wrong or it is not a Muster file, or another
/// [`OpenError`].
pub fn examine(path: &Path) -> Result<Examination, OpenError> {
    let Some((db, node)) = look_into(path)? else { return Ok(Examination::default()) };
    let recorded = corruption_marker::recorded(path)
        .map_err(|source| OpenError::Io { path: path.to_owned(), source })?;
    let copy = snapshot::current(&db)?;
    let examined = db.read(|txn| {
        let mut look = Look { path, txn, facts: Facts { node, ..Facts::default() }, findings: Vec::new() };
        if let Some(reason) = recorded {
            look.damage(format!("the node found that the file is damaged: {reason}"));
        }
        look.at_all(copy)?;
        let quarantine = look.at_quarantine()?;
        Ok(Examination { facts: look.facts, findings: look.findings, quarantine })
    });
    Ok(examined?)
}

struct Look<'a> {
    path: &'a Path,
    txn: &'a ReadTransaction,
    facts: Facts,
    findings: Vec<Finding>,
}

struct Ends {
    purged: Option<LogIdRecord>,
    applied: AppliedRecord,
    snapshot: Option<SnapshotRecord>,
}

impl Look<'_> {
    fn damage(&mut self, what: impl Into<String>) {
        self.findings.push(Finding { kind: Kind::Damage, what: what.into(), remedy: remedy(self.path) });
    }

    /// Reports the first findings and the number of the rest.
    fn damages(&mut self, mut all: Vec<String>) {
        let more = all.len().saturating_sub(LISTED);
        all.truncate(LISTED);
        all.into_iter().for_each(|what| self.damage(what));
        if more > 0 {
            self.damage(format!("{more} more like these"));
        }
    }

    /// Turns a decoding error into a finding. I/O errors are returned.
    fn decoded<T>(&mut self, read: Result<T, TxnError>) -> Result<Option<T>, TxnError> {
        match read {
            Ok(value) => Ok(Some(value)),
            Err(error) => {
                self.damage(describe(error)?);
                Ok(None)
            }
        }
    }

    fn meta<T: serde::de::DeserializeOwned>(&mut self, key: &str) -> Result<Option<T>, TxnError> {
        let read = get_meta(self.txn, key);
        Ok(self.decoded(read)?.flatten())
    }

    fn at_all(&mut self, copy: Option<(SnapshotRecord, File)>) -> Result<(), TxnError> {
        let group: Option<Group> = self.meta(meta::GROUP)?;
        let vote: Option<VoteRecord> = self.meta(meta::VOTE)?;
        let committed: Option<LogIdRecord> = self.meta(meta::COMMITTED)?;
        let ends = Ends {
            purged: self.meta(meta::PURGED)?,
            applied: self.meta(meta::APPLIED)?.unwrap_or_default(),
            snapshot: match self.meta(meta::SNAPSHOT)? {
                Some(earlier) => Some(earlier),
                None => self.meta(meta::COPY)?,
            },
        };
        self.facts.group = group.map(|group| group.to_string());
        self.facts.term = vote.map(|vote| vote.term);
        self.facts.committed = committed.map(|id| id.index);
        self.facts.purged = ends.purged.map(|id| id.index);
        self.facts.applied = ends.applied.last.map(|id| id.index);
        self.facts.snapshot =
            ends.snapshot.as_ref().and_then(|snapshot| snapshot.covers.last).map(|id| id.index);
        let membership = self.at_log(&ends)?;
        self.at_ends(&ends);
        self.at_membership(&membership, &ends)?;
        self.at_rows()?;
        match copy {
            Some((record, file)) if record.covers.last == ends.applied.last => self.at_snapshot(&file),
            _ => Ok(()),
        }
    }

    /// Checks that entries are readable and contiguous. Returns the effective membership.
    fn at_log(&mut self, ends: &Ends) -> Result<MembershipRecord, TxnError> {
        let mut membership = ends.applied.membership.membership().clone();
        let mut next = ends.purged.map_or(0, |id| id.index + 1);
        let mut term = ends.purged.map_or(0, |id| id.term);
        let log = self.txn.open_table(LOG)?;
        for stored in log.iter()? {
            let (index, value) = stored?;
            let index = index.value();
            self.facts.first_log.get_or_insert(index);
            self.facts.last_log = Some(index);
            if index != next {
                self.damage(format!("the log has entry {index} where entry {next} was expected"));
            }
            next = index + 1;
            let Some(entry) = self.decoded(entry_of(index, value.value()))? else { continue };
            let id = LogIdRecord::from(entry.log_id);
            if id.index != index || id.term < term {
                self.damage(format!(
                    "log entry {index} is labelled as entry {} of term {}, after term {term}",
                    id.index, id.term
                ));
            }
            term = term.max(id.term);
            if ends.applied.last.is_some_and(|last| last.index == index && last != id) {
                self.damage(format!("applied entry {index} differs from the entry in the log"));
            }
            let is_new = ends.applied.last.is_none_or(|last| index > last.index);
            match entry.payload {
                EntryPayload::Membership(new) if is_new => membership = (&new).into(),
                EntryPayload::Normal(batch) if is_new => self.at_commands(index, &batch),
                _ => {}
            }
        }
        self.facts.last_log_term = self.facts.last_log.max(self.facts.purged).map(|_| term);
        if self.facts.term.unwrap_or(0) < term {
            self.damage(format!("the log has entries of term {term}, which is later than this node's last vote"));
        }
        Ok(membership)
    }

    fn at_commands(&mut self, index: u64, batch: &Batch) {
        for (number, command) in batch.commands.iter().enumerate() {
            let Err(error) = command.decode() else { continue };
            self.findings.push(Finding {
                kind: Kind::Quarantine,
                what: format!("this release does not know command {number} of log entry {index}: {error}"),
                remedy: "It is not in the rows yet, and would be put into quarantine. Start a release that knows it: \
                         the newest one that any member runs."
                    .into(),
            });
        }
    }

    /// Log, rows and snapshot have to overlap.
    fn at_ends(&mut self, ends: &Ends) {
        let Facts { purged, last_log, applied, snapshot, committed, .. } = self.facts;
        let end = last_log.max(purged);
        if applied < purged {
            let what = format!(
                "the log is purged up to entry {}, but only entries up to {} are applied",
                shown(purged),
                shown(applied)
            );
            if last_log.is_none() && !ends.applied.membership.membership().is_only_voter(self.facts.node) {
                let remedy =
                    "A snapshot was not installed. Start the node: it fetches the snapshot again.".into();
                self.findings.push(Finding { kind: Kind::Damage, what, remedy });
                return;
            }
            self.damage(what);
        }
        if applied > end && snapshot < applied {
            self.damage(format!(
                "entries up to {} are applied, the log ends at {}, and no snapshot covers the rest",
                shown(applied),
                shown(end)
            ));
        }
        if snapshot > applied {
            self.damage(format!(
                "the snapshot covers entries up to {}, but only entries up to {} are applied",
                shown(snapshot),
                shown(applied)
            ));
        }
        if ends.snapshot.is_some() && snapshot < purged {
            self.damage(format!(
                "the log is purged up to entry {}, but the snapshot only covers entries up to {}",
                shown(purged),
                shown(snapshot)
            ));
        }
        if committed > end.max(applied) {
            self.damage(format!(
                "entry {} is committed, and the log ends with {}: acknowledged writes are missing",
                shown(committed),
                shown(end)
            ));
        }
    }

    /// A member that is still joining is not in the membership either, and needs nothing.
    fn at_membership(&mut self, membership: &MembershipRecord, ends: &Ends) -> Result<(), TxnError> {
        self.facts.members = membership.members();
        self.facts.changing = membership.is_changing();
        let node = self.facts.node;
        let retired: BTreeMap<u64, IgnoredAny> = self.meta(meta::RETIRED)?.unwrap_or_default();
        let was_member = retired.contains_key(&node)
            || ends.applied.membership.membership().addresses().contains_key(&node);
        if was_member && !membership.addresses().contains_key(&node) {
            self.findings.push(Finding {
                kind: Kind::Membership,
                what: format!("node {node} is no longer a member of its group"),
                remedy: format!("To have it join again, {}.", rebuild_advice(self.path)),
            });
        }
        Ok(())
    }

    fn at_rows(&mut self) -> Result<(), TxnError> {
        let rows = self.txn.open_table(ROWS)?;
        self.facts.rows = rows.len()?;
        let mut wrong = Vec::new();
        for row in rows.iter()? {
            let (key, value) = row?;
            wrong.extend(change_of(key.value(), value.value()).err().map(describe).transpose()?);
        }
        self.damages(wrong);
        Ok(())
    }

    /// Compares the rows with a snapshot of the same index. A damaged or missing snapshot is no finding: the
    /// node rebuilds it.
    fn at_snapshot(&mut self, file: &File) -> Result<(), TxnError> {
        let mut copy = snapshot::Reader::new(file)?;
        let mut same = true;
        for row in self.txn.open_table(ROWS)?.iter()? {
            let (key, value) = row?;
            let copied = copy.next()?;
            let row = payload(key.value(), value.value()).ok();
            same &= copied.is_some_and(|(k, v)| (k.as_slice(), Some(v.as_slice())) == (key.value(), row));
        }
        if !same || copy.next()?.is_some() {
            self.damage("the snapshot and the rows contain the same entries, but differ");
        }
        Ok(())
    }

    fn at_quarantine(&mut self) -> Result<Vec<Quarantined>, TxnError> {
        self.facts.quarantined = quarantine::count(self.txn)?;
        let read = quarantine::all(self.txn);
        let kept = self.decoded(read)?.unwrap_or_default();
        for one in kept.iter().take(LISTED) {
            self.findings.push(quarantined(one, self.path));
        }
        let more = self.facts.quarantined.saturating_sub(kept.len().min(LISTED) as u64);
        if more > 0 {
            let what = format!("{more} more commands are in quarantine");
            self.findings.push(Finding {
                kind: Kind::Quarantine,
                what,
                remedy: unknown_command_remedy(self.path),
            });
        }
        Ok(kept)
    }
}

fn unknown_command_remedy(path: &Path) -> String {
    format!(
        "If other members run a newer release, they may have applied it, and the rows of this node differ: upgrade it and {}. \
         If all members skipped it, the write did not happen: write it again if you need it, and clear the alert with \
         clearQuarantine.",
        rebuild_advice(path)
    )
}

fn quarantined(one: &Quarantined, path: &Path) -> Finding {
    let Quarantined { index, number, bytes, reason, command } = one;
    let what = format!("command {number} of log entry {index} ({bytes} bytes) is in quarantine: {reason}");
    let known = serde_json::from_str::<EncodedCommand>(command).is_ok_and(|command| command.decode().is_ok());
    let remedy = match known {
        false => unknown_command_remedy(path),
        true => format!(
            "This release knows the command. If other members have applied it, the rows of this node differ from theirs: {}. If \
             all members skipped it, or this is a single node, the write did not happen: write it again if you need it, and \
             clear the alert with clearQuarantine.",
            rebuild_advice(path)
        ),
    };
    Finding { kind: Kind::Quarantine, what, remedy }
}

/// Describes a value that is corrupt or cannot be decoded. I/O errors are passed on.
fn describe(error: TxnError) -> Result<String, TxnError> {
    match error {
        TxnError::Undecodable { what, reason } => Ok(format!("{what} cannot be decoded: {reason}")),
        TxnError::Corrupt(reason) => Ok(reason),
        TxnError::Redb(_) => Err(error),
    }
}

fn shown(index: Option<u64>) -> String {
    index.map_or_else(|| "none".into(), |index| index.to_string())
}
