//! Trials compare a candidate with another version on real probes: routing and statistics. Every probe reads
//! them without a lock.

use arc_swap::{ArcSwap, Guard};
use muster_core::plugin::{Descriptor, Outcome, Target};
use muster_core::rollout::{Seen, Stage, Worth, in_share, settled, worth};
use muster_wasm::{CheckCall, HealthCheck, Meter, PluginError};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum number of concurrent shadow calls per candidate. Further ones are skipped.
const SHADOWS: usize = 64;

/// The running trials, by plugin name.
#[derive(Clone, Debug, Default)]
pub struct Trials(Arc<ArcSwap<BTreeMap<String, Arc<Trial>>>>);

impl Trials {
    /// Returns the trial of the plugin `name`. Usually there is none.
    pub fn of(&self, name: &str) -> Option<Arc<Trial>> {
        let all: Guard<_> = self.0.load();
        if all.is_empty() { None } else { all.get(name).cloned() }
    }

    pub(crate) fn set(&self, name: &str, trial: Option<Arc<Trial>>) {
        let mut all = BTreeMap::clone(&self.0.load());
        match trial {
            Some(trial) => drop(all.insert(name.to_owned(), trial)),
            None => drop(all.remove(name)),
        }
        self.0.store(Arc::new(all));
    }
}

/// The candidate's role in one probe.
pub enum Lane {
    /// It is not called.
    Active,
    /// It runs alongside the active version.
    Shadow(OwnedSemaphorePermit),
    /// It decides the verdict.
    Canary,
    /// It is the active version and decides the verdict.
    Probation,
    /// Like `Probation`, with the previous version running alongside.
    Watched(OwnedSemaphorePermit),
}

/// The parts of a call that are counted.
pub struct Call<'a> {
    /// The outcome, or the fault of the plugin.
    pub result: Result<Outcome, &'a PluginError>,
    /// The duration of the call.
    pub took: Duration,
}

impl Call<'_> {
    fn outcome(&self) -> Option<Outcome> {
        self.result.ok()
    }

    /// Returns whether the version failed on this target. Overload, an operator's quarantine and shutdown do
    /// not count.
    fn is_without_answer(&self) -> bool {
        use PluginError::{CalledOff, Overloaded, Stopped};
        self.result
            .is_err_and(|error| !matches!(error, Overloaded { .. } | CalledOff { .. } | Stopped { .. }))
    }
}

/// Returns whether an error counts against the version. Timeouts of third-party endpoints are compared
/// instead.
fn speaks_against(error: &PluginError) -> bool {
    use PluginError::{CalledOff, EndpointTimedOut, Overloaded, Quarantined, Stopped};
    !matches!(
        error,
        Overloaded { .. } | Quarantined { .. } | CalledOff { .. } | EndpointTimedOut { .. } | Stopped { .. }
    )
}

/// The trial of one candidate in one stage.
pub struct Trial {
    /// The inactive version: the candidate, or the previous version during probation.
    pub check: HealthCheck,
    /// The descriptor of that version.
    pub descriptor: Arc<Descriptor>,
    stage: Stage,
    shadow_share: u64,
    probes: AtomicU64,
    shadows: Arc<Semaphore>,
    answers: AtomicU64,
    agreed: AtomicU64,
    disagreed: AtomicU64,
    traps: AtomicU64,
    deadlines: AtomicU64,
    faults: AtomicU64,
    times: Meter,
    active_times: Meter,
    example: OnceLock<String>,
    /// Whether a fault-injection test is running.
    showing: AtomicBool,
    has_passed: AtomicBool,
    was_shown: AtomicBool,
    was_fooled: AtomicBool,
}

impl std::fmt::Debug for Trial {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Trial")
            .field("stage", &self.stage)
            .field("seen", &self.seen())
            .finish_non_exhaustive()
    }
}

impl Trial {
    pub(crate) fn new(check: HealthCheck, stage: Stage, shadow_share: u16) -> Self {
        let zero = || AtomicU64::new(0);
        Self {
            descriptor: check.descriptor(),
            check,
            stage,
            shadow_share: shadow_share.into(),
            probes: zero(),
            shadows: Arc::new(Semaphore::new(SHADOWS)),
            answers: zero(),
            agreed: zero(),
            disagreed: zero(),
            traps: zero(),
            deadlines: zero(),
            faults: zero(),
            times: Meter::default(),
            active_times: Meter::default(),
            example: OnceLock::new(),
            showing: AtomicBool::new(false),
            has_passed: AtomicBool::new(false),
            was_shown: AtomicBool::new(false),
            was_fooled: AtomicBool::new(false),
        }
    }

    /// Returns the candidate's role in the next probe of `target`.
    ///
    /// `is_disabled`: an operator has quarantined the plugin, so it must cause no health transitions.
    /// `has_capacity`: whether shadow calls may start.
    pub fn lane(&self, target: &Target, is_called_off: bool, has_room: impl Fn() -> bool) -> Lane {
        let place = || self.shadows.clone().try_acquire_owned().ok().filter(|_| has_room());
        let beside = || place().map_or(Lane::Active, Lane::Shadow);
        match self.stage {
            Stage::Shadow if self.is_next() => beside(),
            Stage::Canary { share } if in_share(target, share) && is_called_off => beside(),
            Stage::Canary { share } if in_share(target, share) => Lane::Canary,
            Stage::Probation if self.is_next() => place().map_or(Lane::Probation, Lane::Watched),
            Stage::Probation => Lane::Probation,
            _ => Lane::Active,
        }
    }

    /// Samples the shadow share evenly across probes, and over time across all targets.
    fn is_next(&self) -> bool {
        let nth = self.probes.fetch_add(1, Ordering::Relaxed) % 1_000_000;
        nth * self.shadow_share / 1000 != (nth + 1) * self.shadow_share / 1000
    }

    /// Returns whether the other version need not be called. An operator's quarantine also covers the
    /// previous version.
    pub fn counts(&self, candidate: &Call<'_>) -> bool {
        let is_called_off = matches!(candidate.result, Err(PluginError::CalledOff { .. }));
        is_called_off || worth(self.stage, candidate.outcome()) == Worth::Counts
    }

    /// Records the candidate's call and, unless its verdict was sufficient, that of the other version.
    ///
    /// If both fail, the target or its settings are at fault. This keeps one service that breaks every
    /// version from blocking a rollout.
    pub fn judged(&self, target: &Target, candidate: &Call<'_>, other: Option<&Call<'_>>) {
        self.count(candidate, other);
        // During probation the previous version is called only after a failure, so there is nothing to
        // compare.
        if let Some(active) = other.filter(|_| self.stage != Stage::Probation) {
            self.compare(target, candidate, active);
        }
    }

    /// Records a probe during probation, with the previous version's concurrent call.
    pub fn watched(&self, target: &Target, candidate: &Call<'_>, former: &Call<'_>) {
        self.count(candidate, Some(former));
        self.compare(target, candidate, former);
    }

    /// Returns whether the fault-injection test is still outstanding.
    pub fn is_unshown(&self) -> bool {
        !self.was_shown.load(Ordering::Relaxed) && !self.was_fooled.load(Ordering::Relaxed)
    }

    /// Repeats a passed probe with injected faults to check that the candidate detects them. Runs once.
    pub async fn show_spoilt(&self, call: CheckCall) {
        if self.showing.swap(true, Ordering::AcqRel) {
            return;
        }
        let (address, port) = (call.target.address.clone(), call.target.port);
        match self.check.meets_the_spoilt(call).await {
            Ok(was_well) => self.was_shown.store(was_well, Ordering::Relaxed),
            Err(fooled) => {
                let _ = self.example.set(format!("{address}:{port}: {fooled}"));
                self.was_fooled.store(true, Ordering::Relaxed);
            }
        }
        self.showing.store(false, Ordering::Release);
    }

    fn count(&self, candidate: &Call<'_>, other: Option<&Call<'_>>) {
        let one = |counter: &AtomicU64| {
            counter.fetch_add(1, Ordering::Relaxed);
        };
        match candidate.result {
            Ok(outcome) => {
                self.has_passed.fetch_or(outcome == Outcome::Passed, Ordering::Relaxed);
                self.times.answered(candidate.took);
                one(&self.answers);
            }
            Err(error) if !speaks_against(error) || other.is_some_and(Call::is_without_answer) => {}
            Err(error) => {
                one(match error {
                    PluginError::Trap { .. } => &self.traps,
                    PluginError::Deadline { .. } | PluginError::Cpu { .. } => &self.deadlines,
                    _ => &self.faults,
                });
                let _ = self.example.set(error.to_string());
            }
        }
    }

    fn compare(&self, target: &Target, candidate: &Call<'_>, active: &Call<'_>) {
        let one = |counter: &AtomicU64| {
            counter.fetch_add(1, Ordering::Relaxed);
        };
        self.active_took(active);
        let agree = match candidate.result {
            Err(PluginError::EndpointTimedOut { .. }) => active.result.is_ok().then_some(false),
            _ => settled(candidate.outcome(), active.outcome()),
        };
        match agree {
            Some(true) => one(&self.agreed),
            Some(false) => {
                one(&self.disagreed);
                let word = |outcome: Option<Outcome>| outcome.map_or("nothing", Outcome::word);
                let (new, old) = (word(candidate.outcome()), word(active.outcome()));
                let (address, port) = (&target.address, target.port);
                let which = if self.stage == Stage::Probation { "former" } else { "active" };
                let _ = self.example.set(format!("{address}:{port}: {new}, the {which} version says {old}"));
            }
            None => {}
        }
    }

    /// Records the active version's latency as the baseline for the candidate.
    pub fn active_took(&self, active: &Call<'_>) {
        if active.result.is_ok() {
            self.active_times.answered(active.took);
        }
    }

    /// Returns the statistics so far.
    pub(crate) fn seen(&self) -> Seen {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Seen {
            answers: load(&self.answers),
            agreed: load(&self.agreed),
            disagreed: load(&self.disagreed),
            traps: load(&self.traps),
            deadlines: load(&self.deadlines),
            faults: load(&self.faults),
            fooled: self.was_fooled.load(Ordering::Relaxed),
            unshown: self.has_passed.load(Ordering::Relaxed) && self.is_unshown(),
            p99_us: self.times.read().p99_us,
            active_p99_us: self.active_times.read().p99_us,
        }
    }

    /// Returns the first failure or disagreement.
    pub(crate) fn example(&self) -> Option<&str> {
        self.example.get().map(String::as_str)
    }
}
