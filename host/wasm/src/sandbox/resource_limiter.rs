//! Resource limits of one instance.

use rustix::io::Errno;
use std::io;
use wasmtime::ResourceLimiter;

const MAX_TABLE_ELEMENTS: usize = 20_000;
/// Maximum number each of core instances, tables and memories per component. A Python guest has about 30
/// instances.
const MAX_CORE_ITEMS: usize = 64;

/// The system refused memory that is within the plugin's limit.
#[derive(Debug, thiserror::Error)]
#[error("the node is out of memory")]
pub(crate) struct OutOfHostMemory;

/// Limits the total linear memory of an instance.
pub(crate) struct MemoryLimiter {
    cap: u64,
    used: u64,
}

impl MemoryLimiter {
    pub(crate) fn new(cap: u64) -> Self {
        Self { cap, used: 0 }
    }

    /// Returns the bytes in use.
    pub(crate) const fn used(&self) -> u64 {
        self.used
    }

    /// Returns whether the instance uses so much memory that it should be discarded.
    pub(crate) fn is_over_half_full(&self) -> bool {
        self.used > self.cap / 2
    }
}

impl ResourceLimiter for MemoryLimiter {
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

    fn memory_grow_failed(&mut self, error: wasmtime::Error) -> wasmtime::Result<()> {
        // The guest would abort, which counts against the plugin.
        if error.is::<Errno>() || error.is::<io::Error>() { Err(OutOfHostMemory.into()) } else { Ok(()) }
    }

    fn table_growing(
        &mut self,
        _current: usize,
        desired: usize,
        _maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        Ok(desired <= MAX_TABLE_ELEMENTS)
    }

    fn instances(&self) -> usize {
        MAX_CORE_ITEMS
    }

    fn tables(&self) -> usize {
        MAX_CORE_ITEMS
    }

    fn memories(&self) -> usize {
        MAX_CORE_ITEMS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_memory_that_the_system_refuses_is_the_trouble_of_the_node() {
        let mut limiter = MemoryLimiter::new(1 << 20);
        assert!(limiter.memory_grow_failed(Errno::NOMEM.into()).unwrap_err().is::<OutOfHostMemory>());
        assert!(limiter.memory_grow_failed(wasmtime::Error::msg("maximum size exceeded")).is_ok());
    }
}
