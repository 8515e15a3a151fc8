//! API for push filter plugins, which select the instances of a service that a subscriber receives.
//!
//! Implement [`PushFilter`] and export it with [`export_push_filter!`](crate::export_push_filter).

use crate::bindings::filter::muster::plugin::candidates;
use crate::bindings::{about, filter};
use std::marker::PhantomData;

pub use crate::bindings::about::muster::plugin::types::{Descriptor, Fault, Kind, Problem, Setting};
pub use crate::bindings::filter::exports::muster::plugin::filter::{Selection, Service};
pub use crate::log;
pub use crate::settings::Settings;
pub use candidates::{Column, Instance};

/// Bit of [`View::states`]: the instance is healthy.
pub const HEALTHY: u8 = 1;
/// Bit of [`View::states`]: the instance is enabled to receive traffic.
pub const ENABLED: u8 = 2;
/// Bit of [`View::states`]: the instance is ephemeral, so it is removed when its client goes away.
pub const EPHEMERAL: u8 = 4;

/// A push filter plugin.
///
/// A filter must be deterministic: the host caches a selection and reuses it for subscribers that match in
/// every attribute that the filter read.
pub trait PushFilter {
    /// Returns the plugin's name, version and settings.
    fn describe() -> Descriptor;

    /// Returns problems that the descriptor cannot express. The host has already validated each value against
    /// the descriptor.
    fn validate(settings: &Settings) -> Vec<Problem> {
        let _ = settings;
        Vec::new()
    }

    /// Selects the instances to send to the subscriber.
    ///
    /// # Errors
    /// Returns a [`Fault`] if no selection can be made. The manifest determines whether the host then sends
    /// all instances or none.
    fn select(
        service: &Service,
        subscriber: &impl Subscriber,
        instances: &impl View,
        settings: &Settings,
    ) -> Result<Selection, Fault>;
}

/// The client that receives the list. Read only the attributes that you need: each one reduces how many
/// subscribers can share a cached selection.
pub trait Subscriber {
    /// Returns the subscriber's IP address.
    fn address(&self) -> String;
    /// Returns the application name that the subscriber reported.
    fn app(&self) -> String;
    /// Returns the subscriber's client library (user agent).
    fn agent(&self) -> String;
    /// Returns the value of a subscriber label, such as `cluster` or `zone`.
    fn label(&self, key: &str) -> Option<String>;
}

/// A columnar view of a service's instances.
///
/// Prefer columns: they cost about 1 ns per instance, while [`instance`](Self::instance) costs about 200 ns.
pub trait View {
    /// Returns the number of instances.
    fn count(&self) -> u32;
    /// Returns every instance's value for the metadata key `key`.
    fn metadata(&self, key: &str) -> Column;
    /// Returns every instance's cluster name.
    fn clusters(&self) -> Column;
    /// Returns every instance's address.
    fn addresses(&self) -> Vec<String>;
    /// Returns every instance's port.
    fn ports(&self) -> Vec<u16>;
    /// Returns every instance's weight.
    fn weights(&self) -> Vec<f64>;
    /// Returns every instance's [`HEALTHY`], [`ENABLED`] and [`EPHEMERAL`] bits.
    fn states(&self) -> Vec<u8>;
    /// Returns the instance at `index`, or `None` if it is out of range.
    fn instance(&self, index: u32) -> Option<Instance>;
}

impl Subscriber for candidates::Subscriber {
    fn address(&self) -> String {
        Self::address(self)
    }

    fn app(&self) -> String {
        Self::app(self)
    }

    fn agent(&self) -> String {
        Self::agent(self)
    }

    fn label(&self, key: &str) -> Option<String> {
        Self::label(self, key)
    }
}

impl View for candidates::View {
    fn count(&self) -> u32 {
        Self::count(self)
    }

    fn metadata(&self, key: &str) -> Column {
        Self::metadata(self, key)
    }

    fn clusters(&self) -> Column {
        Self::clusters(self)
    }

    fn addresses(&self) -> Vec<String> {
        Self::addresses(self)
    }

    fn ports(&self) -> Vec<u16> {
        Self::ports(self)
    }

    fn weights(&self) -> Vec<f64> {
        Self::weights(self)
    }

    fn states(&self) -> Vec<u8> {
        Self::states(self)
    }

    fn instance(&self, index: u32) -> Option<Instance> {
        Self::instance(self, index)
    }
}

/// Returns a uniformly distributed hash of `parts` that is stable across nodes, releases and plugins.
///
/// Use it for traffic splitting and subsetting. It is not cryptographically secure.
pub fn spread(parts: &[&str]) -> u64 {
    // FNV-1a. Lengths are included so that ("ab", "c") differs from ("a", "bc").
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    let mut update = |byte: u8| hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    for part in parts {
        part.bytes().for_each(&mut update);
        part.len().to_le_bytes().iter().take(4).for_each(|byte| update(*byte));
    }
    // MurmurHash3's finalizer, because the low bits of FNV-1a are poorly distributed.
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}

/// Returns whether a value of [`View::states`] is both healthy and enabled.
pub const fn serves(state: u8) -> bool {
    state & (HEALTHY | ENABLED) == HEALTHY | ENABLED
}

/// Returns whether any instance in `rows` is healthy and enabled, given the result of [`View::states`].
pub fn any_serves(rows: &[u32], states: &[u8]) -> bool {
    rows.iter().any(|row| states.get(*row as usize).copied().is_some_and(serves))
}

impl Column {
    /// Returns the dictionary code of `value`, or `None` if no instance has that value.
    pub fn code(&self, value: &str) -> Option<u32> {
        let position = self.values.iter().position(|entry| entry == value)?;
        u32::try_from(position + 1).ok()
    }

    /// Returns the indices of the instances whose code satisfies `predicate`, in ascending order.
    pub fn rows(&self, predicate: impl Fn(u32) -> bool) -> Vec<u32> {
        /// The host checks for interruption in every loop iteration, so each iteration handles a block.
        const BLOCK: usize = 16;
        let mut rows = Vec::new();
        let (blocks, rest) = self.codes.as_chunks::<BLOCK>();
        let mut first = 0;
        for block in blocks {
            let mut mask = 0_u32;
            for (bit, code) in block.iter().enumerate() {
                mask |= u32::from(predicate(*code)) << bit;
            }
            while mask != 0 {
                rows.push(first + mask.trailing_zeros());
                mask &= mask - 1;
            }
            first += 16;
        }
        rows.extend((first..).zip(rest).filter(|(_, code)| predicate(**code)).map(|(row, _)| row));
        rows
    }
}

impl Service {
    /// Creates a service in the default namespace and group, for tests.
    pub fn named(name: &str) -> Self {
        Self { namespace: "public".to_owned(), group: "DEFAULT_GROUP".to_owned(), name: name.to_owned() }
    }
}

/// Adapts a [`PushFilter`] to the component's exports.
#[doc(hidden)]
#[derive(Debug)]
pub struct Plugin<T>(PhantomData<T>);

impl<T: PushFilter> about::exports::muster::plugin::about::Guest for Plugin<T> {
    fn describe() -> Descriptor {
        T::describe()
    }

    fn validate(settings: Vec<(String, String)>) -> Vec<Problem> {
        T::validate(&settings.into())
    }
}

impl<T: PushFilter> filter::exports::muster::plugin::filter::Guest for Plugin<T> {
    fn select(
        service: Service,
        subscriber: &candidates::Subscriber,
        instances: &candidates::View,
        settings: Vec<(String, String)>,
    ) -> Result<Selection, Fault> {
        T::select(&service, subscriber, instances, &settings.into())
    }
}

/// Exports a [`PushFilter`] type as the crate's component. In a native build, only checks that the type
/// implements the trait.
#[macro_export]
macro_rules! export_push_filter {
    ($filter:ty) => {
        const _: () = {
            #[allow(dead_code, reason = "native builds export nothing")]
            type Exported = $crate::push_filter::Plugin<$filter>;
            $crate::export_part!(about, Exported);
            $crate::export_part!(filter, Exported);
        };
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spread_is_uniform_and_stable() {
        assert_eq!(spread(&[]), 0xefd0_1f60_ba99_2926);
        assert_ne!(spread(&["ab", "c"]), spread(&["a", "bc"]));
        let mut shares = [0_u32; 10];
        for n in 0..10_000 {
            let share = spread(&["orders", &format!("10.0.{}.{}", n / 250, n % 250)]) % 10;
            shares[usize::try_from(share).unwrap_or(0)] += 1;
        }
        assert!(shares.iter().all(|count| (900..1_100).contains(count)), "{shares:?}");
    }

    #[test]
    fn rows_handles_full_and_partial_blocks() {
        for count in [0, 1, 15, 16, 17, 32, 100] {
            let codes: Vec<u32> = (0..count).map(|n| n * 7 % 5).collect();
            let column = Column { values: Vec::new(), codes };
            let expected: Vec<u32> = (0..count).filter(|n| n * 7 % 5 == 2).collect();
            assert_eq!(column.rows(|code| code == 2), expected, "{count}");
            assert_eq!(column.rows(|_| true), (0..count).collect::<Vec<_>>());
        }
    }

    #[test]
    fn any_serves_needs_one_serving_row() {
        let states = [HEALTHY, HEALTHY | ENABLED];
        let cases: [(&[u32], bool); 4] = [(&[], false), (&[0], false), (&[0, 1], true), (&[7], false)];
        for (rows, expected) in cases {
            assert_eq!(any_serves(rows, &states), expected, "{rows:?}");
        }
    }

    #[test]
    fn serves_requires_healthy_and_enabled() {
        let all = [0, HEALTHY, ENABLED, HEALTHY | ENABLED, EPHEMERAL, HEALTHY | ENABLED | EPHEMERAL];
        assert_eq!(all.map(serves), [false, false, false, true, false, true]);
    }
}
