//! Deterministic simulation of a cluster with a virtual clock and network.
//!
//! It injects loss, delay, duplication, reordering, partitions, broken links, crashes, shutdowns, restarts,
//! clock skew and failing targets, and checks each [`Invariant`] continuously. A failing seed is printed; add
//! it to [`REGRESSION_SEEDS`]. `pair` has scripted scenarios for two nodes, and `trio` for failovers and
//! broken links.

#![allow(clippy::unwrap_used, clippy::panic, clippy::expect_used, reason = "a test")]

mod pair;
mod trio;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};
use world::{FaultPlan, InjectedBug, Invariant, World};

/// Returns the seeds to run. Set `SEEDS` at build time for more.
fn seeds() -> std::ops::Range<u64> {
    let wanted = option_env!("SEEDS").and_then(|text| text.parse().ok());
    0..wanted.unwrap_or(200)
}

/// Seeds that failed once, by plan. They always run.
const REGRESSION_SEEDS: [(&str, u64); 5] =
    [("skewed", 3), ("skewed", 1_026), ("blackouts", 63), ("crashing", 630), ("broken_link", 23)];

/// Runs every seed and reports the one that failed.
fn run_seeds(name: &str, plan: impl Fn(u64) -> FaultPlan) {
    let regressions = REGRESSION_SEEDS.iter().filter(|(of, _)| *of == name).map(|(_, seed)| *seed);
    for seed in regressions.chain(seeds()) {
        let plan = plan(seed);
        let outcome = catch_unwind(AssertUnwindSafe(|| World::new(seed, plan).run()));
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
    skew: 60,
    blind: false,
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
    FaultPlan { nodes: 1 + seed as usize % 5, blackouts: true, ..CALM }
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
        skew: 20_000 * (seed % 2),
        ..CALM
    }
}

fn blind(seed: u64) -> FaultPlan {
    FaultPlan { nodes: 3 + seed as usize % 3, blind: true, ..CALM }
}

#[test]
fn nodes_on_a_good_network_become_equal_and_lose_no_accepted_write() {
    run_seeds("calm", calm);
}

#[test]
fn nodes_on_a_bad_network_become_equal_and_lose_no_accepted_write() {
    run_seeds("lossy", lossy);
}

#[test]
fn after_partitions_heal_all_nodes_are_equal_and_lose_no_accepted_write() {
    run_seeds("partitioned", partitioned);
}

#[test]
fn after_crashes_and_restarts_all_nodes_are_equal_and_lose_no_accepted_write() {
    run_seeds("crashing", crashing);
}

#[test]
fn partitions_and_crashes_together_end_equal_too() {
    run_seeds("everything", everything);
}

#[test]
fn when_all_nodes_restart_at_once_no_list_becomes_empty_by_that() {
    run_seeds("blackouts", blackouts);
}

#[test]
fn clocks_that_are_twenty_seconds_apart_change_nothing() {
    run_seeds("skewed", skewed);
}

#[test]
fn node_that_reaches_no_target_is_overruled() {
    run_seeds("blind", blind);
}

#[test]
fn one_broken_link_makes_no_beating_instance_unhealthy() {
    run_seeds("broken_link", broken_link);
}

#[test]
fn registrations_and_deregistrations_after_a_failover_take_effect() {
    run_seeds("failing_over", failing_over);
}

/// Violates each invariant on purpose, to show that it is really checked.
#[test]
fn every_invariant_detects_its_injected_fault() {
    let broken = |invariant: Invariant, fault: InjectedBug, plan: fn(u64) -> FaultPlan| {
        let texts = (0..20).filter_map(|seed| {
            let plan = FaultPlan { injected_bug: Some(fault), ..plan(seed) };
            let panic = catch_unwind(AssertUnwindSafe(|| World::new(seed, plan).run())).err()?;
            panic.downcast_ref::<String>().cloned()
        });
        let (wanted, mut seen) = (format!("{invariant:?} is broken"), Vec::new());
        let is_found = texts.inspect(|text| seen.push(text.clone())).any(|text| text.starts_with(&wanted));
        assert!(is_found, "{fault:?} does not break {invariant:?}: {seen:?}");
    };
    use InjectedBug as S;
    use Invariant as P;
    broken(P::NoAcknowledgedWriteLost, S::DropsAWrite, calm);
    broken(P::Convergence, S::StopsReplicating, calm);
    broken(P::OneOwner, S::IgnoresMembers, lossy);
    broken(P::RevisionsRise, S::PublishesTwice, calm);
    broken(P::NoEmptyPush, S::DropsLastKnown, blackouts);
    broken(P::ResponsibilityComplete, S::CountsUnknownMember, lossy);
    broken(P::HeartbeatsPreventExpiry, S::IgnoresMembers, calm);
    broken(P::HealthMatchesTarget, S::DropsFlips, calm);
    broken(P::PluginFaultsKeepHealth, S::CountsBrokenChecks, calm);
    broken(P::OneFailingProberIsOverruled, S::IgnoresOpinions, blind);
    broken(P::BeatingInstanceStaysHealthy, S::DropsInquiries, broken_link);
    broken(P::NewestRegistrationIsListed, S::DropsAnUpdate, failing_over);
    broken(P::DeregistrationTakesEffect, S::IgnoresTheDeregisteredAddress, failing_over);
    broken(P::WorkEnds, S::BusyLoops, calm);
}
