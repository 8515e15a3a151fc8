//! Writes that wait together are written together.
//!
//! openraft 0.9 appends, and so fsyncs, once per write. While one entry is being written, whoever else wants
//! to write waits here; all who wait go into the next entry. One writer pays one fsync for each of his
//! writes, a thousand writers at once pay one for a few hundred. Whoever was just answered gets a moment to be back with his
//! next write: without it, two writers would take turns, each waiting for two fsyncs.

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

/// Most commands of one entry. Keeps an entry's transaction in the range of milliseconds.
const MOST_COMMANDS: usize = 512;
/// About the most bytes of one entry; a larger command travels alone.
const MOST_BYTES: usize = 256 << 10;

/// The moment for those who were just answered: this part of what the last entry took, and never more than the other.
const BACK_SOON: (u32, Duration) = (4, Duration::from_millis(2));

/// Turns of the runtime until a request that has arrived is here: one finds its socket ready, the next reads it.
const TURNS: usize = 2;

/// Who is not back after this was not about to write again.
const GONE: Duration = Duration::from_millis(10);

/// Time for the answer to an entry whose leader has lost its office: most come with the first words of the next one.
const LAST_WORD: Duration = Duration::from_secs(1);

/// A command and who waits for its answer.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) command: EncodedCommand,
    pub(crate) reply: oneshot::Sender<Result<Written, ProposeError>>,
}

/// Held while an entry is being written. Whoever takes it after the office is being handed over knows that none is under way.
pub(crate) type Turn = Arc<Mutex<()>>;

/// Writes what arrives, until nobody can send any more and everything sent is answered.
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
        // Who gave up before we began must not find his command written later.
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

/// Who wrote or waited lately, and for how long it pays to wait for all of them.
#[derive(Debug)]
struct Crowd {
    size: usize,
    patience: Duration,
    /// when they were answered
    at: Instant,
}

impl Crowd {
    /// So many, when the last entry took so long.
    fn seen(size: usize, took: Duration) -> Self {
        let patience = (took / BACK_SOON.0).min(BACK_SOON.1);
        Self { size: size.min(MOST_COMMANDS), patience, at: Instant::now() }
    }

    /// Waits until all are there again, or the moment is over and nobody is just arriving.
    async fn gather(&self, queue: &mut mpsc::Receiver<Proposal>, waiting: &mut Vec<Proposal>) {
        let now = Instant::now();
        if now > self.at + GONE {
            return;
        }
        let until = now + self.patience;
        while waiting.len() < self.size {
            let room = MOST_COMMANDS - waiting.len();
            if !matches!(timeout_at(until, queue.recv_many(waiting, room)).await, Ok(1..)) {
                // A busy node has requests in its sockets that it has not come to.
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

/// How many of the first go into one entry.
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
        // an error only says that he who asked has gone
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
                // an error only says that he who asked has gone
                let _ =
                    proposal.reply.send(answer.map_err(|reason| ProposeError::Quarantined { index, reason }));
            }
        }
        Err(error) => refuse(portion, &refusal(&error)),
    }
}

/// Waits until an entry that is under way may never be answered: no majority hears this leader, or it leads no more.
/// openraft answers when it is applied or taken back, and one that a snapshot covers is neither: a leader that was cut off
/// and returns would wait for ever, and write nothing more when it leads again.
async fn unanswerable(metrics: &mut watch::Receiver<Metrics>) {
    let lost = metrics.wait_for(|metrics| metrics.state != ServerState::Leader || deserted(metrics));
    if lost.await.is_err() {
        // Raft has ended, and whoever waits for it is told by itself.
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
        // answered in a minute: however busy this machine is, that is not long ago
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
