//! Compares two versions of the lookup in use, by the addresses and ports that they find.

use super::plugin::{LookupError, LookupInput, ProbationGuard};
use arc_swap::ArcSwapOption;
use muster_cluster::MemberList;
use muster_core::plugin::PluginKind;
use muster_core::rollout::{Comparison, Difference};
use muster_wasm::{PluginError, PluginHost, PluginVersion};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// Delay before the versions are called again, after an attempt that proved nothing.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Attempts in which the candidate must fail while the active version answers. One may be the source's fault.
const MAX_FAILURES: u32 = 2;
/// Attempts before a candidate that cannot be compared is rejected.
const MAX_ATTEMPTS: u32 = 30;

/// The lookup in use, as rollouts see it. Cheap to clone.
#[derive(Clone)]
pub struct ActiveLookup {
    members: MemberList,
    input: Arc<ArcSwapOption<LookupInput>>,
    /// Wakes the lookup task.
    pub(super) version_changed: Arc<Notify>,
}

impl ActiveLookup {
    /// Creates the handle for the lookup that publishes to `members`.
    pub fn new(members: MemberList) -> Self {
        Self { members, input: Arc::default(), version_changed: Arc::default() }
    }

    pub(super) fn set_input(&self, input: Arc<LookupInput>) {
        self.input.store(Some(input));
    }

    /// Makes the lookup run now if it is the plugin `name`, whose active version has changed.
    pub(crate) fn refresh(&self, name: &str, host: &PluginHost) {
        if let Some((input, version)) = self.input(name).zip(host.active(PluginKind::MemberLookup, name)) {
            input.record_activation(&version);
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
    /// unavailable for so long that a candidate that is not active yet cannot be judged.
    pub(crate) async fn compare_versions(
        &self,
        candidate: &PluginVersion,
        active: &PluginVersion,
        host: &PluginHost,
    ) -> Result<Comparison, String> {
        let (name, mut comparison) = (candidate.manifest().plugin.name, Comparison::default());
        let Some(input) = self.input(&name) else { return Ok(comparison) };
        let in_use = host.active(PluginKind::MemberLookup, &name);
        let is_probation =
            in_use.is_some_and(|version| Arc::ptr_eq(&version.descriptor(), &candidate.descriptor()));
        let guard = || input.set_guard(ProbationGuard::new(candidate, active, &self.members));
        if is_probation {
            guard();
        }
        let (mut failures, mut obstacle) = (0, String::new());
        for _ in 0..MAX_ATTEMPTS {
            match self.attempt(&input, candidate, active, is_probation).await {
                Attempt::Compared(difference) => {
                    if difference.is_none() {
                        guard();
                    }
                    comparison.record(difference);
                    return Ok(comparison);
                }
                Attempt::CandidateFailed(reason) => {
                    failures += 1;
                    if failures == MAX_FAILURES {
                        return Err(reason);
                    }
                }
                // Probation compares again shortly.
                Attempt::Inconclusive(_) if is_probation => return Ok(comparison),
                Attempt::Inconclusive(reason) => obstacle = reason,
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        Err(format!(
            "it cannot be compared with the active version, because {obstacle}; install it again when the source works"
        ))
    }

    async fn attempt(
        &self,
        input: &LookupInput,
        candidate: &PluginVersion,
        active: &PluginVersion,
        is_probation: bool,
    ) -> Attempt {
        let (before, found) = (input.addresses(active).await, input.addresses(candidate).await);
        if matches!((&before, &found), (Ok(before), Ok(found)) if before == found && !found.is_empty()) {
            return Attempt::Compared(None);
        }
        let usable = |result: Result<BTreeSet<String>, _>| result.ok().filter(|list| !list.is_empty());
        let before = usable(before);
        // The source may have changed or failed between the two calls.
        if before != usable(input.addresses(active).await) {
            return Attempt::Inconclusive("the source keeps changing".into());
        }
        match (before, found) {
            (
                _,
                Err(LookupError::Plugin {
                    source:
                        source @ (PluginError::Overloaded { .. }
                        | PluginError::Stopped { .. }
                        | PluginError::Disabled { .. }),
                    ..
                }),
            ) => Attempt::Inconclusive(format!("it cannot be called: {source}")),
            (Some(_), Err(error)) => {
                Attempt::CandidateFailed(format!("it fails where the active version finds members: {error}"))
            }
            (Some(before), Ok(found)) if found.is_empty() => Attempt::CandidateFailed(format!(
                "it finds no members, but the active version finds {}",
                before.len()
            )),
            (Some(before), Ok(found)) => Attempt::Compared(Difference::lookup(&before, &found)),
            // The candidate may be the fix. The list in use is the last that the active version found.
            (None, Ok(found)) if !found.is_empty() && !is_probation => {
                let current =
                    self.members.list().load().iter().map(|member| member.address.clone()).collect();
                Attempt::Compared(Difference::lookup(&current, &found))
            }
            (None, Ok(_)) => Attempt::Inconclusive("neither finds members".into()),
            (None, Err(error)) => Attempt::Inconclusive(format!("both fail: {error}")),
        }
    }
}

enum Attempt {
    Compared(Option<Difference>),
    CandidateFailed(String),
    Inconclusive(String),
}
