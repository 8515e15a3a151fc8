//! Hands out the durable writes that the naming state needs.
//!
//! The state remembers rows, not commands. An executor takes a batch whenever it has none of that kind in
//! flight, and the commands are built from the state at that moment. So repeats collapse, outdated results
//! vanish, and a slow disk cannot grow a backlog beyond the size of the registry.
//!
//! There are two executors, one for each [`WriteKind`], so verdicts never wait behind the clean-up. The
//! results of checks wait in `checks::pending`, and `clean_up.rs` builds the writes of the clean-up.

use super::{Effect, Naming, WriteKind};
use crate::access::audit::ResourceChange;
use crate::base::time::Millis;
use crate::persist::Command;

/// The age of a waiting verdict from which a member reports a backlog.
pub const VERDICT_BACKLOG: Millis = Millis::from_secs(15);

/// A durable write of the naming state.
#[derive(Clone, Debug)]
pub struct BackgroundWrite {
    /// The write.
    pub command: Command,
    /// The health transitions that it causes, for the health log.
    pub transitions: Vec<ResourceChange>,
}

/// This member's place in the Raft group when it takes a batch.
#[derive(Clone, Copy, Debug)]
pub struct GroupRole {
    /// Only the leader removes expired rows.
    pub is_leader: bool,
}

/// The writes of one kind that were taken since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteCounts {
    /// Commands.
    pub commands: u64,
    /// The rows that they name.
    pub rows: u64,
}

/// What the naming state knows of the executor of one kind.
#[derive(Debug, Default)]
pub(super) struct WriteExecutor {
    /// Whether it has been woken, and has not got an empty batch since.
    is_awake: bool,
    pub(super) counts: WriteCounts,
}

impl Naming {
    /// Returns the next batch, whose commands must be proposed in order.
    ///
    /// Call [`Self::finish_writes`] before taking another of this kind. After an empty one, wait for
    /// [`Effect::WritesDue`].
    pub fn take_writes(&mut self, now: Millis, kind: WriteKind, role: GroupRole) -> Vec<BackgroundWrite> {
        let (writes, rows) = match kind {
            _ if !self.fitness.is_fresh() => (Vec::new(), 0),
            WriteKind::Verdict => self.checks.take_verdicts(&self.registry),
            WriteKind::CleanUp => self.take_clean_up(now, role),
        };
        let executor = &mut self.write_executors[kind as usize];
        executor.is_awake = !writes.is_empty();
        executor.counts.commands += writes.len() as u64;
        executor.counts.rows += rows as u64;
        writes
    }

    /// Ends the batch in flight, after this member has applied it or a write has failed.
    /// The rows that still need a write are in a later batch.
    pub fn finish_writes(&mut self, now: Millis, kind: WriteKind, is_committed: bool) {
        match kind {
            WriteKind::Verdict => self.checks.finish_verdicts(now, is_committed),
            WriteKind::CleanUp => self.clean_up.finish(),
        }
    }

    /// Wakes the executors that have work.
    pub(super) fn announce_writes(&mut self) {
        for kind in WriteKind::ALL {
            let has_work = match kind {
                WriteKind::Verdict => self.checks.has_pending_verdicts(),
                WriteKind::CleanUp => self.clean_up.has_work(),
            };
            let executor = &mut self.write_executors[kind as usize];
            if has_work && self.fitness.is_fresh() && !std::mem::replace(&mut executor.is_awake, true) {
                self.effects.push(Effect::WritesDue(kind));
            }
        }
    }
}
