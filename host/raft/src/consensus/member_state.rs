//! Shared state of this member and the latest reports of its peers, readable without querying Raft.

use crate::consensus::peer_progress::{LostQuorum, PeerProgress};
use crate::consensus::snapshot_progress::TransferLog;
use crate::consensus::tie_break::Candidacy;
use crate::membership::identity::IdentityRejection;
use crate::space::free_space::{Ballast, DiskSpace};
use crate::space::reservations::SpaceReservations;
use crate::types::{Metrics, NodeId};
use openraft::{Instant as _, ServerState};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Time without a quorum acknowledgement after which a leader may have been replaced. Exceeds occasional disk
/// stalls.
pub(crate) const QUORUM_LOSS_TIMEOUT: Duration = Duration::from_secs(2);

/// Minimum free space for any write. Each byte of an entry needs [`WRITE_AMPLIFICATION`] more.
const MIN_FREE_BYTES: u64 = 256 << 10;
const WRITE_AMPLIFICATION: u64 = 16;
/// Time before a snapshot that did not fit is measured again.
const REMEASURE_INTERVAL: Duration = Duration::from_secs(30);
const REPORT_TTL: Duration = Duration::from_secs(2);

/// A member's response to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberReport {
    #[serde(rename = "short")]
    pub(crate) low_on_space: bool,
    /// Last applied index.
    pub(crate) applied: Option<u64>,
    /// Free bytes above the reserve.
    pub(crate) spare: u64,
    /// Whether it is fit. Set only in the response to a progress report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) is_current: Option<bool>,
}

#[derive(Debug)]
pub(crate) struct NodeState {
    path: PathBuf,
    ballast: Ballast,
    /// Initially the time the store was opened.
    last_leader_contact: Mutex<Instant>,
    /// The latest such report, until a leader with a quorum sends a heartbeat.
    lost_quorum: Mutex<Option<LostQuorum>>,
    candidacy: Mutex<Candidacy>,
    /// Progress of the incoming snapshot.
    snapshot_transfer: Mutex<TransferLog>,
    peer_progress: PeerProgress,
    /// Whether the latest entries or snapshot chunk from the leader did not fit on the disk.
    declined_data: AtomicBool,
    /// Peers that reject this member. It does not participate while there are any.
    rejections: Mutex<BTreeMap<NodeId, IdentityRejection>>,
    /// Whether peers have had the chance to reject this member.
    introduced: AtomicBool,
    /// Whether the rows have ever been complete, in this process or an earlier one.
    loaded: AtomicBool,
    low_on_space: AtomicBool,
    /// Free bytes above the reserve at the last check.
    spare_bytes: AtomicU64,
    reservations: SpaceReservations,
    snapshot_rejected_at: Mutex<Option<Instant>>,
    /// Disk space is low and no other member can take over leadership.
    no_successor: AtomicBool,
    /// A leadership transfer is in progress.
    transferring: AtomicBool,
    reports: Mutex<BTreeMap<NodeId, (MemberReport, Instant)>>,
    /// Highest level of any applied command; every voter supported it at the time.
    level: AtomicU32,
}

impl NodeState {
    pub(crate) fn new(path: &Path, introduced: bool) -> Self {
        let node_state = Self {
            path: path.to_owned(),
            ballast: Ballast::beside(path),
            last_leader_contact: Mutex::new(Instant::now()),
            lost_quorum: Mutex::default(),
            candidacy: Mutex::default(),
            snapshot_transfer: Mutex::default(),
            peer_progress: PeerProgress::default(),
            declined_data: AtomicBool::new(false),
            rejections: Mutex::default(),
            introduced: AtomicBool::new(introduced),
            loaded: AtomicBool::new(false),
            low_on_space: AtomicBool::new(false),
            spare_bytes: AtomicU64::new(u64::MAX),
            reservations: SpaceReservations::default(),
            snapshot_rejected_at: Mutex::default(),
            no_successor: AtomicBool::new(false),
            transferring: AtomicBool::new(false),
            reports: Mutex::default(),
            level: AtomicU32::new(0),
        };
        node_state.check_disk_space();
        if !node_state.is_low_on_space() {
            node_state.ballast.allocate();
        }
        node_state
    }

    pub(crate) fn record_leader_contact(&self) {
        *self.last_leader_contact.lock() = Instant::now();
    }

    /// Records that the leader of `term` has sent entries.
    ///
    /// A disconnected leader must not keep its last follower from voting: of five members, the remaining
    /// majority may need that vote.
    pub(crate) fn record_replication(&self, term: u64) {
        if !self.lost_quorum_in(term).is_some_and(|report| report.is_disconnected) {
            self.record_leader_contact();
        }
    }

    /// Records that a leader has reported the loss of its quorum, or with `None` that it has one.
    pub(crate) fn set_lost_quorum(&self, report: Option<LostQuorum>) {
        *self.lost_quorum.lock() = report;
    }

    /// Returns the report of the leader of `term`, if that has no quorum.
    pub(crate) fn lost_quorum_in(&self, term: u64) -> Option<LostQuorum> {
        self.lost_quorum.lock().filter(|report| report.term == term)
    }

    pub(crate) fn since_leader_contact(&self) -> Duration {
        self.last_leader_contact.lock().elapsed()
    }

    pub(crate) fn candidacy(&self) -> MutexGuard<'_, Candidacy> {
        self.candidacy.lock()
    }

    pub(crate) fn snapshot_transfer(&self) -> MutexGuard<'_, TransferLog> {
        self.snapshot_transfer.lock()
    }

    pub(crate) fn peer_progress(&self) -> &PeerProgress {
        &self.peer_progress
    }

    /// Records whether data from the leader `fits` on the disk, and returns that.
    pub(crate) fn accept_data_if(&self, fits: bool) -> bool {
        self.declined_data.store(!fits, Ordering::Release);
        fits
    }

    pub(crate) fn has_declined_data(&self) -> bool {
        self.declined_data.load(Ordering::Acquire)
    }

    pub(crate) fn record_report(&self, member: NodeId, report: MemberReport) {
        self.reports().insert(member, (report, Instant::now()));
    }

    pub(crate) fn recent_report(&self, member: NodeId) -> Option<MemberReport> {
        self.reports().get(&member).filter(|(_, at)| at.elapsed() < REPORT_TTL).map(|(report, _)| *report)
    }

    pub(crate) fn has_reported_since(&self, member: NodeId, since: Instant) -> bool {
        self.reports().get(&member).is_some_and(|(_, at)| *at > since)
    }

    /// Records that a command of `level` was applied.
    pub(crate) fn raise_level(&self, level: u32) {
        self.level.fetch_max(level, Ordering::AcqRel);
    }

    pub(crate) fn applied_level(&self) -> u32 {
        self.level.load(Ordering::Acquire)
    }

    fn reports(&self) -> MutexGuard<'_, BTreeMap<NodeId, (MemberReport, Instant)>> {
        self.reports.lock()
    }

    /// Records that a peer rejected this member's identity.
    pub(crate) fn record_rejection(&self, by: NodeId, rejection: IdentityRejection) {
        if self.rejections().insert(by, rejection.clone()).is_none() {
            tracing::error!(
                by,
                reason = %rejection,
                "rejected by a peer; this member takes no part in its group"
            );
        }
    }

    /// Clears the rejection by member `by`, and returns whether there was one.
    pub(crate) fn withdraw_rejection(&self, by: NodeId) -> bool {
        let had_rejected = self.rejections().remove(&by).is_some();
        if had_rejected {
            tracing::info!(by, "a peer that rejected this member has now accepted it");
        }
        had_rejected
    }

    pub(crate) fn rejection(&self) -> Option<IdentityRejection> {
        self.rejections().values().next().cloned()
    }

    fn rejections(&self) -> MutexGuard<'_, BTreeMap<NodeId, IdentityRejection>> {
        self.rejections.lock()
    }

    /// Records that all reachable peers have been contacted.
    pub(crate) fn set_introduced(&self) {
        self.introduced.store(true, Ordering::Release);
    }

    pub(crate) fn is_participating(&self) -> bool {
        self.introduced.load(Ordering::Acquire) && self.rejections().is_empty()
    }

    pub(crate) fn set_loaded(&self) {
        self.loaded.store(true, Ordering::Release);
    }

    pub(crate) fn is_loaded(&self) -> bool {
        self.loaded.load(Ordering::Acquire)
    }

    pub(crate) fn set_transferring(&self, transferring: bool) {
        self.transferring.store(transferring, Ordering::Release);
    }

    pub(crate) fn is_transferring(&self) -> bool {
        self.transferring.load(Ordering::Acquire)
    }

    /// Refreshes the free-space state. Cheap enough to call for every entry.
    pub(crate) fn check_disk_space(&self) -> Option<DiskSpace> {
        let space = DiskSpace::measure(&self.path).ok()?;
        self.spare_bytes.store(space.free.saturating_sub(space.reserve()), Ordering::Release);
        let was_low = self.is_low_on_space();
        let is_low = if was_low { !space.has_recovered() } else { space.is_low() };
        if is_low != was_low {
            self.low_on_space.store(is_low, Ordering::Release);
            if is_low {
                tracing::error!(
                    free = space.free,
                    path = %self.path.display(),
                    "the disk is full; rejecting durable writes"
                );
            } else {
                self.ballast.allocate();
                tracing::info!(
                    free = space.free,
                    path = %self.path.display(),
                    "disk space is available again"
                );
            }
        }
        Some(space)
    }

    /// Releases the ballast after a write failed for lack of space.
    pub(crate) fn set_disk_full(&self) {
        self.low_on_space.store(true, Ordering::Release);
        self.ballast.release();
    }

    /// Releases the ballast for a write that does not fit otherwise. It is allocated again once disk space
    /// recovers.
    pub(crate) fn release_ballast(&self) {
        if self.is_low_on_space() {
            self.ballast.release();
        }
    }

    /// Returns the free bytes above the reserve at the last check.
    pub(crate) fn spare_bytes(&self) -> u64 {
        self.spare_bytes.load(Ordering::Acquire)
    }

    /// Returns the bytes that can be written now, including the reserve.
    pub(crate) fn usable_bytes(&self) -> u64 {
        self.check_disk_space().map_or(u64::MAX, |space| space.free.saturating_sub(MIN_FREE_BYTES))
    }

    /// Decides whether a snapshot of `bytes` fits, and remembers that for [`NodeState::snapshot_fits`].
    pub(crate) fn decide_on_snapshot(&self, bytes: u64) -> bool {
        // It may use half of the reserve, since the old snapshot and the log are removed afterwards.
        let fits = self.check_disk_space().is_none_or(|space| bytes + space.reserve() / 2 <= space.free);
        *self.snapshot_rejected_at.lock() = (!fits).then(Instant::now);
        fits
    }

    /// Returns whether a snapshot of a data file of `file_bytes` fits. `measure` reads the whole file to get
    /// the exact size, so it is called only on a nearly full disk, and at most once in a while.
    pub(crate) fn snapshot_fits<E>(
        &self,
        file_bytes: u64,
        measure: impl FnOnce() -> Result<u64, E>,
    ) -> Result<bool, E> {
        if self.spare_bytes() > file_bytes {
            return Ok(true);
        }
        let rejected = *self.snapshot_rejected_at.lock();
        if rejected.is_some_and(|at| at.elapsed() < REMEASURE_INTERVAL) {
            return Ok(false);
        }
        Ok(self.decide_on_snapshot(measure()?))
    }

    pub(crate) fn reservations(&self) -> &SpaceReservations {
        &self.reservations
    }

    pub(crate) fn is_low_on_space(&self) -> bool {
        self.low_on_space.load(Ordering::Acquire)
    }

    pub(crate) fn set_no_successor(&self, no_successor: bool) {
        self.no_successor.store(no_successor, Ordering::Release);
    }

    pub(crate) fn has_no_successor(&self) -> bool {
        self.no_successor.load(Ordering::Acquire)
    }

    /// Returns whether an entry of `bytes` from the leader fits, using the ballast too if necessary.
    /// The leader has admitted it, so it may be a verdict that must not wait for free space.
    pub(crate) fn make_room_for(&self, bytes: usize) -> bool {
        self.has_space_for(bytes) || {
            self.release_ballast();
            self.has_space_for(bytes)
        }
    }

    /// Returns whether an entry of `bytes` fits, using the reserve if necessary.
    pub(crate) fn has_space_for(&self, bytes: usize) -> bool {
        let needed = MIN_FREE_BYTES + WRITE_AMPLIFICATION * bytes as u64;
        self.check_disk_space().is_none_or(|space| space.free >= needed)
    }
}

/// On a leader, returns the age of the latest message that a quorum has acknowledged.
pub(crate) fn since_quorum_ack(metrics: &Metrics) -> Option<Duration> {
    if metrics.state == ServerState::Leader
        && metrics.membership_config.voter_ids().all(|id| id == metrics.id)
    {
        return Some(Duration::ZERO);
    }
    metrics.last_quorum_acked.map(|at| at.elapsed())
}

/// Returns whether this node leads without a recent quorum acknowledgement. openraft's leaders never step
/// down by themselves.
pub(crate) fn has_lost_quorum(metrics: &Metrics) -> bool {
    metrics.state == ServerState::Leader
        && since_quorum_ack(metrics).is_none_or(|since| since > QUORUM_LOSS_TIMEOUT)
}
