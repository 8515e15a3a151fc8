//! Closure-based clocks and random sources for guests.

use crate::call_clock;
use rand::TryRng;
use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use wasmtime_wasi::{
    WasiCtxBuilder,
    clocks::{HostMonotonicClock, HostWallClock},
};

/// Returns the time since the Unix epoch.
pub(crate) struct WallClock<F>(pub(crate) F);

impl<F: Fn() -> Duration + Send> HostWallClock for WallClock<F> {
    fn resolution(&self) -> Duration {
        Duration::from_nanos(1)
    }

    fn now(&self) -> Duration {
        self.0()
    }
}

/// Returns nanoseconds since an arbitrary fixed instant.
pub(crate) struct MonotonicClock<F>(pub(crate) F);

impl<F: Fn() -> u64 + Send> HostMonotonicClock for MonotonicClock<F> {
    fn resolution(&self) -> u64 {
        1
    }

    fn now(&self) -> u64 {
        self.0()
    }
}

/// Fills a buffer with random bytes.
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

/// Returns the time since the Unix epoch, without the time for which the node has held the call up.
pub(crate) fn wall_time() -> Duration {
    #[allow(clippy::disallowed_methods, reason = "this is the guest's wall clock")]
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().saturating_sub(call_clock::delay())
}

/// Returns the monotonic clock of a new instance. Go's runtime does not start if it reads zero.
pub(crate) fn monotonic_time() -> impl Fn() -> u64 + Copy + Send {
    let started = call_clock::guest_now();
    move || nanos(call_clock::guest_now() - started).max(1)
}

/// Converts to nanoseconds, saturating.
pub(crate) fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Fills `bytes` with random data.
pub(crate) fn random(bytes: &mut [u8]) {
    rand::Rng::fill_bytes(&mut rand::rng(), bytes);
}

/// Records whether a guest read a clock or a random source.
#[derive(Clone, Debug, Default)]
pub(crate) struct NondeterminismFlag(Arc<AtomicBool>);

impl NondeterminismFlag {
    /// Installs real clocks and random sources that set the flag when read.
    pub(crate) fn install(&self, builder: &mut WasiCtxBuilder) {
        let elapsed = monotonic_time();
        let [wall, monotonic, secure, insecure] = std::array::from_fn(|_| self.clone());
        builder
            .wall_clock(WallClock(move || wall.track(wall_time)))
            .monotonic_clock(MonotonicClock(move || monotonic.track(elapsed)))
            .secure_random(RandomBytes(move |bytes: &mut [u8]| secure.track(|| random(bytes))))
            .insecure_random(RandomBytes(move |bytes: &mut [u8]| insecure.track(|| random(bytes))));
    }

    fn track<T>(&self, source: impl FnOnce() -> T) -> T {
        self.0.store(true, Ordering::Relaxed);
        source()
    }

    /// Returns and clears the flag.
    pub(crate) fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}
