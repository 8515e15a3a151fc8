//! Formats timestamps as calendar dates.

use chrono::{DateTime, Utc};
use muster_core::Millis;

/// Formats milliseconds since the Unix epoch in UTC, with a constant [`chrono::format::strftime`] pattern.
///
/// A time beyond chrono's range is shown as the last date in it.
pub fn format_utc(time: Millis, pattern: &'static str) -> String {
    let date = i64::try_from(time.0).ok().and_then(DateTime::from_timestamp_millis);
    date.unwrap_or(DateTime::<Utc>::MAX_UTC).format(pattern).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_timestamp_has_a_date() {
        assert_eq!(format_utc(Millis(951_782_400_007), "%F %T%.3f"), "2000-02-29 00:00:00.007");
        assert_eq!(format_utc(Millis(u64::MAX), "%m-%d %T"), "12-31 23:59:59");
    }
}
