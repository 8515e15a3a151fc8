//! How often each seeded scenario must judge the invariants that it is meant to exercise.
//!
//! Without a minimum, a wider exemption or a quieter workload could leave a scenario that passes without
//! judging anything.

use crate::world::Invariant::{self, *};
use crate::world::{Evaluations, World};
use crate::{CALM, DEFAULT_SEEDS, failure_of, run_scenario};

/// The least number of judgements of each invariant in [`DEFAULT_SEEDS`] seeds.
type Minimums = &'static [(Invariant, u64)];

/// Each number is a third of the count of the default seeds, rounded down to one significant digit. The
/// margin is for other seeds, and for changes of the simulation, which give each seed other faults.
#[rustfmt::skip]
const SCENARIOS: &[(&str, Minimums)] = &[
    ("calm", &[
        (NoAcknowledgedWriteLost, 10), (Convergence, 30), (HeartbeatsPreventExpiry, 6_000),
        (NewestRegistrationIsListed, 100_000), (DeregistrationTakesEffect, 60_000), (OneOwner, 50_000),
        (ResponsibilityComplete, 80), (HealthMatchesTarget, 80), (NoEmptyPush, 10_000),
        (SubscriberHoldsCurrentList, 5_000), (RevisionsIncrease, 10_000), (PluginFaultsKeepHealth, 3_000),
        (BeatingInstanceStaysHealthy, 10_000), (Termination, 200_000),
    ]),
    ("lossy", &[
        (NoAcknowledgedWriteLost, 10), (Convergence, 30), (HeartbeatsPreventExpiry, 3_000),
        (NewestRegistrationIsListed, 80_000), (DeregistrationTakesEffect, 40_000), (OneOwner, 60_000),
        (ResponsibilityComplete, 80),
    ]),
    ("partitioned", &[
        (NoAcknowledgedWriteLost, 10), (Convergence, 30), (HeartbeatsPreventExpiry, 4_000),
        (NewestRegistrationIsListed, 80_000), (DeregistrationTakesEffect, 40_000), (OneOwner, 60_000),
        (ResponsibilityComplete, 80),
    ]),
    ("crashing", &[
        (NoAcknowledgedWriteLost, 10), (Convergence, 30), (HeartbeatsPreventExpiry, 5_000),
        (NewestRegistrationIsListed, 100_000), (DeregistrationTakesEffect, 60_000), (NoEmptyPush, 10_000),
        (SubscriberHoldsCurrentList, 4_000),
    ]),
    ("everything", &[
        (NoAcknowledgedWriteLost, 10), (Convergence, 30), (HeartbeatsPreventExpiry, 3_000),
        (NewestRegistrationIsListed, 90_000), (DeregistrationTakesEffect, 50_000),
    ]),
    ("blackouts", &[(NoEmptyPush, 800_000), (SubscriberHoldsCurrentList, 2_000)]),
    ("skewed", &[
        (NoAcknowledgedWriteLost, 10), (Convergence, 30), (HeartbeatsPreventExpiry, 5_000),
        (NewestRegistrationIsListed, 100_000), (DeregistrationTakesEffect, 60_000),
        (BeatingInstanceStaysHealthy, 10_000),
    ]),
    ("wrong_clock", &[(SubscriberHoldsCurrentList, 4_000)]),
    ("without_routes", &[(FailingMinorityIsOverruled, 3_000), (HealthMatchesTarget, 80)]),
    ("broken_link", &[(BeatingInstanceStaysHealthy, 10_000), (Convergence, 30)]),
    ("failing_over", &[
        (NewestRegistrationIsListed, 100_000), (DeregistrationTakesEffect, 60_000), (NoEmptyPush, 900_000),
    ]),
    ("deploying", &[
        (NewcomerIsHeldBack, 10_000), (ReadinessEmptiesNoList, 20_000), (RestartHoldsNothingBack, 7_000),
        (WrongCheckHidesNothing, 3_000), (MembersAgreeOnStates, 2_000), (ServiceIsDownUntilOneWorks, 10_000),
        (PassBelongsToItsRegistration, 8_000), (ProbeRevivesNoRetainedInstance, 1_000),
        (DrainLeavesAWorkingInstance, 30), (DrainEndsWithItsAddress, 10_000), (RecoveryNeedsAPass, 80),
        (SteadyInstanceCausesNoWrites, 3_000),
    ]),
    ("deploying_with_restarts", &[
        (NewcomerIsHeldBack, 9_000), (ReadinessEmptiesNoList, 20_000), (RestartHoldsNothingBack, 7_000),
        (WrongCheckHidesNothing, 7_000), (MembersAgreeOnStates, 3_000), (ServiceIsDownUntilOneWorks, 10_000),
        (PassBelongsToItsRegistration, 8_000), (ProbeRevivesNoRetainedInstance, 2_000),
        (DrainLeavesAWorkingInstance, 70), (DrainEndsWithItsAddress, 10_000), (RecoveryNeedsAPass, 70),
        (SteadyInstanceCausesNoWrites, 3_000),
    ]),
    ("slow_commits", &[
        (NewcomerIsHeldBack, 10_000), (ReadinessEmptiesNoList, 20_000), (RestartHoldsNothingBack, 7_000),
        (WrongCheckHidesNothing, 7_000), (MembersAgreeOnStates, 4_000), (ServiceIsDownUntilOneWorks, 10_000),
        (PassBelongsToItsRegistration, 8_000), (ProbeRevivesNoRetainedInstance, 1_000),
        (DrainLeavesAWorkingInstance, 80), (DrainEndsWithItsAddress, 30_000), (RecoveryNeedsAPass, 70),
        (SteadyInstanceCausesNoWrites, 2_000),
    ]),
    ("with_sites", &[(NoCopyBesideAWorkingInstance, 6_000), (SitesChangeNoState, 800)]),
    ("absent", &[(AbsenceRevivesNothing, 100), (Convergence, 10), (NoEmptyPush, 6_000)]),
    ("failovers", &[(OnePrimary, 200_000), (FormerPrimaryStaysOut, 50), (WritersFollowAPromotion, 80)]),
    ("replication", &[
        (OnePrimary, 100_000), (FormerPrimaryStaysOut, 30), (WritersFollowAPromotion, 90),
        (WritersGetThePromotedData, 2_000), (ReadersGetThePrimarysData, 3_000),
    ]),
];

/// Prints the counts of a scenario, and asserts its minimums in proportion to the number of seeds.
///
/// Fewer seeds than the default need not reach every invariant, so a single seed can be replayed.
#[expect(clippy::print_stdout, reason = "the output of a test")]
pub(crate) fn assert_reached(name: &str, seeds: u64, total: &Evaluations) {
    for invariant in Invariant::ALL.iter().filter(|one| total.judged(**one) + total.exempt(**one) > 0) {
        println!("{name}: {}", total.describe(*invariant));
    }
    let Some((_, minimums)) = SCENARIOS.iter().find(|(scenario, _)| *scenario == name) else {
        panic!("the scenario {name} needs its minimums in `SCENARIOS`");
    };
    let shortfalls = Vec::from_iter(minimums.iter().filter_map(|(invariant, minimum)| {
        let required = minimum * seeds / DEFAULT_SEEDS;
        let is_too_rare = total.judged(*invariant) < required;
        is_too_rare.then(|| format!("{}, {required} required", total.describe(*invariant)))
    }));
    assert!(
        seeds < DEFAULT_SEEDS || shortfalls.is_empty(),
        "{seeds} seeds of {name} judged these invariants too rarely: {shortfalls:#?}"
    );
}

#[test]
fn every_invariant_has_a_minimum_in_a_scenario_that_runs() {
    let sources = [include_str!("main.rs"), include_str!("primaries.rs"), include_str!("replication.rs")];
    for (name, minimums) in SCENARIOS {
        let calls = [format!("run_seeds(\"{name}\""), format!("for_each_seed(\"{name}\"")];
        let is_run = sources.iter().any(|source| calls.iter().any(|call| source.contains(call)));
        assert!(is_run, "no test runs the scenario {name}");
        assert!(!minimums.is_empty(), "the scenario {name} needs a minimum");
    }
    for invariant in Invariant::ALL {
        let mut all = SCENARIOS.iter().flat_map(|(_, minimums)| *minimums);
        assert!(all.any(|(one, minimum)| one == invariant && *minimum > 0), "{invariant:?} needs a minimum");
    }
}

#[test]
fn a_scenario_that_judges_nothing_misses_every_minimum() {
    for (name, minimums) in SCENARIOS {
        let failure = failure_of(|| run_scenario(name, 0..DEFAULT_SEEDS, |_| Evaluations::default()));
        let message = failure.unwrap_or_else(|| panic!("{name} passes without a judgement"));
        for (invariant, _) in *minimums {
            assert!(message.contains(&format!("{invariant:?}: 0 judged")), "{message}");
        }
    }
}

#[test]
fn a_single_seed_needs_no_minimum() {
    run_scenario("calm", 7..8, |_| Evaluations::default());
}

#[test]
fn exempt_evaluations_do_not_count_towards_a_minimum() {
    let mut world = World::new(0, CALM);
    world.isolate_member(0);
    world.wait(100_000);
    let evaluations = world.evaluations;
    assert!(evaluations.exempt(NewestRegistrationIsListed) > 100, "the partition must exempt the invariant");
    let failure = failure_of(|| run_scenario("calm", 0..DEFAULT_SEEDS, |_| evaluations.clone()));
    let message = failure.expect("a run in a lasting partition must miss a minimum");
    assert!(message.contains("NewestRegistrationIsListed: 0 judged"), "{message}");
}
