//! 24 hours of one subject's health in 32 bytes.

use crate::base::time::Millis;
use crate::model::listed::{Health, Listed};
use crate::naming::ServiceState;
use serde::{Deserialize, Serialize};

/// Length of one bucket of a strip.
pub const BUCKET: Millis = Millis::from_secs(30 * 60);
/// Number of buckets in a strip.
pub const BUCKETS: u64 = 48;

const UNKNOWN: u128 = 0;
const HEALTHY: u128 = 1;
const UNHEALTHY_WITHIN: u128 = 2;
const UNHEALTHY_AT_END: u128 = 3;

/// The health of an instance, service or member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum HealthState {
    /// Not observed, or absent.
    #[default]
    Unknown,
    /// Healthy.
    Healthy,
    /// A service with some unhealthy instances, or a suspicious member.
    Degraded,
    /// Unhealthy.
    Unhealthy,
}

impl HealthState {
    pub(super) fn of(instance: &Listed) -> Self {
        match instance.health() {
            Health::Standby => Self::Unknown,
            Health::ReportedDown | Health::Failing => Self::Unhealthy,
            Health::Unchecked | Health::Starting { .. } | Health::Pending | Health::Working => Self::Healthy,
        }
    }

    /// Returns what the history records for a service in this state.
    pub const fn of_service(state: ServiceState) -> Self {
        match state {
            ServiceState::Working => Self::Healthy,
            ServiceState::Degraded => Self::Degraded,
            ServiceState::Down => Self::Unhealthy,
            ServiceState::Starting | ServiceState::Idle | ServiceState::Unknown => Self::Unknown,
        }
    }

    const fn bar(self) -> u128 {
        match self {
            Self::Unknown => UNKNOWN,
            Self::Healthy => HEALTHY,
            Self::Degraded | Self::Unhealthy => UNHEALTHY_AT_END,
        }
    }
}

/// The enabled instances of a service, without those that are [starting](Health::Starting).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Those that are healthy.
    pub healthy: u32,
    /// All of them.
    pub total: u32,
}

impl Counts {
    /// Counts `instances`.
    pub fn of<'a>(instances: impl IntoIterator<Item = &'a Listed>) -> Self {
        let mut counts = Self::default();
        let is_counted = |one: &Listed| one.enabled && !matches!(one.health(), Health::Starting { .. });
        for instance in instances.into_iter().filter(|instance| is_counted(instance)) {
            counts.total += 1;
            counts.healthy += u32::from(instance.healthy);
        }
        counts
    }
}

/// The health history of one subject. Its size does not depend on the number of changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Track {
    /// Two bits per bucket. The lowest are those of the bucket that contains `since`.
    bars: u128,
    since: Millis,
    state: HealthState,
    is_recorded: bool,
    is_exact: bool,
    /// Whether the subject no longer exists, so that the track may be evicted.
    pub(super) has_departed: bool,
    /// Whether the subject has failed, so that its recovery is an event.
    pub(super) has_failed: bool,
    /// Whether an instance was registered as unhealthy, and has been so ever since.
    pub(super) has_never_worked: bool,
    /// Number of a service's retained transitions.
    pub(super) transitions: u16,
}

/// 24 hours of health, as the API shows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "HealthStrip")]
pub struct Strip {
    /// One character per bucket, oldest first: `?` unknown, `h` healthy, `w` unhealthy within it, `u`
    /// unhealthy at its end.
    pub bars: String,
    /// The current state.
    pub state: HealthState,
    /// When it began.
    #[schemars(with = "Option<u64>")]
    pub since: Option<Millis>,
    /// Whether the start of the state was observed. Otherwise it may be older than `since`.
    pub since_exact: bool,
}

/// Returns the start of the oldest bucket.
pub const fn window_start(now: Millis) -> Millis {
    Millis((now.0 / BUCKET.0).saturating_sub(BUCKETS - 1) * BUCKET.0)
}

impl Track {
    /// Returns the current state.
    pub const fn state(&self) -> HealthState {
        self.state
    }

    /// Returns when the current state began, or `None` if the subject was never observed.
    pub fn since(&self) -> Option<Millis> {
        self.is_recorded.then_some(self.since)
    }

    /// Returns whether the start of the current state was observed. Otherwise it may be older.
    pub const fn is_exact(&self) -> bool {
        self.is_exact
    }

    /// Returns the 24 hours up to `now`.
    pub fn strip(&self, now: Millis) -> Strip {
        let bars = self.bars(now).map(|bar| match bar {
            UNKNOWN => '?',
            HEALTHY => 'h',
            UNHEALTHY_WITHIN => 'w',
            _ => 'u',
        });
        Strip { bars: bars.collect(), state: self.state, since: self.since(), since_exact: self.is_exact }
    }

    /// Returns whether the subject was unhealthy or degraded in the 24 hours up to `now`.
    pub fn was_unhealthy(&self, now: Millis) -> bool {
        self.bars(now).any(|bar| bar >= UNHEALTHY_WITHIN)
    }

    /// Records the state that the subject had when recording began.
    pub(super) fn start(&mut self, now: Millis, state: HealthState) {
        self.set(now, state);
        self.is_exact = false;
    }

    /// Records the current state, and returns whether it changed.
    pub(super) fn set(&mut self, now: Millis, state: HealthState) -> bool {
        if state == self.state {
            return false;
        }
        let bars = self.advanced(now);
        let current = match (bars & 3, state.bar()) {
            (_, UNHEALTHY_AT_END) => UNHEALTHY_AT_END,
            (UNHEALTHY_WITHIN | UNHEALTHY_AT_END, _) => UNHEALTHY_WITHIN,
            (before, after) => before.max(after),
        };
        // The wall clock may have been set back.
        let since = now.max(self.since);
        *self = Self { bars: bars & !3 | current, since, state, is_recorded: true, is_exact: true, ..*self };
        true
    }

    /// Moves the history by `offset` milliseconds.
    pub(super) fn shift(&mut self, offset: i64) {
        if self.is_recorded {
            self.since = self.since.shifted(offset);
        }
    }

    fn bars(&self, now: Millis) -> impl Iterator<Item = u128> {
        let bars = self.advanced(now);
        (0..BUCKETS).rev().map(move |age| bars >> (2 * age) & 3)
    }

    /// Returns the bars with the current state continued up to `now`.
    fn advanced(&self, now: Millis) -> u128 {
        let elapsed = (now.0 / BUCKET.0).saturating_sub(self.since.0 / BUCKET.0).min(BUCKETS);
        (0..elapsed).fold(self.bars, |bars, _| bars << 2 | self.state.bar())
    }
}
