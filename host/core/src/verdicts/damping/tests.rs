use super::*;
use crate::base::ids::ServiceKey;
use crate::checks::health::{CheckProfile, CheckRules, VerdictCounts};
use crate::model::switches::Switches;
use Outcome::{Failed, FailedNow, Inconclusive, Passed, Warning};
use proptest::prelude::*;

const MINUTE: Millis = Millis::from_secs(60);
const ON: DampingParams = DampingParams { half_life: MINUTE, suppress: FLAP_SUPPRESS, reuse: FLAP_REUSE };
const OFF: DampingParams = DampingParams { half_life: Millis(0), ..ON };

fn profile() -> CheckProfile {
    CheckRules::default().resolve(&Switches::default(), &ServiceKey::new("", "", "s"), "DEFAULT", "TCP")
}

/// An instance as the check scheduler tracks it.
struct CheckedInstance {
    counts: VerdictCounts,
    damping: FlapDamping,
    params: DampingParams,
    healthy: bool,
    now: Millis,
}

impl CheckedInstance {
    fn new(params: DampingParams) -> Self {
        let (counts, damping) = (VerdictCounts::default(), FlapDamping::default());
        Self { counts, damping, params, healthy: true, now: Millis(0) }
    }

    /// Records a verdict one second after the previous one, and returns the published health.
    fn record(&mut self, outcome: Outcome) -> bool {
        self.now = self.now + Millis::from_secs(1);
        let transition = self.counts.record(self.damping.undamped_health(self.healthy), outcome, &profile());
        if let Some(transition) =
            self.damping.apply(self.now, self.healthy, outcome, transition, &self.params)
        {
            self.healthy = transition;
        }
        self.healthy
    }

    fn flap(&mut self) -> bool {
        self.record(FailedNow);
        for _ in 0..3 {
            self.record(Passed);
        }
        self.healthy
    }
}

#[test]
fn third_quick_transition_suppresses_until_stable() {
    let mut instance = CheckedInstance::new(ON);
    assert!(instance.flap() && instance.flap(), "two transitions are not flapping");
    assert!(!instance.flap(), "the third suppresses it, although its checks pass");
    assert!(instance.damping.suppressed());
    let remaining = instance.damping.suppressed_for(instance.now, &ON).unwrap();
    assert!(remaining > MINUTE && remaining < Millis::from_secs(120), "{remaining:?}");
    let mut stable_secs = 0;
    while !instance.record(Passed) {
        stable_secs += 1;
        assert!(stable_secs < 300, "never released");
    }
    assert!(
        Millis::from_secs(stable_secs + 1) >= remaining,
        "released after {stable_secs} s, expected {remaining:?}"
    );
    assert_eq!(
        (instance.damping.suppressed(), instance.damping.suppressed_for(instance.now, &ON)),
        (false, None)
    );
}

#[test]
fn flapping_extends_suppression_up_to_a_limit() {
    let mut instance = CheckedInstance::new(ON);
    for _ in 0..200 {
        instance.flap();
    }
    let remaining = instance.damping.suppressed_for(instance.now, &ON).unwrap();
    assert!(
        remaining > Millis::from_secs(120) && remaining < Millis::from_secs(140),
        "2.3 half-lives at most: {remaining:?}"
    );
}

#[test]
fn rare_transitions_are_not_suppressed() {
    let mut instance = CheckedInstance::new(ON);
    for _ in 0..20 {
        assert!(instance.flap());
        instance.now = instance.now + Millis::from_secs(120);
    }
}

#[test]
fn inconclusive_verdicts_do_not_release() {
    let mut instance = CheckedInstance::new(ON);
    for _ in 0..3 {
        instance.flap();
    }
    for _ in 0..600 {
        assert!(!instance.record(Inconclusive));
    }
    assert!(instance.record(Passed), "the first conclusive verdict releases it");
}

#[test]
fn instance_released_while_down_needs_the_usual_passes() {
    let mut instance = CheckedInstance::new(ON);
    for _ in 0..3 {
        instance.flap();
    }
    instance.record(FailedNow);
    instance.now = instance.now + Millis::from_secs(600);
    assert_eq!([Failed, Passed, Passed].map(|outcome| instance.record(outcome)), [false; 3]);
    assert!(instance.record(Passed));
}

fn outcome() -> impl Strategy<Value = Outcome> {
    prop_oneof![
        4 => Just(Passed), 1 => Just(Warning), 3 => Just(Failed), 2 => Just(FailedNow), 1 => Just(Inconclusive)
    ]
}

proptest! {
    #[test]
    fn disabled_damping_has_no_effect(outcomes in prop::collection::vec(outcome(), 0..300)) {
        let mut damped = CheckedInstance::new(OFF);
        let (mut counts, mut healthy) = (VerdictCounts::default(), true);
        for outcome in outcomes {
            healthy = counts.record(healthy, outcome, &profile()).unwrap_or(healthy);
            prop_assert_eq!(damped.record(outcome), healthy);
            prop_assert!(!damped.damping.suppressed());
        }
    }

    #[test]
    fn damping_only_delays_recovery_and_ends(
        outcomes in prop::collection::vec(outcome(), 0..300),
    ) {
        let mut damped = CheckedInstance::new(ON);
        let (mut counts, mut healthy) = (VerdictCounts::default(), true);
        let mut was_published_healthy = true;
        for outcome in outcomes {
            healthy = counts.record(healthy, outcome, &profile()).unwrap_or(healthy);
            let published = damped.record(outcome);
            prop_assert!(healthy || !published, "published as healthy although the checks fail");
            prop_assert!(published || !was_published_healthy || !healthy, "marked unhealthy by damping alone");
            was_published_healthy = published;
        }
        for _ in 0..150 {
            damped.record(Passed);
        }
        prop_assert!(damped.healthy, "still suppressed after 2.5 half-lives of passes");
    }
}
