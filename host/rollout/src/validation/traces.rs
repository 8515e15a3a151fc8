//! Tests a candidate on the traces that the active version carries.

use crate::version_store::PluginStore;
use muster_core::plugin::Outcome;
use muster_core::rollout::{Comparison, Difference, PluginDigests, VerdictSummary};
use muster_wasm::{CallTrace, PluginVersion, TraceEnd, carried_traces};

/// Attempts of a replay that a busy node may have made fail.
const ATTEMPTS: usize = 3;

/// The stored files of the versions that are compared.
pub(crate) struct VersionFiles {
    pub(crate) store: PluginStore,
    /// `None` if the active version is bundled, or there is none.
    pub(crate) active: Option<PluginDigests>,
    pub(crate) candidate: PluginDigests,
}

impl VersionFiles {
    /// Replays the active version's traces to `candidate`. One that it no longer carries is a difference too, because
    /// its successors would not be tested on it.
    ///
    /// # Errors
    /// Returns a description if the traces cannot be read.
    pub(crate) async fn compare_traces(
        self,
        candidate: &PluginVersion,
        comparison: &mut Comparison,
    ) -> Result<(), String> {
        let read = tokio::task::spawn_blocking(move || {
            let expected =
                self.active.as_ref().map(|active| self.read(active, "the active version")).transpose()?;
            Ok::<_, String>((expected.unwrap_or_default(), self.read(&self.candidate, "this version")?))
        });
        let (expected, carried) = read.await.map_err(|_| "reading the traces was aborted".to_owned())??;
        for (name, trace) in expected {
            let found = replay(candidate, &trace).await;
            let summary = |end: &TraceEnd| VerdictSummary::new(end.outcome(), end.summary());
            let change = match found {
                Ok(end) if !trace.has_same_effect(&end) => Some(("have another result", summary(&end))),
                Ok(end) if carried.iter().all(|(other, _)| *other != name) => {
                    Some(("no longer be carried", summary(&end)))
                }
                Ok(_) => None,
                Err(error) => Some(("not be replayed", VerdictSummary::new(Outcome::Inconclusive, error))),
            };
            comparison.record(change.map(|(change, found)| {
                Difference::case(
                    "trace",
                    &name,
                    format!("the trace {name} would {change}"),
                    [summary(&trace.end), found],
                )
            }));
        }
        Ok(())
    }

    fn read(&self, digests: &PluginDigests, owner: &str) -> Result<Vec<(String, CallTrace)>, String> {
        let package = self.store.package(digests).map_err(|error| {
            tracing::error!(%error, "failed to read the files of a plugin version");
            format!("the files of {owner} cannot be read; see the node's log")
        })?;
        carried_traces(&package.files.wasm)
            .map_err(|error| format!("the traces of {owner} are invalid: {error}"))
    }
}

async fn replay(candidate: &PluginVersion, trace: &CallTrace) -> Result<TraceEnd, String> {
    for _ in 1..ATTEMPTS {
        match candidate.replay(trace).await {
            Ok(end @ TraceEnd::Error { .. }) if !trace.has_same_effect(&end) => {}
            result => return result.map_err(|error| error.to_string()),
        }
    }
    candidate.replay(trace).await.map_err(|error| error.to_string())
}
