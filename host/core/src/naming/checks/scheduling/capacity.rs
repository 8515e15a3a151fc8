//! Counts the running probes, and decides which of the queued probes starts next.
//!
//! Thousands of probes may wait for their targets, but few may be *busy*, which means that they may need the
//! CPU. The executor reports when a probe only waits. So the queue forms here, where it is fair and no
//! timeout runs. The numbers are in `limits`.
//!
//! Each kind of probe has a queue, in which check types and services take turns. For example, 5,000 unhealthy
//! instances do not answer, so their probes use the whole timeout. Those probes get two turns in ten, so a
//! crash elsewhere is still noticed in time.

use super::busy_slots::{BusySlots, SlotQueue};
use super::host_queue::HostQueues;
use super::limits::ProbeLimits;
use crate::base::ids::ServiceKey;
use crate::naming::TargetId;
use crate::naming::checks::selection::CheckTypeId;
use arcstr::ArcStr;

/// The purpose of a probe. Each kind has its own queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::naming) enum ProbeKind {
    /// The latest verdicts contradict the instance's health, and more are needed to change it.
    Confirming,
    /// The instance is healthy, and its interval is at the maximum.
    Regular,
    /// The instance is unhealthy, and the probe would notice its recovery.
    Unhealthy,
    /// The instance is healthy, and its interval is below the maximum, so the probe can wait.
    Adaptive,
}

/// The order in which the queues are served, which gives each kind its share.
/// An empty queue passes its turn on.
const TURNS: [ProbeKind; 10] = {
    use ProbeKind::{Adaptive, Confirming, Regular, Unhealthy};
    [Confirming, Regular, Unhealthy, Regular, Confirming, Regular, Adaptive, Regular, Confirming, Unhealthy]
};

/// The shares of the capacity that a probe counts towards, besides those of its service and its host.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProbeClass {
    pub kind: ProbeKind,
    pub check_type: CheckTypeId,
}

/// The capacity that a running probe occupies.
#[derive(Debug)]
pub(super) struct ProbeSlot {
    class: ProbeClass,
    /// Whether the probe counts towards [`ProbeLimits::busy`].
    is_busy: bool,
}

#[derive(Debug)]
pub(super) struct ProbeCapacity {
    limits: ProbeLimits,
    running: usize,
    running_unhealthy: usize,
    busy: BusySlots,
    /// Targets with their hosts, by [`ProbeKind`].
    queues: [SlotQueue<(TargetId, ArcStr)>; 4],
    /// The position in [`TURNS`].
    turn: usize,
    /// The probes whose turn came while their host was at its limit.
    hosts: HostQueues,
}

impl ProbeCapacity {
    pub(super) fn new(limits: ProbeLimits) -> Self {
        Self {
            limits,
            running: 0,
            running_unhealthy: 0,
            busy: BusySlots::new(limits.busy),
            queues: Default::default(),
            turn: 0,
            hosts: HostQueues::new(limits.host),
        }
    }

    pub(super) const fn running(&self) -> usize {
        self.running
    }

    /// Returns how many probes may be due together without being queued, even if they are all of one service.
    pub(super) fn max_batch(&self) -> usize {
        (self.limits.busy / 4).max(1)
    }

    /// Returns the number of queued probes, including those of removed targets.
    pub(super) fn queued(&self) -> usize {
        self.queues.iter().map(SlotQueue::len).sum::<usize>() + self.hosts.waiting()
    }

    pub(super) fn may_start(&self, class: ProbeClass, service: &ServiceKey, host: &str) -> bool {
        self.has_room()
            && self.has_room_for(class.kind)
            && self.busy.has_room_for(class.check_type, service)
            && !self.hosts.is_full(host)
    }

    const fn has_room(&self) -> bool {
        self.running < self.limits.node && self.busy.has_room()
    }

    fn has_room_for(&self, kind: ProbeKind) -> bool {
        kind != ProbeKind::Unhealthy || self.running_unhealthy < self.limits.unhealthy()
    }

    pub(super) fn enqueue(&mut self, id: TargetId, class: ProbeClass, service: &ServiceKey, host: &ArcStr) {
        self.queues[class.kind as usize].push(class.check_type, service, (id, host.clone()));
    }

    /// Dequeues the next probe that may start.
    pub(super) fn dequeue(&mut self) -> Option<TargetId> {
        if !self.has_room() {
            return None;
        }
        if let Some(id) = self.hosts.next() {
            return Some(id);
        }
        loop {
            let (id, host) = self.take_turn()?;
            if !self.hosts.is_full(&host) {
                return Some(id);
            }
            self.hosts.enqueue(&host, id);
        }
    }

    fn take_turn(&mut self) -> Option<(TargetId, ArcStr)> {
        (0..TURNS.len()).find_map(|_| {
            let kind = TURNS[self.turn];
            self.turn = (self.turn + 1) % TURNS.len();
            if !self.has_room_for(kind) {
                return None;
            }
            self.queues[kind as usize].pop(&self.busy)
        })
    }

    pub(super) fn occupy(&mut self, class: ProbeClass, service: &ServiceKey, host: ArcStr) -> ProbeSlot {
        self.running += 1;
        self.running_unhealthy += usize::from(class.kind == ProbeKind::Unhealthy);
        self.busy.occupy(class.check_type, service);
        self.hosts.started(host);
        ProbeSlot { class, is_busy: true }
    }

    /// Records that a probe only waits for its target.
    pub(super) fn mark_idle(&mut self, slot: &mut ProbeSlot, service: &ServiceKey) {
        if std::mem::take(&mut slot.is_busy) {
            self.busy.release(slot.class.check_type, service);
        }
    }

    pub(super) fn release(&mut self, mut slot: ProbeSlot, service: &ServiceKey, host: &ArcStr) {
        self.mark_idle(&mut slot, service);
        self.running -= 1;
        self.running_unhealthy -= usize::from(slot.class.kind == ProbeKind::Unhealthy);
        self.hosts.ended(host);
    }
}
