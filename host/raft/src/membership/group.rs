//! The identity of the Raft group that a data file belongs to.

use crate::schema::tables::meta;
use crate::storage::db::{Db, DbError, blocking, get_meta, put_meta};
use parking_lot::Mutex;
use redb::Durability;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Identifies a Raft group. Generated at bootstrap, stored in every member's file, and never changed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RaftGroupId(NonZeroU64);

impl RaftGroupId {
    pub(crate) fn generate() -> Self {
        Self(rand::random())
    }

    /// Returns `None` for zero.
    pub fn new(number: u64) -> Option<Self> {
        NonZeroU64::new(number).map(Self)
    }
}

impl fmt::Display for RaftGroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for RaftGroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Maximum number of former groups that a node remembers.
const MAX_FORMER_GROUPS: usize = 32;

/// A group that a recovery has given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerGroup {
    /// Its id.
    pub group: RaftGroupId,
    /// The member that was recovered.
    pub by: u64,
}

/// The persisted group id of this node.
#[derive(Debug)]
pub(crate) struct GroupState {
    db: Arc<Db>,
    /// 0 if there is no group yet.
    number: AtomicU64,
    /// Whether this node bootstrapped the group, or began to.
    bootstrapped: AtomicBool,
    /// Whether the group is the result of a recovery on this node.
    was_recovered: bool,
    /// See [`meta::FORMER_GROUPS`].
    former_groups: Mutex<Vec<FormerGroup>>,
    /// See [`meta::GIVEN_UP_BY`].
    given_up_by: Mutex<Option<u64>>,
    /// Held while this node bootstraps the group, which starts an election just before it sets the id.
    pub(crate) bootstrapping: tokio::sync::Mutex<()>,
}

impl GroupState {
    pub(crate) async fn read(db: Arc<Db>) -> Result<Arc<Self>, DbError> {
        let read = |db: &Arc<Db>| {
            db.read(|txn| {
                let is_set = |key| get_meta::<bool>(txn, key).map(Option::unwrap_or_default);
                let group = get_meta::<RaftGroupId>(txn, meta::GROUP)?;
                Ok(Arc::new(Self {
                    db: db.clone(),
                    number: AtomicU64::new(group.map_or(0, |group| group.0.get())),
                    bootstrapped: is_set(meta::BOOTSTRAPPED)?.into(),
                    was_recovered: is_set(meta::RECOVERED)?,
                    former_groups: Mutex::new(get_meta(txn, meta::FORMER_GROUPS)?.unwrap_or_default()),
                    given_up_by: Mutex::new(get_meta::<Option<u64>>(txn, meta::GIVEN_UP_BY)?.flatten()),
                    bootstrapping: tokio::sync::Mutex::default(),
                }))
            })
        };
        blocking(&db, read).await
    }

    pub(crate) fn former_groups(&self) -> Vec<FormerGroup> {
        self.former_groups.lock().clone()
    }

    /// Stores the former groups that another member of this group knows.
    pub(crate) async fn add_former_groups(&self, others: Vec<FormerGroup>) -> Result<(), DbError> {
        let known = self.former_groups();
        let added = others.into_iter().filter(|other| !known.contains(other));
        let all: Vec<_> =
            known.iter().copied().chain(added).take(MAX_FORMER_GROUPS.max(known.len())).collect();
        if all != known {
            let stored = all.clone();
            let write = move |db: &Arc<Db>| {
                db.write(Durability::Immediate, |txn| put_meta(txn, meta::FORMER_GROUPS, &stored))
            };
            blocking(&self.db, write).await?;
            *self.former_groups.lock() = all;
        }
        Ok(())
    }

    pub(crate) fn given_up_by(&self) -> Option<u64> {
        *self.given_up_by.lock()
    }

    /// Stores the member whose recovery has given up the group, or with `None` that the group is in use.
    pub(crate) async fn set_given_up_by(&self, member: Option<u64>) -> Result<(), DbError> {
        if self.given_up_by() != member {
            let write = move |db: &Arc<Db>| {
                db.write(Durability::Immediate, |txn| put_meta(txn, meta::GIVEN_UP_BY, &member))
            };
            blocking(&self.db, write).await?;
            *self.given_up_by.lock() = member;
        }
        Ok(())
    }

    /// Call before bootstrapping, so that the flag survives a crash in between.
    pub(crate) async fn mark_bootstrapped(&self) -> Result<(), DbError> {
        blocking(&self.db, |db| {
            db.write(Durability::Immediate, |txn| put_meta(txn, meta::BOOTSTRAPPED, &true))
        })
        .await?;
        self.bootstrapped.store(true, Ordering::Release);
        Ok(())
    }

    pub(crate) fn is_bootstrapper(&self) -> bool {
        self.bootstrapped.load(Ordering::Acquire)
    }

    pub(crate) fn is_founder(&self) -> bool {
        self.is_bootstrapper() && !self.was_recovered
    }

    pub(crate) fn get(&self) -> Option<RaftGroupId> {
        RaftGroupId::new(self.number.load(Ordering::Acquire))
    }

    /// Returns the id, after waiting for a bootstrap in progress.
    pub(crate) async fn get_settled(&self) -> Option<RaftGroupId> {
        if self.get().is_none() {
            drop(self.bootstrapping.lock().await);
        }
        self.get()
    }

    /// Stores the group id permanently. The file must not have one yet.
    pub(crate) async fn set(&self, group: RaftGroupId) -> Result<(), DbError> {
        let write =
            move |db: &Arc<Db>| db.write(Durability::Immediate, |txn| put_meta(txn, meta::GROUP, &group));
        blocking(&self.db, write).await?;
        self.number.store(group.0.get(), Ordering::Release);
        Ok(())
    }
}
