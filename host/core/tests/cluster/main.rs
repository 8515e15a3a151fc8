//! Deterministic simulation of a cluster with a virtual clock and network.
//!
//! It injects loss, delay, duplication, reordering, partitions, broken links, crashes, shutdowns, restarts,
//! clock skew, failing targets and deployments, and checks each [`Invariant`] continuously. `SEEDS=7..8 TRACE=1`
//! replays a seed and prints its effects. Any change of the simulation gives a seed other faults, so keep a bug
//! as a scripted scenario. `pair` has those for two nodes, `trio` for failovers
//! and broken links, `drains` for the end of a drain, and `sick` for a slow commit queue and an isolated member.
//! They run on the network of `scripted`.
//!
//! `minimums` states how often each scenario must judge its invariants. `--show-output` prints the counts.
//! `known_faults` has the cases that the product still fails.

#![allow(clippy::unwrap_used, clippy::panic, clippy::expect_used, reason = "a test")]

mod drains;
mod injections;
mod known_faults;
mod minimums;
mod pair;
mod primaries;
mod recovery;
mod relays;
mod replay;
mod replication;
mod scripted;
mod sick;
mod trio;
mod world;

use std::collections::BTreeSet;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use world::{Absence, Accident, Evaluations, FaultPlan, Invariant, World};

const DEFAULT_SEEDS: u64 = 30;

/// Returns the seeds of each scenario. The variable `SEEDS` sets their number, or a range.
#[allow(clippy::disallowed_methods, reason = "an option of the tests, not a setting of the node")]
fn seeds() -> Range<u64> {
    let text = std::env::var("SEEDS").unwrap_or_else(|_| DEFAULT_SEEDS.to_string());
    let (first, end) = text.split_once("..").unwrap_or(("0", &text));
    let [first, end] = [first, end].map(|number| number.parse().expect("SEEDS is like 200 or 7..9"));
    first..end
}

fn run_seeds(name: &str, plan: impl Fn(u64) -> FaultPlan) {
    for_each_seed(name, |seed| World::new(seed, plan(seed)).run());
}

/// Runs every seed of the scenario `name`.
fn for_each_seed(name: &str, run: impl Fn(u64) -> Evaluations) {
    run_scenario(name, seeds(), run);
}

/// Reports the seeds that fail, or else the invariants that were judged too rarely.
fn run_scenario(name: &str, seeds: Range<u64>, run: impl Fn(u64) -> Evaluations) {
    let mut total = Evaluations::default();
    let mut failed = Vec::new();
    for seed in seeds.clone() {
        match catch_unwind(AssertUnwindSafe(|| run(seed))) {
            Ok(evaluations) => total.add(&evaluations),
            Err(_) => failed.push(seed),
        }
    }
    assert!(
        failed.is_empty(),
        "these seeds of {name} failed, in the order of the messages above: {failed:?}"
    );
    minimums::assert_reached(name, seeds.count() as u64, &total);
}

/// Runs a case, and returns the message with which it fails.
fn failure_of<T>(case: impl FnOnce() -> T) -> Option<String> {
    let payload = catch_unwind(AssertUnwindSafe(case)).err()?;
    let literal = payload.downcast_ref::<&str>().map(|text| (*text).to_owned());
    Some(literal.or_else(|| payload.downcast_ref::<String>().cloned()).unwrap_or_default())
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
    commit_time: 0,
    lacks_routes: false,
    deployments: None,
    sites: false,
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

fn without_routes(seed: u64) -> FaultPlan {
    FaultPlan { nodes: 3 + seed as usize % 3, lacks_routes: true, ..CALM }
}

fn accident(seed: u64) -> Option<Accident> {
    Some([Accident::Kills, Accident::WrongCheck, Accident::Outages][seed as usize % 3])
}

fn deploying(seed: u64) -> FaultPlan {
    let faults = [lossy, partitioned, everything, broken_link, without_routes][seed as usize % 5];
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
fn subscribers_get_lists_after_they_leave_a_member_whose_clock_was_far_ahead() {
    let plan = |seed| FaultPlan { nodes: 2 + seed as usize % 4, deployments: accident(seed), ..CALM };
    for_each_seed("wrong_clock", |seed| World::new(seed, plan(seed)).run_with_wrong_clock());
}

#[test]
fn minority_that_reaches_no_target_is_overruled() {
    run_seeds("without_routes", without_routes);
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

#[test]
fn deployments_keep_their_rules_while_commits_are_slow() {
    run_seeds("slow_commits", |seed| FaultPlan { commit_time: 700, deployments: accident(seed), ..CALM });
}

fn with_sites(seed: u64) -> FaultPlan {
    let faults = if seed.is_multiple_of(2) { deploying(seed) } else { deploying_with_restarts(seed / 2) };
    FaultPlan { sites: true, ..faults }
}

#[test]
fn callers_get_the_copies_of_another_site_only_while_no_instance_works() {
    run_seeds("with_sites", with_sites);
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
fn the_exemptions_are_the_limits_that_the_reference_states() {
    let path = format!("{}/../docs/reference/limits.md", env!("CARGO_MANIFEST_DIR"));
    let page = std::fs::read_to_string(path).unwrap();
    let (_, section) = page.split_once("\n## When a list can be wrong\n").unwrap();
    let rows = section.lines().skip_while(|line| !line.starts_with("|---")).skip(1);
    let stated = rows.take_while(|line| line.starts_with('|')).map(|row| {
        let cells: Vec<_> = row.split('|').map(str::trim).filter(|cell| !cell.is_empty()).collect();
        let [case, _limit, _end] = cells[..] else { panic!("a case needs its limit and its end: {row}") };
        case
    });
    let exempt = Invariant::ALL.iter().flat_map(|invariant| invariant.exemptions()).map(|one| one.case());
    assert_eq!(BTreeSet::from_iter(stated), BTreeSet::from_iter(exempt));
}
