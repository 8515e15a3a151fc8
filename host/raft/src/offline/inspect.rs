//! Consistency checks for a data file.

use super::open_read_only;
use super::report::{DataFileFacts, DataFileProblem, DataFileProblemKind, Examination};
use crate::error::{OpenError, rebuild_advice, remedy};
use crate::membership::group::RaftGroupId;
use crate::schema::records::{AppliedRecord, LogIdRecord, MembershipRecord, SnapshotRecord, VoteRecord};
use crate::schema::tables::{LOG, ROWS, meta};
use crate::state::quarantine::{self, QuarantinedCommand};
use crate::storage::db::{TxnError, get_meta};
use crate::storage::log_store::decode_entry;
use crate::storage::rows::{payload, read_change};
use crate::storage::{corruption_marker, snapshot};
use crate::types::{CommandBatch, EncodedCommand};
use openraft::EntryPayload;
use redb::{ReadTransaction, ReadableTable, ReadableTableMetadata};
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;

/// Maximum number of listed findings of one kind; the rest are counted.
const MAX_LISTED_FINDINGS: usize = 20;

/// Checks the checksums, log, rows, snapshot and membership of a stopped node, without writing. An empty file
/// yields an empty result.
///
/// # Errors
/// Returns [`OpenError::Corrupt`] if checksums are wrong or it is not a Muster file, or another
/// [`OpenError`].
pub fn examine(path: &Path) -> Result<Examination, OpenError> {
    let Some((db, node)) = open_read_only(path)? else { return Ok(Examination::default()) };
    let recorded = corruption_marker::recorded(path)
        .map_err(|source| OpenError::Io { path: path.to_owned(), source })?;
    let snapshot_file = snapshot::current(&db)?;
    let examined = db.read(|txn| {
        let mut examiner = Examiner {
            path,
            txn,
            facts: DataFileFacts { node, ..DataFileFacts::default() },
            findings: Vec::new(),
        };
        if let Some(reason) = recorded {
            examiner.report_damage(format!("the node found that the file is damaged: {reason}"));
        }
        examiner.check_all(snapshot_file)?;
        let quarantine = examiner.check_quarantine()?;
        Ok(Examination { facts: examiner.facts, findings: examiner.findings, quarantine })
    });
    Ok(examined?)
}

struct Examiner<'a> {
    path: &'a Path,
    txn: &'a ReadTransaction,
    facts: DataFileFacts,
    findings: Vec<DataFileProblem>,
}

struct LogBounds {
    purged: Option<LogIdRecord>,
    applied: AppliedRecord,
    snapshot: Option<SnapshotRecord>,
}

impl Examiner<'_> {
    fn report_damage(&mut self, description: impl Into<String>) {
        self.findings.push(DataFileProblem {
            kind: DataFileProblemKind::Damage,
            description: description.into(),
            remedy: remedy(self.path),
        });
    }

    /// Reports the first findings and the number of the rest.
    fn report_damages(&mut self, mut descriptions: Vec<String>) {
        let unlisted = descriptions.len().saturating_sub(MAX_LISTED_FINDINGS);
        descriptions.truncate(MAX_LISTED_FINDINGS);
        descriptions.into_iter().for_each(|description| self.report_damage(description));
        if unlisted > 0 {
            self.report_damage(format!("{unlisted} more like these"));
        }
    }

    /// Turns a decoding error into a finding. I/O errors are returned.
    fn decoded<T>(&mut self, read: Result<T, TxnError>) -> Result<Option<T>, TxnError> {
        match read {
            Ok(value) => Ok(Some(value)),
            Err(error) => {
                self.report_damage(describe(error)?);
                Ok(None)
            }
        }
    }

    fn meta<T: serde::de::DeserializeOwned>(&mut self, key: &str) -> Result<Option<T>, TxnError> {
        let read = get_meta(self.txn, key);
        Ok(self.decoded(read)?.flatten())
    }

    fn check_all(&mut self, snapshot_file: Option<(SnapshotRecord, File)>) -> Result<(), TxnError> {
        let group: Option<RaftGroupId> = self.meta(meta::GROUP)?;
        let vote: Option<VoteRecord> = self.meta(meta::VOTE)?;
        let committed: Option<LogIdRecord> = self.meta(meta::COMMITTED)?;
        let bounds = LogBounds {
            purged: self.meta(meta::PURGED)?,
            applied: self.meta(meta::APPLIED)?.unwrap_or_default(),
            snapshot: match self.meta(meta::SNAPSHOT)? {
                Some(legacy) => Some(legacy),
                None => self.meta(meta::SNAPSHOT_FILE)?,
            },
        };
        self.facts.group = group.map(|group| group.to_string());
        self.facts.term = vote.map(|vote| vote.term);
        self.facts.committed = committed.map(|id| id.index);
        self.facts.purged = bounds.purged.map(|id| id.index);
        self.facts.applied = bounds.applied.last.map(|id| id.index);
        self.facts.snapshot =
            bounds.snapshot.as_ref().and_then(|snapshot| snapshot.covers.last).map(|id| id.index);
        let membership = self.check_log(&bounds)?;
        self.check_bounds(&bounds);
        self.check_membership(&membership, &bounds)?;
        if let Some(Some(member)) = self.meta::<Option<u64>>(meta::GIVEN_UP_BY)? {
            self.findings.push(DataFileProblem {
                kind: DataFileProblemKind::Membership,
                description: format!("its group was given up by `muster raft recover` on member {member}"),
                remedy: "Move the data directory to a safe place, and start the node, which then joins that \
                         member. Recover this node only to discard the recovered cluster's data."
                    .into(),
            });
        }
        self.check_rows()?;
        match snapshot_file {
            Some((record, file)) if record.covers.last == bounds.applied.last => self.check_snapshot(&file),
            _ => Ok(()),
        }
    }

    /// Checks that entries are readable and contiguous. Returns the effective membership.
    fn check_log(&mut self, bounds: &LogBounds) -> Result<MembershipRecord, TxnError> {
        let mut membership = bounds.applied.membership.membership().clone();
        let mut next = bounds.purged.map_or(0, |id| id.index + 1);
        let mut term = bounds.purged.map_or(0, |id| id.term);
        let log = self.txn.open_table(LOG)?;
        for stored in log.iter()? {
            let (index, value) = stored?;
            let index = index.value();
            self.facts.first_log.get_or_insert(index);
            self.facts.last_log = Some(index);
            if index != next {
                self.report_damage(format!("the log has entry {index} where entry {next} was expected"));
            }
            next = index + 1;
            let Some(entry) = self.decoded(decode_entry(index, value.value()))? else { continue };
            let id = LogIdRecord::from(entry.log_id);
            if id.index != index || id.term < term {
                self.report_damage(format!(
                    "log entry {index} is labelled as entry {} of term {}, after term {term}",
                    id.index, id.term
                ));
            }
            term = term.max(id.term);
            if bounds.applied.last.is_some_and(|last| last.index == index && last != id) {
                self.report_damage(format!("applied entry {index} differs from the entry in the log"));
            }
            let is_new = bounds.applied.last.is_none_or(|last| index > last.index);
            match entry.payload {
                EntryPayload::Membership(new) if is_new => membership = (&new).into(),
                EntryPayload::Normal(batch) if is_new => self.check_commands(index, &batch),
                _ => {}
            }
        }
        self.facts.last_log_term = self.facts.last_log.max(self.facts.purged).map(|_| term);
        if self.facts.term.unwrap_or(0) < term {
            self.report_damage(format!(
                "the log has entries of term {term}, which is later than this node's last vote"
            ));
        }
        Ok(membership)
    }

    fn check_commands(&mut self, index: u64, batch: &CommandBatch) {
        for (number, command) in batch.commands.iter().enumerate() {
            let Err(error) = command.decode() else { continue };
            self.findings.push(DataFileProblem {
                kind: DataFileProblemKind::Quarantine,
                description: format!(
                    "this release does not know command {number} of log entry {index}: \
                    {error}"
                ),
                remedy: "It is not in the rows yet, and would be put into quarantine. Start a release that \
                         knows it: the newest one that any member runs."
                    .into(),
            });
        }
    }

    /// Checks that the log, the rows and the snapshot overlap.
    fn check_bounds(&mut self, bounds: &LogBounds) {
        let DataFileFacts { purged, last_log, applied, snapshot, committed, .. } = self.facts;
        let end = last_log.max(purged);
        if applied < purged {
            let description = format!(
                "the log is purged up to entry {}, but only entries up to {} are applied",
                format_index(purged),
                format_index(applied)
            );
            if last_log.is_none() && !bounds.applied.membership.membership().is_only_voter(self.facts.node) {
                let remedy =
                    "A snapshot was not installed. Start the node: it fetches the snapshot again.".into();
                self.findings.push(DataFileProblem {
                    kind: DataFileProblemKind::Damage,
                    description,
                    remedy,
                });
                return;
            }
            self.report_damage(description);
        }
        if applied > end && snapshot < applied {
            self.report_damage(format!(
                "entries up to {} are applied, the log ends at {}, and no snapshot covers the rest",
                format_index(applied),
                format_index(end)
            ));
        }
        if snapshot > applied {
            self.report_damage(format!(
                "the snapshot covers entries up to {}, but only entries up to {} are applied",
                format_index(snapshot),
                format_index(applied)
            ));
        }
        if bounds.snapshot.is_some() && snapshot < purged {
            self.report_damage(format!(
                "the log is purged up to entry {}, but the snapshot only covers entries up to {}",
                format_index(purged),
                format_index(snapshot)
            ));
        }
        if committed > end.max(applied) {
            self.report_damage(format!(
                "entry {} is committed, and the log ends with {}: acknowledged writes are missing",
                format_index(committed),
                format_index(end)
            ));
        }
    }

    /// Reports a node that was removed from its group. A node that is still joining is not reported.
    fn check_membership(
        &mut self,
        membership: &MembershipRecord,
        bounds: &LogBounds,
    ) -> Result<(), TxnError> {
        self.facts.members = membership.members();
        self.facts.changing = membership.is_changing();
        let node = self.facts.node;
        let retired: BTreeMap<u64, IgnoredAny> = self.meta(meta::RETIRED)?.unwrap_or_default();
        let was_member = retired.contains_key(&node)
            || bounds.applied.membership.membership().addresses().contains_key(&node);
        if was_member && !membership.addresses().contains_key(&node) {
            self.findings.push(DataFileProblem {
                kind: DataFileProblemKind::Membership,
                description: format!("node {node} is no longer a member of its group"),
                remedy: format!("To have it join again, {}.", rebuild_advice(self.path)),
            });
        }
        Ok(())
    }

    fn check_rows(&mut self) -> Result<(), TxnError> {
        let rows = self.txn.open_table(ROWS)?;
        self.facts.rows = rows.len()?;
        let mut errors = Vec::new();
        for row in rows.iter()? {
            let (key, value) = row?;
            errors.extend(read_change(key.value(), value.value()).err().map(describe).transpose()?);
        }
        self.report_damages(errors);
        Ok(())
    }

    /// Compares the rows with a snapshot of the same index. A damaged or missing snapshot is no finding: the
    /// node rebuilds it.
    fn check_snapshot(&mut self, file: &File) -> Result<(), TxnError> {
        let mut reader = snapshot::SnapshotReader::new(file)?;
        let mut same = true;
        for row in self.txn.open_table(ROWS)?.iter()? {
            let (key, value) = row?;
            let snapshot_row = reader.next()?;
            let row = payload(key.value(), value.value()).ok();
            same &=
                snapshot_row.is_some_and(|(k, v)| (k.as_slice(), Some(v.as_slice())) == (key.value(), row));
        }
        if !same || reader.next()?.is_some() {
            self.report_damage("the snapshot and the rows contain the same entries, but differ");
        }
        Ok(())
    }

    fn check_quarantine(&mut self) -> Result<Vec<QuarantinedCommand>, TxnError> {
        self.facts.quarantined = quarantine::count(self.txn)?;
        let read = quarantine::all(self.txn);
        let commands = self.decoded(read)?.unwrap_or_default();
        for command in commands.iter().take(MAX_LISTED_FINDINGS) {
            self.findings.push(quarantine_finding(command, self.path));
        }
        let unlisted = self.facts.quarantined.saturating_sub(commands.len().min(MAX_LISTED_FINDINGS) as u64);
        if unlisted > 0 {
            let description = format!("{unlisted} more commands are in quarantine");
            self.findings.push(DataFileProblem {
                kind: DataFileProblemKind::Quarantine,
                description,
                remedy: unknown_command_remedy(self.path),
            });
        }
        Ok(commands)
    }
}

fn unknown_command_remedy(path: &Path) -> String {
    format!(
        "If other members run a newer release, they may have applied it, and the rows of this node differ: \
         upgrade it and {}. If all members skipped it, the write did not happen: write it again if you need \
         it, and clear the alert with clearQuarantine.",
        rebuild_advice(path)
    )
}

fn quarantine_finding(entry: &QuarantinedCommand, path: &Path) -> DataFileProblem {
    let QuarantinedCommand { index, number, bytes, reason, command } = entry;
    let description =
        format!("command {number} of log entry {index} ({bytes} bytes) is in quarantine: {reason}");
    let is_decodable =
        serde_json::from_str::<EncodedCommand>(command).is_ok_and(|command| command.decode().is_ok());
    let remedy = match is_decodable {
        false => unknown_command_remedy(path),
        true => format!(
            "This release knows the command. If other members have applied it, the rows of this node differ \
             from theirs: {}. If all members skipped it, or this is a single node, the write did not happen: \
             write it again if you need it, and clear the alert with clearQuarantine.",
            rebuild_advice(path)
        ),
    };
    DataFileProblem { kind: DataFileProblemKind::Quarantine, description, remedy }
}

/// Describes a value that is corrupt or cannot be decoded. I/O errors are passed on.
fn describe(error: TxnError) -> Result<String, TxnError> {
    match error {
        TxnError::Undecodable { item, reason } => Ok(format!("{item} cannot be decoded: {reason}")),
        TxnError::Corrupt(reason) => Ok(reason),
        TxnError::Redb(_) => Err(error),
    }
}

fn format_index(index: Option<u64>) -> String {
    index.map_or_else(|| "none".into(), |index| index.to_string())
}
