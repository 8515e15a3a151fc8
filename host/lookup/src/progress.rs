//! Lookup status, for metrics.

use arc_swap::ArcSwap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

/// Consecutive failures after which a source is unhealthy. Source: Nacos `maxHealthCheckFailCount` (12).
const UNHEALTHY_THRESHOLD: u32 = 12;

/// Status of the lookup. Written only by its task.
#[derive(Debug)]
pub struct LookupProgress {
    kind: ArcSwap<String>,
    failures: AtomicU64,
    consecutive_failures: AtomicU32,
    switches: AtomicU64,
    from_cache: AtomicBool,
}

impl LookupProgress {
    pub(crate) fn new(kind: &str) -> Self {
        Self {
            kind: ArcSwap::from_pointee(kind.to_owned()),
            failures: AtomicU64::new(0),
            consecutive_failures: AtomicU32::new(0),
            switches: AtomicU64::new(0),
            from_cache: AtomicBool::new(false),
        }
    }

    pub(crate) fn record_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
        let before = self.consecutive_failures.fetch_add(1, Ordering::Relaxed);
        if before + 1 == UNHEALTHY_THRESHOLD {
            let lookup = self.kind.load();
            tracing::error!(
                %lookup,
                failures = UNHEALTHY_THRESHOLD,
                "member source is unavailable; keeping the last list"
            );
        }
    }

    pub(crate) fn record_success(&self) {
        self.consecutive_failures.store(0, Ordering::Relaxed);
        self.from_cache.store(false, Ordering::Relaxed);
    }

    pub(crate) fn record_cached_start(&self) {
        self.from_cache.store(true, Ordering::Relaxed);
    }

    pub(crate) fn record_switch(&self, kind: &str) {
        self.kind.store(Arc::new(kind.to_owned()));
        self.switches.fetch_add(1, Ordering::Relaxed);
        self.record_success();
    }

    /// Returns the `lookup.type` of the current source.
    pub fn kind(&self) -> Arc<String> {
        self.kind.load_full()
    }

    /// Returns the number of failed lookups since startup.
    pub fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }

    /// Returns the number of failed lookups since the last success.
    pub fn consecutive_failures(&self) -> u32 {
        self.consecutive_failures.load(Ordering::Relaxed)
    }

    /// Returns whether one of the last twelve lookups succeeded.
    pub fn is_healthy(&self) -> bool {
        self.consecutive_failures() < UNHEALTHY_THRESHOLD
    }

    /// Returns whether the current list is the cached one, because no lookup has succeeded since startup.
    pub fn is_from_cache(&self) -> bool {
        self.from_cache.load(Ordering::Relaxed)
    }

    /// Returns how often an operator has switched the source.
    pub fn switches(&self) -> u64 {
        self.switches.load(Ordering::Relaxed)
    }
}
