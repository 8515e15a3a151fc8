//! Simulates whole rollouts of a health check with the default limits: generated wrong versions, and right
//! ones amid noise.

use super::*;

const TARGETS: u16 = 100;
const PROBE_INTERVAL: u64 = 5_000;
const TICK: u64 = 100;
const FAST_US: u64 = 3_000;

type CallResult = (Result<Verdict, CallFailure>, u64);

#[derive(Clone, Copy, Debug)]
enum Mutation {
    Outcome(Outcome),
    Code,
    Message,
    /// Sets a fact, or removes it.
    Fact(&'static str, Option<&'static str>),
    Fails(CallFailure),
    Slow,
}

impl Mutation {
    /// Returns the mutations of every field, with whether clients would see them.
    fn all() -> Vec<(Self, bool)> {
        let Verdict { outcome: _, code: _, message: _, facts: _ } = honest();
        let outcomes =
            [Outcome::Warning, Outcome::Failed, Outcome::FailedNow, Outcome::Inconclusive].map(Self::Outcome);
        let failures = [CallFailure::Trap, CallFailure::Invalid, CallFailure::Fault, CallFailure::Timeout]
            .map(Self::Fails);
        let facts = [
            ("role", Some("replica")),
            ("role", None),
            ("lag", Some("high")),
            ("lag", None),
            ("link", Some("up")),
        ];
        let visible =
            outcomes.into_iter().chain(failures).chain(facts.map(|(name, value)| Self::Fact(name, value)));
        let invisible =
            [Self::Code, Self::Message, Self::Fact("lag", Some("7")), Self::Fact("unpublished", Some("x"))];
        visible.map(|mutation| (mutation, true)).chain(invisible.map(|mutation| (mutation, false))).collect()
    }

    fn apply(self, mut verdict: Verdict) -> CallResult {
        match self {
            Self::Outcome(outcome) => verdict.outcome = outcome,
            Self::Code => verdict.code = "other".into(),
            Self::Message => verdict.message = "other".into(),
            Self::Fact(name, value) => {
                verdict.facts.retain(|(key, _)| key != name);
                verdict.facts.extend(value.map(|value| (name.to_owned(), value.to_owned())));
            }
            Self::Fails(failure) => return (Err(failure), FAST_US),
            Self::Slow => return (Ok(verdict), 250_000),
        }
        (Ok(verdict), FAST_US)
    }
}

fn honest() -> Verdict {
    let facts = [("role", "primary"), ("lag", "1")].map(|(name, value)| (name.to_owned(), value.to_owned()));
    Verdict { facts: facts.into(), ..Verdict::from_host(Outcome::Passed, "up", "") }
}

/// Returns how the rollout ends, and the differences that it names. `call` gets the stage, the target, and
/// whether the candidate is called.
fn roll_out(
    targets: u16,
    mut call: impl FnMut(RolloutStage, u16, bool) -> CallResult,
) -> (RolloutStep, Vec<Difference>) {
    let published = ["role", "lag", "link"].map(str::to_owned);
    let (mut rollout, mut evidence) = (
        Rollout::new(Millis(0), RolloutLimits::default()),
        Evidence::new(RolloutLimits::default(), 0..targets.into()),
    );
    let (mut slowest, mut probes) = ([0; 2], 0_u64);
    rollout.validated(Millis(0), true);
    for now in (0..3_600_000).step_by(TICK as usize) {
        let stats = RolloutStats {
            active_p99_us: slowest[0],
            p99_us: slowest[1],
            probe_cycle: Some(Millis(PROBE_INTERVAL)),
            ..evidence.stats()
        };
        let decisions = RolloutDecisions { activated: rollout.ready() == Some(true), ..NONE };
        match rollout.advance(Millis(now), &stats, decisions) {
            Some(step @ (RolloutStep::RollBack(_) | RolloutStep::Enter(Paused | Active))) => {
                return (step, evidence.differences().to_vec());
            }
            Some(RolloutStep::Enter(Probation)) => evidence.begin_probation(),
            _ => {}
        }
        let (stage, missing) = (rollout.stage(), rollout.missing_runs(Millis(now), &stats, decisions));
        let mut compare = |evidence: &mut Evidence, nth: u16| {
            let calls = [false, true].map(|is_candidate| call(stage, nth, is_candidate));
            let [baseline, candidate] = calls.each_ref().map(|(result, elapsed_us)| {
                let effect = match result {
                    Ok(verdict) => CallEffect::of_verdict(verdict, &published),
                    Err(failure) => CallEffect::Failure(*failure),
                };
                ObservedCall { effect, start_us: now * 1000, elapsed_us: *elapsed_us }
            });
            slowest = [slowest[0].max(baseline.elapsed_us), slowest[1].max(candidate.elapsed_us)];
            evidence.record(nth.into(), candidate, Some(baseline), || {
                let verdicts = [calls[0].0.as_ref().ok()?, calls[1].0.as_ref().ok()?];
                Some(Difference::health(&target(nth), false, VerdictSummary::pair(verdicts, &published)))
            })
        };
        for nth in (0..targets).filter(|nth| (now + u64::from(*nth) * TICK).is_multiple_of(PROBE_INTERVAL)) {
            probes += 1;
            let is_sampled = fingerprint(&probes).is_multiple_of(2) || evidence.needs_comparison(nth.into());
            for _ in 0..u64::from(is_sampled) + missing.min(16) {
                let _ = (0..=MAX_REPETITIONS)
                    .find(|_| compare(&mut evidence, nth) != ComparisonOutcome::Unconfirmed);
            }
        }
    }
    unreachable!("stuck in {:?}", rollout.stage())
}

/// Returns a function that is true for `percent` of its calls.
fn dice(seed: u64, percent: u64) -> impl FnMut() -> bool {
    let mut throws = 0_u64;
    move || {
        throws += 1;
        fingerprint(&(seed, percent, throws)) % 100 < percent
    }
}

#[test]
fn no_mutation_that_clients_would_see_goes_live_and_only_malfunctions_end_a_probation() {
    let mut stopped = 0;
    for (mutation, is_visible) in Mutation::all() {
        for only in [None, Some(73)] {
            for onset in [&[Shadow, Ready, Probation][..], &[Probation]] {
                let (end, differences) = roll_out(TARGETS, |stage, nth, is_candidate| {
                    let is_mutated =
                        is_candidate && onset.contains(&stage) && only.is_none_or(|only| only == nth);
                    if is_mutated { mutation.apply(honest()) } else { (Ok(honest()), FAST_US) }
                });
                let case = format!("{mutation:?} on {only:?} from {:?}", onset[0]);
                let malfunctions =
                    matches!(mutation, Mutation::Fails(failure) if failure != CallFailure::Fault);
                let is_stopped = if onset[0] == Probation { malfunctions } else { is_visible };
                assert_eq!(end != RolloutStep::Enter(Active), is_stopped, "{case}: {end:?}");
                if is_stopped && only.is_some() && !matches!(mutation, Mutation::Fails(_)) {
                    let named: Vec<_> = differences.iter().map(Difference::headline).collect();
                    assert!(
                        matches!(&named[..], [one] if one.starts_with("10.0.0.73:80 ")),
                        "{case}: {named:?}"
                    );
                }
                stopped += usize::from(is_stopped);
            }
        }
    }
    assert_eq!(stopped, 32);
}

#[test]
fn swapped_role_is_described() {
    let (_, differences) = roll_out(1, |_, _, is_candidate| {
        Mutation::Fact("role", Some(if is_candidate { "replica" } else { "primary" })).apply(honest())
    });
    assert_eq!(
        differences[0].to_string(),
        "10.0.0.0:80 of public#DEFAULT_GROUP@@web would publish other facts \
         (active version: passed, role=primary lag=1; new version: passed, role=replica lag=1)"
    );
}

#[test]
fn slow_version_is_rolled_back_in_a_small_service() {
    let (end, _) =
        roll_out(
            5,
            |_, _, is_slow| if is_slow { Mutation::Slow.apply(honest()) } else { (Ok(honest()), FAST_US) },
        );
    assert!(matches!(end, RolloutStep::RollBack(RollbackReason::Latency { .. })), "{end:?}");
}

#[test]
fn version_that_is_wrong_now_and_then_is_stopped() {
    for mutation in [Mutation::Outcome(Outcome::Failed), Mutation::Fails(CallFailure::Timeout)] {
        for seed in 0..20 {
            let mut is_wrong = dice(seed, 15);
            let (end, _) = roll_out(5, |_, _, is_candidate| {
                if is_candidate && is_wrong() { mutation.apply(honest()) } else { (Ok(honest()), FAST_US) }
            });
            assert_ne!(end, RolloutStep::Enter(Active), "{mutation:?}, seed {seed}");
        }
    }
}

#[test]
fn version_that_is_wrong_only_for_a_flapping_target_is_stopped() {
    for mutation in [Mutation::Fact("role", Some("replica")), Mutation::Outcome(Outcome::Warning)] {
        let mut shows_flapping = 0;
        for (seed, percent) in (0..20).flat_map(|seed| [(seed, 20), (seed, 50)]) {
            let mut fails = dice(seed, percent);
            let (end, differences) = roll_out(40, |_, nth, is_candidate| match nth {
                0 if fails() => Mutation::Outcome(Outcome::Failed).apply(honest()),
                0 if is_candidate => mutation.apply(honest()),
                _ => (Ok(honest()), FAST_US),
            });
            assert_eq!(end, RolloutStep::Enter(Paused), "{mutation:?}, seed {seed}, {percent} %");
            shows_flapping += usize::from(differences[0].headline().ends_with("would be unhealthy"));
        }
        // Until the baseline has met a failure too, the candidate's looks like its defect.
        assert!(shows_flapping <= 10, "{mutation:?}: {shows_flapping} of 40");
    }
}

#[test]
fn unchanged_version_goes_live_with_a_flapping_target_on_a_busy_node() {
    let stopped =
        (0..200).flat_map(|seed| [5, 10, 50].map(|percent| (seed, percent))).filter(|(seed, percent)| {
            let (mut fails, mut times_out, mut is_delayed) =
                (dice(*seed, *percent), dice(*seed, 2), dice(*seed, 6));
            let (end, _) = roll_out(5, |_, nth, _| match nth {
                _ if times_out() => Mutation::Fails(CallFailure::Timeout).apply(honest()),
                _ if is_delayed() => Mutation::Slow.apply(honest()),
                0 if fails() => Mutation::Outcome(Outcome::Failed).apply(honest()),
                _ => (Ok(honest()), FAST_US),
            });
            end != RolloutStep::Enter(Active)
        });
    let stopped: Vec<_> = stopped.collect();
    assert!(stopped.len() <= 3, "of 600: {stopped:?}");
}

#[test]
fn one_stall_of_the_node_counts_once() {
    let call = |effect, elapsed_us| ObservedCall { effect, start_us: 0, elapsed_us };
    let mut evidence = Evidence::new(RolloutLimits::default(), []);
    for target in 0..64 {
        let timeout = call(CallEffect::Failure(CallFailure::Timeout), 3_000_000);
        evidence.record(target, timeout, Some(call(CallEffect::of(&0), 1)), || None);
    }
    assert_eq!(evidence.stats().fails, Certainty::Suspected);
}

#[test]
fn tolerated_share_of_faults_stops_nothing() {
    let call = |effect| ObservedCall { effect, start_us: 0, elapsed_us: 0 };
    let mut evidence = Evidence::new(RolloutLimits { max_faults: 100, ..LIMITS() }, []);
    for expected in [Certainty::No, Certainty::Proven] {
        evidence.record(
            0,
            call(CallEffect::Failure(CallFailure::Trap)),
            Some(call(CallEffect::of(&0))),
            || None,
        );
        assert_eq!(evidence.stats().fails, expected, "one of at least ten is tolerated");
    }
}

#[test]
fn fact_that_keeps_changing_is_no_difference_and_hides_no_failure() {
    let call = |effect| ObservedCall { effect, start_us: 0, elapsed_us: 0 };
    let uptime = |details| call(CallEffect::Result { main: 0, details });
    let mut evidence = Evidence::new(RolloutLimits::default(), []);
    for nth in 0..200 {
        evidence.record(nth % 4, uptime(2 * nth), Some(uptime(2 * nth + 1)), || None);
    }
    assert_eq!((evidence.stats().disagreed, evidence.stats().differs), (0, Certainty::No));
    for target in 0..10 {
        evidence.record(target, call(CallEffect::Failure(CallFailure::Fault)), Some(uptime(0)), || None);
    }
    assert_eq!(evidence.stats().fails, Certainty::Proven);
}
