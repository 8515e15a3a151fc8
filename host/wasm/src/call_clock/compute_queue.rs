//! Lets the long computations of one health check take turns.
//!
//! If hundreds shared a starved thread evenly, all would reach their cap and none would finish.

use super::hold;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::Semaphore;

/// Epochs for which a call computes without a turn, so that a short one never queues behind long ones.
const FREE_TICKS: u32 = 3;
/// Enough to keep a thread working.
const TURNS_PER_THREAD: usize = 2;

pub(crate) struct ComputeQueue {
    turns: Arc<Semaphore>,
    max_turns: usize,
    /// Number of calls that were interrupted and wait to continue.
    interrupted: AtomicUsize,
}

struct Interruption<'a>(&'a AtomicUsize);

impl ComputeQueue {
    pub(crate) fn new(threads: usize) -> Arc<Self> {
        let max_turns = TURNS_PER_THREAD * threads.max(1);
        Arc::new(Self { turns: Arc::new(Semaphore::new(max_turns)), max_turns, interrupted: 0.into() })
    }

    /// Returns whether more calls want to compute than the threads can serve.
    pub(crate) fn is_backlogged(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed) > self.max_turns
    }

    /// Gives up the thread, with the call's clock stopped.
    pub(crate) async fn yield_thread(self: Arc<Self>, used_ticks: u32) {
        let Some(hold) = hold() else { return tokio::task::yield_now().await };
        self.interrupted.fetch_add(1, Ordering::Relaxed);
        let _interruption = Interruption(&self.interrupted);
        let state = &hold.0.state;
        state.lock().cpu.get_or_insert_default();
        if used_ticks > FREE_TICKS && state.lock().turn.is_none() {
            // The semaphore is never closed.
            let turn = Arc::clone(&self.turns).acquire_owned().await.ok();
            state.lock().turn = turn;
        }
        tokio::task::yield_now().await;
    }
}

impl Drop for Interruption<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
