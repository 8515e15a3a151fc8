//! Deterministic simulation of a cluster with a virtual clock and network.
//!
//! It injects loss, delay, duplication, reordering, partitions, broken links, crashes, shutdowns, restarts,
//! clock skew, failing targets and deployments, and checks each [`Invariant`] continuously. A failing seed is
//! printed; add it to [`REGRESSION_SEEDS`]. `pair` has scripted scenarios for two nodes, and `trio` for
//! failovers and broken links. Both run on the network of `scripted`.

#![allow(clippy::unwrap_used, clippy::panic, clippy::expect_used, reason = "a test")]

mod pair;
mod scripted;
mod trio;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};
use world::{Absence, Accident, FaultPlan, InjectedBug, Invariant, World};

/// Returns the seeds to run. The variable `SEEDS` sets their number.
#[allow(clippy::disallowed_methods, reason = "an option of the tests, not a setting of the node")]
fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("SEEDS").map_or(40, |text| text.parse().expect("SEEDS is a number"))
}

/// Seeds that failed once, by plan. They always run.
const REGRESSION_SEEDS: [(&str, u64); 9] = [
    ("absent", 62),
    ("skewed", 3),
    ("skewed", 1_026),
    ("blackouts", 63),
    ("crashing", 630),
    ("broken_link", 23),
    ("deploying", 67),
    ("deploying", 157),
    ("deploying_with_restarts", 25),
];

/// Runs every seed and reports the one that failed.
fn run_seeds(name: &str, plan: impl Fn(u64) -> FaultPlan) {
    for_each_seed(name, |seed| World::new(seed, plan(seed)).run());
}

fn for_each_seed(name: &str, run: impl Fn(u64)) {
    let regressions =
        REGRESSION_SEEDS.iter().filter(|(plan_name, _)| *plan_name == name).map(|(_, seed)| *seed);
    for seed in regressions.chain(seeds()) {
        let outcome = catch_unwind(AssertUnwindSafe(|| run(seed)));
        assert!(
            outcome.is_ok(),
            "seed {seed} of {name} failed; see above. Add to REGRESSION_SEEDS: (\"{name}\", {seed})"
        );
    }
}

const CALM: FaultPlan = FaultPlan {
    nodes: 3,
    loss: 0,
    partitions: false,
    broken_links: false,
    crashes: false,
    failovers: false,
    blackouts: false,
    sdks: false,
    skew: 60,
    blind: false,
    deployments: None,
    injected_bug: None,
};

fn calm(_: u64) -> FaultPlan {
    CALM
}

fn lossy(seed: u64) -> FaultPlan {
    FaultPlan { nodes: 2 + seed as usize % 4, loss: 20, ..CALM }
}

fn partitioned(seed: u64) -> FaultPlan {
    FaultPlan { nodes: 2 + seed as usize % 4, loss: 5, partitions: true, ..CALM }
}

fn crashing(seed: u64) -> FaultPlan {
    FaultPlan { nodes: 3 + seed as usize % 3, loss: 5 * (seed % 2), crashes: true, ..CALM }
}

fn everything(seed: u64) -> FaultPlan {
    FaultPlan { nodes: 3 + seed as usize % 3, loss: 10, partitions: true, crashes: true, ..CALM }
}

fn blackouts(seed: u64) -> FaultPlan {
    FaultPlan { nodes: 1 + seed as usize % 5, blackouts: true, sdks: true, ..CALM }
}

fn skewed(seed: u64) -> FaultPlan {
    FaultPlan { skew: 20_000, ..crashing(seed) }
}

fn broken_link(seed: u64) -> FaultPlan {
    FaultPlan { nodes: 3 + seed as usize % 3, broken_links: true, ..CALM }
}

fn failing_over(seed: u64) -> FaultPlan {
    FaultPlan {
        nodes: 3 + seed as usize % 3,
        crashes: true,
        failovers: true,
        sdks: true,
        skew: 20_000 * (seed % 2),
        ..CALM
    }
}

fn blind(seed: u64) -> FaultPlan {
    FaultPlan { nodes: 3 + seed as usize % 3, blind: true, ..CALM }
}

fn accident(seed: u64) -> Option<Accident> {
    Some([Accident::Kills, Accident::WrongCheck, Accident::Outages][seed as usize % 3])
}

fn deploying(seed: u64) -> FaultPlan {
    let faults = [lossy, partitioned, everything, broken_link, blind][seed as usize % 5];
    FaultPlan { deployments: accident(seed), ..faults(seed / 15) }
}

/// Three nodes keep their quorum through the crashes, so failures are detected in a bounded time.
fn deploying_with_restarts(seed: u64) -> FaultPlan {
    let faults = if seed.is_multiple_of(2) { failing_over(0) } else { blackouts(seed) };
    FaultPlan { deployments: accident(seed), ..faults }
}

#[test]
fn nodes_converge_without_lost_writes_on_a_reliable_network() {
    run_seeds("calm", calm);
}

#[test]
fn nodes_converge_without_lost_writes_on_a_lossy_network() {
    run_seeds("lossy", lossy);
}

#[test]
fn nodes_converge_without_lost_writes_after_partitions() {
    run_seeds("partitioned", partitioned);
}

#[test]
fn nodes_converge_without_lost_writes_after_crashes() {
    run_seeds("crashing", crashing);
}

#[test]
fn nodes_converge_after_partitions_and_crashes_together() {
    run_seeds("everything", everything);
}

#[test]
fn restart_of_all_nodes_empties_no_list() {
    run_seeds("blackouts", blackouts);
}

#[test]
fn clock_skew_of_twenty_seconds_is_tolerated() {
    run_seeds("skewed", skewed);
}

#[test]
fn node_that_reaches_no_target_is_overruled() {
    run_seeds("blind", blind);
}

#[test]
fn instances_with_heartbeats_stay_healthy_across_a_broken_link() {
    run_seeds("broken_link", broken_link);
}

#[test]
fn registrations_and_deregistrations_after_a_failover_take_effect() {
    run_seeds("failing_over", failing_over);
}

#[test]
fn deployments_keep_their_rules_under_every_fault() {
    run_seeds("deploying", deploying);
}

#[test]
fn deployments_keep_their_rules_while_members_restart() {
    run_seeds("deploying_with_restarts", deploying_with_restarts);
}

fn absent(seed: u64) -> FaultPlan {
    FaultPlan { nodes: 3 + (seed / 6) as usize % 3, loss: 1, ..CALM }
}

#[test]
fn members_that_were_away_for_long_revive_nothing() {
    let kinds = [
        Absence::Frozen,
        Absence::FrozenBesideOlderRelease,
        Absence::Suspended,
        Absence::Partitioned,
        Absence::FrozenThenPartitioned,
        Absence::ClockStep,
    ];
    for_each_seed("absent", |seed| World::new(seed, absent(seed)).run_absence(kinds[seed as usize % 6]));
}

#[test]
#[should_panic(expected = "AbsenceRevivesNothing is broken")]
fn a_member_that_misses_its_absence_is_detected() {
    for seed in 0..20 {
        let plan = FaultPlan { injected_bug: Some(InjectedBug::MissesItsAbsence), ..absent(seed) };
        World::new(seed, plan).run_absence(Absence::FrozenBesideOlderRelease);
    }
}

fn assert_detects(invariant: Invariant, fault: InjectedBug, plan: fn(u64) -> FaultPlan) {
    let messages = (0..20).filter_map(|seed| {
        let plan = FaultPlan { injected_bug: Some(fault), ..plan(seed) };
        let panic = catch_unwind(AssertUnwindSafe(|| World::new(seed, plan).run())).err()?;
        panic.downcast_ref::<String>().cloned()
    });
    let expected = format!("{invariant:?} is broken");
    let mut seen = Vec::new();
    let is_found = messages.inspect(|text| seen.push(text.clone())).any(|text| text.starts_with(&expected));
    assert!(is_found, "{fault:?} does not break {invariant:?}: {seen:?}");
}

/// Violates each invariant on purpose, to show that it is really checked.
#[test]
fn every_invariant_detects_its_injected_fault() {
    use InjectedBug as S;
    use Invariant as P;
    assert_detects(P::NoAcknowledgedWriteLost, S::DropsAWrite, calm);
    assert_detects(P::Convergence, S::StopsReplicating, calm);
    assert_detects(P::OneOwner, S::IgnoresMembers, lossy);
    assert_detects(P::RevisionsIncrease, S::PublishesTwice, calm);
    assert_detects(P::NoEmptyPush, S::DropsLastKnown, blackouts);
    assert_detects(P::NoEmptyPush, S::SettlesAtOnce, blackouts);
    assert_detects(P::ResponsibilityComplete, S::CountsUnknownMember, lossy);
    assert_detects(P::HeartbeatsPreventExpiry, S::IgnoresMembers, calm);
    assert_detects(P::HealthMatchesTarget, S::DropsHealthTransitions, calm);
    assert_detects(P::PluginFaultsKeepHealth, S::CountsPluginFaults, calm);
    assert_detects(P::OneFailingProberIsOverruled, S::IgnoresOpinions, blind);
    assert_detects(P::BeatingInstanceStaysHealthy, S::DropsInquiries, broken_link);
    assert_detects(P::NewestRegistrationIsListed, S::DropsAnUpdate, failing_over);
    assert_detects(P::DeregistrationTakesEffect, S::IgnoresTheDeregisteredAddress, failing_over);
    assert_detects(P::SubscriberHoldsCurrentList, S::DropsRetries, calm);
    assert_detects(P::Termination, S::BusyLoops, calm);
}

#[test]
fn every_invariant_of_deployments_detects_its_injected_fault() {
    use InjectedBug as S;
    use Invariant as P;
    let kills = |_| FaultPlan { deployments: Some(Accident::Kills), ..CALM };
    let wrong_check = |_| FaultPlan { deployments: Some(Accident::WrongCheck), ..CALM };
    let outages = |_| FaultPlan { deployments: Some(Accident::Outages), ..CALM };
    assert_detects(P::NewcomerIsHeldBack, S::IgnoresReadiness, kills);
    assert_detects(P::ReadinessEmptiesNoList, S::HidesEveryNewcomer, outages);
    assert_detects(P::RestartHoldsNothingBack, S::ForgetsTheListedInstance, deploying_with_restarts);
    assert_detects(P::WrongCheckHidesNothing, S::SparesNothing, wrong_check);
    assert_detects(P::MembersAgreeOnStates, S::DropsRetention, kills);
    assert_detects(P::PassBelongsToItsRegistration, S::ReusesVerdicts, kills);
    assert_detects(P::ProbeRevivesNoRetainedInstance, S::MissesLostConnections, kills);
    assert_detects(P::DrainLeavesAWorkingInstance, S::CountsPendingReplacements, kills);
    assert_detects(P::RecoveryNeedsAPass, S::RecoversByHealth, outages);
    assert_detects(P::SubscriberHoldsCurrentList, S::HidesTheFilter, outages);
    assert_detects(P::SteadyInstanceCausesNoWrites, S::WritesEveryHeartbeat, kills);
}
