//! Counts since local midnight, when Nacos resets some of its gauges.
//!
//! They are derived from running totals at each scrape, so a day begins with the last scrape of
//! the day before.

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use muster_core::Millis;
use std::collections::BTreeMap;

/// Converts running totals to counts of the current day.
pub(crate) struct DailyCounts {
    zone: TimeZone,
    day: Option<Date>,
    totals: BTreeMap<&'static str, Total>,
    maximum: u64,
}

#[derive(Default)]
struct Total {
    at_midnight: u64,
    latest: u64,
}

impl DailyCounts {
    pub(crate) const fn new(zone: TimeZone) -> Self {
        Self { zone, day: None, totals: BTreeMap::new(), maximum: 0 }
    }

    /// Starts a new day if `date` is not in the current one.
    pub(super) fn advance(&mut self, date: Millis) {
        let timestamp =
            i64::try_from(date.0).ok().and_then(|millis| Timestamp::from_millisecond(millis).ok());
        let day = timestamp.map(|timestamp| self.zone.to_datetime(timestamp).date());
        if day != self.day {
            self.day = day;
            self.maximum = 0;
            self.totals.values_mut().for_each(|total| total.at_midnight = total.latest);
        }
    }

    /// Returns today's share of a running total.
    pub(super) fn count(&mut self, name: &'static str, value: u64) -> u64 {
        let total = self.totals.entry(name).or_default();
        if value < total.at_midnight {
            // The counters of a plugin restart with each version.
            total.at_midnight = 0;
        }
        total.latest = value;
        value - total.at_midnight
    }

    /// Returns the largest value that was passed today.
    pub(super) fn maximum(&mut self, value: u64) -> u64 {
        self.maximum = self.maximum.max(value);
        self.maximum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_restart_at_local_midnight() {
        let mut daily = DailyCounts::new(TimeZone::fixed(jiff::tz::offset(8)));
        let mut scrape = |utc_hour: u64, total, peak| {
            daily.advance(Millis::from_secs(utc_hour * 3_600));
            (daily.count("reads", total), daily.maximum(peak))
        };
        assert_eq!([scrape(1, 10, 7), scrape(15, 25, 3)], [(10, 7), (25, 7)]);
        assert_eq!([scrape(16, 27, 2), scrape(25, 30, 0)], [(2, 2), (5, 2)]);
        assert_eq!(scrape(26, 4, 0), (4, 2), "the total itself has restarted");
    }
}
