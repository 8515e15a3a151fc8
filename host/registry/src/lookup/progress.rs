//! Lookup status, for metrics.

use arc_swap::ArcSwap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

/// Consecutive failures after which a source is unhealthy. Source: Nacos `maxHealthCheckFailCount` (12).
const UNHEALTHY_AFTER: u32 = 12;

/// Status of the lookup. Written only by its task.
#[derive(Debug)]
pub struct LookupProgress {
    kind: ArcSwap<String>,
    failures: AtomicU64,
    in_a_row: AtomicU32,
    switches: AtomicU64,
    from_kept: AtomicBool,
}

impl LookupProgress {
    pub(super) fn new(kind: &str) -> Self {
        Self {
            kind: ArcSwap::from_pointee(kind.to_owned()),
            failures: AtomicU64::new(0),
            in_a_row: AtomicU32::new(0),
            switches: AtomicU64::new(0),
            from_kept: AtomicBool::new(false),
        }
    }

    pub(super) fn failed(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
        let before = self.in_a_row.fetch_add(1, Ordering::Relaxed);
        if before + 1 == UNHEALTHY_AFTER {
            let lookup = self.kind.load();
            tracing::error!(%lookup, failures = UNHEALTHY_AFTER, "member source is unavailable; keeping the last list");
        }
    }

    pub(super) fn answered(&self) {
        self.in_a_row.store(0, Ordering::Relaxed);
        self.from_kept.store(false, Ordering::Relaxed);
    }

    pub(super) fn started_from_kept(&self) {
        self.from_kept.store(true, Ordering::Relaxed);
    }

    pub(super) fn switched(&self, kind: &str) {
        self.kind.store(Arc::new(kind.to_owned()));
        self.switches.fetch_add(1, Ordering::Relaxed);
        self.answered();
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
    pub fn failures_in_a_row(&self) -> u32 {
        self.in_a_row.load(Ordering::Relaxed)
    }

    /// Returns whether one of the last twelve lookups succeeded.
    pub fn is_healthy(&self) -> bool {
        self.failures_in_a_row() < UNHEALTHY_AFTER
    }

    /// Returns whether the current list is the cached one, because no lookup has succeeded since startup.
    pub fn is_from_kept_list(&self) -> bool {
        self.from_kept.load(Ordering::Relaxed)
    }

    /// Returns how often an operator has switched the source.
    pub fn switches(&self) -> u64 {
        self.switches.load(Ordering::Relaxed)
    }
}
