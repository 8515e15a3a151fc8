//! Calls a filter in probation, under the supervision of its previous version.

use super::candidates::SnapshotCandidates;
use super::comparison::{addresses, describe, merge_reads};
use futures_util::future::BoxFuture;
use muster_core::plugin::Selection;
use muster_core::rollout::{CallEffect, Difference, fingerprint};
use muster_rollout::{TrialInput, VersionTrial};
use muster_wasm::{FilterCall, PluginError, PluginVersion, SubscriberReads};
use std::sync::atomic::{AtomicU64, Ordering};

type Selected = (Selection, SubscriberReads);

/// Returns the selection to use, with the attributes that either version read: the comparison holds only for
/// subscribers that neither tells apart.
pub(super) async fn select(
    trial: &VersionTrial,
    call: FilterCall,
    list: &SnapshotCandidates,
) -> Result<Selected, PluginError> {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let input = ListInput { call, list, serial: CALLS.fetch_add(1, Ordering::Relaxed) };
    let ((selection, mut reads), other) = trial.supervise(&input).await?;
    merge_reads(&mut reads, other.map(|(_, reads)| reads).unwrap_or_default());
    Ok((selection, reads))
}

struct ListInput<'a> {
    call: FilterCall,
    list: &'a SnapshotCandidates,
    /// Each list is a target of its own, because a change of the service is no change of the baseline.
    serial: u64,
}

impl ListInput<'_> {
    fn indices(&self, (selection, _): &Selected) -> Vec<u32> {
        match selection {
            Selection::All => (0..).take(self.list.instances().len()).collect(),
            Selection::Only(indices) => indices.clone(),
        }
    }
}

impl TrialInput for ListInput<'_> {
    type Output = Selected;
    const IS_FIXED: bool = true;

    fn target(&self) -> u64 {
        fingerprint(&self.serial)
    }

    fn call<'a>(&'a self, version: &'a PluginVersion) -> BoxFuture<'a, Result<Selected, PluginError>> {
        version.select(self.call.clone())
    }

    fn effect(&self, output: &Selected) -> CallEffect {
        CallEffect::of(&self.indices(output))
    }

    fn difference(&self, baseline: &Selected, candidate: &Selected) -> Option<Difference> {
        let labels = [baseline, candidate].into_iter().flat_map(|(_, reads)| reads.labels.keys()).collect();
        let [before, after] = [baseline, candidate].map(|output| addresses(self.list, &self.indices(output)));
        Difference::filter(&self.call.service, describe(&self.call.subscriber, &labels), &before, &after)
    }
}
