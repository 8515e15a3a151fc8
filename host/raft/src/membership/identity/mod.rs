//! Detects copied and rolled-back data directories.
//!
//! Raft relies on members remembering their promises; a copied or rolled-back directory does not, and loses
//! acknowledged writes. So each start generates an *incarnation* and keeps the previous ones. Members record
//! each other's latest incarnation when they connect, and later accept only:
//!
//! - the known incarnation, or
//! - a successor of it, if the known one is no longer running and the log reaches the last index seen.
//!
//! Only the response to a new ping proves liveness: the network may still deliver traffic of a killed
//! process.
//!
//! A rejected member does not participate (see [`IdentityRejection`]) until every peer that rejected it
//! accepts it. Peers persist their evidence, so a copy stays rejected after the original stops.
//!
//! A rollback goes undetected if every member that saw the later state is down too.

mod claim;
mod retirement;

pub use claim::{IdentityClaim, IdentityError, IdentityRejection, Incarnation};
pub(crate) use retirement::{ReplicationProgress, retire};

use super::group::RaftGroupId;
use crate::schema::tables::meta;
use crate::storage::db::{Db, DbError, TxnError, blocking, get_meta, put_meta};
use crate::types::NodeId;
use muster_core::persist::MAX_COMMAND_LEVEL;
use parking_lot::{Mutex, MutexGuard};
use redb::{Durability, WriteTransaction};
use retirement::retired;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Maximum number of previous incarnations in a claim. A member that restarts more often without contacting a
/// peer must rejoin with an empty data directory.
const MAX_PREVIOUS_INCARNATIONS: usize = 512;
/// Maximum number of incarnations per member recorded as copies.
const MAX_COPIES: usize = 16;
/// Time for the previous incarnation to answer a ping.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// This member's persisted incarnations.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct IncarnationRecord {
    #[serde(rename = "now")]
    current: Incarnation,
    #[serde(rename = "former")]
    previous: Vec<Incarnation>,
    /// Whether a peer may know the current incarnation.
    #[serde(rename = "told")]
    announced: bool,
}

/// The stored record of another member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct PeerRecord {
    #[serde(rename = "life")]
    incarnation: Incarnation,
    /// Last applied index that it reported.
    applied: Option<u64>,
    /// Incarnations that claimed its id while it was known to be alive.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    copies: Vec<Incarnation>,
    /// The command level in its claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    level: Option<u32>,
}

/// The identity of this node and of its peers.
pub(crate) struct IdentityRegistry {
    db: Arc<Db>,
    node: NodeId,
    incarnations: Mutex<IncarnationRecord>,
    peers: Mutex<BTreeMap<NodeId, PeerState>>,
    verify_lock: tokio::sync::Mutex<()>,
    /// Set during shutdown, when closed connections say nothing about the peers.
    stopping: AtomicBool,
}

struct PeerState {
    record: PeerRecord,
    /// The applied index as stored in the file.
    persisted: Option<u64>,
    connection: Weak<PeerConnection>,
}

/// Proof of a verified peer. Hold it for the lifetime of the connection.
#[derive(Clone, Debug, Default)]
pub struct PeerGuard(Arc<PeerConnection>);

#[derive(Debug, Default)]
struct PeerConnection {
    /// Last applied index plus one.
    applied: AtomicU64,
}

impl PeerGuard {
    /// Records that the peer has applied `index`.
    pub fn record_applied(&self, index: Option<u64>) {
        self.0.applied.fetch_max(index.map_or(0, |index| index.saturating_add(1)), Ordering::Relaxed);
    }
}

#[derive(Debug, PartialEq, Eq)]
enum ClaimVerdict {
    Known,
    /// The first incarnation, or a successor of the known one.
    New,
    Outdated,
    /// A proven copy.
    Copy,
}

/// Compares `claim` with the peer's stored record. The peer's log must reach `min_index`.
fn evaluate_claim(
    record: Option<&PeerRecord>,
    claim: &IdentityClaim,
    min_index: Option<u64>,
) -> ClaimVerdict {
    // The log never shrinks within an incarnation, and may have grown over another connection since the
    // claim.
    if record.is_some_and(|record| record.incarnation == claim.incarnation) {
        return ClaimVerdict::Known;
    }
    if record.is_some_and(|record| record.copies.contains(&claim.incarnation)) {
        return ClaimVerdict::Copy;
    }
    let min_index = min_index.max(record.and_then(|record| record.applied));
    if claim.last_log < min_index {
        return ClaimVerdict::Outdated;
    }
    match record {
        Some(record) if !claim.previous.contains(&record.incarnation) => ClaimVerdict::Outdated,
        Some(_) | None => ClaimVerdict::New,
    }
}

impl fmt::Debug for IdentityRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IdentityRegistry").field("node", &self.node).finish_non_exhaustive()
    }
}

impl IdentityRegistry {
    /// Starts a new incarnation of `node`.
    pub(crate) async fn begin(db: Arc<Db>, node: NodeId) -> Result<Self, DbError> {
        let loaded = blocking(&db, |db| {
            let peers: BTreeMap<NodeId, PeerRecord> =
                db.read(|txn| Ok(get_meta(txn, meta::PEERS)?.unwrap_or_default()))?;
            let incarnations = db.write(Durability::Immediate, |txn| {
                let incarnations = next_incarnation(get_meta(txn, meta::INCARNATIONS)?);
                put_meta(txn, meta::INCARNATIONS, &incarnations)?;
                Ok(incarnations)
            })?;
            Ok((incarnations, peers))
        });
        let (incarnations, peers) = loaded.await?;
        let to_peer_state = |(id, record): (NodeId, PeerRecord)| {
            (id, PeerState { persisted: record.applied, record, connection: Weak::new() })
        };
        let peers = peers.into_iter().map(to_peer_state).collect();
        Ok(Self {
            db,
            node,
            incarnations: Mutex::new(incarnations),
            peers: Mutex::new(peers),
            verify_lock: Default::default(),
            stopping: AtomicBool::new(false),
        })
    }

    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    /// Stops accepting new incarnations. Call before closing connections.
    pub(crate) fn stopping(&self) {
        self.stopping.store(true, Ordering::Release);
    }

    /// Returns this member's claim. First persists that the incarnation is announced, since the next one must
    /// list it.
    pub(crate) async fn claim(
        &self,
        group: Option<RaftGroupId>,
        last_log: Option<u64>,
    ) -> Result<IdentityClaim, DbError> {
        let mut incarnations = self.incarnations().clone();
        if !incarnations.announced {
            incarnations.announced = true;
            let announced = incarnations.clone();
            let write = move |db: &Arc<Db>| {
                db.write(Durability::Immediate, |txn| put_meta(txn, meta::INCARNATIONS, &announced))
            };
            blocking(&self.db, write).await?;
            self.incarnations().announced = true;
        }
        Ok(IdentityClaim {
            node: self.node,
            incarnation: incarnations.current,
            previous: incarnations.previous,
            group,
            last_log,
            level: Some(MAX_COMMAND_LEVEL),
        })
    }

    /// Returns the command level in the latest claim of `node`.
    /// A new leader cannot ask a member that is down.
    pub(crate) fn claimed_level(&self, node: NodeId) -> Option<u32> {
        self.peers().get(&node)?.record.level
    }

    /// Returns whether an applied entry removed `node` from the group.
    pub(crate) async fn is_retired(&self, node: NodeId) -> Result<bool, DbError> {
        Ok(blocking(&self.db, move |db| db.read(|txn| retired(txn, node))).await?.is_some())
    }

    /// See [`Store::verify_peer`](crate::Store::verify_peer). `ping` sends a request over the current
    /// connection to the member, and returns whether it got a response in time.
    pub(crate) async fn verify_peer<F: Future<Output = bool>>(
        &self,
        claim: &IdentityClaim,
        members: &[NodeId],
        replicated: ReplicationProgress,
        ping: impl Fn(Duration) -> F,
    ) -> Result<PeerGuard, IdentityError> {
        let storage_error = |error: DbError| IdentityError::Storage(error.to_string());
        if claim.node == self.node {
            return Err(IdentityError::OwnId);
        }
        if claim.group.is_some() && !members.contains(&claim.node) {
            let node = claim.node;
            let retired = blocking(&self.db, move |db| db.read(|txn| retired(txn, node))).await;
            if let Some(by) = retired.map_err(storage_error)? {
                return Err(IdentityError::Refused(IdentityRejection::Replaced { by }));
            }
        }
        let deadline = Instant::now() + LIVENESS_TIMEOUT;
        loop {
            let guard = self.verify_lock.lock().await;
            let before =
                self.peers().get(&claim.node).map(|peer| (peer.record.clone(), peer.connection.clone()));
            match evaluate_claim(before.as_ref().map(|(record, _)| record), claim, replicated.matched) {
                ClaimVerdict::Outdated => {
                    // Persist it, since the next leader would not know.
                    let raise_applied =
                        |peer: &mut PeerRecord| peer.applied = peer.applied.max(replicated.committed);
                    self.update_peer(claim.node, raise_applied).await.map_err(storage_error)?;
                    return Err(IdentityError::Refused(IdentityRejection::Outdated));
                }
                ClaimVerdict::Copy => return Err(IdentityError::Refused(IdentityRejection::DuplicateId)),
                ClaimVerdict::Known => {
                    // This node may have recorded the claim before it was upgraded, without its level.
                    self.update_peer(claim.node, |peer| peer.level = claim.level)
                        .await
                        .map_err(storage_error)?;
                    return Ok(self.attach(claim));
                }
                ClaimVerdict::New => {}
            }
            let connection =
                before.map(|(_, connection)| connection).filter(|connection| connection.strong_count() > 0);
            let Some(connection) = connection else {
                if self.stopping.load(Ordering::Acquire) {
                    return Err(IdentityError::Undecided);
                }
                self.record_incarnation(claim).await.map_err(storage_error)?;
                return Ok(self.attach(claim));
            };
            drop(guard);
            // If the old connection ends, another claimant may have been accepted, so evaluate again.
            if is_alive(&connection, &ping, deadline).await? {
                let _turn_guard = self.verify_lock.lock().await;
                self.update_peer(claim.node, |peer| peer.add_copy(claim.incarnation))
                    .await
                    .map_err(storage_error)?;
                return Err(IdentityError::Refused(IdentityRejection::DuplicateId));
            }
        }
    }

    /// Returns the rejection that follows from known state, without pinging or writing.
    pub(crate) fn known_rejection(&self, claim: &IdentityClaim) -> Option<IdentityRejection> {
        match evaluate_claim(self.peers().get(&claim.node).map(|peer| &peer.record), claim, None) {
            ClaimVerdict::Outdated => Some(IdentityRejection::Outdated),
            ClaimVerdict::Copy => Some(IdentityRejection::DuplicateId),
            ClaimVerdict::Known | ClaimVerdict::New => None,
        }
    }

    /// Registers another connection to a known incarnation.
    fn attach(&self, claim: &IdentityClaim) -> PeerGuard {
        let mut peer = self.peers();
        let Some(peer) = peer.get_mut(&claim.node) else { return PeerGuard(Arc::default()) };
        if let Some(connection) = peer.connection.upgrade() {
            return PeerGuard(connection);
        }
        let connection = Arc::new(PeerConnection::default());
        peer.connection = Arc::downgrade(&connection);
        PeerGuard(connection)
    }

    async fn record_incarnation(&self, claim: &IdentityClaim) -> Result<(), DbError> {
        let node = claim.node;
        let incarnation = claim.incarnation;
        let before = self.peers().get(&node).map(|peer| (peer.record.applied, peer.record.copies.clone()));
        let (applied, copies) = before.unwrap_or_default();
        let record = PeerRecord { incarnation, applied, copies, level: claim.level };
        self.write(node, record.clone()).await?;
        self.peers().insert(node, PeerState { record, persisted: applied, connection: Weak::new() });
        Ok(())
    }

    /// Updates a peer's record durably.
    async fn update_peer(&self, node: NodeId, change: impl FnOnce(&mut PeerRecord)) -> Result<(), DbError> {
        let changed = self.peers().get_mut(&node).and_then(|peer| {
            let before = peer.record.clone();
            change(&mut peer.record);
            (peer.record != before).then(|| peer.record.clone())
        });
        match changed {
            Some(record) => self.write(node, record).await,
            None => Ok(()),
        }
    }

    async fn write(&self, node: NodeId, record: PeerRecord) -> Result<(), DbError> {
        let records = BTreeMap::from([(node, record)]);
        blocking(&self.db, move |db| db.write(Durability::Immediate, |txn| put_peers(txn, records))).await
    }

    /// Stores the peers' applied indexes. They become durable with the next entry.
    pub(crate) async fn persist_progress(&self) -> Result<(), DbError> {
        // Otherwise this could overwrite a newer incarnation.
        let _turn_guard = self.verify_lock.lock().await;
        let mut changed = BTreeMap::new();
        for (node, peer) in &mut *self.peers() {
            if let Some(connection) = peer.connection.upgrade() {
                let applied = connection.applied.load(Ordering::Relaxed).checked_sub(1);
                peer.record.applied = peer.record.applied.max(applied);
            }
            if peer.record.applied != peer.persisted {
                peer.persisted = peer.record.applied;
                changed.insert(*node, peer.record.clone());
            }
        }
        if changed.is_empty() {
            return Ok(());
        }
        blocking(&self.db, move |db| db.write_file(Durability::None, |txn| put_peers(txn, changed))).await
    }

    fn incarnations(&self) -> MutexGuard<'_, IncarnationRecord> {
        self.incarnations.lock()
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, PeerState>> {
        self.peers.lock()
    }
}

fn put_peers(txn: &WriteTransaction, changed: BTreeMap<NodeId, PeerRecord>) -> Result<(), TxnError> {
    let mut records: BTreeMap<NodeId, PeerRecord> = get_meta(txn, meta::PEERS)?.unwrap_or_default();
    records.extend(changed);
    put_meta(txn, meta::PEERS, &records)
}

/// Unannounced incarnations are dropped, so that repeated failed starts do not evict the one that peers know.
fn next_incarnation(before: Option<IncarnationRecord>) -> IncarnationRecord {
    let mut previous = Vec::new();
    if let Some(before) = before {
        previous = before.previous;
        previous.extend(before.announced.then_some(before.current));
        previous.drain(..previous.len().saturating_sub(MAX_PREVIOUS_INCARNATIONS));
    }
    IncarnationRecord { current: Incarnation::generate(), previous, announced: false }
}

/// Pings the connected incarnation until it responds (true) or disconnects (false).
async fn is_alive<F: Future<Output = bool>>(
    connection: &Weak<PeerConnection>,
    ping: &impl Fn(Duration) -> F,
    deadline: Instant,
) -> Result<bool, IdentityError> {
    while connection.strong_count() > 0 {
        let remaining = deadline.saturating_duration_since(Instant::now());
        if remaining.is_zero() {
            return Err(IdentityError::Undecided);
        }
        // No other incarnation can be connected while this one is, so the response is its own.
        if ping(remaining).await && connection.strong_count() > 0 {
            return Ok(true);
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(false)
}

impl PeerRecord {
    fn add_copy(&mut self, incarnation: Incarnation) {
        if !self.copies.contains(&incarnation) {
            self.copies.push(incarnation);
            self.copies.drain(..self.copies.len().saturating_sub(MAX_COPIES));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(incarnation: u64, previous: &[u64], last_log: u64) -> IdentityClaim {
        let previous = previous.iter().map(|incarnation| Incarnation(*incarnation)).collect();
        IdentityClaim {
            node: 1,
            incarnation: Incarnation(incarnation),
            previous,
            group: None,
            last_log: Some(last_log),
            level: None,
        }
    }

    fn peer(incarnation: u64, applied: u64) -> PeerRecord {
        PeerRecord {
            incarnation: Incarnation(incarnation),
            applied: Some(applied),
            copies: Vec::new(),
            level: None,
        }
    }

    fn open() -> (tempfile::TempDir, Arc<Db>) {
        let directory = tempfile::tempdir().unwrap();
        let db = Db::open(&directory.path().join("muster.redb"), Some(1)).unwrap().0;
        (directory, Arc::new(db))
    }

    /// Verifies `claim`. `responds` says whether the connected incarnation responds to pings.
    async fn verify(
        identity: &IdentityRegistry,
        claim: &IdentityClaim,
        responds: bool,
    ) -> Result<PeerGuard, IdentityError> {
        identity
            .verify_peer(claim, &[1, 9], ReplicationProgress::default(), |_| std::future::ready(responds))
            .await
    }

    #[tokio::test]
    async fn restarted_member_is_accepted_despite_delayed_traffic_of_its_previous_process() {
        let (_directory, db) = open();
        let identity = IdentityRegistry::begin(db, 9).await.unwrap();
        let killed = Mutex::new(Some(verify(&identity, &claim(5, &[], 7), false).await.unwrap()));
        let pings = AtomicU64::new(0);
        let ping = |_| {
            let mut killed = killed.lock();
            killed.iter().for_each(|peer_guard| peer_guard.record_applied(Some(7)));
            if pings.fetch_add(1, Ordering::Relaxed) == 1 {
                // The connection closes, and the new process responds.
                *killed = None;
            }
            std::future::ready(killed.is_none())
        };
        identity
            .verify_peer(&claim(6, &[5], 7), &[1, 9], ReplicationProgress::default(), ping)
            .await
            .unwrap();
        assert_eq!(pings.into_inner(), 2);
    }

    #[tokio::test]
    async fn proven_copy_stays_rejected_after_the_original_stops() {
        let (_directory, db) = open();
        let identity = IdentityRegistry::begin(db.clone(), 9).await.unwrap();
        let (original, copy) = (claim(5, &[], 7), claim(6, &[5], 7));
        let peer_guard = verify(&identity, &original, false).await.unwrap();
        let is_taken = |result| matches!(result, Err(IdentityError::Refused(IdentityRejection::DuplicateId)));
        assert!(is_taken(verify(&identity, &copy, true).await));
        drop(peer_guard);
        let restarted = IdentityRegistry::begin(db, 9).await.unwrap();
        assert!(is_taken(verify(&restarted, &copy, false).await));
        assert_eq!(
            (restarted.known_rejection(&copy), restarted.known_rejection(&original)),
            (Some(IdentityRejection::DuplicateId), None)
        );
        verify(&restarted, &claim(8, &[5], 7), false).await.expect("the next start of the original");
    }

    #[tokio::test]
    async fn only_missing_committed_entries_cause_a_lasting_rejection() {
        for (committed, is_accepted_later) in [(7, true), (8, false)] {
            let (_directory, db) = open();
            let identity = IdentityRegistry::begin(db.clone(), 9).await.unwrap();
            verify(&identity, &claim(5, &[], 7), false).await.unwrap();
            let (next_claim, replicated) =
                (claim(6, &[5], 7), ReplicationProgress { matched: Some(9), committed: Some(committed) });
            let result =
                identity.verify_peer(&next_claim, &[1, 9], replicated, |_| std::future::ready(false)).await;
            assert!(matches!(result, Err(IdentityError::Refused(IdentityRejection::Outdated))), "{result:?}");
            let restarted = IdentityRegistry::begin(db, 9).await.unwrap();
            assert_eq!(verify(&restarted, &next_claim, false).await.is_ok(), is_accepted_later);
        }
    }

    #[test]
    fn known_incarnation_or_successor_is_accepted() {
        assert_eq!(evaluate_claim(None, &claim(5, &[], 0), None), ClaimVerdict::New);
        assert_eq!(evaluate_claim(Some(&peer(5, 7)), &claim(5, &[], 7), None), ClaimVerdict::Known);
        assert_eq!(
            evaluate_claim(Some(&peer(5, 7)), &claim(5, &[], 6), Some(9)),
            ClaimVerdict::Known,
            "the log grew after the claim"
        );
        assert_eq!(evaluate_claim(Some(&peer(5, 7)), &claim(9, &[3, 5, 6], 7), None), ClaimVerdict::New);
        assert_eq!(
            evaluate_claim(Some(&peer(6, 7)), &claim(9, &[3, 5], 7), None),
            ClaimVerdict::Outdated,
            "a copy of an earlier incarnation"
        );
        assert_eq!(
            evaluate_claim(Some(&peer(5, 7)), &claim(9, &[5], 6), None),
            ClaimVerdict::Outdated,
            "rolled back within an incarnation"
        );
        assert_eq!(
            evaluate_claim(Some(&peer(5, 7)), &claim(9, &[5], 8), Some(9)),
            ClaimVerdict::Outdated,
            "the leader has replicated further"
        );
    }

    #[tokio::test]
    async fn copy_is_not_accepted_during_shutdown() {
        let (_directory, db) = open();
        let identity = IdentityRegistry::begin(db.clone(), 9).await.unwrap();
        let (original, copy) = (claim(5, &[], 7), claim(6, &[5], 7));
        let peer_guard = verify(&identity, &original, false).await.unwrap();
        let shut_down = async {
            // Let the copy start waiting for the original.
            tokio::task::yield_now().await;
            identity.stopping();
            drop(peer_guard);
        };
        let (result, ()) = tokio::join!(verify(&identity, &copy, false), shut_down);
        assert!(matches!(result, Err(IdentityError::Undecided)), "{result:?}");
        let restarted = IdentityRegistry::begin(db, 9).await.unwrap();
        assert!(verify(&restarted, &original, false).await.is_ok(), "the original is still accepted");
    }

    #[test]
    fn unannounced_incarnations_are_dropped() {
        let first = next_incarnation(None);
        let unannounced = next_incarnation(Some(first.clone()));
        assert!(unannounced.previous.is_empty());
        let after_announced =
            next_incarnation(Some(IncarnationRecord { announced: true, ..unannounced.clone() }));
        assert_eq!(after_announced.previous, [unannounced.current]);
        let many = (0..2_000).fold(after_announced, |before, _| {
            next_incarnation(Some(IncarnationRecord { announced: true, ..before }))
        });
        assert_eq!(many.previous.len(), MAX_PREVIOUS_INCARNATIONS);
    }

    #[tokio::test]
    async fn level_of_the_latest_claim_outlives_a_restart() {
        let (_directory, db) = open();
        let with_level = IdentityClaim { level: Some(9), ..claim(1, &[], 5) };
        for claim in [claim(1, &[], 5), with_level, claim(2, &[1], 5)] {
            let identity = IdentityRegistry::begin(db.clone(), 9).await.unwrap();
            verify(&identity, &claim, false).await.unwrap();
            let restarted = IdentityRegistry::begin(db.clone(), 9).await.unwrap();
            assert_eq!(restarted.claimed_level(1), claim.level);
        }
    }
}
