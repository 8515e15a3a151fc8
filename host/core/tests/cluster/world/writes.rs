//! The executors of background writes, and the time that their commits take.

use super::{Event, InjectedBug, World};
use muster_core::naming::{GroupRole, WriteKind};
use muster_core::persist::Command;

/// The pause of an executor after a batch, and after one that has failed.
const PAUSES: [u64; 2] = [20, 1_000];
/// The time after which the batch of a database counts as written. Its commands may still be under way.
const DATABASE_BATCH_TIME: u64 = 40;

/// The next step of an executor.
pub(super) struct WriteEvent {
    node: usize,
    incarnation: u64,
    kind: WriteKind,
    /// The batch in flight, or `None` to take the next.
    batch: Option<Vec<Command>>,
}

impl World {
    pub(super) fn wake_executor(&mut self, node: usize, kind: WriteKind, delay: u64) {
        let incarnation = self.incarnation(node);
        self.schedule(delay, Event::Write(WriteEvent { node, incarnation, kind, batch: None }));
    }

    fn leader(&self) -> Option<usize> {
        let running = || (0..self.plan.nodes).filter(|node| self.nodes[*node].is_some());
        running()
            .find(|node| running().filter(|other| !self.is_cut(*node, *other)).count() * 2 > self.plan.nodes)
    }

    pub(super) fn handle_write_event(&mut self, event: WriteEvent) {
        let WriteEvent { node, incarnation, kind, .. } = event;
        if self.absence.is_frozen(node) {
            return self.schedule(PAUSES[1], Event::Write(event));
        }
        if self.nodes[node].is_none() || self.incarnation(node) != incarnation {
            return;
        }
        let Some(batch) = event.batch else { return self.take_batch(event) };
        let is_dropped = self.has_bug(InjectedBug::DropsHealthTransitions);
        let failures = batch.iter().filter(|command| is_dropped || !self.propose(node, command)).count();
        if failures == 0 && !batch.is_empty() {
            self.replicate(node, node);
        }
        self.step(node, |naming, now| naming.finish_writes(now, kind, failures == 0));
        self.wake_executor(node, kind, PAUSES[usize::from(failures > 0)]);
    }

    fn take_batch(&mut self, event: WriteEvent) {
        let WriteEvent { node, kind, .. } = event;
        let role = GroupRole { is_leader: self.leader() == Some(node) };
        let writes = self.step(node, |naming, now| naming.take_writes(now, kind, role)).unwrap_or_default();
        let mut batch: Vec<_> = writes.into_iter().map(|write| write.command).collect();
        if batch.is_empty() {
            return;
        }
        for command in &batch {
            self.trace(format_args!("node {node} proposes {command:?}"));
            self.inspect_write(node, command);
        }
        let mut delay = self.up_to(self.plan.commit_time);
        if self.has_databases() {
            batch.drain(..).for_each(|command| self.propose_for_database(node, &command));
            delay = DATABASE_BATCH_TIME;
        }
        self.schedule(delay, Event::Write(WriteEvent { batch: Some(batch), ..event }));
    }
}
