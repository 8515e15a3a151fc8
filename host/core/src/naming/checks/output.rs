//! What the parts of the health checks produce. `Naming` takes it after each step.

use super::lateness::Lateness;
use super::pending::PendingVerdicts;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::wheel::TimerWheel;
use crate::naming::{Effect, TargetId};
use crate::verdicts::check_state::CheckUpdate;

/// A reminder about a target. It may fire after the target has been removed or rescheduled.
#[derive(Debug)]
pub(in crate::naming) enum Timer {
    /// The next probe is due.
    Probe(TargetId),
    /// A change of the target's facts should be committed by now.
    Commit(TargetId),
    /// The target has had no verdict for long enough to be reported.
    Gap(TargetId),
    /// A probe that decides the target's health has used a quarter of its timeout. The number is the
    /// `Target::run_tag` of that probe.
    Suspicion(TargetId, u16),
}

/// The timers of all targets.
pub(super) type Timers = TimerWheel<Timer>;

/// The results that leave the four parts.
#[derive(Debug, Default)]
pub(in crate::naming) struct Output {
    pub timers: Timers,
    /// Probes and requests for second opinions, for the executors.
    pub effects: Vec<Effect>,
    /// Results that wait for their durable write.
    pub pending: PendingVerdicts,
    /// Findings about ephemeral instances. Distro delivers them to the member that holds the registration.
    pub updates: Vec<CheckUpdate>,
    /// Services whose list must be built again, because something that only this member applies to the list
    /// has changed, such as a mask on facts or a verdict reached while disconnected.
    pub changed_lists: Vec<ServiceKey>,
    /// Publications whose check may have changed.
    pub reselected: Vec<(ClientId, ServiceKey)>,
    /// How long probes and requests for second opinions have recently been queued.
    pub lateness: Lateness,
}
