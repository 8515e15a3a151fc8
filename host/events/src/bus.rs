//! The event bus. Publishing takes short locks and never waits for a reader.

use crate::log::EventLog;
use crate::queue::{HookQueue, HookStats};
use muster_base::clock::Clock;
use muster_core::Millis;
use muster_core::events::{CheckReasons, Event, HealthHistory, MergedEvent};
use muster_settings::HookSettings;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// The events and the health history of this node. Cheap to clone.
///
/// The bus ignores everything until it is opened, which hides the rows that are loaded at startup. Until it
/// is live, events reach only streams: a member that catches up must not report old changes to hooks.
#[derive(Clone, Debug)]
pub struct Events(Arc<Bus>);

#[derive(Debug)]
struct Bus {
    /// Distinguishes the sequence numbers of this process from those of others.
    run: u64,
    /// Set when the bus is opened.
    clock: OnceLock<Clock>,
    is_live: AtomicBool,
    log: Mutex<EventLog>,
    hooks: RwLock<Vec<Arc<HookQueue>>>,
    reasons: Mutex<CheckReasons>,
    history: Arc<RwLock<HealthHistory>>,
}

impl Events {
    /// Creates a bus with a queue for each hook.
    pub fn new(hooks: &[HookSettings]) -> Self {
        Self(Arc::new(Bus {
            run: rand::random(),
            clock: OnceLock::new(),
            is_live: AtomicBool::new(false),
            log: Mutex::default(),
            hooks: RwLock::new(hooks.iter().cloned().map(HookQueue::new).collect()),
            reasons: Mutex::default(),
            history: Arc::default(),
        }))
    }

    /// Publishes events.
    pub fn publish(&self, events: Vec<Event>) {
        if events.is_empty() {
            return;
        }
        let is_live = self.is_live();
        let hooks = self.hooks();
        let mut log = self.log();
        for event in events.into_iter().map(Arc::new) {
            let number = log.push(event.clone());
            if is_live {
                hooks.iter().for_each(|hook| hook.offer(|| self.id(number), &event));
            }
            if is_live && !event.kind.is_routine() {
                log.push_recent(&event);
            }
        }
    }

    /// Returns the health history. Recording waits while the guard is held.
    pub fn history(&self) -> RwLockReadGuard<'_, HealthHistory> {
        self.0.history.read()
    }

    /// Returns the health history, for a reader that does not know the bus.
    pub fn shared_history(&self) -> Arc<RwLock<HealthHistory>> {
        self.0.history.clone()
    }

    /// Returns the recent events, newest first.
    pub fn recent(&self) -> Vec<MergedEvent> {
        self.log().recent()
    }

    /// Returns the name and counters of each hook.
    pub fn hook_stats(&self) -> Vec<(String, HookStats)> {
        self.hooks().iter().map(|hook| (hook.name.clone(), hook.lock().stats())).collect()
    }

    /// Returns the number of events since startup.
    pub fn count(&self) -> u64 {
        self.log().next()
    }

    pub(crate) fn open(&self, clock: Clock) {
        self.0.clock.get_or_init(|| clock);
    }

    /// Returns the time since the Unix epoch, or `None` before the bus is opened.
    pub(crate) fn date(&self) -> Option<Millis> {
        self.0.clock.get().map(Clock::date)
    }

    /// Returns whether published events reach the hooks.
    pub fn is_live(&self) -> bool {
        self.0.is_live.load(Ordering::Acquire)
    }

    pub(crate) fn set_live(&self) {
        self.0.is_live.store(true, Ordering::Release);
    }

    /// Returns an id for a sequence number that is unique among all members and restarts.
    pub(crate) fn id(&self, number: u64) -> String {
        format!("{:016x}-{number}", self.0.run)
    }

    /// Returns the sequence number of an id of this process.
    pub(crate) fn parse_id(&self, id: &str) -> Option<u64> {
        id.split_once('-')?.1.parse().ok().filter(|number| self.id(*number) == id)
    }

    pub(crate) fn hooks(&self) -> Vec<Arc<HookQueue>> {
        self.0.hooks.read().clone()
    }

    pub(crate) fn set_hooks(&self, hooks: Vec<Arc<HookQueue>>) {
        *self.0.hooks.write() = hooks;
    }

    pub(crate) fn log(&self) -> MutexGuard<'_, EventLog> {
        self.0.log.lock()
    }

    pub(crate) fn reasons(&self) -> MutexGuard<'_, CheckReasons> {
        self.0.reasons.lock()
    }

    pub(crate) fn history_mut(&self) -> RwLockWriteGuard<'_, HealthHistory> {
        self.0.history.write()
    }
}
