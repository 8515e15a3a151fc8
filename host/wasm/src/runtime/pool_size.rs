//! Sizes the instance pool to fit the process's address space.
//!
//! A slot normally reserves 4 GiB of address space, so that guests need no bounds checks: 4 TiB for the
//! default pool. Kernels with 39-bit addresses and `RLIMIT_AS` allow less. A compact slot reserves only the
//! guest's maximum memory and uses explicit bounds checks.

use crate::policy::manifest::MAX_MEMORY_BYTES;
use rustix::process::{Resource, getrlimit};

/// Minimum number of pool slots.
pub(super) const MIN_POOL: u32 = 16;
/// Guard region of a compact slot, in bytes.
pub(super) const COMPACT_GUARD_BYTES: u64 = 64 << 10;
/// Address space of a normal slot's linear memory and guard region. Source: wasmtime's defaults.
const NORMAL_RESERVATION_BYTES: u64 = (4 << 30) + (32 << 20);
/// Stack and tables of a slot, in bytes, rounded up.
/// They are writable from the start, so `RLIMIT_DATA` counts them.
const WRITABLE_BYTES_PER_SLOT: u64 = 3 << 20;

/// The limits of this process, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ProcessLimits {
    address_space: Option<u64>,
    data: Option<u64>,
}

impl ProcessLimits {
    pub(super) fn current() -> Self {
        Self { address_space: getrlimit(Resource::As).current, data: getrlimit(Resource::Data).current }
    }
}

/// Number and layout of the pool's slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PoolSize {
    pub(super) slots: u32,
    pub(super) is_compact: bool,
}

impl PoolSize {
    /// Returns whether the pool takes at most half of `RLIMIT_AS` and a quarter of `RLIMIT_DATA`. The node
    /// needs the rest.
    fn fits(self, limits: ProcessLimits) -> bool {
        let memory =
            if self.is_compact { MAX_MEMORY_BYTES + COMPACT_GUARD_BYTES } else { NORMAL_RESERVATION_BYTES };
        let slots = u64::from(self.slots);
        limits.address_space.is_none_or(|limit| slots * (memory + WRITABLE_BYTES_PER_SLOT) <= limit / 2)
            && limits.data.is_none_or(|limit| slots * WRITABLE_BYTES_PER_SLOT <= limit / 4)
    }

    pub(super) fn log_if_reduced(self, wanted: u32) {
        if self.slots < wanted {
            tracing::warn!(
                wanted,
                slots = self.slots,
                "plugins.pool does not fit the memory limits; using a smaller pool"
            );
        }
        if self.is_compact {
            tracing::info!("address space is limited; plugins run with explicit bounds checks");
        }
    }
}

/// Returns the sizes to try, best first, because the kernel's own limit can be found only by trial. The
/// smallest size is always included.
pub(super) fn candidates(wanted: u32, limits: ProcessLimits) -> impl Iterator<Item = PoolSize> {
    let halved = |slots: &u32| (*slots > MIN_POOL).then_some((slots / 2).max(MIN_POOL));
    std::iter::successors(Some(wanted), halved)
        .flat_map(|slots| [false, true].map(|is_compact| PoolSize { slots, is_compact }))
        .filter(move |size| size.fits(limits) || (size.slots == MIN_POOL && size.is_compact))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compact_slots_are_preferred_over_a_smaller_pool() {
        let first = |address_space: Option<u64>, data: Option<u64>| {
            let [address_space, data] = [address_space, data].map(|gib| gib.map(|gib| gib << 30));
            let size = candidates(1024, ProcessLimits { address_space, data }).next().unwrap();
            (size.slots, size.is_compact)
        };
        assert_eq!(first(None, None), (1024, false));
        assert_eq!(first(Some(512), None), (1024, true));
        assert_eq!(first(Some(32), None), (64, true));
        assert_eq!(first(Some(1), None), (16, true));
        assert_eq!(first(None, Some(3)), (256, false));
    }

    #[test]
    fn without_known_limits_every_size_is_tried() {
        let sizes = candidates(40, ProcessLimits::default()).map(|size| (size.slots, size.is_compact));
        let expected = [(40, false), (40, true), (20, false), (20, true), (16, false), (16, true)];
        assert_eq!(sizes.collect::<Vec<_>>(), expected);
    }
}
