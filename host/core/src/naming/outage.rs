//! The record of a time in which a service has had no working instance.

use crate::base::time::Millis;
use serde::{Deserialize, Serialize};

/// The time for which a service without instances counts as down.
pub const OUTAGE_MEMORY: Millis = Millis::from_secs(3_600);

/// How a service came to be empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutageOutcome {
    /// An operator has declared that it may be empty.
    Retired,
    /// It had stopped working before, or its last instance was lost. It last became empty at this time.
    Failed(Millis),
    /// It worked until its last instance left in order.
    Stopped,
}

/// What `service.down` has said about an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OutageReport {
    /// It was not sent.
    Nothing,
    /// That the service was stopped. A failure to start again is still news.
    Stop,
    /// That the service has failed.
    Failure,
}

/// The time in which a service has had no working instance. Times count from the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "SharedOutage", into = "SharedOutage")]
pub struct ServiceOutage {
    /// Its start. For a service that starts from nothing, that is the end of its first grace, unless it is
    /// down sooner.
    pub since: Millis,
    /// Until then, instances that have yet to pass do not make the service down.
    pub grace_end: Millis,
    /// `None` until the service has been empty. It outlasts the arrival of instances that do not work.
    pub outcome: Option<OutageOutcome>,
    /// Since when its present instances have made it down, even without subscribers.
    pub down_since: Option<Millis>,
    /// Since when the service has been empty.
    pub emptied_at: Option<Millis>,
    /// The deadline in the service's last committed row, which outlasts the deletion of the service.
    pub retired_by: Option<Millis>,
    /// Whether an instance has arrived during it.
    pub has_arrival: bool,
    /// The kind of the service, which outlasts its removal.
    pub is_ephemeral: bool,
    /// What was reported.
    pub report: OutageReport,
}

impl ServiceOutage {
    /// Returns whether the service is empty, and may be so.
    pub fn is_retired(&self) -> bool {
        self.emptied_at.is_some() && self.outcome == Some(OutageOutcome::Retired)
    }

    /// Returns whether its outcome makes the service down.
    pub(super) fn is_down(&self, now: Millis, is_subscribed: bool) -> bool {
        match self.outcome {
            Some(OutageOutcome::Failed(at)) => is_subscribed || now.since(at) < OUTAGE_MEMORY,
            // Applications stay subscribed until they end, also to a service that is no longer needed.
            Some(OutageOutcome::Stopped) => {
                is_subscribed && (self.since..self.since + OUTAGE_MEMORY).contains(&now)
            }
            Some(OutageOutcome::Retired) | None => false,
        }
    }

    /// Returns what follows from two members' records of an outage: the earlier one, and any failure.
    pub(crate) fn merged(self, other: Self) -> Self {
        let (earlier, later) = if other.since < self.since { (other, self) } else { (self, other) };
        let outcome = match (earlier.outcome, later.outcome) {
            (Some(OutageOutcome::Stopped), failed @ Some(OutageOutcome::Failed(_))) => failed,
            (outcome, _) => outcome,
        };
        Self { outcome, report: self.report.max(other.report), ..earlier }
    }

    /// Moves its times by `offset` milliseconds.
    pub(crate) fn shift(&mut self, offset: i64) {
        let failed_at = match &mut self.outcome {
            Some(OutageOutcome::Failed(at)) => Some(at),
            _ => None,
        };
        let optional = [&mut self.down_since, &mut self.emptied_at, &mut self.retired_by];
        let optional = optional.into_iter().flatten().chain(failed_at);
        for time in [&mut self.since, &mut self.grace_end].into_iter().chain(optional) {
            *time = time.shifted(offset);
        }
    }
}

/// An outage as members exchange it.
#[derive(Serialize, Deserialize)]
struct SharedOutage {
    since: Millis,
    grace_end: Millis,
    lost_at: Option<Millis>,
    emptied_at: Option<Millis>,
    is_ephemeral: bool,
    is_excused: bool,
    is_reported: bool,
    #[serde(default)]
    down_since: Option<Millis>,
    #[serde(default)]
    was_stopped: bool,
    #[serde(default)]
    has_arrival: bool,
    #[serde(default)]
    is_reported_as_stop: bool,
}

impl From<ServiceOutage> for SharedOutage {
    fn from(outage: ServiceOutage) -> Self {
        Self {
            since: outage.since,
            grace_end: outage.grace_end,
            lost_at: match outage.outcome {
                Some(OutageOutcome::Failed(at)) => Some(at),
                _ => None,
            },
            down_since: outage.down_since,
            emptied_at: outage.emptied_at,
            is_ephemeral: outage.is_ephemeral,
            is_excused: outage.outcome == Some(OutageOutcome::Retired),
            is_reported: outage.report != OutageReport::Nothing,
            was_stopped: outage.outcome == Some(OutageOutcome::Stopped),
            has_arrival: outage.has_arrival,
            is_reported_as_stop: outage.report == OutageReport::Stop,
        }
    }
}

impl From<SharedOutage> for ServiceOutage {
    fn from(shared: SharedOutage) -> Self {
        let was_stopped = shared.was_stopped || shared.emptied_at.is_some();
        Self {
            since: shared.since,
            grace_end: shared.grace_end,
            outcome: match shared.lost_at {
                _ if shared.is_excused => Some(OutageOutcome::Retired),
                Some(at) => Some(OutageOutcome::Failed(at)),
                None => was_stopped.then_some(OutageOutcome::Stopped),
            },
            down_since: shared.down_since,
            emptied_at: shared.emptied_at,
            retired_by: None,
            has_arrival: shared.has_arrival,
            is_ephemeral: shared.is_ephemeral,
            report: match (shared.is_reported, shared.is_reported_as_stop) {
                (false, _) => OutageReport::Nothing,
                (true, true) => OutageReport::Stop,
                (true, false) => OutageReport::Failure,
            },
        }
    }
}
