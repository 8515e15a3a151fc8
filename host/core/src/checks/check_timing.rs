//! Intervals and thresholds that a service cluster's metadata sets.
//! They take precedence over the rules of the settings.

use crate::base::time::Millis;
use crate::checks::health::{CheckProfile, ParamOrigin};
use crate::model::instance::Metadata;
use std::ops::RangeInclusive;

/// A metadata key and its allowed values. The ranges are narrower than those of the settings, because
/// everybody who may write a service can set them.
pub type Key = (&'static str, RangeInclusive<u32>);

/// Time between probes, in milliseconds.
pub const INTERVAL: Key = ("muster.check.interval-ms", 1_000..=3_600_000);
/// Timeout of a probe, in milliseconds.
pub const TIMEOUT: Key = ("muster.check.timeout-ms", 10..=10_000);
/// Consecutive passes that make an instance healthy.
pub const RISE: Key = ("muster.check.rise", 1..=1_000);
/// Consecutive failures that make it unhealthy.
pub const FALL: Key = ("muster.check.fall", 1..=1_000);
/// All keys.
pub const KEYS: [Key; 4] = [INTERVAL, TIMEOUT, RISE, FALL];

/// The default interval of a check with `--readiness`, in milliseconds.
pub const READINESS_INTERVAL: u32 = 5_000;
/// Its default timeout, in milliseconds.
pub const READINESS_TIMEOUT: u32 = 3_000;

/// A value outside its range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("metadata {key}: must be a whole number from {} to {}", .range.start(), .range.end())]
pub struct InvalidTiming {
    /// The metadata key.
    pub key: &'static str,
    /// The allowed values.
    pub range: RangeInclusive<u32>,
}

fn read(metadata: &Metadata, (key, range): &Key) -> Option<u32> {
    metadata.get(key)?.parse().ok().filter(|value| range.contains(value))
}

/// Validates the values in new metadata.
///
/// # Errors
/// Fails for the first value that a check would ignore.
pub fn validate(metadata: &Metadata) -> Result<(), InvalidTiming> {
    let is_invalid = |key: &Key| metadata.get(key.0).is_some() && read(metadata, key).is_none();
    let invalid = KEYS.into_iter().find(is_invalid);
    invalid.map_or(Ok(()), |(key, range)| Err(InvalidTiming { key, range }))
}

/// Returns the metadata that sets these values of [`KEYS`].
pub fn to_metadata(values: [Option<u32>; 4]) -> Metadata {
    KEYS.into_iter().zip(values).filter_map(|((key, _), value)| Some((key, value?.to_string()))).collect()
}

/// Returns the values of [`KEYS`] that `metadata` sets.
pub fn values(metadata: &Metadata) -> [Option<u32>; 4] {
    KEYS.map(|key| read(metadata, &key))
}

/// Returns `metadata` with the defaults of `--readiness` for the values that it does not set.
pub(crate) fn with_readiness_defaults(metadata: &Metadata) -> Metadata {
    let defaults = to_metadata([Some(READINESS_INTERVAL), Some(READINESS_TIMEOUT), None, None]);
    defaults.iter().chain(metadata.iter()).collect()
}

/// Returns the interval that `metadata` sets.
pub(crate) fn interval(metadata: &Metadata) -> Option<Millis> {
    read(metadata, &INTERVAL).map(|value| Millis(value.into()))
}

/// Replaces the parameters that `metadata` sets, and their origins.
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
    profile.min_interval = set("minInterval", &INTERVAL).map_or(profile.min_interval, millis);
    profile.max_interval = set("maxInterval", &INTERVAL).map_or(profile.max_interval, millis);
    profile.timeout = set("timeout", &TIMEOUT).map_or(profile.timeout, millis);
}
