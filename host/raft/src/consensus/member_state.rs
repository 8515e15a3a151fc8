//! What a member may do at the moment, and what it knows of how the others are doing: the few words that everything
//! around Raft reads without asking it.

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

/// How long a leader counts as one though no majority has answered it, in milliseconds: by then the others may have
/// another. Longer than a disk now and then takes to answer.
const DESERTED_AFTER_MS: u64 = 2_000;

/// Bytes that have to be free for any write; each byte of an entry may cost some pages on top.
const LAST_BYTES: u64 = 256 << 10;
const COST: u64 = 16;
/// How long a snapshot that did not fit is not measured again.
const MEASURE_AGAIN: Duration = Duration::from_secs(30);
/// How long the word of another member counts.
const FRESH: Duration = Duration::from_secs(2);

/// How a member is doing, as it answers a sign of life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Word {
    /// its disk has no room for more data
    pub(crate) short: bool,
    /// the last entry in its rows
    pub(crate) applied: Option<u64>,
    /// the highest level of commands that it can apply; releases before there were levels say nothing
    #[serde(default)]
    pub(crate) level: u32,
    /// bytes that its disk has above the reserve; older releases do not say
    #[serde(default)]
    pub(crate) spare: Option<u64>,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Conduct {
    path: PathBuf,
    ballast: Ballast,
    /// the last sign of life of a leader; at first the start of this store
    heard: Mutex<Instant>,
    candidacy: Mutex<Candidacy>,
    /// of the snapshot that is arriving
    transfer: Mutex<TransferLog>,
    /// the members that refuse this one; it takes part in nothing while there are any
    refusals: Mutex<BTreeMap<NodeId, Refusal>>,
    /// it knows by now whether others refuse it
    introduced: AtomicBool,
    /// the rows have been complete at some time, in this process or an earlier one
    loaded: AtomicBool,
    short: AtomicBool,
    /// bytes above the reserve at the last look
    spare: AtomicU64,
    demand: Demand,
    /// when a snapshot was last found not to fit
    no_snapshot: Mutex<Option<Instant>>,
    /// short of room, and nobody can lead in this one's place
    stuck: AtomicBool,
    /// this leader hands its office over
    leaving: AtomicBool,
    others: Mutex<BTreeMap<NodeId, (Word, Instant)>>,
    /// the highest level of a command that was ever applied: every voter could, then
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

    // The leader.

    pub(crate) fn hears_leader(&self) {
        *self.heard.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    }

    /// How long no leader was heard.
    pub(crate) fn silence(&self) -> Duration {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner).elapsed()
    }

    /// What this member does about the next election.
    pub(crate) fn candidacy(&self) -> MutexGuard<'_, Candidacy> {
        self.candidacy.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn transfer(&self) -> MutexGuard<'_, TransferLog> {
        self.transfer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn heard_of(&self, member: NodeId, word: Word) {
        self.others().insert(member, (word, Instant::now()));
    }

    /// What a member said of itself, if that was lately.
    pub(crate) fn word_of(&self, member: NodeId) -> Option<Word> {
        self.others().get(&member).filter(|(_, at)| at.elapsed() < FRESH).map(|(word, _)| *word)
    }

    /// A command of this level was applied.
    pub(crate) fn reaches(&self, level: u32) {
        self.level.fetch_max(level, Ordering::AcqRel);
    }

    /// The first of `voters` that cannot apply a command of this level, and whether it said so; else it was not heard yet.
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

    // Whether this member takes part.

    /// Another member does not take this one for whom it claims to be.
    pub(crate) fn refuse(&self, by: NodeId, refusal: Refusal) {
        if self.refusals().insert(by, refusal.clone()).is_none() {
            tracing::error!(by, reason = %refusal, "this member takes no part in its group");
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

    /// The other members were asked, as far as they can be reached.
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

    // The disk.

    /// Looks how much room there is. Cheap enough to be asked for every entry.
    pub(crate) fn look_at_disk(&self) -> Option<Room> {
        let room = Room::of(&self.path).ok()?;
        self.spare.store(room.free.saturating_sub(room.reserve()), Ordering::Release);
        let was = self.is_short_of_room();
        let is = if was { !room.is_ample() } else { room.is_short() };
        if is != was {
            self.short.store(is, Ordering::Release);
            if is {
                tracing::error!(free = room.free, path = %self.path.display(), "the disk is full: no more durable data");
            } else {
                self.ballast.take();
                tracing::info!(free = room.free, path = %self.path.display(), "there is room on the disk again");
            }
        }
        Some(room)
    }

    /// The disk refused a write: the reserve is all that is left.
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

    /// Bytes above the reserve, at the last look.
    pub(crate) fn spare(&self) -> u64 {
        self.spare.load(Ordering::Acquire)
    }

    /// Bytes that can be written now, including the reserve.
    pub(crate) fn usable(&self) -> u64 {
        self.look_at_disk().map_or(u64::MAX, |room| room.free.saturating_sub(LAST_BYTES))
    }

    /// Decides whether a snapshot of `bytes` fits, and remembers that for [`Conduct::snapshot_fits`].
    pub(crate) fn decide_on_snapshot(&self, bytes: u64) -> bool {
        // It may use half of the reserve, since the old snapshot and the log go afterwards.
        let fits = self.look_at_disk().is_none_or(|room| bytes + room.reserve() / 2 <= room.free);
        *self.no_snapshot.lock().unwrap_or_else(PoisonError::into_inner) = (!fits).then(Instant::now);
        fits
    }

    /// Whether a snapshot of a data file of `file_bytes` fits. `measure` returns its size; it reads the whole file, so it is called
    /// only on a disk that is nearly full, and not again soon after a no.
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

    /// Whether nobody else can lead, as far as it was tried.
    pub(crate) fn is_stuck(&self, stuck: bool) {
        self.stuck.store(stuck, Ordering::Release);
    }

    pub(crate) fn has_nobody_else(&self) -> bool {
        self.stuck.load(Ordering::Acquire)
    }

    /// Whether an entry of so many bytes can be written at all, also where there is no room for more data.
    pub(crate) fn has_room_for(&self, bytes: usize) -> bool {
        let needed = LAST_BYTES + COST * bytes as u64;
        self.look_at_disk().is_none_or(|room| room.free >= needed)
    }
}

/// Whether this node leads, and no majority has answered it yet, or for so long that it may not for long. (openraft 0.9 has no
/// leader step down by itself.)
pub(crate) fn deserted(metrics: &Metrics) -> bool {
    let others = metrics.membership_config.membership().voter_ids().any(|id| id != metrics.id);
    let answered = metrics.millis_since_quorum_ack;
    metrics.state == ServerState::Leader && others && answered.is_none_or(|since| since > DESERTED_AFTER_MS)
}
