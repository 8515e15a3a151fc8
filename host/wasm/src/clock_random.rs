//! Where the time and the random bytes of a guest come from, each made of a function.

use rand_core::TryRng;
use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::time::Instant;
use wasmtime_wasi::{
    WasiCtxBuilder,
    clocks::{HostMonotonicClock, HostWallClock},
};

/// Tells the time since 1970.
pub(crate) struct WallClock<F>(pub(crate) F);

impl<F: Fn() -> Duration + Send> HostWallClock for WallClock<F> {
    fn resolution(&self) -> Duration {
        Duration::from_nanos(1)
    }

    fn now(&self) -> Duration {
        self.0()
    }
}

/// Tells nanoseconds since any fixed moment.
pub(crate) struct MonotonicClock<F>(pub(crate) F);

impl<F: Fn() -> u64 + Send> HostMonotonicClock for MonotonicClock<F> {
    fn resolution(&self) -> u64 {
        1
    }

    fn now(&self) -> u64 {
        self.0()
    }
}

/// Fills with random bytes.
pub(crate) struct RandomBytes<F>(pub(crate) F);

impl<F: FnMut(&mut [u8])> TryRng for RandomBytes<F> {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        let mut bytes = [0; 4];
        self.0(&mut bytes);
        Ok(u32::from_le_bytes(bytes))
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        let mut bytes = [0; 8];
        self.0(&mut bytes);
        Ok(u64::from_le_bytes(bytes))
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        self.0(bytes);
        Ok(())
    }
}

/// The time since 1970, as wasmtime's own clock tells it.
pub(crate) fn wall_time() -> Duration {
    #[allow(clippy::disallowed_methods, reason = "what a guest is told of the time")]
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Nanoseconds of `time`.
pub(crate) fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Fresh random bytes.
pub(crate) fn random(bytes: &mut [u8]) {
    rand::RngCore::fill_bytes(&mut rand::rng(), bytes);
}

/// Whether a guest asked for the time or for chance.
#[derive(Clone, Debug, Default)]
pub(crate) struct Noticed(Arc<AtomicBool>);

impl Noticed {
    /// Real sources, of which it is noticed when they are asked.
    pub(crate) fn watch(&self, builder: &mut WasiCtxBuilder) {
        let began = Instant::now();
        let [wall, monotonic, secure, insecure] = std::array::from_fn(|_| self.clone());
        builder
            .wall_clock(WallClock(move || wall.then(wall_time)))
            .monotonic_clock(MonotonicClock(move || monotonic.then(|| nanos(began.elapsed()))))
            .secure_random(RandomBytes(move |bytes: &mut [u8]| secure.then(|| random(bytes))))
            .insecure_random(RandomBytes(move |bytes: &mut [u8]| insecure.then(|| random(bytes))));
    }

    fn then<T>(&self, source: impl FnOnce() -> T) -> T {
        self.0.store(true, Ordering::Relaxed);
        source()
    }

    /// Whether any was asked since this was called last.
    pub(crate) fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}
