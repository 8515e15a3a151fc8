//! The bounded queue of one hook, shared by the bus, the hook's worker and the handler of members' requests.

mod backlog;
mod duty;
mod identity;
mod mirror;
mod state;
#[cfg(test)]
mod tests;

pub use backlog::HookStats;
pub(crate) use backlog::{Attempt, Outcome};
pub(crate) use mirror::{QueueUpdate, UpdateReply};

use muster_core::events::Event;
use muster_settings::HookSettings;
use muster_wasm::HookEvent;
use parking_lot::{Mutex, MutexGuard};
use state::QueueState;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

#[derive(Debug)]
pub(crate) struct HookQueue {
    pub(crate) name: String,
    /// Cancelled when the hook is removed from the settings.
    pub(crate) removed: CancellationToken,
    /// Notified when a batch begins or is full.
    pub(crate) batch_changed: Notify,
    state: Mutex<QueueState>,
}

impl HookQueue {
    pub(crate) fn new(settings: HookSettings) -> Arc<Self> {
        Arc::new(Self {
            name: settings.name.clone(),
            removed: CancellationToken::new(),
            batch_changed: Notify::new(),
            state: Mutex::new(QueueState::new(settings, rand::random())),
        })
    }

    /// Queues the event if the hook selects it. Never waits.
    pub(crate) fn offer(&self, id: impl FnOnce() -> String, event: &Event) {
        let mut state = self.lock();
        let Some(event) = state.settings().filter.select(event) else { return };
        state.offer(HookEvent::new(identity::shared_id(&event).unwrap_or_else(id), &event));
        if state.is_batch_begun_or_full() {
            self.batch_changed.notify_one();
        }
    }

    pub(crate) fn settings(&self) -> Arc<HookSettings> {
        self.lock().settings().clone()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock()
    }
}
