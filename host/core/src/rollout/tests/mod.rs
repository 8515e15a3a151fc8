mod mutations;

use super::RolloutStage::{Active, Paused, Probation, Ready, Shadow};
use super::*;
use crate::base::ids::ServiceKey;
use crate::verdicts::plugin::{Outcome, Target, Verdict};
use std::collections::BTreeSet;

const LIMITS: fn() -> RolloutLimits = || RolloutLimits {
    shadow_runs: 10,
    shadow_time: Millis(1_000),
    stall_timeout: Millis(5_000),
    probation: Millis(10_000),
    max_mismatches: 100,
    ..RolloutLimits::default()
};

const NONE: RolloutDecisions = RolloutDecisions {
    promotion: Promotion::None,
    paused: false,
    accepted: false,
    activated: false,
    passed_elsewhere: false,
};
const ACCEPTED: RolloutDecisions = RolloutDecisions { accepted: true, ..NONE };
const PROMOTED: RolloutDecisions = RolloutDecisions { promotion: Promotion::Active, ..NONE };
const ACTIVATED: RolloutDecisions = RolloutDecisions { activated: true, ..NONE };

#[allow(clippy::unnecessary_wraps, reason = "compared with the result of `advance`")]
fn enter(stage: RolloutStage) -> Option<RolloutStep> {
    Some(RolloutStep::Enter(stage))
}

fn validated(has_trial: bool) -> Rollout {
    let mut rollout = Rollout::new(Millis(0), LIMITS());
    rollout.validated(Millis(0), has_trial);
    rollout
}

/// Returns a rollout that entered `stage` at time 0.
fn in_stage(stage: RolloutStage) -> Rollout {
    Rollout { stage, ..validated(true) }
}

fn good(responses: u64) -> RolloutStats {
    RolloutStats { responses, agreed: responses, p99_us: 900, active_p99_us: 900, ..RolloutStats::default() }
}

fn differing(differs: Certainty, responses: u64) -> RolloutStats {
    RolloutStats { differs, ..good(responses) }
}

#[test]
fn a_good_candidate_goes_through_all_stages() {
    let mut rollout = validated(true);
    for (now, runs, decisions, step) in [
        (0, 0, NONE, enter(Shadow)),
        (999, 50, NONE, None),
        (1_000, 9, NONE, None),
        (1_100, 10, NONE, enter(Ready)),
        (99_000, 10, NONE, None),
        (99_000, 10, ACTIVATED, enter(Probation)),
        (108_999, 500, ACTIVATED, None),
        (109_000, 500, ACTIVATED, enter(Active)),
        (200_000, 500, ACTIVATED, None),
    ] {
        assert_eq!(rollout.advance(Millis(now), &good(runs), decisions), step, "at {now}");
    }
}

#[test]
fn first_malfunction_rolls_back_in_every_stage_whatever_was_accepted() {
    let stats = |traps, timeouts, faults| RolloutStats {
        traps,
        timeouts,
        faults,
        fails: Certainty::Proven,
        ..good(5)
    };
    for (stats, reason) in [
        (stats(1, 0, 0), RollbackReason::Traps { traps: 1, runs: 6 }),
        (stats(0, 1, 0), RollbackReason::Timeouts { timeouts: 1, runs: 6 }),
        (stats(0, 0, 1), RollbackReason::Faults { faults: 1, runs: 6 }),
        (stats(1, 1, 1), RollbackReason::Traps { traps: 1, runs: 8 }),
    ] {
        for stage in [Shadow, Paused, Ready, Probation] {
            let step = in_stage(stage).advance(Millis(1), &stats, ACCEPTED);
            assert_eq!(step, Some(RolloutStep::RollBack(reason.clone())), "{stage:?}");
        }
    }
}

#[test]
fn slow_calls_count_if_they_show_in_the_percentile() {
    let slow = |is_slow, p99_us, active_p99_us| {
        LIMITS().slowdown(&RolloutStats { is_slow, p99_us, active_p99_us, ..good(5) })
    };
    assert_eq!(slow(Certainty::Suspected, 900_000, 1_000), None, "the node may have been busy");
    assert_eq!(slow(Certainty::Proven, 100_000, 1_000), None, "within the slack");
    assert_eq!(slow(Certainty::Proven, 300_000, 100_000), None, "three times is allowed");
    let reason = slow(Certainty::Proven, 300_001, 100_000).unwrap();
    assert_eq!(reason.to_string(), "p99 latency was 301 ms, against 100 ms for the active version");
}

#[test]
fn proven_differences_pause() {
    for stage in [Shadow, Ready] {
        let mut rollout = in_stage(stage);
        assert_eq!(rollout.advance(Millis(10), &differing(Certainty::Suspected, 1), NONE), None);
        assert_eq!(rollout.advance(Millis(20), &differing(Certainty::Proven, 5), NONE), enter(Paused));
        assert_eq!(
            rollout.advance(Millis(86_400_000), &good(10_000), NONE),
            None,
            "only an operator ends it"
        );
        assert_eq!(
            in_stage(stage).advance(Millis(1), &good(1), RolloutDecisions { paused: true, ..NONE }),
            enter(Paused)
        );
    }
    for has_trial in [true, false] {
        let stats = RolloutStats { test_cases: 10_000, test_differences: 1, ..RolloutStats::default() };
        assert_eq!(validated(has_trial).advance(Millis(1), &stats, NONE), enter(Paused));
    }
}

#[test]
fn suspicion_prolongs_a_stage_for_a_bounded_number_of_runs() {
    let (mut rollout, suspected) = (in_stage(Shadow), |runs| differing(Certainty::Suspected, runs));
    assert_eq!(rollout.advance(Millis(1_000), &suspected(159), NONE), None);
    assert_eq!(rollout.missing_runs(Millis(1_000), &suspected(159), NONE), 10);
    assert_eq!(rollout.advance(Millis(1_000), &suspected(160), NONE), enter(Ready));
}

#[test]
fn probation_waits_a_while_for_a_call_on_some_member() {
    let elsewhere = RolloutDecisions { passed_elsewhere: true, ..ACTIVATED };
    assert_eq!(in_stage(Probation).advance(Millis(10_000), &good(1), ACTIVATED), enter(Active));
    assert_eq!(in_stage(Probation).advance(Millis(14_999), &good(0), ACTIVATED), None);
    assert_eq!(in_stage(Probation).advance(Millis(15_000), &good(0), ACTIVATED), enter(Active));
    assert_eq!(in_stage(Probation).advance(Millis(1), &good(0), elsewhere), enter(Active));
}

#[test]
fn probation_ignores_differences_and_latency() {
    let slow = RolloutStats { is_slow: Certainty::Proven, p99_us: 900_000, ..good(5) };
    for stats in [differing(Certainty::Proven, 5), differing(Certainty::Suspected, 5), slow] {
        assert_eq!(in_stage(Probation).advance(Millis(9_999), &stats, ACTIVATED), None);
        assert_eq!(in_stage(Probation).advance(Millis(10_000), &stats, ACTIVATED), enter(Active));
    }
}

#[test]
fn late_member_needs_its_runs_but_not_their_time() {
    let (mut rollout, elsewhere) = (in_stage(Shadow), RolloutDecisions { passed_elsewhere: true, ..NONE });
    assert_eq!(rollout.advance(Millis(1), &good(9), elsewhere), None);
    assert_eq!(rollout.advance(Millis(2), &good(10), elsewhere), enter(Ready));
}

#[test]
fn shadow_waits_for_every_target_while_they_keep_coming() {
    let awaiting = |awaited_targets| RolloutStats { awaited_targets, ..good(100) };
    let mut rollout = in_stage(Shadow);
    for (now, awaited) in [(1_000, 3), (5_999, 2), (10_998, 2)] {
        assert_eq!(rollout.advance(Millis(now), &awaiting(awaited), NONE), None);
    }
    assert_eq!(rollout.clone().advance(Millis(10_998), &awaiting(0), NONE), enter(Ready));
    assert_eq!(rollout.advance(Millis(10_999), &awaiting(2), NONE), enter(Ready), "the rest has left");
}

#[test]
fn accepted_differences_hold_through_probation() {
    let stats = RolloutStats { test_cases: 1, test_differences: 1, ..differing(Certainty::Proven, 50) };
    for (decision, expected) in
        [(ACCEPTED, &[Shadow, Ready, Probation, Active][..]), (PROMOTED, &[Ready, Probation, Active])]
    {
        let mut rollout = in_stage(Paused);
        for (nth, stage) in (1..).zip(expected) {
            let decisions =
                RolloutDecisions { paused: true, activated: rollout.ready() == Some(true), ..decision };
            assert_eq!(rollout.advance(Millis(nth * 10_000), &stats, decisions), enter(*stage));
        }
    }
}

#[test]
fn member_that_runs_out_of_probes_defers_to_the_others_and_activates_nothing() {
    for runs in [0, 7] {
        let mut rollout = in_stage(Shadow);
        for (now, ready) in [(0, None), (4_999, None), (5_000, Some(false)), (86_400_000, Some(false))] {
            assert_eq!((rollout.advance(Millis(now), &good(runs), NONE), rollout.ready()), (None, ready));
        }
        let later = Millis(86_400_001);
        for decision in [ACCEPTED, PROMOTED] {
            assert_eq!(rollout.clone().advance(later, &good(runs), decision), enter(Ready));
        }
        assert_eq!(
            (rollout.advance(later, &good(9), NONE), rollout.ready()),
            (None, None),
            "it has a target"
        );
        assert_eq!(rollout.advance(later, &good(10), NONE), enter(Ready));
    }
}

#[test]
fn member_without_targets_delays_nobody() {
    let (mut rollout, unused) =
        (in_stage(Shadow), RolloutStats { probe_cycle: Some(Millis(0)), ..RolloutStats::default() });
    assert_eq!((rollout.advance(Millis(999), &unused, NONE), rollout.ready()), (None, None));
    assert_eq!((rollout.advance(Millis(1_000), &unused, NONE), rollout.ready()), (None, Some(false)));
}

#[test]
fn candidate_without_a_trial_is_ready_at_once() {
    let mut rollout = validated(false);
    assert_eq!((rollout.advance(Millis(3), &good(0), NONE), rollout.ready()), (enter(Ready), Some(true)));
}

#[test]
fn operator_can_promote_a_validated_candidate() {
    let mut preparing = Rollout::new(Millis(0), LIMITS());
    assert_eq!(preparing.promotion(true), Err(PromoteError::NotValidated));
    assert_eq!(
        preparing.advance(Millis(1), &good(0), RolloutDecisions { activated: true, ..PROMOTED }),
        None
    );
    let next = [Shadow, Ready, Paused, Probation].map(|stage| in_stage(stage).promotion(false));
    let refused = [PromoteError::Paused, PromoteError::AlreadyActive];
    assert_eq!(next, [Ok(Promotion::PastShadow), Ok(Promotion::Active), Err(refused[0]), Err(refused[1])]);
    assert_eq!(in_stage(Paused).promotion(true), Ok(Promotion::Active));
    let past_shadow = RolloutDecisions { promotion: Promotion::PastShadow, ..NONE };
    assert_eq!(in_stage(Shadow).advance(Millis(1), &good(0), past_shadow), enter(Ready));
}

fn target(nth: u16) -> Target {
    Target {
        address: format!("10.0.{}.{}", nth / 250, nth % 250),
        port: 80,
        namespace: "public".into(),
        group: "DEFAULT_GROUP".into(),
        service: "web".into(),
        cluster: "DEFAULT".into(),
        metadata: Vec::new(),
    }
}

fn health(nth: u16, recorded: bool) -> Difference {
    let active = Verdict::from_host(Outcome::Passed, "up", "");
    let candidate = Verdict::from_host(Outcome::Failed, "role", "a replica");
    Difference::health(&target(nth), recorded, VerdictSummary::pair([&active, &candidate], &[]))
}

#[test]
fn differences_are_unique_per_subject_and_bounded() {
    let mut all = vec![health(0, true)];
    assert!(merge_differences(&mut all, &[health(0, false)]), "a live verdict replaces a recorded one");
    assert!(!merge_differences(&mut all, &[health(0, true), health(0, false)]));
    let many: Vec<_> = (0..500).map(|nth| health(nth, false)).collect();
    assert!(merge_differences(&mut all, &many) && !merge_differences(&mut all, &many));
    assert_eq!(all, many[..MAX_DIFFERENCES]);
}

#[test]
fn differences_say_what_would_change() {
    assert_eq!(
        health(1, false).to_string(),
        "10.0.0.1:80 of public#DEFAULT_GROUP@@web would be unhealthy \
         (active version: passed, up; new version: failed, a replica)"
    );
    let set = |ports: std::ops::Range<u16>| ports.map(|port| format!("h:{port}")).collect::<BTreeSet<_>>();
    assert_eq!(Difference::lookup(&set(1..3), &set(1..3)), None);
    let lookup = Difference::lookup(&set(1..3), &set(2..4)).unwrap();
    assert_eq!(lookup.to_string(), "the member list would add h:3 and drop h:1");
    let filter =
        Difference::filter(&ServiceKey::new("n", "g", "s"), "10.0.0.7".into(), &set(10..22), &set(0..0));
    let text = filter.unwrap().to_string();
    assert!(
        text.starts_with("subscriber 10.0.0.7 of n#g@@s would lose h:10, ")
            && text.ends_with("h:19 and 2 more")
    );
}

#[test]
fn shadow_waits_for_the_comparison_of_step_faults() {
    let decisions = RolloutDecisions::default();
    let later = Millis(86_400_000);
    let waiting = RolloutStats { awaits_step_faults: true, ..good(500) };
    let mut rollout = Rollout::new(Millis(0), RolloutLimits::default());
    rollout.validated(Millis(0), true);
    while rollout.advance(Millis(0), &waiting, decisions).is_some() {}
    assert_eq!(rollout.advance(later, &waiting, decisions), None);
    assert_eq!(rollout.ready(), None);
    assert_eq!(rollout.advance(later, &good(500), decisions), Some(RolloutStep::Enter(RolloutStage::Ready)));
}
