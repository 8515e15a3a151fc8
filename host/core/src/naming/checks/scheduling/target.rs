//! The schedule of one target, and what was known about its instance when its latest probe started.
//!
//! Other parts read a [`Target`] through its methods. The verdicts of a target are in `evaluation`.

use super::capacity::ProbeSlot;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::naming::checks::selection::{GroupKey, ResolvedCheck};
use crate::naming::checks::subject::Subject;
use crate::naming::registry::OptionalDeadline;
use crate::verdicts::check_state::STARTUP_PERIOD;
use arcstr::ArcStr;

/// One checked instance of one client.
#[derive(Debug)]
pub(in crate::naming) struct Target {
    pub(super) client: ClientId,
    pub(super) service: ServiceKey,
    pub(super) host: ArcStr,
    /// The index of the instance in the client's publication.
    pub(super) position: usize,
    /// Whether the instance is from a list that was saved before a restart, and has not registered again.
    pub(super) is_saved: bool,
    pub(super) group: GroupKey,
    /// When the next probe is due. An earlier timer of the target is obsolete.
    pub(super) due: Millis,
    /// The current interval, which adapts to the results as in Nacos.
    pub(super) interval: Millis,
    /// Number of probes that have started, including shared probes.
    pub(super) runs: u64,
    /// How long after `due` the latest probe started.
    pub(super) lateness: Millis,
    /// When the latest result arrived.
    pub(super) last_result: OptionalDeadline,
    /// The capacity that the target's own running probe occupies.
    pub(super) slot: Option<ProbeSlot>,
    /// Whether the target is due, and waits for capacity.
    pub(super) is_waiting: bool,
    /// Whether the target has a place in a queue. The place remains if it shares another probe meanwhile.
    pub(super) is_queued: bool,
    /// Whether the target waits for the result of another target's probe.
    pub(super) is_sharing: bool,
    /// Whether the next pause is shortened at random, because the target's group has stopped sharing probes
    /// and all its targets would otherwise stay due together.
    pub(super) needs_spread: bool,
    /// The number of timers that may still fire without a look at the registry, while another member probes
    /// the target. See *standby* in `timing`.
    pub(super) standby_rounds: u8,
    /// The fingerprint of the check and the address of the latest probe.
    fingerprint: u64,
    /// The registration that had yet to pass its check when the latest probe started.
    registration: Option<u64>,
    /// When the instance stops being *starting*; see `is_starting`. Not set for any other instance.
    startup_end: OptionalDeadline,
}

/// How a probe differs from the previous probe of its target.
#[derive(Clone, Copy, Debug)]
pub(in crate::naming) struct ProbeStart {
    /// The instance has registered again, so another process may answer at its address.
    pub has_new_registration: bool,
    /// The plugin, its settings or the probed port have changed.
    pub has_new_check: bool,
}

impl Target {
    pub(super) fn new(
        client: &ClientId,
        position: usize,
        subject: Subject<'_>,
        group: GroupKey,
        due: Millis,
        interval: Millis,
    ) -> Self {
        Self {
            client: client.clone(),
            service: subject.service.key.clone(),
            host: subject.instance.ip.clone(),
            position,
            is_saved: false,
            group,
            due,
            interval,
            runs: 0,
            lateness: Millis(0),
            last_result: OptionalDeadline::default(),
            slot: None,
            is_waiting: false,
            is_queued: false,
            is_sharing: false,
            needs_spread: false,
            standby_rounds: 0,
            fingerprint: 0,
            registration: None,
            startup_end: OptionalDeadline::default(),
        }
    }

    /// Notes the start of a probe, which may be the target's own or a shared probe.
    pub(super) fn begin(&mut self, now: Millis, subject: Subject<'_>, check: &ResolvedCheck) -> ProbeStart {
        let record = &subject.instance.check;
        let previous = std::mem::replace(&mut self.registration, record.registration);
        // Only `--readiness` grants the whole startup period. Any other held-back instance is starting for
        // one maximum interval, so its failures count about as early as those of an instance that is not held
        // back.
        let period = if record.has_startup_period() {
            STARTUP_PERIOD
        } else {
            check.profile.max_interval.min(STARTUP_PERIOD)
        };
        self.startup_end = if record.awaits_readiness() && !record.is_unverified {
            OptionalDeadline::at(self.startup_end.time().unwrap_or(now + period))
        } else {
            OptionalDeadline::default()
        };
        let fingerprint = check.fingerprint(subject);
        self.is_waiting = false;
        self.standby_rounds = 0;
        self.runs += 1;
        self.lateness = now.since(self.due);
        ProbeStart {
            has_new_registration: record.registration.is_some() && previous != record.registration,
            has_new_check: std::mem::replace(&mut self.fingerprint, fingerprint) != fingerprint,
        }
    }

    pub(crate) const fn client(&self) -> &ClientId {
        &self.client
    }

    pub(crate) const fn service(&self) -> &ServiceKey {
        &self.service
    }

    pub(crate) const fn position(&self) -> usize {
        self.position
    }

    pub(crate) const fn is_saved(&self) -> bool {
        self.is_saved
    }

    pub(crate) const fn interval(&self) -> Millis {
        self.interval
    }

    pub(crate) const fn runs(&self) -> u64 {
        self.runs
    }

    pub(crate) const fn lateness(&self) -> Millis {
        self.lateness
    }

    pub(crate) const fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    pub(crate) const fn registration(&self) -> Option<u64> {
        self.registration
    }

    /// Returns whether the target waits for the result of its own or of a shared probe.
    pub(crate) const fn is_running(&self) -> bool {
        self.slot.is_some() || self.is_sharing
    }

    /// Returns a number that tells the latest probe from the preceding probes.
    pub(crate) const fn run_tag(&self) -> u16 {
        let [low, high, ..] = self.runs.to_le_bytes();
        u16::from_le_bytes([low, high])
    }

    /// Returns whether the instance is *starting*: new, held back from calls until its first pass, and still
    /// in its startup period. Such an instance is probed every second, and its failures do not make it
    /// unhealthy. For example, under `--readiness` a pod may refuse connections for 120 s after its first
    /// probe.
    pub(crate) fn is_starting(&self, now: Millis) -> bool {
        self.startup_end.time().is_some_and(|end| now < end)
    }

    /// Returns whether the check or the address has changed since the latest probe started.
    pub(crate) fn has_new_check(&self, subject: Subject<'_>, check: &ResolvedCheck) -> bool {
        self.fingerprint != check.fingerprint(subject)
    }
}
