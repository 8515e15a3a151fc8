use super::*;
use crate::plugin::{Outcome, Target};

const LIMITS: fn() -> RolloutLimits = || RolloutLimits {
    shadow_runs: 10,
    shadow_time: Millis(1_000),
    canary_runs: 10,
    canary_time: Millis(1_000),
    stall_timeout: Millis(5_000),
    probation: Millis(10_000),
    max_mismatches: 100,
    ..RolloutLimits::default()
};

fn in_shadow() -> Rollout {
    let mut rollout = Rollout::new(Millis(0), LIMITS(), RolloutMode::Standalone);
    rollout.prepared(Millis(0), RolloutStage::Verified);
    rollout.prepared(Millis(0), RolloutStage::Compiled);
    assert_eq!(
        rollout.validated(Millis(0), TrialMode::OnTargets),
        RolloutDecision::Enter(RolloutStage::Shadow)
    );
    rollout
}

fn in_canary() -> Rollout {
    let mut rollout = in_shadow();
    let entered = rollout.observe(Millis(1_000), &good(10));
    assert_eq!(entered, RolloutDecision::Enter(RolloutStage::Canary { share: 100 }));
    rollout
}

fn good(responses: u64) -> RolloutStats {
    RolloutStats { responses, agreed: responses, p99_us: 900, active_p99_us: 900, ..RolloutStats::default() }
}

#[test]
fn a_good_candidate_goes_through_all_stages() {
    let mut rollout = in_shadow();
    assert_eq!(
        rollout.observe(Millis(999), &good(50)),
        RolloutDecision::Stay,
        "shadow has a minimum duration"
    );
    assert_eq!(
        rollout.observe(Millis(1_000), &good(9)),
        RolloutDecision::Stay,
        "and a minimum number of runs"
    );
    let share = LIMITS().canary_share;
    assert_eq!(
        rollout.observe(Millis(1_100), &good(10)),
        RolloutDecision::Enter(RolloutStage::Canary { share })
    );
    assert_eq!(rollout.observe(Millis(1_200), &good(99)), RolloutDecision::Stay);
    assert_eq!(rollout.observe(Millis(2_100), &good(10)), RolloutDecision::Activate);
    assert_eq!(rollout.stage(), RolloutStage::Probation);
    assert_eq!(rollout.observe(Millis(12_099), &good(500)), RolloutDecision::Stay);
    assert_eq!(rollout.observe(Millis(12_100), &good(500)), RolloutDecision::Finalize);
    assert_eq!(rollout.stage(), RolloutStage::Active);
}

#[test]
fn first_fault_rolls_back_in_every_stage() {
    let stats = |traps, timeouts, faults| RolloutStats { traps, timeouts, faults, ..good(5) };
    let cases = [
        (stats(1, 0, 0), RollbackReason::Traps { traps: 1, runs: 6 }),
        (stats(0, 1, 0), RollbackReason::Timeouts { timeouts: 1, runs: 6 }),
        (stats(0, 0, 1), RollbackReason::Faults { faults: 1, runs: 6 }),
        (stats(1, 1, 1), RollbackReason::Traps { traps: 1, runs: 8 }),
    ];
    for (stats, reason) in cases {
        let probation = || {
            let mut rollout = in_canary();
            assert_eq!(rollout.promote(Millis(1_001), true), Ok(RolloutDecision::Activate));
            rollout
        };
        for mut rollout in [in_shadow(), in_canary(), probation()] {
            let stage = rollout.stage();
            assert_eq!(rollout.observe(Millis(1_100), &stats), RolloutDecision::RollBack(reason.clone()));
            assert_eq!((rollout.stage(), rollout.reason()), (RolloutStage::RolledBack, Some(&reason)));
            assert_eq!(rollout.previous_stage(), stage);
            assert_eq!(
                rollout.observe(Millis(9_000), &good(100)),
                RolloutDecision::Stay,
                "a rollback is final"
            );
        }
    }
}

#[test]
fn some_faults_may_be_allowed() {
    let limits = RolloutLimits { max_faults: 100, ..LIMITS() };
    let faulty = |faults, responses| RolloutStats { faults, ..good(responses) };
    assert_eq!(limits.violation(RolloutStage::Shadow, &faulty(1, 0)), None, "one of at least ten");
    assert_eq!(
        limits.violation(RolloutStage::Shadow, &faulty(2, 8)),
        Some(RollbackReason::Faults { faults: 2, runs: 10 })
    );
}

#[test]
fn mismatches_roll_back_only_above_the_limit() {
    let differ = |disagreed, agreed| RolloutStats {
        responses: disagreed + agreed,
        disagreed,
        agreed,
        ..RolloutStats::default()
    };
    let mut rollout = in_shadow();
    assert_eq!(
        rollout.observe(Millis(10), &differ(1, 0)),
        RolloutDecision::Stay,
        "a target may have changed"
    );
    assert_eq!(
        rollout.observe(Millis(20), &differ(2, 3)),
        RolloutDecision::RollBack(RollbackReason::Mismatch { disagreed: 2, compared: 5 })
    );
    let mut rollout = in_shadow();
    assert_eq!(
        rollout.observe(Millis(1_000), &differ(10, 90)),
        RolloutDecision::Enter(RolloutStage::Canary { share: 100 })
    );
    let mut rollout = in_canary();
    assert!(matches!(rollout.observe(Millis(1_010), &differ(2, 0)), RolloutDecision::RollBack(_)));
}

#[test]
fn slow_candidate_is_rolled_back_given_enough_samples() {
    let slow = |responses, p99_us, active_p99_us| RolloutStats { p99_us, active_p99_us, ..good(responses) };
    let limits = LIMITS();
    let violation = |stats: &RolloutStats| limits.violation(RolloutStage::Shadow, stats);
    assert_eq!(violation(&slow(99, 900_000, 1_000)), None, "too few calls");
    assert_eq!(violation(&slow(100, 100_000, 1_000)), None, "within the slack");
    assert_eq!(violation(&slow(100, 300_000, 100_000)), None, "three times is allowed");
    assert_eq!(
        violation(&slow(100, 300_001, 100_000)),
        Some(RollbackReason::Latency { p99_us: 300_001, active_p99_us: 100_000 })
    );
}

#[test]
fn idle_candidate_stalls_instead_of_being_promoted() {
    let mut rollout = in_shadow();
    assert_eq!(rollout.observe(Millis(4_999), &RolloutStats::default()), RolloutDecision::Stay);
    assert!(!rollout.is_stalled());
    assert_eq!(rollout.observe(Millis(5_000), &RolloutStats::default()), RolloutDecision::Stay);
    assert!(rollout.is_stalled());
    assert_eq!(rollout.observe(Millis(86_400_000), &RolloutStats::default()), RolloutDecision::Stay);
    assert_eq!(rollout.stage(), RolloutStage::Shadow);
    assert_eq!(rollout.observe(Millis(86_400_001), &good(1)), RolloutDecision::Stay);
    assert!(!rollout.is_stalled(), "a run ends the stall");
    assert_eq!(rollout.observe(Millis(86_406_000), &good(1)), RolloutDecision::Stay);
    assert!(rollout.is_stalled(), "it stalls again without further runs");
}

#[test]
fn uncompared_verdicts_are_not_progress() {
    let uncompared = RolloutStats { responses: 1_000, ..RolloutStats::default() };
    let mut rollout = in_shadow();
    for now in [1_000, 5_000, 86_400_000] {
        assert_eq!(rollout.observe(Millis(now), &uncompared), RolloutDecision::Stay);
    }
    assert!(rollout.is_stalled() && rollout.stage() == RolloutStage::Shadow);
    assert_eq!(
        rollout.promote(Millis(86_400_001), true),
        Ok(RolloutDecision::Activate),
        "promoted by an operator"
    );
    let mut rollout = clustered();
    assert_eq!(rollout.observe(Millis(5_000), &uncompared), RolloutDecision::Ready);
    assert_eq!(rollout.observe(Millis(6_000), &uncompared), RolloutDecision::Stay);
    assert_eq!(rollout.ready(), Some(false), "the other members must exercise it");
}

#[test]
fn canary_without_targets_grows_but_is_not_activated() {
    let mut rollout = in_canary();
    let mut shares = Vec::new();
    for now in (2_000..100_000).step_by(500) {
        match rollout.observe(Millis(now), &RolloutStats::default()) {
            RolloutDecision::Enter(RolloutStage::Canary { share }) => shares.push(share),
            decision => assert_eq!(decision, RolloutDecision::Stay),
        }
    }
    assert_eq!(shares, [300, 900, 1000]);
    assert!(rollout.is_stalled() && rollout.stage() == RolloutStage::Canary { share: 1000 });
}

#[test]
fn operator_can_promote_and_roll_back() {
    let mut rollout = in_shadow();
    let canary = RolloutStage::Canary { share: 100 };
    assert_eq!(rollout.promote(Millis(5), false), Ok(RolloutDecision::Enter(canary)));
    assert_eq!(rollout.promote(Millis(6), false), Ok(RolloutDecision::Activate));
    assert_eq!(rollout.promote(Millis(7), true), Err(PromoteError::AlreadyActive));
    assert_eq!(rollout.cancel(Millis(8)), RolloutDecision::RollBack(RollbackReason::Operator));
    assert_eq!(rollout.promote(Millis(9), true), Err(PromoteError::RolledBack));
    assert_eq!(in_shadow().promote(Millis(5), true), Ok(RolloutDecision::Activate));
    assert_eq!(
        Rollout::new(Millis(0), LIMITS(), RolloutMode::Standalone).promote(Millis(1), true),
        Err(PromoteError::NotValidated)
    );
}

#[test]
fn unused_plugin_goes_directly_to_probation() {
    let mut rollout = Rollout::new(Millis(0), LIMITS(), RolloutMode::Standalone);
    assert_eq!(rollout.validated(Millis(3), TrialMode::None), RolloutDecision::Activate);
    let trapped = RolloutStats { traps: 1, ..RolloutStats::default() };
    assert!(matches!(
        rollout.observe(Millis(9), &trapped),
        RolloutDecision::RollBack(RollbackReason::Traps { .. })
    ));
}

#[test]
fn rejected_candidate_reports_the_reason() {
    let mut rollout = Rollout::new(Millis(0), LIMITS(), RolloutMode::Standalone);
    let reason = RollbackReason::Rejected("no such import".into());
    assert_eq!(rollout.reject(Millis(1), "no such import".into()), RolloutDecision::RollBack(reason.clone()));
    assert_eq!((reason.as_str(), reason.to_string().as_str()), ("refused", "no such import"));
}

const ALL: [Option<Outcome>; 6] = [
    None,
    Some(Outcome::Passed),
    Some(Outcome::Warning),
    Some(Outcome::Failed),
    Some(Outcome::FailedNow),
    Some(Outcome::Inconclusive),
];

#[test]
fn canary_failures_need_the_active_version() {
    for candidate in ALL {
        let up = matches!(candidate, Some(Outcome::Passed | Outcome::Warning));
        let is_trusted = |stage| verdict_trust(stage, candidate) == VerdictTrust::Trusted;
        assert_eq!(is_trusted(RolloutStage::Canary { share: 100 }), up, "{candidate:?}");
        assert_eq!(is_trusted(RolloutStage::Probation), candidate.is_some(), "{candidate:?}");
    }
}

#[test]
fn verdicts_are_compared_by_effect_and_faults_are_skipped() {
    for outcome in ALL {
        assert_eq!((verdicts_agree(outcome, None), verdicts_agree(None, outcome)), (None, None));
        assert_eq!(verdicts_agree(outcome, outcome), outcome.map(|_| true));
    }
    assert_eq!(verdicts_agree(Some(Outcome::Passed), Some(Outcome::Warning)), Some(true));
    assert_eq!(verdicts_agree(Some(Outcome::Failed), Some(Outcome::FailedNow)), Some(false));
    assert_eq!(verdicts_agree(Some(Outcome::Passed), Some(Outcome::Inconclusive)), Some(false));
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

#[test]
fn target_shares_are_proportional_and_nested() {
    for share in [10_u16, 100, 300, 900] {
        let count = (0..10_000).filter(|nth| in_share(&target(*nth), share)).count();
        let expected = usize::from(share) * 10;
        assert!(count.abs_diff(expected) < 40 + expected / 10, "{count} of 10000 for {share}");
    }
    assert!((0..10_000).all(|nth| !in_share(&target(nth), 100) || in_share(&target(nth), 300)));
    assert!((0..10_000).all(|nth| in_share(&target(nth), 1000) && !in_share(&target(nth), 0)));
}

/// Targets that pass the active version stay healthy, whatever the candidate returns.
#[test]
fn canary_cannot_cause_a_health_transition() {
    for candidate in ALL {
        let mut rollout = in_canary();
        let mut stats = RolloutStats::default();
        for now in 0..1_000 {
            let active = Some(Outcome::Passed);
            let used = match verdict_trust(rollout.stage(), candidate) {
                VerdictTrust::Trusted => candidate,
                VerdictTrust::NeedsFallback => active,
            };
            assert_eq!(used.map(VerdictEffect::from), Some(VerdictEffect::Up));
            match candidate {
                None => stats.traps += 1,
                Some(_) => stats.responses += 1,
            }
            if verdict_trust(rollout.stage(), candidate) == VerdictTrust::NeedsFallback {
                match verdicts_agree(candidate, active) {
                    Some(true) => stats.agreed += 1,
                    Some(false) => stats.disagreed += 1,
                    None => {}
                }
            }
            if !matches!(rollout.observe(Millis(1_000 + now * 10), &stats), RolloutDecision::Stay) {
                break;
            }
        }
        let up = matches!(candidate, Some(Outcome::Passed | Outcome::Warning));
        assert_eq!(rollout.stage() == RolloutStage::Probation, up, "{candidate:?}: {:?}", rollout.stage());
        assert_eq!(rollout.stage() == RolloutStage::RolledBack, !up, "{candidate:?}");
    }
}

/// Returns a validated candidate on a cluster member.
fn clustered() -> Rollout {
    let mut rollout = Rollout::new(Millis(0), LIMITS(), RolloutMode::Cluster);
    rollout.prepared(Millis(0), RolloutStage::Compiled);
    rollout.validated(Millis(0), TrialMode::OnTargets);
    rollout
}

#[test]
fn ready_candidate_waits_for_other_members() {
    let mut rollout = clustered();
    assert_eq!(rollout.on_cluster_ready(Millis(500)), RolloutDecision::Stay, "it is not ready here");
    rollout.observe(Millis(1_000), &good(10));
    assert_eq!(rollout.observe(Millis(2_000), &good(10)), RolloutDecision::Ready);
    assert_eq!((rollout.stage(), rollout.ready()), (RolloutStage::Ready, Some(true)));
    assert_eq!(rollout.observe(Millis(99_000), &good(10)), RolloutDecision::Stay, "however long it takes");
    assert_eq!(rollout.on_cluster_ready(Millis(99_000)), RolloutDecision::Activate);
    assert_eq!(rollout.stage(), RolloutStage::Probation);
}

#[test]
fn ready_candidate_that_traps_is_rolled_back() {
    let mut rollout = clustered();
    rollout.promote(Millis(1), true).unwrap();
    let broken = RolloutStats { traps: 1, ..good(5) };
    assert!(matches!(
        rollout.observe(Millis(2), &broken),
        RolloutDecision::RollBack(RollbackReason::Traps { .. })
    ));
}

#[test]
fn member_without_targets_defers_to_the_others() {
    let mut rollout = clustered();
    assert_eq!(rollout.observe(Millis(4_999), &RolloutStats::default()), RolloutDecision::Stay);
    assert_eq!(rollout.observe(Millis(5_000), &RolloutStats::default()), RolloutDecision::Ready);
    assert_eq!(rollout.ready(), Some(false), "it has not been exercised");
    let mut busy = rollout.clone();
    assert_eq!(
        busy.observe(Millis(6_000), &good(1)),
        RolloutDecision::Enter(RolloutStage::Shadow),
        "it has a target after all"
    );
    assert_eq!(rollout.promote(Millis(5_001), true), Ok(RolloutDecision::Ready));
    assert_eq!(rollout.ready(), Some(true), "promoted by an operator");
}
