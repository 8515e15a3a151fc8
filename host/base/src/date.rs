//! Formats timestamps as calendar dates.

use jiff::Timestamp;
use muster_core::Millis;

/// Formats milliseconds since the Unix epoch in UTC, with a constant [`jiff::fmt::strtime`] pattern.
///
/// A time beyond the year 9999 is shown as the last supported date.
pub fn format_utc(time: Millis, pattern: &'static str) -> String {
    let date = i64::try_from(time.0).ok().and_then(|millis| Timestamp::from_millisecond(millis).ok());
    date.unwrap_or(Timestamp::MAX).strftime(pattern).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_timestamp_has_a_date() {
        assert_eq!(format_utc(Millis(951_782_400_007), "%F %T%.3f"), "2000-02-29 00:00:00.007");
        assert_eq!(format_utc(Millis(u64::MAX), "%F"), "9999-12-30");
    }
}
