//! Group commit.
//!
//! Proposals that queue up during one write share the next entry, and so its fsync. The batch lingers briefly
//! for writers that were just answered; otherwise two writers would alternate and each wait for two fsyncs.
//! openraft's own batching lingers for a fixed time, which a lone writer would wait too.

use crate::consensus::member_state::{NodeState, has_lost_quorum};
use crate::consensus::network::CommittedWrite;
use crate::consensus::state_machine::Raft;
use crate::error::ProposeError;
use crate::types::{CommandBatch, EncodedCommand, Fatal, LeaderId, MetricsWatch, TypeConfig};
use openraft::ServerState;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResponse;
use openraft::vote::RaftLeaderId;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout_at};

/// Keeps an entry's transaction in the range of milliseconds.
const MAX_BATCH_COMMANDS: usize = 512;
/// A larger command gets its own entry.
const MAX_BATCH_BYTES: usize = 256 << 10;

/// Linger time: divisor of the last write's duration, and upper bound.
const LINGER: (u32, Duration) = (2, Duration::from_millis(8));

/// Yields needed for a received request to get here: one to poll its socket, one to read it.
const LINGER_YIELDS: usize = 2;

/// Writers that have not returned after this long are considered idle.
/// Those at a follower return only after it has applied their entry.
const IDLE_AFTER: Duration = Duration::from_millis(40);

/// Wait for an entry's outcome after losing leadership; the next leader's first message usually settles it.
const LOST_LEADERSHIP_GRACE: Duration = Duration::from_secs(1);

/// A command and its reply channel.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) command: EncodedCommand,
    /// The only term in which the command may be written.
    pub(crate) term: Option<u64>,
    pub(crate) reply: oneshot::Sender<Result<CommittedWrite, ProposeError>>,
}

/// Held while an entry is written. A leadership transfer takes it to wait for the write in flight.
pub(crate) type WriteLock = Arc<Mutex<()>>;

/// Writes proposals until the queue is closed and drained.
pub(crate) async fn run(
    raft: Raft,
    node_state: Arc<NodeState>,
    write_lock: WriteLock,
    mut metrics: MetricsWatch,
    mut queue: mpsc::Receiver<Proposal>,
) {
    let mut pending = Vec::with_capacity(MAX_BATCH_COMMANDS);
    let mut window = BatchWindow::new(0, Duration::ZERO);
    while queue.recv_many(&mut pending, MAX_BATCH_COMMANDS).await > 0 {
        window.gather(&mut queue, &mut pending).await;
        let started_at = Instant::now();
        let size = pending.len();
        // Cancelled proposals must not be written.
        pending.retain(|proposal| !proposal.reply.is_closed());
        while !pending.is_empty() {
            let batch: Vec<Proposal> = pending.drain(..batch_len(&pending)).collect();
            let _turn_guard = write_lock.lock().await;
            if node_state.is_transferring() {
                // An entry that the next leader lacks would keep it from being elected.
                fail_batch(batch, &ProposeError::NoLeader);
            } else {
                write(&raft, &mut metrics, batch).await;
            }
        }
        window = BatchWindow::new(size + queue.len(), started_at.elapsed());
    }
}

/// The number of recent writers, and how long to wait for them.
#[derive(Debug)]
struct BatchWindow {
    size: usize,
    linger: Duration,
    /// When their responses were sent.
    responded_at: Instant,
}

impl BatchWindow {
    fn new(size: usize, write_duration: Duration) -> Self {
        let linger = (write_duration / LINGER.0).min(LINGER.1);
        Self { size: size.min(MAX_BATCH_COMMANDS), linger, responded_at: Instant::now() }
    }

    /// Waits until the batch has the expected size, or the linger time is over and nothing is arriving.
    async fn gather(&self, queue: &mut mpsc::Receiver<Proposal>, pending: &mut Vec<Proposal>) {
        let now = Instant::now();
        if now > self.responded_at + IDLE_AFTER {
            return;
        }
        let deadline = now + self.linger;
        while pending.len() < self.size {
            let capacity = MAX_BATCH_COMMANDS - pending.len();
            if !matches!(timeout_at(deadline, queue.recv_many(pending, capacity)).await, Ok(1..)) {
                // A busy node may have unread requests in its sockets.
                for _ in 0..LINGER_YIELDS {
                    yield_now().await;
                }
                if queue.is_empty() || Instant::now() > self.responded_at + IDLE_AFTER {
                    return;
                }
            }
        }
    }
}

/// Returns how many leading proposals fit into one entry.
fn batch_len(pending: &[Proposal]) -> usize {
    if pending.first().is_some_and(|proposal| proposal.command.fills_a_page()) {
        return 1;
    }
    let mut bytes = 0;
    let fitting = pending.iter().take_while(|proposal| {
        bytes += proposal.command.size();
        bytes <= MAX_BATCH_BYTES && !proposal.command.fills_a_page()
    });
    fitting.count().max(1)
}

fn fail_batch(batch: Vec<Proposal>, reason: &ProposeError) {
    for proposal in batch {
        // The caller may be gone.
        let _ = proposal.reply.send(Err(reason.clone()));
    }
}

async fn write(raft: &Raft, metrics: &mut MetricsWatch, mut batch: Vec<Proposal>) {
    let current_term = metrics.borrow().current_term;
    let leader = LeaderId::new(current_term, metrics.borrow().id);
    let outdated = batch.extract_if(.., |proposal| proposal.term.is_some_and(|term| term != current_term));
    fail_batch(outdated.collect(), &ProposeError::NoLeader);
    if batch.is_empty() {
        return;
    }
    let commands = batch.iter().map(|proposal| proposal.command.clone()).collect();
    // The metrics can lag, so Raft itself must check the term.
    let expected_leader = batch.iter().any(|proposal| proposal.term.is_some()).then_some(leader);
    let written = tokio::select! {
        written = submit(raft, CommandBatch { commands }, expected_leader) => written,
        () = wait_for_lost_leadership(metrics) => {
            return fail_batch(batch, &ProposeError::LeaderLost);
        }
    };
    match written {
        Ok(written) => {
            let index = written.log_id.index;
            for (proposal, reply) in batch.into_iter().zip(written.data.replies) {
                let response = reply.map(|reply| CommittedWrite { index, reply });
                // The caller may be gone.
                let _ = proposal
                    .reply
                    .send(response.map_err(|reason| ProposeError::Quarantined { index, reason }));
            }
        }
        Err(error) => fail_batch(batch, &propose_error(&error)),
    }
}

/// Writes `batch`, unless the leader is another than `expected_leader`.
async fn submit(
    raft: &Raft,
    batch: CommandBatch,
    expected_leader: Option<LeaderId>,
) -> Result<ClientWriteResponse<TypeConfig>, RaftError<TypeConfig, ClientWriteError<TypeConfig>>> {
    let Some(leader) = expected_leader else { return raft.client_write(batch).await };
    let (responder, outcome) = ProgressResponder::complete_only();
    raft.write(batch).with_leader(leader).responder(responder).await?;
    outcome.await.map_err(|_| Fatal::Stopped)?.map_err(RaftError::APIError)
}

/// Waits until this node has lost leadership or its quorum.
/// The write would stay pending until it hears of a leader.
async fn wait_for_lost_leadership(metrics: &mut MetricsWatch) {
    let lost = metrics.wait_for(|metrics| metrics.state != ServerState::Leader || has_lost_quorum(metrics));
    if lost.await.is_err() {
        // Raft has stopped, so the write fails by itself.
        std::future::pending::<()>().await;
    }
    sleep(LOST_LEADERSHIP_GRACE).await;
}

fn propose_error(error: &RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ProposeError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => ProposeError::NoLeader,
        // Another member can still commit its copy of the entry.
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) | RaftError::Fatal(Fatal::Stopped) => {
            ProposeError::LeaderLost
        }
        error => ProposeError::Storage { reason: error.to_string() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::base::ids::ServiceKey;
    use muster_core::persist::Command;

    fn proposal(bytes: usize) -> Proposal {
        let command = Command::DeregisterInstance {
            service: ServiceKey::new("", "", "orders"),
            address: "x".repeat(bytes),
        };
        Proposal { command: EncodedCommand::new(&command).unwrap(), term: None, reply: oneshot::channel().0 }
    }

    #[tokio::test]
    async fn batch_lingers_for_recent_writers() {
        let (sender, mut queue) = mpsc::channel(10);
        let mut pending = vec![proposal(1)];
        let returning_writers = async {
            for _ in 0..2 {
                tokio::task::yield_now().await;
                sender.send(proposal(1)).await.unwrap();
            }
        };
        let (minute, started_at) = (Duration::from_secs(60), Instant::now());
        let long_window = |size, at| BatchWindow { size, linger: minute, responded_at: at };
        // A response time in the future is recent however slow the machine is.
        let window = long_window(3, started_at + minute);
        tokio::join!(window.gather(&mut queue, &mut pending), returning_writers);
        assert_eq!(pending.len(), 3);

        let short_window = BatchWindow::new(5, minute);
        assert_eq!(short_window.linger, LINGER.1);
        short_window.gather(&mut queue, &mut pending).await;
        assert_eq!(pending.len(), 3, "no more writers arrived");

        let started_at = Instant::now();
        long_window(5, started_at.checked_sub(2 * IDLE_AFTER).unwrap())
            .gather(&mut queue, &mut pending)
            .await;
        assert!(started_at.elapsed() < Duration::from_secs(30), "idle writers are not awaited");

        drop(sender);
        long_window(5, started_at + minute).gather(&mut queue, &mut pending).await;
        assert_eq!(pending.len(), 3, "the queue is closed");
    }

    #[test]
    fn batch_is_limited_by_size_but_never_empty() {
        let pending =
            [proposal(MAX_BATCH_BYTES / 2), proposal(MAX_BATCH_BYTES / 4), proposal(MAX_BATCH_BYTES / 2)];
        assert_eq!(batch_len(&pending), 2);
        assert_eq!(batch_len(&[proposal(2 * MAX_BATCH_BYTES), proposal(1)]), 1);
        assert_eq!(batch_len(&[proposal(1), proposal(1)]), 2);
    }
}
