//! Resource limits of one instance.

use wasmtime::ResourceLimiter;

const TABLE_ELEMENTS: usize = 20_000;
/// Maximum number each of core instances, tables and memories per component. A Python guest has about 30
/// instances.
const PARTS: usize = 64;

/// Limits the total linear memory of an instance.
pub(crate) struct Memory {
    cap: u64,
    used: u64,
}

impl Memory {
    pub(crate) fn new(cap: u64) -> Self {
        Self { cap, used: 0 }
    }

    /// Returns the bytes in use.
    pub(crate) const fn used(&self) -> u64 {
        self.used
    }

    /// Returns whether the instance uses so much memory that it should be discarded.
    pub(crate) fn is_swollen(&self) -> bool {
        self.used > self.cap / 2
    }
}

impl ResourceLimiter for Memory {
    fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        _maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let grown = self.used + desired.saturating_sub(current) as u64;
        let allowed = grown <= self.cap;
        if allowed {
            self.used = grown;
        }
        Ok(allowed)
    }

    fn table_growing(
        &mut self,
        _current: usize,
        desired: usize,
        _maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        Ok(desired <= TABLE_ELEMENTS)
    }

    fn instances(&self) -> usize {
        PARTS
    }

    fn tables(&self) -> usize {
        PARTS
    }

    fn memories(&self) -> usize {
        PARTS
    }
}
