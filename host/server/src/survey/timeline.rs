//! Observations of this node over time: rates, a short series of its load, and changes of leadership.

use muster_api::overview::LoadSample;
use muster_core::Millis;
use std::collections::VecDeque;

const SERIES_STEP: Millis = Millis::from_secs(30);
const SERIES_LENGTH: usize = 60;
/// Rates are averaged over this many ticks.
const RATE_TICKS: usize = 10;

/// Counters and Raft state at one wall-clock time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tick {
    pub(super) date: Millis,
    pub(super) pushes: u64,
    pub(super) applied: u64,
    pub(super) has_leader: bool,
    /// The term, if this node leads it.
    pub(super) led_term: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Timeline {
    ticks: VecDeque<Tick>,
    pub(super) series: VecDeque<LoadSample>,
    /// The latest term that this node led, and since when.
    pub(super) led: Option<(u64, Millis)>,
    pub(super) leaderless_since: Option<Millis>,
}

impl Timeline {
    /// Records a tick. `load` returns the numbers of instances and connections, and is called once per step.
    pub(super) fn record(&mut self, tick: Tick, load: impl FnOnce() -> (u64, u64)) {
        if self.ticks.len() > RATE_TICKS {
            self.ticks.pop_front();
        }
        self.ticks.push_back(tick);
        self.leaderless_since = (!tick.has_leader).then(|| self.leaderless_since.unwrap_or(tick.date));
        if let Some(term) = tick.led_term.filter(|term| self.led.is_none_or(|(led, _)| led != *term)) {
            self.led = Some((term, tick.date));
        }
        let time = Millis(tick.date.0 - tick.date.0 % SERIES_STEP.0);
        // The wall clock may have been set back.
        self.series.retain(|sample| sample.time <= time);
        if self.series.back().is_none_or(|last| last.time < time) {
            if self.series.len() >= SERIES_LENGTH {
                self.series.pop_front();
            }
            let (instances, connections) = load();
            self.series.push_back(LoadSample { time, instances, connections });
        }
    }

    /// Returns the recent increase of a counter per second.
    pub(super) fn rate(&self, counter: fn(&Tick) -> u64) -> f64 {
        let Some((first, last)) = self.ticks.front().zip(self.ticks.back()) else { return 0.0 };
        let increase = counter(last).saturating_sub(counter(first));
        let tenths = increase.saturating_mul(10_000).checked_div(last.date.since(first.date).0);
        f64::from(u32::try_from(tenths.unwrap_or_default()).unwrap_or(u32::MAX)) / 10.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_run_keeps_a_bounded_series_and_a_recent_rate() {
        let mut timeline = Timeline::default();
        for second in 0..4_000 {
            let pushes = if second < 3_000 { 0 } else { (second - 3_000) * 7 };
            timeline
                .record(Tick { date: Millis::from_secs(second), pushes, ..Tick::default() }, || (second, 0));
        }
        assert_eq!(timeline.series.len(), SERIES_LENGTH);
        let last = LoadSample { time: Millis::from_secs(3_990), instances: 3_990, connections: 0 };
        assert_eq!(timeline.series.back(), Some(&last));
        assert!((timeline.rate(|tick| tick.pushes) - 7.0).abs() < 0.01);
    }

    #[test]
    fn leadership_is_dated_by_its_first_tick() {
        let mut timeline = Timeline::default();
        let mut tick = |date, has_leader, led_term| {
            timeline.record(Tick { date: Millis(date), has_leader, led_term, ..Tick::default() }, || (0, 0));
            (timeline.leaderless_since, timeline.led)
        };
        assert_eq!(tick(1, false, None), (Some(Millis(1)), None));
        assert_eq!(tick(2, false, None), (Some(Millis(1)), None));
        assert_eq!(tick(3, true, Some(5)), (None, Some((5, Millis(3)))));
        assert_eq!(tick(4, true, Some(5)), (None, Some((5, Millis(3)))));
        assert_eq!(tick(5, true, Some(6)), (None, Some((6, Millis(5)))));
    }
}
