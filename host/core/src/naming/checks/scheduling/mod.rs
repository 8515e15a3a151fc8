//! Decides when each target is probed.
//!
//! Every member has a target and a timer for every checked instance, although normally only one member probes
//! the instance. So the probes stay spread over the interval when another member takes over.
//!
//! Overload never fails a target: a probe that cannot start is queued, the next probe is scheduled from the
//! actual start, and the delay is measured.
//!
//! | file | has |
//! |---|---|
//! | `target` | the state of one target |
//! | `timing` | the times of the first and the next probe |
//! | `starts` | the start and the end of a probe |
//! | `sharing`, `groups` | one probe for several targets at the same address |
//! | `parked` | targets without a timer, because their check is off |
//! | `batches`, `saved_instances` | the targets of batches, and of lists saved before a restart |
//! | `capacity` | the queues, with `limits` per node, host (`host_queue`), type and service (`busy_slots`) |

mod batches;
mod busy_slots;
mod capacity;
mod fair_queue;
mod groups;
mod host_queue;
mod limits;
mod parked;
mod saved_instances;
mod sharing;
mod starts;
mod target;
mod timing;

pub(super) use batches::BatchTargets;
pub use busy_slots::{BusySlots, SlotQueue};
pub(super) use capacity::ProbeKind;
pub(super) use fair_queue::FairQueue;
pub use limits::{MAX_ACCEPTED_OPINIONS, ProbeLimits};
pub(super) use starts::DueAction;
pub(super) use target::{ProbeStart, Target};

use super::output::{Timer, Timers};
use super::selection::ResolvedCheck;
use super::subject::Subject;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::naming::registry::Registry;
use crate::naming::{NamingCounters, TargetId};
use batches::Batches;
use capacity::ProbeCapacity;
use groups::ProbeGroups;
use saved_instances::SavedTargets;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use timing::Random;

/// The targets of a node, and their probes.
#[derive(Debug)]
pub(in crate::naming) struct ProbeScheduler {
    /// The generation and the target at each [`TargetId::index`]. Targets are boxed, so that growth copies
    /// little and a removed target frees its memory.
    slots: Vec<(NonZeroU32, Option<Box<Target>>)>,
    /// The unused indexes of `slots`.
    free: Vec<u32>,
    capacity: ProbeCapacity,
    groups: ProbeGroups,
    /// For each running probe that is shared, the other targets that wait for its result.
    shared_targets: BTreeMap<TargetId, Vec<TargetId>>,
    /// Targets without a timer.
    parked: BTreeMap<ServiceKey, BTreeSet<TargetId>>,
    batches: Batches,
    saved: SavedTargets,
    random: Random,
    /// Number of results that targets have got from the probe of another target.
    shared_results: u64,
    /// Number of probes that were skipped, because the previous probe was still running.
    overlaps: u64,
}

impl ProbeScheduler {
    pub(super) fn new(limits: ProbeLimits, seed: u64) -> Self {
        Self {
            slots: Vec::new(),
            free: Vec::new(),
            capacity: ProbeCapacity::new(limits),
            groups: ProbeGroups::default(),
            shared_targets: BTreeMap::new(),
            parked: BTreeMap::new(),
            batches: Batches::default(),
            saved: SavedTargets::default(),
            random: Random::new(seed),
            shared_results: 0,
            overlaps: 0,
        }
    }

    pub(crate) fn has_targets(&self) -> bool {
        self.target_count() > 0
    }

    const fn target_count(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    /// Returns the number of probes that wait for capacity.
    pub(super) fn queued(&self) -> usize {
        self.capacity.queued()
    }

    /// Returns the statistics of targets and probes.
    pub(super) fn counters(&self) -> NamingCounters {
        NamingCounters {
            targets: self.target_count(),
            checks_running: self.capacity.running(),
            checks_waiting: self.queued(),
            checks_shared: self.shared_results,
            checks_overlapped: self.overlaps,
            ..NamingCounters::default()
        }
    }

    pub(super) fn ids(&self) -> Vec<TargetId> {
        let used = (0..).zip(&self.slots).filter(|(_, slot)| slot.1.is_some());
        used.map(|(index, slot)| TargetId { index, generation: slot.0 }).collect()
    }

    /// Returns a target, unless it has been removed. The id of a removed target is never valid again.
    pub(super) fn get(&self, id: TargetId) -> Option<&Target> {
        self.slots.get(id.index as usize).filter(|slot| slot.0 == id.generation)?.1.as_deref()
    }

    fn get_mut(&mut self, id: TargetId) -> Option<&mut Target> {
        self.with_capacity(id).map(|(target, _)| target)
    }

    fn with_capacity(&mut self, id: TargetId) -> Option<(&mut Target, &mut ProbeCapacity)> {
        let (_, target) = self.slots.get_mut(id.index as usize).filter(|slot| slot.0 == id.generation)?;
        Some((target.as_deref_mut()?, &mut self.capacity))
    }

    /// Returns the instance of a target.
    pub(super) fn subject<'a>(&self, registry: &'a Registry, id: TargetId) -> Option<Subject<'a>> {
        let target = self.get(id)?;
        if target.is_saved {
            return self.saved.subject(registry, id, &target.service);
        }
        let (key, _) = registry.services.get_key_value(&target.service)?;
        Subject::published_by(&target.client, registry.view(key), target.position)
    }

    /// Adds a target for the instance that `client` publishes at `position`, and schedules its first probe.
    pub(super) fn add(
        &mut self,
        now: Millis,
        client: &ClientId,
        position: usize,
        subject: Subject<'_>,
        check: &ResolvedCheck,
        timers: &mut Timers,
    ) -> TargetId {
        let group = check.group_key(client, subject.instance);
        let due = self.first_probe_time(now, subject, check, group);
        let target = Target::new(client, position, subject, group, due, check.profile.min_interval);
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push((NonZeroU32::MIN, None));
            u32::try_from(self.slots.len() - 1).unwrap_or(u32::MAX)
        });
        let slot = &mut self.slots[index as usize];
        slot.1 = Some(Box::new(target));
        let id = TargetId { index, generation: slot.0 };
        self.groups.insert(group, id);
        timers.insert(due, Timer::Probe(id));
        id
    }

    /// Removes a target. Its timers and the result of its running probe are ignored when they arrive.
    pub(super) fn remove(&mut self, id: TargetId) {
        self.unpark(id);
        self.release(id);
        let Some(slot) = self.slots.get_mut(id.index as usize).filter(|slot| slot.0 == id.generation) else {
            return;
        };
        let Some(target) = slot.1.take() else { return };
        slot.0 = slot.0.checked_add(1).unwrap_or(NonZeroU32::MIN);
        self.free.push(id.index);
        self.groups.remove(target.group, id);
        self.saved.remove(id, &target.service);
    }
}
