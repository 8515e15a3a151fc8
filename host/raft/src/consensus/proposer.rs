//! Group commit.
//!
//! openraft 0.9 fsyncs once per write, so proposals that queue up during one append share the next entry. The
//! batch lingers briefly for writers that were just answered; otherwise two writers would alternate and each
//! wait for two fsyncs.

use crate::consensus::member_state::{Conduct, deserted};
use crate::consensus::network::Written;
use crate::error::ProposeError;
use crate::types::{Batch, EncodedCommand, Fatal, Metrics, Node, NodeId, Raft};
use openraft::ServerState;
use openraft::error::{ClientWriteError, RaftError};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout_at};

/// Keeps an entry's transaction in the range of milliseconds.
const MOST_COMMANDS: usize = 512;
/// A larger command gets its own entry.
const MOST_BYTES: usize = 256 << 10;

/// Linger time: divisor of the last write's duration, and upper bound.
const BACK_SOON: (u32, Duration) = (4, Duration::from_millis(2));

/// Yields needed for a received request to get here: one to poll its socket, one to read it.
const TURNS: usize = 2;

/// Writers that have not returned after this long are considered idle.
const GONE: Duration = Duration::from_millis(10);

/// Wait for an entry's outcome after losing leadership; the next leader's first message usually settles it.
const LAST_WORD: Duration = Duration::from_secs(1);

/// A command and its reply channel.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) command: EncodedCommand,
    pub(crate) reply: oneshot::Sender<Result<Written, ProposeError>>,
}

/// Held while an entry is written. A leadership transfer takes it to wait for the write in flight.
pub(crate) type Turn = Arc<Mutex<()>>;

/// Writes proposals until the queue is closed and drained.
pub(crate) async fn run(
    raft: Raft,
    conduct: Arc<Conduct>,
    turn: Turn,
    mut metrics: watch::Receiver<Metrics>,
    mut queue: mpsc::Receiver<Proposal>,
) {
    let (mut waiting, mut crowd) = (Vec::with_capacity(MOST_COMMANDS), Crowd::seen(0, Duration::ZERO));
    while queue.recv_many(&mut waiting, MOST_COMMANDS).await > 0 {
        crowd.gather(&mut queue, &mut waiting).await;
        let (began, size) = (Instant::now(), waiting.len());
        // Cancelled proposals must not be written.
        waiting.retain(|proposal| !proposal.reply.is_closed());
        while !waiting.is_empty() {
            let portion: Vec<Proposal> = waiting.drain(..portion(&waiting)).collect();
            let _turn = turn.lock().await;
            if conduct.is_leaving() {
                // An entry that the next leader lacks would keep it from being elected.
                refuse(portion, &ProposeError::NoLeader);
            } else {
                write(&raft, &mut metrics, portion).await;
            }
        }
        crowd = Crowd::seen(size + queue.len(), began.elapsed());
    }
}

/// The number of recent writers, and how long to wait for them.
#[derive(Debug)]
struct Crowd {
    size: usize,
    patience: Duration,
    /// When their responses were sent.
    at: Instant,
}

impl Crowd {
    fn seen(size: usize, took: Duration) -> Self {
        let patience = (took / BACK_SOON.0).min(BACK_SOON.1);
        Self { size: size.min(MOST_COMMANDS), patience, at: Instant::now() }
    }

    /// Waits until the batch has the expected size, or the linger time is over and nothing is arriving.
    async fn gather(&self, queue: &mut mpsc::Receiver<Proposal>, waiting: &mut Vec<Proposal>) {
        let now = Instant::now();
        if now > self.at + GONE {
            return;
        }
        let until = now + self.patience;
        while waiting.len() < self.size {
            let room = MOST_COMMANDS - waiting.len();
            if !matches!(timeout_at(until, queue.recv_many(waiting, room)).await, Ok(1..)) {
                // A busy node may have unread requests in its sockets.
                for _ in 0..TURNS {
                    yield_now().await;
                }
                if queue.is_empty() || Instant::now() > self.at + GONE {
                    return;
                }
            }
        }
    }
}

/// Returns how many leading proposals fit into one entry.
fn portion(waiting: &[Proposal]) -> usize {
    if waiting.first().is_some_and(|proposal| proposal.command.fills_a_page()) {
        return 1;
    }
    let mut bytes = 0;
    let fitting = waiting.iter().take_while(|proposal| {
        bytes += proposal.command.size();
        bytes <= MOST_BYTES && !proposal.command.fills_a_page()
    });
    fitting.count().max(1)
}

fn refuse(portion: Vec<Proposal>, why: &ProposeError) {
    for proposal in portion {
        // The caller may be gone.
        let _ = proposal.reply.send(Err(why.clone()));
    }
}

async fn write(raft: &Raft, metrics: &mut watch::Receiver<Metrics>, portion: Vec<Proposal>) {
    if deserted(&metrics.borrow()) {
        return refuse(portion, &ProposeError::NoLeader);
    }
    let commands = portion.iter().map(|proposal| proposal.command.clone()).collect();
    let written = tokio::select! {
        written = raft.client_write(Batch { commands }) => written,
        () = unanswerable(metrics) => {
            return refuse(portion, &ProposeError::Lost);
        }
    };
    match written {
        Ok(written) => {
            let index = written.log_id.index;
            for (proposal, reply) in portion.into_iter().zip(written.data.replies) {
                let answer = reply.map(|reply| Written { index, reply });
                // The caller may be gone.
                let _ =
                    proposal.reply.send(answer.map_err(|reason| ProposeError::Quarantined { index, reason }));
            }
        }
        Err(error) => refuse(portion, &refusal(&error)),
    }
}

/// Waits until this node has lost leadership or its quorum. openraft never answers a write whose entry is
/// superseded by a snapshot, which would block the proposer forever.
async fn unanswerable(metrics: &mut watch::Receiver<Metrics>) {
    let lost = metrics.wait_for(|metrics| metrics.state != ServerState::Leader || deserted(metrics));
    if lost.await.is_err() {
        // Raft has stopped, so the write fails by itself.
        std::future::pending::<()>().await;
    }
    sleep(LAST_WORD).await;
}

fn refusal(error: &RaftError<NodeId, ClientWriteError<NodeId, Node>>) -> ProposeError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => ProposeError::NoLeader,
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => {
            ProposeError::Storage { reason: error.to_string() }
        }
        RaftError::Fatal(Fatal::Stopped) => ProposeError::ShuttingDown,
        RaftError::Fatal(error) => ProposeError::Storage { reason: error.to_string() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::ids::ServiceKey;
    use muster_core::persist::Command;

    fn proposal(bytes: usize) -> Proposal {
        let command = Command::DeregisterInstance {
            service: ServiceKey::new("", "", "orders"),
            address: "x".repeat(bytes),
        };
        Proposal { command: EncodedCommand::new(&command).unwrap(), reply: oneshot::channel().0 }
    }

    #[tokio::test]
    async fn whoever_was_just_answered_gets_a_moment_to_be_back() {
        let (sender, mut queue) = mpsc::channel(10);
        let mut waiting = vec![proposal(1)];
        let back = async {
            for _ in 0..2 {
                tokio::task::yield_now().await;
                sender.send(proposal(1)).await.unwrap();
            }
        };
        let (minute, began) = (Duration::from_secs(60), Instant::now());
        let patient = |size, at| Crowd { size, patience: minute, at };
        // A response time in the future is recent however slow the machine is.
        let crowd = patient(3, began + minute);
        tokio::join!(crowd.gather(&mut queue, &mut waiting), back);
        assert_eq!(waiting.len(), 3);

        let brief = Crowd::seen(5, minute);
        assert_eq!(brief.patience, BACK_SOON.1);
        brief.gather(&mut queue, &mut waiting).await;
        assert_eq!(waiting.len(), 3, "nobody else came");

        let began = Instant::now();
        patient(5, began.checked_sub(2 * GONE).unwrap()).gather(&mut queue, &mut waiting).await;
        assert!(began.elapsed() < Duration::from_secs(30), "nobody is waited for who was answered long ago");

        drop(sender);
        patient(5, began + minute).gather(&mut queue, &mut waiting).await;
        assert_eq!(waiting.len(), 3, "nobody can come any more");
    }

    #[test]
    fn an_entry_holds_what_fits_and_at_least_one() {
        let waiting = [proposal(MOST_BYTES / 2), proposal(MOST_BYTES / 4), proposal(MOST_BYTES / 2)];
        assert_eq!(portion(&waiting), 2);
        assert_eq!(portion(&[proposal(2 * MOST_BYTES), proposal(1)]), 1);
        assert_eq!(portion(&[proposal(1), proposal(1)]), 2);
    }
}
