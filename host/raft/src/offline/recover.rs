//! Recovers from permanent quorum loss by turning one member into a single-node group.

use super::inspect::examine;
use super::report::{DataFileProblem, DataFileProblemKind};
use crate::error::OpenError;
use crate::membership::group::{FormerGroup, RaftGroupId};
use crate::schema::records::{AppliedRecord, Member, MembershipRecord, StoredMembershipRecord};
use crate::schema::tables::{LOG, meta};
use crate::state::recovery::{applied_index, apply_until};
use crate::storage::db::{Db, DbError, get_applied, get_meta, put_meta};
use crate::storage::log_store::log_state;
use crate::storage::snapshot;
use redb::{Durability, WriteTransaction};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const MAX_BACKUP_COPIES: u32 = 1_000;
/// Placeholder address, corrected when the node starts.
pub(super) const UNKNOWN_ADDRESS: &str = "127.0.0.1:7848";

/// Summary of a recovery.
#[derive(Clone, Debug)]
pub struct RecoverySummary {
    /// Copy of the original file.
    pub backup: PathBuf,
    /// Id of the only remaining member.
    pub node: u64,
    /// The previous members.
    pub members: Vec<Member>,
    /// The new group.
    pub group: RaftGroupId,
    /// Index of the last entry that the rows contain.
    pub last: u64,
    /// Applied entries that were not known to be committed.
    pub unconfirmed: u64,
}

/// Error recovering a node. The file is unchanged, but a copy may have been made.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The file cannot be used.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The file is inconsistent.
    #[error("{path} is damaged: {finding}")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The first finding.
        finding: DataFileProblem,
    },
    /// It was never part of a group.
    #[error("{path} is empty: the node never belonged to a group, so just start it")]
    Uninitialized {
        /// The file.
        path: PathBuf,
    },
    /// The node is already the only voter.
    #[error("{path}: this node is the only voter of its group and needs no recovery: just start it")]
    SingleVoter {
        /// The file.
        path: PathBuf,
    },
    /// No copy could be made.
    #[error("failed to copy {path}: {source}")]
    Copy {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

impl From<DbError> for RecoverError {
    fn from(error: DbError) -> Self {
        Self::Open(error.into())
    }
}

/// Turns a stopped node into a single-node group after permanent quorum loss.
///
/// The whole log is applied, including entries not known to be committed. The group gets a new id, so that
/// returning old members are rejected, and the old id is recorded, so that they withdraw.
/// Acknowledged writes that this node had not received are lost.
///
/// # Errors
/// Returns [`RecoverError`] if the file is unusable or needs no recovery.
pub fn recover(path: &Path) -> Result<RecoverySummary, RecoverError> {
    let owned_path = || path.to_owned();
    let examination = examine(path)?;
    if let Some(finding) =
        examination.findings.into_iter().find(|finding| finding.kind == DataFileProblemKind::Damage)
    {
        return Err(RecoverError::Damaged { path: owned_path(), finding });
    }
    let members = examination.facts.members;
    if members.is_empty() || examination.facts.applied.max(examination.facts.last_log).is_none() {
        return Err(RecoverError::Uninitialized { path: owned_path() });
    }
    let node = examination.facts.node;
    if members.iter().filter(|member| member.voter).all(|member| member.id == node) {
        return Err(RecoverError::SingleVoter { path: owned_path() });
    }
    let backup = copy_data_file(path).map_err(|source| RecoverError::Copy { path: owned_path(), source })?;

    let db = Arc::new(Db::open(path, Some(node))?.0);
    let confirmed = applied_index(&db)?.max(examination.facts.committed);
    if let Some(end) = db.read(log_state)?.last_log_id {
        apply_until(&db, end.index)?;
    }
    let group = RaftGroupId::generate();
    let address = members.iter().find(|member| member.id == node).map(|member| member.address.clone());
    let membership = MembershipRecord::single_voter(node, address.unwrap_or_else(|| UNKNOWN_ADDRESS.into()));
    let last = reset_group(&db, node, group, membership)?
        .ok_or_else(|| RecoverError::Uninitialized { path: owned_path() })?;
    db.close()?;
    let unconfirmed = last.saturating_sub(confirmed.unwrap_or(0));
    Ok(RecoverySummary { backup, node, members, group, last, unconfirmed })
}

/// Purges the log and makes `membership` the membership of `group`. Returns the last applied index. The node
/// builds a snapshot at its next start.
fn reset_group(
    db: &Db,
    node: u64,
    group: RaftGroupId,
    membership: MembershipRecord,
) -> Result<Option<u64>, DbError> {
    let Some(last) = db.read(get_applied)?.last else { return Ok(None) };
    let covers =
        AppliedRecord { last: Some(last), membership: StoredMembershipRecord::from_record(last, membership) };
    let former_groups = db.read(|txn| {
        let mut groups: Vec<FormerGroup> = get_meta(txn, meta::FORMER_GROUPS)?.unwrap_or_default();
        groups.extend(get_meta(txn, meta::GROUP)?.map(|group| FormerGroup { group, by: node }));
        Ok(groups)
    })?;
    // One transaction: a crash leaves the old group or the new one.
    db.write(Durability::Immediate, |txn: &WriteTransaction| {
        put_meta(txn, meta::GROUP, &group)?;
        put_meta(txn, meta::RECOVERED, &true)?;
        put_meta(txn, meta::FORMER_GROUPS, &former_groups)?;
        put_meta(txn, meta::GIVEN_UP_BY, &None::<u64>)?;
        put_meta(txn, meta::APPLIED, &covers)?;
        put_meta(txn, meta::COMMITTED, &last)?;
        put_meta(txn, meta::PURGED, &last)?;
        txn.open_table(LOG)?.retain(|_, _| false)?;
        snapshot::invalidate(txn)
    })?;
    Ok(Some(last.index))
}

/// Makes a durable copy in the same directory.
fn copy_data_file(path: &Path) -> io::Result<PathBuf> {
    for number in 1..=MAX_BACKUP_COPIES {
        let mut name = path.as_os_str().to_owned();
        name.push(format!(".before-recover-{number}"));
        let name = PathBuf::from(name);
        let mut file = match File::options().write(true).create_new(true).open(&name) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => continue,
            Err(error) => return Err(error),
        };
        io::copy(&mut File::open(path)?, &mut file)?;
        file.sync_all()?;
        return Ok(name);
    }
    Err(io::Error::other("1000 copies already exist; remove some"))
}
