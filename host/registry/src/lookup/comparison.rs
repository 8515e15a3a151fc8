//! Compares two versions of the lookup in use, by the members that they find.
//!
//! One result of each is enough: probation compares the later ones, and none can drop a voter that is up.

use super::plugin::{Listing, LookupInput};
use arc_swap::ArcSwapOption;
use muster_core::plugin::{LookupResponse, Outcome};
use muster_core::rollout::{Comparison, Difference, VerdictSummary};
use muster_rollout::ActiveTrials;
use muster_wasm::{PluginError, PluginVersion};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// Delay before the versions are called again, after an attempt that proved nothing.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Attempts in which the candidate must fail while the active version answers. One may be the source's fault.
const MAX_FAILURES: u32 = 3;
/// Attempts before a candidate that cannot be compared is rejected.
const MAX_ATTEMPTS: u32 = 30;

/// The lookup in use, as rollouts see it. Cheap to clone.
#[derive(Clone)]
pub struct ActiveLookup {
    input: Arc<ArcSwapOption<LookupInput>>,
    trials: ActiveTrials,
    /// Wakes the lookup task.
    pub(super) version_changed: Arc<Notify>,
}

impl ActiveLookup {
    /// Creates the handle, which has no lookup yet.
    pub fn new(trials: ActiveTrials) -> Self {
        Self { trials, input: Arc::default(), version_changed: Arc::default() }
    }

    pub(super) fn set_input(&self, input: Arc<LookupInput>) {
        input.trials.get_or_init(|| self.trials.clone());
        self.input.store(Some(input));
    }

    /// Makes the lookup run now if it is the plugin `name`, whose active version has changed.
    pub(crate) fn refresh(&self, name: &str) {
        if self.input(name).is_some() {
            self.version_changed.notify_one();
        }
    }

    fn input(&self, name: &str) -> Option<Arc<LookupInput>> {
        self.input.load_full().filter(|input| input.kind == name)
    }

    /// Calls both versions with the settings in use. Their results are not applied.
    ///
    /// # Errors
    /// Returns a message if the candidate fails where the active version finds members, or if the source is
    /// unavailable for so long that the candidate cannot be judged.
    pub(crate) async fn compare_versions(
        &self,
        candidate: &PluginVersion,
        active: &PluginVersion,
    ) -> Result<Comparison, String> {
        let (name, mut comparison) = (candidate.manifest().plugin.name, Comparison::default());
        let Some(input) = self.input(&name) else { return Ok(comparison) };
        let (mut failures, mut obstacle) = (0, String::new());
        for _ in 0..MAX_ATTEMPTS {
            match attempt(&input, candidate, active).await {
                Attempt::Compared(difference) => {
                    comparison.record(difference);
                    return Ok(comparison);
                }
                Attempt::CandidateFailed(reason) => {
                    failures += 1;
                    if failures == MAX_FAILURES {
                        return Err(reason);
                    }
                }
                Attempt::Inconclusive(reason) => obstacle = reason,
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        Err(format!(
            "it cannot be compared with the active version, because {obstacle}; install it again when the source works"
        ))
    }
}

async fn attempt(input: &LookupInput, candidate: &PluginVersion, active: &PluginVersion) -> Attempt {
    let baseline = async || input.find(active, None).await.ok().filter(|listing| !listing.members.is_empty());
    let (before, found) = (baseline().await, input.find(candidate, None).await);
    if let (Some(before), Ok(found)) = (&before, &found)
        && before.members == found.members
    {
        return Attempt::Compared(missed_change(input, [(active, before), (candidate, found)]).await);
    }
    // The source may have changed or failed between the calls.
    let before = before.map(|listing| listing.members);
    if before != baseline().await.map(|listing| listing.members) {
        return Attempt::Inconclusive("the source keeps changing".into());
    }
    match (before, found.map(|listing| listing.members)) {
        (
            _,
            Err(
                error @ (PluginError::Overloaded { .. }
                | PluginError::Stopped { .. }
                | PluginError::Disabled { .. }),
            ),
        ) => Attempt::Inconclusive(format!("it cannot be called: {error}")),
        (Some(_), Err(error)) => {
            Attempt::CandidateFailed(format!("it fails where the active version finds members: {error}"))
        }
        (Some(before), Ok(found)) if found.is_empty() => Attempt::CandidateFailed(format!(
            "it finds no members, but the active version finds {}",
            before.len()
        )),
        (Some(before), Ok(found)) => Attempt::Compared(Difference::lookup(&before, &found)),
        (None, Ok(found)) if found.is_empty() => Attempt::Inconclusive("neither finds members".into()),
        // The candidate is the fix.
        (None, Ok(_)) => Attempt::Compared(None),
        (None, Err(error)) => Attempt::Inconclusive(format!("both fail: {error}")),
    }
}

/// Simulates a change of the source, by giving each version a cookie that differs from its last one in every byte.
/// Returns a difference if only the active version then reads the list again.
async fn missed_change(
    input: &LookupInput,
    [active, candidate]: [(&PluginVersion, &Listing); 2],
) -> Option<Difference> {
    async fn respond(
        input: &LookupInput,
        (version, listing): (&PluginVersion, &Listing),
    ) -> Option<LookupResponse> {
        let mut outdated = listing.clone();
        outdated.cookie = Some(listing.cookie.iter().flatten().map(|byte| byte ^ 1).chain([b'0']).collect());
        input.find(version, Some(&outdated)).await.ok().map(|listing| listing.response)
    }
    let misses = matches!(respond(input, candidate).await?, LookupResponse::Unchanged(_))
        && matches!(respond(input, active).await?, LookupResponse::Changed { .. });
    misses.then(|| {
        let results = [(Outcome::Passed, "returns the list"), (Outcome::Failed, "reports no change")];
        let summaries = results.map(|(outcome, message)| VerdictSummary::new(outcome, message));
        Difference::case(
            "lookup",
            "change",
            "the member list would miss a change of its source".into(),
            summaries,
        )
    })
}

enum Attempt {
    Compared(Option<Difference>),
    CandidateFailed(String),
    Inconclusive(String),
}
