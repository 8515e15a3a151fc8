//! Gives a candidate and the active version the same inputs, and compares their results.
//! It is the same for all kinds.

use crate::call_input::CallInput;
use crate::call_result::{CallResult, Origin, failure_text};
use crate::cases::{self, Case};
use muster_core::rollout::{Comparison, Difference, MAX_DIFFERENCES, VerdictSummary, merge_differences};
use muster_core::verdicts::plugin::{Outcome, PluginKind};
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::{FaultKind, PluginError, PluginVersion, TargetFault};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Maximum number of current calls whose variations are tried. Those of recorded calls always are.
const MAX_VARIED_CALLS: usize = 64;
/// Time after which the remaining cases are skipped.
const TIME_LIMIT: Duration = Duration::from_secs(120);
/// Number of calls in one instance, and the time for them.
/// A version may be wrong only after a byte has overflowed.
const REPEATED_CALLS: u32 = 320;
const REPETITION_TIME: Duration = Duration::from_secs(10);
/// Number of calls in which the active version must keep its result, for a difference in a shared
/// instance to count.
const STEADY_CALLS: u32 = 100;
/// Attempts of a call that a busy node may have made fail, and the delay between them.
const ATTEMPTS: u32 = 3;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The two versions.
pub(crate) struct Comparer<'a> {
    pub(crate) active: &'a PluginVersion,
    pub(crate) candidate: &'a PluginVersion,
    pub(crate) secrets: &'a SecretStore,
}

/// The candidate's behaviour in one case.
enum Behaviour {
    Same,
    Differs(Box<Difference>),
    Unknown,
}

impl Comparer<'_> {
    /// Compares the versions on `cases`, and on the variations of the real calls on which they agree.
    ///
    /// # Errors
    /// Returns a description if the candidate fails where the active version does not.
    pub(crate) async fn compare(&self, cases: Vec<Case>) -> Result<Comparison, String> {
        let mut queue = VecDeque::from(cases);
        let mut comparison = Comparison::default();
        let started = Instant::now();
        let mut agreed = VecDeque::new();
        let mut varied = 0;
        let mut skipped = 0;
        let mut seen = [false; 2];
        while let Some(case) = queue.pop_front() {
            let has_room = started.elapsed() < TIME_LIMIT && comparison.differences.len() < MAX_DIFFERENCES;
            let expected = if has_room { call(self.active, &case, self.secrets, 0).await } else { None };
            let Some(Ok(expected)) = expected else {
                skipped += u64::from(case.origin.is_real());
                continue;
            };
            let is_same = match self.judge(&case, &expected, 0).await? {
                Behaviour::Same => true,
                Behaviour::Differs(difference) => {
                    merge_differences(&mut comparison.differences, &[*difference]);
                    false
                }
                Behaviour::Unknown => {
                    skipped += u64::from(case.origin.is_real());
                    continue;
                }
            };
            comparison.cases += 1;
            if case.origin.is_real() {
                comparison.real_cases += 1;
                seen[usize::from(expected.summary.outcome > Outcome::Warning)] = true;
                varied += usize::from(case.origin == Origin::Current);
                if is_same && (case.origin == Origin::Recorded || varied <= MAX_VARIED_CALLS) {
                    queue.extend(case.variations(&expected));
                }
            }
            if is_same && is_repeatable(&case, &expected) && agreed.len() < REPEATED_CALLS as usize {
                agreed.push_back((case, expected));
            }
        }
        let kind = self.candidate.manifest().plugin.kind;
        // A validator never reuses an instance.
        if kind != PluginKind::ConfigValidator {
            merge_differences(&mut comparison.differences, self.repeat(agreed).await?.as_slice());
        }
        let unseen = unseen_calls(kind).iter().zip(seen).filter(|(_, is_seen)| !is_seen);
        comparison.unseen = unseen.map(|(call, _)| (*call).to_owned()).collect();
        comparison
            .unseen
            .extend((skipped > 0).then(|| format!("real calls that could not be replayed ({skipped})")));
        Ok(comparison)
    }

    /// Runs the cases in turn in one instance: no result may depend on an earlier call.
    /// Returns the first difference.
    async fn repeat(&self, mut cases: VecDeque<(Case, CallResult)>) -> Result<Option<Difference>, String> {
        let started = Instant::now();
        for round in 1..=REPEATED_CALLS {
            let Some((case, expected)) = cases.pop_front().filter(|_| started.elapsed() < REPETITION_TIME)
            else {
                break;
            };
            match self.judge(&case, &expected, round).await? {
                Behaviour::Same => cases.push_back((case, expected)),
                Behaviour::Differs(difference) => return Ok(Some(*difference)),
                Behaviour::Unknown => {}
            }
        }
        Ok(None)
    }

    async fn judge(&self, case: &Case, expected: &CallResult, round: u32) -> Result<Behaviour, String> {
        let failure = |reason: &str| {
            let subject = expected.subject.describe(&case.origin);
            format!("it fails for {subject} where the active version does not: {reason}")
        };
        let found = match call(self.candidate, case, self.secrets, round).await {
            None => return Ok(Behaviour::Unknown),
            Some(Err(reason)) => return Err(failure(&reason)),
            Some(Ok(found)) => found,
        };
        let Some(difference) = expected.difference(&found, &case.origin) else { return Ok(Behaviour::Same) };
        // What the active version varies itself, such as a nonce, is no difference.
        for round in if round == 0 { 0..=0 } else { 1..=STEADY_CALLS } {
            match call(self.active, case, self.secrets, round).await {
                Some(Ok(again)) if again.effect() == expected.effect() => {}
                _ => return Ok(Behaviour::Unknown),
            }
        }
        Ok(Behaviour::Differs(Box::new(difference)))
    }
}

/// Returns whether a case suits a shared instance. A timeout would end that instance, and the cases of single
/// steps are so many that they would displace the others.
fn is_repeatable(case: &Case, expected: &CallResult) -> bool {
    let Origin::Fault(broken) = &case.origin else { return true };
    broken.step.is_none() && broken.fault != TargetFault::Silent && expected.summary.code != "timed-out"
}

/// Adds the result of a candidate lookup's live call. No replay shows how the source answers it.
pub(crate) fn add_live_lookup(comparison: &mut Comparison, result: Result<(), String>) {
    comparison.cases += 1;
    comparison.real_cases += 1;
    let Err(reason) = result else { return };
    let verdicts = [
        VerdictSummary::new(Outcome::Passed, "the member list in use"),
        VerdictSummary::new(Outcome::Failed, reason),
    ];
    let headline = "a live call would not list every member that is up".to_owned();
    comparison.differences.insert(0, Difference::case("lookup", "live", headline, verdicts));
}

/// Rejects the first version of a health check if it crashes on a failing target, or passes one that
/// it cannot reach.
pub(crate) async fn test_first_check(version: &PluginVersion, secrets: &SecretStore) -> Result<(), String> {
    for case in cases::failing_targets(version, None, cases::is_replayable(version)) {
        let subject = case.input.subject().describe(&case.origin);
        let is_unreachable = matches!(&case.origin, Origin::Fault(broken) if !broken.fault.requires_read());
        match call(version, &case, secrets, 0).await {
            Some(Err(reason)) => return Err(format!("it fails for {subject}: {reason}")),
            Some(Ok(result)) if is_unreachable && result.summary.outcome <= Outcome::Warning => {
                return Err(format!("it passes {subject}"));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Returns the version's result or the description of its crash, or `None` if the call says nothing about it.
async fn call(
    version: &PluginVersion,
    case: &Case,
    secrets: &SecretStore,
    round: u32,
) -> Option<Result<CallResult, String>> {
    let settings = match case.input {
        CallInput::Check { .. } => secrets.resolve_granted(&version.descriptor(), &case.settings),
        _ => secrets.resolve(&version.descriptor(), &case.settings),
    };
    let settings = Arc::new(settings.ok()?);
    let mut attempt = 1;
    let error =
        loop {
            match case.input.call(version, settings.clone(), round).await? {
                Ok(result) => return Some(Ok(result)),
                Err(
                    PluginError::Deadline { .. } | PluginError::Cpu { .. } | PluginError::Overloaded { .. },
                ) if attempt < ATTEMPTS => attempt += 1,
                Err(error) => break error,
            }
            sleep(RETRY_DELAY).await;
        };
    let reason = failure_text(version, &error);
    match error {
        // The settings in use are validated already. These were made up, or are no longer in use.
        PluginError::Fault { kind: FaultKind::BadSettings, .. }
        | PluginError::Overloaded { .. }
        | PluginError::Stopped { .. }
        | PluginError::Disabled { .. } => None,
        PluginError::Fault { .. } => Some(Ok(CallResult::of_fault(case.input.subject(), &reason))),
        _ => Some(Err(reason)),
    }
}

/// Names a real call that succeeds, and one that does not.
const fn unseen_calls(kind: PluginKind) -> &'static [&'static str] {
    match kind {
        PluginKind::HealthCheck => &["a real target that is healthy", "a real target that fails"],
        PluginKind::PushFilter => &["a real list that is narrowed", "a real list that stays whole"],
        PluginKind::MemberLookup => &["a real list of members", "a real failure of the source"],
        PluginKind::EventHook => &["a real batch of events"],
        PluginKind::ConfigValidator => &["a real content that is valid", "a real content with errors"],
    }
}
