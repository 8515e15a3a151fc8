//! Limits the number of concurrent client programs, since JVMs and interpreters are heavy.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard};

/// Enough for one program of each SDK.
const MAX_CLIENTS: usize = 10;

static SLOTS: SlotSemaphore = SlotSemaphore {
    state: Mutex::new(SlotQueue { free: MAX_CLIENTS, next: 0, queue: VecDeque::new() }),
    changed: Condvar::new(),
};

struct SlotQueue {
    free: usize,
    next: u64,
    queue: VecDeque<u64>,
}

struct SlotSemaphore {
    state: Mutex<SlotQueue>,
    changed: Condvar,
}

impl SlotSemaphore {
    fn lock(&self) -> MutexGuard<'_, SlotQueue> {
        self.state.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

/// Permit to run one program, released on drop.
#[derive(Debug)]
pub(super) struct ClientSlot(());

impl Drop for ClientSlot {
    fn drop(&mut self) {
        SLOTS.lock().free += 1;
        SLOTS.changed.notify_all();
    }
}

/// Acquires `count` slots atomically, in FIFO order. Acquiring them one by one could deadlock two tests.
pub(super) fn acquire(count: usize) -> Vec<ClientSlot> {
    assert!(count <= MAX_CLIENTS, "{count} programs at once");
    let mut state = SLOTS.lock();
    let ticket = state.next;
    state.next += 1;
    state.queue.push_back(ticket);
    while state.queue.front() != Some(&ticket) || state.free < count {
        state = SLOTS.changed.wait(state).unwrap_or_else(std::sync::PoisonError::into_inner);
    }
    state.queue.pop_front();
    state.free -= count;
    SLOTS.changed.notify_all();
    (0..count).map(|_| ClientSlot(())).collect()
}
