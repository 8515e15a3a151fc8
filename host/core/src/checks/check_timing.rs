//! Reads and validates the timing that a check sets for itself: interval, timeout, `rise` and `fall`.
//!
//! The values are stored in the metadata of the service cluster or the binding, so Nacos's API can set them
//! too. They win over the rules of the settings. For example, `muster.check.interval-ms=5000` probes every
//! 5 s, whatever intervals a `[[health.rule]]` has.
//!
//! The keys and their allowed ranges are defined here. To change the parameters that rules can set, or their
//! defaults, see `health.rs`. `check_profile.rs` combines the two.

use crate::base::time::Millis;
use crate::checks::health::{CheckProfile, ParamOrigin};
use crate::model::instance::Metadata;
use std::ops::RangeInclusive;

/// A metadata key and its allowed values.
///
/// The ranges are narrower than those of the settings, because everybody who may write a service can set
/// these keys.
pub type Key = (&'static str, RangeInclusive<u32>);

/// Time between probes, in milliseconds.
pub const INTERVAL: Key = ("muster.check.interval-ms", 1_000..=3_600_000);
/// Timeout of a probe, in milliseconds.
pub const TIMEOUT: Key = ("muster.check.timeout-ms", 10..=10_000);
/// Consecutive passes that make an instance healthy.
pub const RISE: Key = ("muster.check.rise", 1..=1_000);
/// Consecutive failures that make an instance unhealthy.
pub const FALL: Key = ("muster.check.fall", 1..=1_000);
/// All keys, in the order that [`values`] and [`to_metadata`] use.
pub const KEYS: [Key; 4] = [INTERVAL, TIMEOUT, RISE, FALL];

/// The default interval of a check with `--readiness`, in milliseconds.
pub const READINESS_INTERVAL: u32 = 5_000;
/// The default timeout of a check with `--readiness`, in milliseconds.
pub const READINESS_TIMEOUT: u32 = 3_000;

/// The value of a timing key is not a whole number within its range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("metadata {key}: must be a whole number from {} to {}", .range.start(), .range.end())]
pub struct InvalidTiming {
    /// The metadata key.
    pub key: &'static str,
    /// The allowed values.
    pub range: RangeInclusive<u32>,
}

/// Returns the value of a key, or `None` if it is missing or invalid. So a check ignores an invalid stored
/// value.
fn read(metadata: &Metadata, (key, range): &Key) -> Option<u32> {
    metadata.get(key)?.parse().ok().filter(|value| range.contains(value))
}

/// Validates the timing keys in metadata that is about to be stored.
///
/// # Errors
/// Fails for the first value that a check would ignore.
pub fn validate(metadata: &Metadata) -> Result<(), InvalidTiming> {
    let is_invalid = |key: &Key| metadata.get(key.0).is_some() && read(metadata, key).is_none();
    let invalid = KEYS.into_iter().find(is_invalid);
    invalid.map_or(Ok(()), |(key, range)| Err(InvalidTiming { key, range }))
}

/// Returns the metadata that sets `values`, which are in the order of [`KEYS`]. `None` leaves a key out.
pub fn to_metadata(values: [Option<u32>; 4]) -> Metadata {
    KEYS.into_iter().zip(values).filter_map(|((key, _), value)| Some((key, value?.to_string()))).collect()
}

/// Returns the valid values that `metadata` sets, in the order of [`KEYS`].
pub fn values(metadata: &Metadata) -> [Option<u32>; 4] {
    KEYS.map(|key| read(metadata, &key))
}

/// Returns `metadata` with the interval and the timeout of `--readiness`, where it sets none of its own.
pub(crate) fn with_readiness_defaults(metadata: &Metadata) -> Metadata {
    let defaults = to_metadata([Some(READINESS_INTERVAL), Some(READINESS_TIMEOUT), None, None]);
    defaults.iter().chain(metadata.iter()).collect()
}

/// Returns the interval that `metadata` sets.
pub(crate) fn interval(metadata: &Metadata) -> Option<Millis> {
    read(metadata, &INTERVAL).map(|value| Millis(value.into()))
}

/// Overwrites the parameters in `profile` that `metadata` sets, and names the key as their source in
/// `origins`.
pub(crate) fn apply(metadata: &Metadata, profile: &mut CheckProfile, origins: &mut [ParamOrigin]) {
    let mut set = |field: &str, key: &Key| {
        let value = read(metadata, key)?;
        if let Some(origin) = origins.iter_mut().find(|origin| origin.field == field) {
            origin.value = value.to_string();
            origin.source = format!("metadata {}", key.0);
            origin.is_set_by_check = true;
        }
        Some(value)
    };
    let millis = |value: u32| Millis(value.into());
    profile.rise = set("rise", &RISE).unwrap_or(profile.rise);
    profile.fall = set("fall", &FALL).unwrap_or(profile.fall);
    // The interval is both bounds, so it does not adapt to the verdicts as Nacos's interval does.
    profile.min_interval = set("minInterval", &INTERVAL).map_or(profile.min_interval, millis);
    profile.max_interval = set("maxInterval", &INTERVAL).map_or(profile.max_interval, millis);
    profile.timeout = set("timeout", &TIMEOUT).map_or(profile.timeout, millis);
}
