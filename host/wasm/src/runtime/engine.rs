//! The wasmtime engine, its instance pool and the epoch thread.
//!
//! Every setting was benchmarked. `host/wasm/README.md` gives the rationale and lists the numbered pitfalls.

use super::backtrace::MAX_FRAMES;
use super::pool_size::{self, COMPACT_GUARD_BYTES, MIN_POOL, PoolSize, ProcessLimits};
use crate::HostError;
use crate::policy::manifest::MAX_MEMORY_BYTES;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};
use wasmtime::{Config, Engine, EngineWeak, InstanceAllocationStrategy, PoolingAllocationConfig};

/// Epoch length: the interval at which a running guest is interrupted.
const TICK: Duration = Duration::from_millis(1);

/// Maximum number of pool slots. More would risk exceeding `vm.max_map_count` (65,530 on Linux): a slot needs
/// 2 mappings and a live instance 4 more.
pub const MAX_POOL: u32 = 4096;

/// Stack sizes of a guest and of its fiber. The difference is for host functions, which run on the fiber.
const WASM_STACK_BYTES: usize = 512 << 10;
const FIBER_STACK_BYTES: usize = 1 << 20;

/// Number of ticks without a call after which the epoch thread parks.
const IDLE_TICKS: u32 = 100;

/// Builds the engine with `requested` pool slots, or as many as fit. Returns it with the number of slots.
pub(crate) fn engine(requested: u32) -> Result<(Engine, u32), HostError> {
    if !(MIN_POOL..=MAX_POOL).contains(&requested) {
        return Err(HostError::Options(format!(
            "the instance pool must have {MIN_POOL} to {MAX_POOL} slots"
        )));
    }
    let mut failure = String::new();
    for size in pool_size::candidates(requested, ProcessLimits::current()) {
        match Engine::new(&config(size)) {
            Ok(engine) => {
                size.log_if_reduced(requested);
                return Ok((engine, size.slots));
            }
            Err(error) => failure = format!("{error:#}"),
        }
    }
    Err(HostError::Engine(format!(
        "{failure}; not even {MIN_POOL} plugin instances fit: raise the limits on address space and data \
         (ulimit -v, ulimit -d)"
    )))
}

fn config(PoolSize { slots, is_compact }: PoolSize) -> Config {
    let mut config = Config::new();
    config
        .allocation_strategy(InstanceAllocationStrategy::Pooling(pool(slots)))
        .epoch_interruption(true)
        .memory_init_cow(true)
        .wasm_backtrace_max_frames(MAX_FRAMES)
        .max_wasm_stack(WASM_STACK_BYTES)
        .async_stack_size(FIBER_STACK_BYTES);
    if is_compact {
        config
            .memory_reservation(MAX_MEMORY_BYTES)
            .memory_guard_size(COMPACT_GUARD_BYTES)
            .memory_may_move(false);
    }
    config
}

fn pool(slots: u32) -> PoolingAllocationConfig {
    let mut pool = PoolingAllocationConfig::default();
    pool.total_component_instances(slots)
        .total_stacks(slots)
        .total_memories(slots)
        // A Python guest needs about 30 core instances.
        .total_core_instances(8 * slots)
        .total_tables(4 * slots)
        // Upper limits; each store's limiter enforces the per-plugin limits.
        .max_memory_size(usize::try_from(MAX_MEMORY_BYTES).unwrap_or(usize::MAX))
        .table_elements(50_000)
        .max_memories_per_component(4)
        .max_unused_warm_slots(64)
        .linear_memory_keep_resident(256 << 10)
        .table_keep_resident(64 << 10);
    pool
}

/// Thread that advances the engine's epoch while guests run. Parks when idle and exits when dropped.
pub(crate) struct EpochTicker {
    shared: Arc<TickerState>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct TickerState {
    calls: AtomicU32,
    parked: AtomicBool,
    stop: AtomicBool,
}

impl EpochTicker {
    /// Starts the thread.
    pub(crate) fn start(engine: &Engine) -> Result<Self, HostError> {
        let shared = Arc::new(TickerState::default());
        let state = Arc::clone(&shared);
        let engine = engine.weak();
        let thread = thread::Builder::new()
            .name("plugin-epochs".into())
            .spawn(move || state.run(&engine))
            .map_err(HostError::Runtime)?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// Keeps the epoch advancing until the guard is dropped.
    pub(crate) fn running(&self) -> TickerGuard<'_> {
        self.shared.calls.fetch_add(1, Ordering::SeqCst);
        if self.shared.parked.load(Ordering::SeqCst) {
            self.wake();
        }
        TickerGuard(&self.shared)
    }

    /// Stops the epoch, so that a test decides when it advances.
    #[cfg(test)]
    pub(crate) fn halt(&self) {
        self.shared.stop.store(true, Ordering::SeqCst);
        self.wake();
        while self.thread.as_ref().is_some_and(|thread| !thread.is_finished()) {
            thread::yield_now();
        }
    }

    fn wake(&self) {
        if let Some(thread) = &self.thread {
            thread.thread().unpark();
        }
    }
}

impl Drop for EpochTicker {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::SeqCst);
        self.wake();
        // The thread exits within a tick; joining it could block an async thread.
        drop(self.thread.take());
    }
}

/// Marks a call as running.
pub(crate) struct TickerGuard<'a>(&'a TickerState);

impl Drop for TickerGuard<'_> {
    fn drop(&mut self) {
        self.0.calls.fetch_sub(1, Ordering::SeqCst);
    }
}

impl TickerState {
    fn run(&self, engine: &EngineWeak) {
        let mut idle = 0;
        while !self.stop.load(Ordering::SeqCst) {
            #[allow(clippy::disallowed_methods, reason = "the epoch thread is a dedicated timer")]
            thread::sleep(TICK);
            let Some(engine) = engine.upgrade() else { return };
            engine.increment_epoch();
            drop(engine);
            idle = if self.calls.load(Ordering::SeqCst) == 0 { idle + 1 } else { 0 };
            if idle >= IDLE_TICKS {
                self.park();
                idle = 0;
            }
        }
    }

    /// Parks until a call starts or the ticker stops. No wakeup is lost: in either order, one side sees the
    /// other's write.
    fn park(&self) {
        self.parked.store(true, Ordering::SeqCst);
        while self.calls.load(Ordering::SeqCst) == 0 && !self.stop.load(Ordering::SeqCst) {
            thread::park();
        }
        self.parked.store(false, Ordering::SeqCst);
    }
}
