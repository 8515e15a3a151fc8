//! Shared state of this member and the latest reports of its peers, readable without querying Raft.

use crate::consensus::snapshot_progress::TransferLog;
use crate::consensus::tie_break::Candidacy;
use crate::membership::identity::Refusal;
use crate::space::demand::Demand;
use crate::space::free_space::{Ballast, Room};
use crate::types::{Metrics, NodeId};
use openraft::ServerState;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Time without a quorum acknowledgement after which a leader may have been replaced. Exceeds occasional disk
/// stalls.
const DESERTED_AFTER_MS: u64 = 2_000;

/// Minimum free space for any write. Each byte of an entry needs [`COST`] more.
const LAST_BYTES: u64 = 256 << 10;
const COST: u64 = 16;
/// Time before a snapshot that did not fit is measured again.
const MEASURE_AGAIN: Duration = Duration::from_secs(30);
const FRESH: Duration = Duration::from_secs(2);

/// A member's response to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Word {
    pub(crate) short: bool,
    /// Last applied index.
    pub(crate) applied: Option<u64>,
    /// Highest supported command level; 0 for releases that predate levels.
    #[serde(default)]
    pub(crate) level: u32,
    /// Free bytes above the reserve; older releases omit it.
    #[serde(default)]
    pub(crate) spare: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct Conduct {
    path: PathBuf,
    ballast: Ballast,
    /// Initially the time the store was opened.
    heard: Mutex<Instant>,
    candidacy: Mutex<Candidacy>,
    /// Progress of the incoming snapshot.
    transfer: Mutex<TransferLog>,
    /// Peers that reject this member. It does not participate while there are any.
    refusals: Mutex<BTreeMap<NodeId, Refusal>>,
    /// Whether peers have had the chance to reject this member.
    introduced: AtomicBool,
    /// Whether the rows have ever been complete, in this process or an earlier one.
    loaded: AtomicBool,
    short: AtomicBool,
    /// Free bytes above the reserve at the last check.
    spare: AtomicU64,
    demand: Demand,
    no_snapshot: Mutex<Option<Instant>>,
    /// Disk space is low and no other member can take over leadership.
    stuck: AtomicBool,
    /// A leadership transfer is in progress.
    leaving: AtomicBool,
    others: Mutex<BTreeMap<NodeId, (Word, Instant)>>,
    /// Highest level of any applied command; every voter supported it at the time.
    level: AtomicU32,
}

impl Conduct {
    pub(crate) fn new(path: &Path, introduced: bool) -> Self {
        let conduct = Self {
            path: path.to_owned(),
            ballast: Ballast::beside(path),
            heard: Mutex::new(Instant::now()),
            candidacy: Mutex::default(),
            transfer: Mutex::default(),
            refusals: Mutex::default(),
            introduced: AtomicBool::new(introduced),
            loaded: AtomicBool::new(false),
            short: AtomicBool::new(false),
            spare: AtomicU64::new(u64::MAX),
            demand: Demand::default(),
            no_snapshot: Mutex::default(),
            stuck: AtomicBool::new(false),
            leaving: AtomicBool::new(false),
            others: Mutex::default(),
            level: AtomicU32::new(0),
        };
        conduct.ballast.take();
        conduct.look_at_disk();
        conduct
    }


    pub(crate) fn hears_leader(&self) {
        *self.heard.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    }

    pub(crate) fn silence(&self) -> Duration {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner).elapsed()
    }

    pub(crate) fn candidacy(&self) -> MutexGuard<'_, Candidacy> {
        self.candidacy.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn transfer(&self) -> MutexGuard<'_, TransferLog> {
        self.transfer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn heard_of(&self, member: NodeId, word: Word) {
        self.others().insert(member, (word, Instant::now()));
    }

    pub(crate) fn word_of(&self, member: NodeId) -> Option<Word> {
        self.others().get(&member).filter(|(_, at)| at.elapsed() < FRESH).map(|(word, _)| *word)
    }

    /// Records that a command of `level` was applied.
    pub(crate) fn reaches(&self, level: u32) {
        self.level.fetch_max(level, Ordering::AcqRel);
    }

    /// Returns the first voter not known to support `level`, and whether it has reported a level at all.
    pub(crate) fn who_cannot(
        &self,
        level: u32,
        voters: impl Iterator<Item = NodeId>,
    ) -> Option<(NodeId, bool)> {
        if level <= self.level.load(Ordering::Acquire) {
            return None;
        }
        let others = self.others();
        let mut heard = voters.map(|voter| (voter, others.get(&voter).map(|(word, _)| word.level)));
        let (voter, said) = heard.find(|(_, said)| said.is_none_or(|said| said < level))?;
        Some((voter, said.is_some()))
    }

    fn others(&self) -> MutexGuard<'_, BTreeMap<NodeId, (Word, Instant)>> {
        self.others.lock().unwrap_or_else(PoisonError::into_inner)
    }


    /// Records that a peer rejected this member's identity.
    pub(crate) fn refuse(&self, by: NodeId, refusal: Refusal) {
        if self.refusals().insert(by, refusal.clone()).is_none() {
            tracing::error!(by, reason = %refusal, "rejected by a peer; this member takes no part in its group");
        }
    }

    /// Returns whether that member had refused this one.
    pub(crate) fn withdraw_refusal(&self, by: NodeId) -> bool {
        let had_refused = self.refusals().remove(&by).is_some();
        if had_refused {
            tracing::info!(by, "a member that refused this one has now accepted it");
        }
        had_refused
    }

    pub(crate) fn refusal(&self) -> Option<Refusal> {
        self.refusals().values().next().cloned()
    }

    fn refusals(&self) -> MutexGuard<'_, BTreeMap<NodeId, Refusal>> {
        self.refusals.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that all reachable peers have been contacted.
    pub(crate) fn is_introduced(&self) {
        self.introduced.store(true, Ordering::Release);
    }

    pub(crate) fn takes_part(&self) -> bool {
        self.introduced.load(Ordering::Acquire) && self.refusals().is_empty()
    }

    pub(crate) fn set_loaded(&self) {
        self.loaded.store(true, Ordering::Release);
    }

    pub(crate) fn is_loaded(&self) -> bool {
        self.loaded.load(Ordering::Acquire)
    }

    pub(crate) fn leaves(&self, leaving: bool) {
        self.leaving.store(leaving, Ordering::Release);
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::Acquire)
    }


    /// Refreshes the free-space state. Cheap enough to call for every entry.
    pub(crate) fn look_at_disk(&self) -> Option<Room> {
        let room = Room::of(&self.path).ok()?;
        self.spare.store(room.free.saturating_sub(room.reserve()), Ordering::Release);
        let was = self.is_short_of_room();
        let is = if was { !room.is_ample() } else { room.is_short() };
        if is != was {
            self.short.store(is, Ordering::Release);
            if is {
                tracing::error!(free = room.free, path = %self.path.display(), "the disk is full; rejecting durable writes");
            } else {
                self.ballast.take();
                tracing::info!(free = room.free, path = %self.path.display(), "disk space is available again");
            }
        }
        Some(room)
    }

    /// Releases the ballast after a write failed for lack of space.
    pub(crate) fn disk_is_full(&self) {
        self.short.store(true, Ordering::Release);
        self.ballast.give();
    }

    /// Gives the ballast to a deletion that does not fit without it. It is taken again when the disk is no longer short.
    pub(crate) fn release_ballast(&self) {
        if self.is_short_of_room() {
            self.ballast.give();
        }
    }

    /// Returns the free bytes above the reserve at the last check.
    pub(crate) fn spare(&self) -> u64 {
        self.spare.load(Ordering::Acquire)
    }

    /// Bytes that can be written now, including the reserve.
    pub(crate) fn usable(&self) -> u64 {
        self.look_at_disk().map_or(u64::MAX, |room| room.free.saturating_sub(LAST_BYTES))
    }

    /// Decides whether a snapshot of `bytes` fits, and remembers that for [`Conduct::snapshot_fits`].
    pub(crate) fn decide_on_snapshot(&self, bytes: u64) -> bool {
        // It may use half of the reserve, since the old snapshot and the log are removed afterwards.
        let fits = self.look_at_disk().is_none_or(|room| bytes + room.reserve() / 2 <= room.free);
        *self.no_snapshot.lock().unwrap_or_else(PoisonError::into_inner) = (!fits).then(Instant::now);
        fits
    }

    /// Returns whether a snapshot of a data file of `file_bytes` fits. `measure` reads the whole file to get
    /// the exact size, so it is called only on a nearly full disk, and at most once in a while.
    pub(crate) fn snapshot_fits<E>(
        &self,
        file_bytes: u64,
        measure: impl FnOnce() -> Result<u64, E>,
    ) -> Result<bool, E> {
        if self.spare() > file_bytes {
            return Ok(true);
        }
        let refused = *self.no_snapshot.lock().unwrap_or_else(PoisonError::into_inner);
        if refused.is_some_and(|at| at.elapsed() < MEASURE_AGAIN) {
            return Ok(false);
        }
        Ok(self.decide_on_snapshot(measure()?))
    }

    pub(crate) fn demand(&self) -> &Demand {
        &self.demand
    }

    pub(crate) fn is_short_of_room(&self) -> bool {
        self.short.load(Ordering::Acquire)
    }

    pub(crate) fn is_stuck(&self, stuck: bool) {
        self.stuck.store(stuck, Ordering::Release);
    }

    pub(crate) fn has_nobody_else(&self) -> bool {
        self.stuck.load(Ordering::Acquire)
    }

    /// Returns whether an entry of `bytes` fits, using the reserve if necessary.
    pub(crate) fn has_room_for(&self, bytes: usize) -> bool {
        let needed = LAST_BYTES + COST * bytes as u64;
        self.look_at_disk().is_none_or(|room| room.free >= needed)
    }
}

/// Returns whether this node leads without a recent quorum acknowledgement. openraft 0.9 leaders never step
/// down by themselves.
pub(crate) fn deserted(metrics: &Metrics) -> bool {
    let others = metrics.membership_config.membership().voter_ids().any(|id| id != metrics.id);
    let answered = metrics.millis_since_quorum_ack;
    metrics.state == ServerState::Leader && others && answered.is_none_or(|since| since > DESERTED_AFTER_MS)
}
