//! Remembers that probes have started late, because they waited for other probes.
//!
//! `muster status` and the metrics report the delay, since it also delays the detection of failures. For
//! example, a delay of 4 s at 10:00:00 is reported until 10:00:15.

use crate::base::time::Millis;

/// A shorter delay is not reported. It occurs whenever many probes are due together.
const MIN_DELAY: Millis = Millis::from_secs(2);
/// Time without such a delay after which the report ends.
const REPORT_DURATION: Millis = Millis::from_secs(15);

/// The latest delay of at least `MIN_DELAY`, while that delay is reported.
///
/// The pair is `(delay, at)`: a duration, by which the start was late, and the instant of that start.
#[derive(Debug, Default)]
pub(in crate::naming) struct Lateness(Option<(Millis, Millis)>);

impl Lateness {
    /// Records that a probe or a request for second opinions started later than its settings allow.
    pub(super) fn record(&mut self, now: Millis, delay: Millis) {
        if delay >= MIN_DELAY {
            self.0 = Some((delay, now));
        }
    }

    pub(super) fn expires_at(&self) -> Option<Millis> {
        self.0.map(|(_, at)| at + REPORT_DURATION)
    }

    pub(super) fn expire(&mut self, now: Millis) {
        if self.expires_at().is_some_and(|end| end <= now) {
            self.0 = None;
        }
    }

    pub(super) fn delay(&self) -> Option<Millis> {
        self.0.map(|(delay, _)| delay)
    }
}
