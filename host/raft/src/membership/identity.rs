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
//! A rejected member does not participate (see [`Refusal`]) until every peer that rejected it accepts it.
//! Peers persist their evidence, so a copy stays rejected after the original stops.
//!
//! A rollback goes undetected if every member that saw the later state is down too.

mod claim;
mod retirement;

pub use claim::{Claim, Life, Refusal, Unrecognised};
pub(crate) use retirement::{Replicated, retire};

use super::group::Group;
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

/// A member that restarted more often unseen must rejoin with an empty data directory.
const FORMER_MOST: usize = 512;
/// Maximum number of incarnations per member recorded as copies.
const MAX_COPIES: usize = 16;
/// Time for the previous incarnation to answer a ping.
const PROOF_MOST: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// This member's persisted incarnations.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct LivesRecord {
    now: Life,
    former: Vec<Life>,
    /// Whether a peer may know the current incarnation.
    told: bool,
}

/// The stored record of another member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct SeenRecord {
    life: Life,
    /// Last applied index that it reported.
    applied: Option<u64>,
    /// Incarnations that claimed its id while it was known to be alive.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    copies: Vec<Life>,
}

/// The identity of this node and of its peers.
pub(crate) struct Identity {
    db: Arc<Db>,
    node: NodeId,
    own: Mutex<LivesRecord>,
    seen: Mutex<BTreeMap<NodeId, Seen>>,
    judging: tokio::sync::Mutex<()>,
    /// Set during shutdown, when closed connections say nothing about the peers.
    stops: AtomicBool,
}

struct Seen {
    record: SeenRecord,
    /// The applied index as stored in the file.
    kept: Option<u64>,
    holder: Weak<Holder>,
}

/// Proof of a verified peer. Hold it for the lifetime of the connection.
#[derive(Clone, Debug, Default)]
pub struct Presence(Arc<Holder>);

#[derive(Debug, Default)]
struct Holder {
    /// Last applied index plus one.
    applied: AtomicU64,
}

impl Presence {
    /// Records that the peer has applied `index`.
    pub fn has_applied(&self, index: Option<u64>) {
        self.0.applied.fetch_max(index.map_or(0, |index| index.saturating_add(1)), Ordering::Relaxed);
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Known,
    /// The first incarnation, or a successor of the known one.
    New,
    Outdated,
    /// A proven copy.
    Copy,
}

/// The member's log must reach `min_index`.
fn judge(seen: Option<&SeenRecord>, claim: &Claim, least: Option<u64>) -> Verdict {
    // The log never shrinks within an incarnation, and may have grown over another connection since the
    // claim.
    if seen.is_some_and(|seen| seen.life == claim.life) {
        return Verdict::Known;
    }
    if seen.is_some_and(|seen| seen.copies.contains(&claim.life)) {
        return Verdict::Copy;
    }
    let least = least.max(seen.and_then(|seen| seen.applied));
    if claim.last_log < least {
        return Verdict::Outdated;
    }
    match seen {
        Some(seen) if !claim.former.contains(&seen.life) => Verdict::Outdated,
        Some(_) | None => Verdict::New,
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity").field("node", &self.node).finish_non_exhaustive()
    }
}

impl Identity {
    /// Starts a new incarnation of `node`.
    pub(crate) async fn begin(db: Arc<Db>, node: NodeId) -> Result<Self, DbError> {
        let begun = blocking(&db, |db| {
            let seen: BTreeMap<NodeId, SeenRecord> =
                db.read(|txn| Ok(get_meta(txn, meta::SEEN)?.unwrap_or_default()))?;
            let own = db.write(Durability::Immediate, |txn| {
                let own = next(get_meta(txn, meta::LIVES)?);
                put_meta(txn, meta::LIVES, &own)?;
                Ok(own)
            })?;
            Ok((own, seen))
        });
        let (own, seen) = begun.await?;
        let known = |(id, record): (NodeId, SeenRecord)| {
            (id, Seen { kept: record.applied, record, holder: Weak::new() })
        };
        let seen = seen.into_iter().map(known).collect();
        Ok(Self {
            db,
            node,
            own: Mutex::new(own),
            seen: Mutex::new(seen),
            judging: Default::default(),
            stops: AtomicBool::new(false),
        })
    }

    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    /// Stops accepting new incarnations. Call before closing connections.
    pub(crate) fn stops(&self) {
        self.stops.store(true, Ordering::Release);
    }

    /// Returns this member's claim. First persists that the incarnation is announced, since the next one must
    /// list it.
    pub(crate) async fn claim(&self, group: Option<Group>, last_log: Option<u64>) -> Result<Claim, DbError> {
        let mut own = self.own().clone();
        if !own.told {
            own.told = true;
            let told = own.clone();
            let write =
                move |db: &Arc<Db>| db.write(Durability::Immediate, |txn| put_meta(txn, meta::LIVES, &told));
            blocking(&self.db, write).await?;
            self.own().told = true;
        }
        Ok(Claim { node: self.node, life: own.now, former: own.former, group, last_log })
    }

    /// Returns whether `node` ever presented a claim. Older releases do not.
    pub(crate) fn knows(&self, node: NodeId) -> bool {
        self.seen().contains_key(&node)
    }

    /// See [`Store::recognise`](crate::Store::recognise). `ping` sends a request over the current connection
    /// to the member, and returns whether it got a response in time.
    pub(crate) async fn recognise<F: Future<Output = bool>>(
        &self,
        claim: &Claim,
        members: &[NodeId],
        replicated: Replicated,
        ping: impl Fn(Duration) -> F,
    ) -> Result<Presence, Unrecognised> {
        let storage = |error: DbError| Unrecognised::Storage(error.to_string());
        if claim.node == self.node {
            return Err(Unrecognised::Itself);
        }
        if claim.group.is_some() && !members.contains(&claim.node) {
            let node = claim.node;
            let retired = blocking(&self.db, move |db| db.read(|txn| retired(txn, node))).await;
            if let Some(by) = retired.map_err(storage)? {
                return Err(Unrecognised::Refused(Refusal::Replaced { by }));
            }
        }
        let deadline = Instant::now() + PROOF_MOST;
        loop {
            let turn = self.judging.lock().await;
            let before = self.seen().get(&claim.node).map(|seen| (seen.record.clone(), seen.holder.clone()));
            match judge(before.as_ref().map(|(record, _)| record), claim, replicated.matched) {
                Verdict::Outdated => {
                    // Persist it, since the next leader would not know.
                    let remember =
                        |seen: &mut SeenRecord| seen.applied = seen.applied.max(replicated.committed);
                    self.amend(claim.node, remember).await.map_err(storage)?;
                    return Err(Unrecognised::Refused(Refusal::Outdated));
                }
                Verdict::Copy => return Err(Unrecognised::Refused(Refusal::Taken)),
                Verdict::Known => return Ok(self.present(claim)),
                Verdict::New => {}
            }
            let holder = before.map(|(_, holder)| holder).filter(|holder| holder.strong_count() > 0);
            let Some(holder) = holder else {
                if self.stops.load(Ordering::Acquire) {
                    return Err(Unrecognised::Unsettled);
                }
                self.note(claim).await.map_err(storage)?;
                return Ok(self.present(claim));
            };
            drop(turn);
            // If the old connection ends, another claimant may have been accepted, so evaluate again.
            if still_runs(&holder, &ping, deadline).await? {
                let _turn = self.judging.lock().await;
                self.amend(claim.node, |seen| seen.add_copy(claim.life)).await.map_err(storage)?;
                return Err(Unrecognised::Refused(Refusal::Taken));
            }
        }
    }

    /// Returns the rejection that follows from known state, without pinging or writing.
    pub(crate) fn known_refusal(&self, claim: &Claim) -> Option<Refusal> {
        match judge(self.seen().get(&claim.node).map(|seen| &seen.record), claim, None) {
            Verdict::Outdated => Some(Refusal::Outdated),
            Verdict::Copy => Some(Refusal::Taken),
            Verdict::Known | Verdict::New => None,
        }
    }

    /// Registers another connection to a known incarnation.
    fn present(&self, claim: &Claim) -> Presence {
        let mut seen = self.seen();
        let Some(seen) = seen.get_mut(&claim.node) else { return Presence(Arc::default()) };
        if let Some(holder) = seen.holder.upgrade() {
            return Presence(holder);
        }
        let holder = Arc::new(Holder::default());
        seen.holder = Arc::downgrade(&holder);
        Presence(holder)
    }

    async fn note(&self, claim: &Claim) -> Result<(), DbError> {
        let (node, life) = (claim.node, claim.life);
        let before = self.seen().get(&node).map(|seen| (seen.record.applied, seen.record.copies.clone()));
        let (applied, copies) = before.unwrap_or_default();
        let record = SeenRecord { life, applied, copies };
        self.write(node, record.clone()).await?;
        self.seen().insert(node, Seen { record, kept: applied, holder: Weak::new() });
        Ok(())
    }

    /// Updates a peer's record durably.
    async fn amend(&self, node: NodeId, change: impl FnOnce(&mut SeenRecord)) -> Result<(), DbError> {
        let changed = self.seen().get_mut(&node).and_then(|seen| {
            let before = seen.record.clone();
            change(&mut seen.record);
            (seen.record != before).then(|| seen.record.clone())
        });
        match changed {
            Some(record) => self.write(node, record).await,
            None => Ok(()),
        }
    }

    async fn write(&self, node: NodeId, record: SeenRecord) -> Result<(), DbError> {
        let write = move |txn: &WriteTransaction| {
            let mut all: BTreeMap<NodeId, SeenRecord> = get_meta(txn, meta::SEEN)?.unwrap_or_default();
            all.insert(node, record);
            put_meta(txn, meta::SEEN, &all)
        };
        blocking(&self.db, move |db| db.write(Durability::Immediate, write)).await
    }

    /// Stores the peers' applied indexes. They become durable with the next entry.
    pub(crate) async fn keep(&self) -> Result<(), DbError> {
        // Otherwise this could overwrite a newer incarnation.
        let _turn = self.judging.lock().await;
        let mut changed = BTreeMap::new();
        for (node, seen) in &mut *self.seen() {
            if let Some(holder) = seen.holder.upgrade() {
                let applied = holder.applied.load(Ordering::Relaxed).checked_sub(1);
                seen.record.applied = seen.record.applied.max(applied);
            }
            if seen.record.applied != seen.kept {
                seen.kept = seen.record.applied;
                changed.insert(*node, seen.record.clone());
            }
        }
        if changed.is_empty() {
            return Ok(());
        }
        let write = move |txn: &WriteTransaction| {
            let mut all: BTreeMap<NodeId, SeenRecord> = get_meta(txn, meta::SEEN)?.unwrap_or_default();
            all.extend(changed);
            put_meta(txn, meta::SEEN, &all)
        };
        blocking(&self.db, move |db| db.write_file(Durability::None, write)).await
    }

    fn own(&self) -> MutexGuard<'_, LivesRecord> {
        self.own.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn seen(&self) -> MutexGuard<'_, BTreeMap<NodeId, Seen>> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Unannounced incarnations are dropped, so that repeated failed starts do not evict the one that peers know.
fn next(before: Option<LivesRecord>) -> LivesRecord {
    let mut former = Vec::new();
    if let Some(before) = before {
        former = before.former;
        former.extend(before.told.then_some(before.now));
        former.drain(..former.len().saturating_sub(FORMER_MOST));
    }
    LivesRecord { now: Life::draw(), former, told: false }
}

/// Pings the connected incarnation until it responds (true) or disconnects (false).
async fn still_runs<F: Future<Output = bool>>(
    holder: &Weak<Holder>,
    ping: &impl Fn(Duration) -> F,
    deadline: Instant,
) -> Result<bool, Unrecognised> {
    while holder.strong_count() > 0 {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(Unrecognised::Unsettled);
        }
        // No other incarnation can be connected while this one is, so the response is its own.
        if ping(left).await && holder.strong_count() > 0 {
            return Ok(true);
        }
        sleep(LOOK_EVERY).await;
    }
    Ok(false)
}

impl SeenRecord {
    fn add_copy(&mut self, life: Life) {
        if !self.copies.contains(&life) {
            self.copies.push(life);
            self.copies.drain(..self.copies.len().saturating_sub(MAX_COPIES));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(life: u64, former: &[u64], last_log: u64) -> Claim {
        let former = former.iter().map(|life| Life(*life)).collect();
        Claim { node: 1, life: Life(life), former, group: None, last_log: Some(last_log) }
    }

    fn seen(life: u64, applied: u64) -> SeenRecord {
        SeenRecord { life: Life(life), applied: Some(applied), copies: Vec::new() }
    }

    fn open() -> (tempfile::TempDir, Arc<Db>) {
        let directory = tempfile::tempdir().unwrap();
        let db = Db::open(&directory.path().join("muster.redb"), Some(1)).unwrap().0;
        (directory, Arc::new(db))
    }

    /// Verifies `claim`. `answers` says whether the connected incarnation responds to pings.
    async fn meet(identity: &Identity, claim: &Claim, answers: bool) -> Result<Presence, Unrecognised> {
        identity.recognise(claim, &[1, 9], Replicated::default(), |_| std::future::ready(answers)).await
    }

    #[tokio::test]
    async fn a_restarted_member_is_accepted_whatever_still_arrives_from_its_former_process() {
        let (_directory, db) = open();
        let identity = Identity::begin(db, 9).await.unwrap();
        let killed = Mutex::new(Some(meet(&identity, &claim(5, &[], 7), false).await.unwrap()));
        let questions = AtomicU64::new(0);
        let ping = |_| {
            let mut killed = killed.lock().unwrap();
            killed.iter().for_each(|presence| presence.has_applied(Some(7)));
            if questions.fetch_add(1, Ordering::Relaxed) == 1 {
                // The connection closes, and the new process responds.
                *killed = None;
            }
            std::future::ready(killed.is_none())
        };
        identity.recognise(&claim(6, &[5], 7), &[1, 9], Replicated::default(), ping).await.unwrap();
        assert_eq!(questions.into_inner(), 2);
    }

    #[tokio::test]
    async fn a_proved_copy_stays_refused_after_the_original_has_stopped() {
        let (_directory, db) = open();
        let identity = Identity::begin(db.clone(), 9).await.unwrap();
        let (original, copy) = (claim(5, &[], 7), claim(6, &[5], 7));
        let presence = meet(&identity, &original, false).await.unwrap();
        let is_taken = |met| matches!(met, Err(Unrecognised::Refused(Refusal::Taken)));
        assert!(is_taken(meet(&identity, &copy, true).await));
        drop(presence);
        let restarted = Identity::begin(db, 9).await.unwrap();
        assert!(is_taken(meet(&restarted, &copy, false).await));
        assert_eq!(
            (restarted.known_refusal(&copy), restarted.known_refusal(&original)),
            (Some(Refusal::Taken), None)
        );
        meet(&restarted, &claim(8, &[5], 7), false).await.expect("the next start of the original");
    }

    #[tokio::test]
    async fn only_a_lack_of_committed_entries_is_remembered_beyond_a_leadership() {
        for (committed, is_accepted_later) in [(7, true), (8, false)] {
            let (_directory, db) = open();
            let identity = Identity::begin(db.clone(), 9).await.unwrap();
            meet(&identity, &claim(5, &[], 7), false).await.unwrap();
            let (next, replicated) =
                (claim(6, &[5], 7), Replicated { matched: Some(9), committed: Some(committed) });
            let met = identity.recognise(&next, &[1, 9], replicated, |_| std::future::ready(false)).await;
            assert!(matches!(met, Err(Unrecognised::Refused(Refusal::Outdated))), "{met:?}");
            let restarted = Identity::begin(db, 9).await.unwrap();
            assert_eq!(meet(&restarted, &next, false).await.is_ok(), is_accepted_later);
        }
    }

    #[test]
    fn a_life_is_taken_when_it_is_known_or_follows_the_known_one() {
        assert_eq!(judge(None, &claim(5, &[], 0), None), Verdict::New);
        assert_eq!(judge(Some(&seen(5, 7)), &claim(5, &[], 7), None), Verdict::Known);
        assert_eq!(
            judge(Some(&seen(5, 7)), &claim(5, &[], 6), Some(9)),
            Verdict::Known,
            "claimed before it got more"
        );
        assert_eq!(judge(Some(&seen(5, 7)), &claim(9, &[3, 5, 6], 7), None), Verdict::New);
        assert_eq!(
            judge(Some(&seen(6, 7)), &claim(9, &[3, 5], 7), None),
            Verdict::Outdated,
            "a copy of before"
        );
        assert_eq!(
            judge(Some(&seen(5, 7)), &claim(9, &[5], 6), None),
            Verdict::Outdated,
            "set back in its life"
        );
        assert_eq!(
            judge(Some(&seen(5, 7)), &claim(9, &[5], 8), Some(9)),
            Verdict::Outdated,
            "the leader knows more"
        );
    }

    #[tokio::test]
    async fn a_copy_is_not_taken_in_because_this_node_ends_its_connections() {
        let (_directory, db) = open();
        let identity = Identity::begin(db.clone(), 9).await.unwrap();
        let (original, copy) = (claim(5, &[], 7), claim(6, &[5], 7));
        let presence = meet(&identity, &original, false).await.unwrap();
        let ends = async {
            // the copy waits for the original by now
            tokio::task::yield_now().await;
            identity.stops();
            drop(presence);
        };
        let (taken, ()) = tokio::join!(meet(&identity, &copy, false), ends);
        assert!(matches!(taken, Err(Unrecognised::Unsettled)), "{taken:?}");
        let next = Identity::begin(db, 9).await.unwrap();
        assert!(meet(&next, &original, false).await.is_ok(), "it knows the original still");
    }

    #[test]
    fn lives_that_nobody_heard_of_are_forgotten() {
        let first = next(None);
        let unheard = next(Some(first.clone()));
        assert!(unheard.former.is_empty());
        let heard = next(Some(LivesRecord { told: true, ..unheard.clone() }));
        assert_eq!(heard.former, [unheard.now]);
        let many = (0..2_000).fold(heard, |before, _| next(Some(LivesRecord { told: true, ..before })));
        assert_eq!(many.former.len(), FORMER_MOST);
    }
}
