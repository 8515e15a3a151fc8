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
//! A rejected member does not participate (see [`IdentityRejection`]) until every peer that rejected it accepts it.
//! Peers persist their evidence, so a copy stays rejected after the original stops.
//!
//! A rollback goes undetected if every member that saw the later state is down too.

mod claim;
mod retirement;

pub use claim::{IdentityClaim, IdentityError, IdentityRejection, Life};
pub(crate) use retirement::{ReplicationProgress, retire};

use super::group::RaftGroupId;
use crate::schema::tables::meta;
use crate::storage::db::{Db, DbError, blocking, get_meta, put_meta};
use crate::types::NodeId;
use redb::{Durability, WriteTransaction};
use retirement::retired;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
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
    current: Life,
    #[serde(rename = "former")]
    previous: Vec<Life>,
    /// Whether a peer may know the current incarnation.
    #[serde(rename = "told")]
    announced: bool,
}

/// The stored record of another member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct PeerRecord {
    #[serde(rename = "life")]
    incarnation: Life,
    /// Last applied index that it reported.
    applied: Option<u64>,
    /// Incarnations that claimed its id while it was known to be alive.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    copies: Vec<Life>,
}

/// The identity of this node and of its peers.
pub(crate) struct IdentityRegistry {
    db: Arc<Db>,
    node: NodeId,
    own: Mutex<IncarnationRecord>,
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
fn evaluate_claim(seen: Option<&PeerRecord>, claim: &IdentityClaim, min_index: Option<u64>) -> ClaimVerdict {
    // The log never shrinks within an incarnation, and may have grown over another connection since the
    // claim.
    if seen.is_some_and(|seen| seen.incarnation == claim.incarnation) {
        return ClaimVerdict::Known;
    }
    if seen.is_some_and(|seen| seen.copies.contains(&claim.incarnation)) {
        return ClaimVerdict::Copy;
    }
    let min_index = min_index.max(seen.and_then(|seen| seen.applied));
    if claim.last_log < min_index {
        return ClaimVerdict::Outdated;
    }
    match seen {
        Some(seen) if !claim.previous.contains(&seen.incarnation) => ClaimVerdict::Outdated,
        Some(_) | None => ClaimVerdict::New,
    }
}

impl fmt::Debug for IdentityRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity").field("node", &self.node).finish_non_exhaustive()
    }
}

impl IdentityRegistry {
    /// Starts a new incarnation of `node`.
    pub(crate) async fn begin(db: Arc<Db>, node: NodeId) -> Result<Self, DbError> {
        let begun = blocking(&db, |db| {
            let seen: BTreeMap<NodeId, PeerRecord> =
                db.read(|txn| Ok(get_meta(txn, meta::PEERS)?.unwrap_or_default()))?;
            let own = db.write(Durability::Immediate, |txn| {
                let own = next_incarnation(get_meta(txn, meta::INCARNATIONS)?);
                put_meta(txn, meta::INCARNATIONS, &own)?;
                Ok(own)
            })?;
            Ok((own, seen))
        });
        let (own, seen) = begun.await?;
        let known = |(id, record): (NodeId, PeerRecord)| {
            (id, PeerState { persisted: record.applied, record, connection: Weak::new() })
        };
        let seen = seen.into_iter().map(known).collect();
        Ok(Self {
            db,
            node,
            own: Mutex::new(own),
            peers: Mutex::new(seen),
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
        let mut own = self.own().clone();
        if !own.announced {
            own.announced = true;
            let announced = own.clone();
            let write = move |db: &Arc<Db>| {
                db.write(Durability::Immediate, |txn| put_meta(txn, meta::INCARNATIONS, &announced))
            };
            blocking(&self.db, write).await?;
            self.own().announced = true;
        }
        Ok(IdentityClaim {
            node: self.node,
            incarnation: own.current,
            previous: own.previous,
            group,
            last_log,
        })
    }

    /// Returns whether `node` ever presented a claim. Older releases do not.
    pub(crate) fn knows(&self, node: NodeId) -> bool {
        self.peers().contains_key(&node)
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
        let storage = |error: DbError| IdentityError::Storage(error.to_string());
        if claim.node == self.node {
            return Err(IdentityError::Itself);
        }
        if claim.group.is_some() && !members.contains(&claim.node) {
            let node = claim.node;
            let retired = blocking(&self.db, move |db| db.read(|txn| retired(txn, node))).await;
            if let Some(by) = retired.map_err(storage)? {
                return Err(IdentityError::Refused(IdentityRejection::Replaced { by }));
            }
        }
        let deadline = Instant::now() + LIVENESS_TIMEOUT;
        loop {
            let guard = self.verify_lock.lock().await;
            let before =
                self.peers().get(&claim.node).map(|seen| (seen.record.clone(), seen.connection.clone()));
            match evaluate_claim(before.as_ref().map(|(record, _)| record), claim, replicated.matched) {
                ClaimVerdict::Outdated => {
                    // Persist it, since the next leader would not know.
                    let remember =
                        |seen: &mut PeerRecord| seen.applied = seen.applied.max(replicated.committed);
                    self.update_peer(claim.node, remember).await.map_err(storage)?;
                    return Err(IdentityError::Refused(IdentityRejection::Outdated));
                }
                ClaimVerdict::Copy => return Err(IdentityError::Refused(IdentityRejection::Taken)),
                ClaimVerdict::Known => return Ok(self.attach(claim)),
                ClaimVerdict::New => {}
            }
            let connection =
                before.map(|(_, connection)| connection).filter(|connection| connection.strong_count() > 0);
            let Some(connection) = connection else {
                if self.stopping.load(Ordering::Acquire) {
                    return Err(IdentityError::Unsettled);
                }
                self.record_incarnation(claim).await.map_err(storage)?;
                return Ok(self.attach(claim));
            };
            drop(guard);
            // If the old connection ends, another claimant may have been accepted, so evaluate again.
            if is_alive(&connection, &ping, deadline).await? {
                let _turn = self.verify_lock.lock().await;
                self.update_peer(claim.node, |seen| seen.add_copy(claim.incarnation))
                    .await
                    .map_err(storage)?;
                return Err(IdentityError::Refused(IdentityRejection::Taken));
            }
        }
    }

    /// Returns the rejection that follows from known state, without pinging or writing.
    pub(crate) fn known_refusal(&self, claim: &IdentityClaim) -> Option<IdentityRejection> {
        match evaluate_claim(self.peers().get(&claim.node).map(|seen| &seen.record), claim, None) {
            ClaimVerdict::Outdated => Some(IdentityRejection::Outdated),
            ClaimVerdict::Copy => Some(IdentityRejection::Taken),
            ClaimVerdict::Known | ClaimVerdict::New => None,
        }
    }

    /// Registers another connection to a known incarnation.
    fn attach(&self, claim: &IdentityClaim) -> PeerGuard {
        let mut seen = self.peers();
        let Some(seen) = seen.get_mut(&claim.node) else { return PeerGuard(Arc::default()) };
        if let Some(connection) = seen.connection.upgrade() {
            return PeerGuard(connection);
        }
        let connection = Arc::new(PeerConnection::default());
        seen.connection = Arc::downgrade(&connection);
        PeerGuard(connection)
    }

    async fn record_incarnation(&self, claim: &IdentityClaim) -> Result<(), DbError> {
        let (node, incarnation) = (claim.node, claim.incarnation);
        let before = self.peers().get(&node).map(|seen| (seen.record.applied, seen.record.copies.clone()));
        let (applied, copies) = before.unwrap_or_default();
        let record = PeerRecord { incarnation, applied, copies };
        self.write(node, record.clone()).await?;
        self.peers().insert(node, PeerState { record, persisted: applied, connection: Weak::new() });
        Ok(())
    }

    /// Updates a peer's record durably.
    async fn update_peer(&self, node: NodeId, change: impl FnOnce(&mut PeerRecord)) -> Result<(), DbError> {
        let changed = self.peers().get_mut(&node).and_then(|seen| {
            let before = seen.record.clone();
            change(&mut seen.record);
            (seen.record != before).then(|| seen.record.clone())
        });
        match changed {
            Some(record) => self.write(node, record).await,
            None => Ok(()),
        }
    }

    async fn write(&self, node: NodeId, record: PeerRecord) -> Result<(), DbError> {
        let write = move |txn: &WriteTransaction| {
            let mut all: BTreeMap<NodeId, PeerRecord> = get_meta(txn, meta::PEERS)?.unwrap_or_default();
            all.insert(node, record);
            put_meta(txn, meta::PEERS, &all)
        };
        blocking(&self.db, move |db| db.write(Durability::Immediate, write)).await
    }

    /// Stores the peers' applied indexes. They become durable with the next entry.
    pub(crate) async fn persist_progress(&self) -> Result<(), DbError> {
        // Otherwise this could overwrite a newer incarnation.
        let _turn = self.verify_lock.lock().await;
        let mut changed = BTreeMap::new();
        for (node, seen) in &mut *self.peers() {
            if let Some(connection) = seen.connection.upgrade() {
                let applied = connection.applied.load(Ordering::Relaxed).checked_sub(1);
                seen.record.applied = seen.record.applied.max(applied);
            }
            if seen.record.applied != seen.persisted {
                seen.persisted = seen.record.applied;
                changed.insert(*node, seen.record.clone());
            }
        }
        if changed.is_empty() {
            return Ok(());
        }
        let write = move |txn: &WriteTransaction| {
            let mut all: BTreeMap<NodeId, PeerRecord> = get_meta(txn, meta::PEERS)?.unwrap_or_default();
            all.extend(changed);
            put_meta(txn, meta::PEERS, &all)
        };
        blocking(&self.db, move |db| db.write_file(Durability::None, write)).await
    }

    fn own(&self) -> MutexGuard<'_, IncarnationRecord> {
        self.own.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, PeerState>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Unannounced incarnations are dropped, so that repeated failed starts do not evict the one that peers know.
fn next_incarnation(before: Option<IncarnationRecord>) -> IncarnationRecord {
    let mut previous = Vec::new();
    if let Some(before) = before {
        previous = before.previous;
        previous.extend(before.announced.then_some(before.current));
        previous.drain(..previous.len().saturating_sub(MAX_PREVIOUS_INCARNATIONS));
    }
    IncarnationRecord { current: Life::generate(), previous, announced: false }
}

/// Pings the connected incarnation until it responds (true) or disconnects (false).
async fn is_alive<F: Future<Output = bool>>(
    connection: &Weak<PeerConnection>,
    ping: &impl Fn(Duration) -> F,
    deadline: Instant,
) -> Result<bool, IdentityError> {
    while connection.strong_count() > 0 {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(IdentityError::Unsettled);
        }
        // No other incarnation can be connected while this one is, so the response is its own.
        if ping(left).await && connection.strong_count() > 0 {
            return Ok(true);
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(false)
}

impl PeerRecord {
    fn add_copy(&mut self, incarnation: Life) {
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
        let previous = previous.iter().map(|incarnation| Life(*incarnation)).collect();
        IdentityClaim {
            node: 1,
            incarnation: Life(incarnation),
            previous,
            group: None,
            last_log: Some(last_log),
        }
    }

    fn seen(incarnation: u64, applied: u64) -> PeerRecord {
        PeerRecord { incarnation: Life(incarnation), applied: Some(applied), copies: Vec::new() }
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
        answers: bool,
    ) -> Result<PeerGuard, IdentityError> {
        identity
            .verify_peer(claim, &[1, 9], ReplicationProgress::default(), |_| std::future::ready(answers))
            .await
    }

    #[tokio::test]
    async fn a_restarted_member_is_accepted_whatever_still_arrives_from_its_former_process() {
        let (_directory, db) = open();
        let identity = IdentityRegistry::begin(db, 9).await.unwrap();
        let killed = Mutex::new(Some(verify(&identity, &claim(5, &[], 7), false).await.unwrap()));
        let pings = AtomicU64::new(0);
        let ping = |_| {
            let mut killed = killed.lock().unwrap();
            killed.iter().for_each(|presence| presence.record_applied(Some(7)));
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
    async fn a_proved_copy_stays_refused_after_the_original_has_stopped() {
        let (_directory, db) = open();
        let identity = IdentityRegistry::begin(db.clone(), 9).await.unwrap();
        let (original, copy) = (claim(5, &[], 7), claim(6, &[5], 7));
        let presence = verify(&identity, &original, false).await.unwrap();
        let is_taken = |met| matches!(met, Err(IdentityError::Refused(IdentityRejection::Taken)));
        assert!(is_taken(verify(&identity, &copy, true).await));
        drop(presence);
        let restarted = IdentityRegistry::begin(db, 9).await.unwrap();
        assert!(is_taken(verify(&restarted, &copy, false).await));
        assert_eq!(
            (restarted.known_refusal(&copy), restarted.known_refusal(&original)),
            (Some(IdentityRejection::Taken), None)
        );
        verify(&restarted, &claim(8, &[5], 7), false).await.expect("the next start of the original");
    }

    #[tokio::test]
    async fn only_a_lack_of_committed_entries_is_remembered_beyond_a_leadership() {
        for (committed, is_accepted_later) in [(7, true), (8, false)] {
            let (_directory, db) = open();
            let identity = IdentityRegistry::begin(db.clone(), 9).await.unwrap();
            verify(&identity, &claim(5, &[], 7), false).await.unwrap();
            let (next_incarnation, replicated) =
                (claim(6, &[5], 7), ReplicationProgress { matched: Some(9), committed: Some(committed) });
            let met = identity
                .verify_peer(&next_incarnation, &[1, 9], replicated, |_| std::future::ready(false))
                .await;
            assert!(matches!(met, Err(IdentityError::Refused(IdentityRejection::Outdated))), "{met:?}");
            let restarted = IdentityRegistry::begin(db, 9).await.unwrap();
            assert_eq!(verify(&restarted, &next_incarnation, false).await.is_ok(), is_accepted_later);
        }
    }

    #[test]
    fn known_incarnation_or_successor_is_accepted() {
        assert_eq!(evaluate_claim(None, &claim(5, &[], 0), None), ClaimVerdict::New);
        assert_eq!(evaluate_claim(Some(&seen(5, 7)), &claim(5, &[], 7), None), ClaimVerdict::Known);
        assert_eq!(
            evaluate_claim(Some(&seen(5, 7)), &claim(5, &[], 6), Some(9)),
            ClaimVerdict::Known,
            "the log grew after the claim"
        );
        assert_eq!(evaluate_claim(Some(&seen(5, 7)), &claim(9, &[3, 5, 6], 7), None), ClaimVerdict::New);
        assert_eq!(
            evaluate_claim(Some(&seen(6, 7)), &claim(9, &[3, 5], 7), None),
            ClaimVerdict::Outdated,
            "a copy of an earlier incarnation"
        );
        assert_eq!(
            evaluate_claim(Some(&seen(5, 7)), &claim(9, &[5], 6), None),
            ClaimVerdict::Outdated,
            "rolled back within an incarnation"
        );
        assert_eq!(
            evaluate_claim(Some(&seen(5, 7)), &claim(9, &[5], 8), Some(9)),
            ClaimVerdict::Outdated,
            "the leader has replicated further"
        );
    }

    #[tokio::test]
    async fn copy_is_not_accepted_during_shutdown() {
        let (_directory, db) = open();
        let identity = IdentityRegistry::begin(db.clone(), 9).await.unwrap();
        let (original, copy) = (claim(5, &[], 7), claim(6, &[5], 7));
        let presence = verify(&identity, &original, false).await.unwrap();
        let ends = async {
            // Let the copy start waiting for the original.
            tokio::task::yield_now().await;
            identity.stopping();
            drop(presence);
        };
        let (taken, ()) = tokio::join!(verify(&identity, &copy, false), ends);
        assert!(matches!(taken, Err(IdentityError::Unsettled)), "{taken:?}");
        let next_incarnation = IdentityRegistry::begin(db, 9).await.unwrap();
        assert!(verify(&next_incarnation, &original, false).await.is_ok(), "the original is still accepted");
    }

    #[test]
    fn unannounced_incarnations_are_dropped() {
        let first = next_incarnation(None);
        let unheard = next_incarnation(Some(first.clone()));
        assert!(unheard.previous.is_empty());
        let heard = next_incarnation(Some(IncarnationRecord { announced: true, ..unheard.clone() }));
        assert_eq!(heard.previous, [unheard.current]);
        let many = (0..2_000)
            .fold(heard, |before, _| next_incarnation(Some(IncarnationRecord { announced: true, ..before })));
        assert_eq!(many.previous.len(), MAX_PREVIOUS_INCARNATIONS);
    }
}
