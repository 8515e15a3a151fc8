//! Compares the lists that two versions of a push filter or a member lookup produce.

use super::PluginUsers;
use crate::registry::RolloutRegistry;
use muster_core::plugin::{FoundMember, LookupResponse};
use muster_core::rollout::{Comparison, Difference};
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::PluginVersion;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Rejects a filter version that selects no instances where the active one selects some.
pub(super) async fn compare_filters(
    candidate: &PluginVersion,
    active: &PluginVersion,
    users: &PluginUsers,
    secrets: &SecretStore,
    registry: &dyn RolloutRegistry,
) -> Result<Comparison, String> {
    for (settings, snapshot) in &users.lists {
        let resolve = |of: &PluginVersion| secrets.resolve(&of.descriptor(), settings).map(Arc::new).ok();
        let (Some(new), Some(old)) = (resolve(candidate), resolve(active)) else { continue };
        let selected = registry.count_selected(candidate, snapshot, &new).await;
        let before = registry.count_selected(active, snapshot, &old).await;
        if let (Some(0), Some(before @ 1..)) = (selected, before) {
            return Err(format!(
                "it selects none of the {} instances of {}, but the active version selects {before}",
                snapshot.instances.len(),
                snapshot.key
            ));
        }
    }
    Ok(Comparison::default())
}

/// Repeats the latest lookup with both versions. The results are not applied.
pub(super) async fn compare_lookups(
    candidate: &PluginVersion,
    active: &PluginVersion,
) -> Result<Comparison, String> {
    let mut comparison = Comparison::default();
    let Some((before, after)) = active.repeat_last_lookup().zip(candidate.repeat_last_lookup()) else {
        return Ok(comparison);
    };
    // If the source is unavailable, there is nothing to compare with.
    let Ok(LookupResponse::Changed { members: before, .. }) = before.await else { return Ok(comparison) };
    let found = match after.await {
        Ok(LookupResponse::Changed { members, .. }) => members,
        Ok(LookupResponse::Unchanged(_)) => Vec::new(),
        Err(error) => return Err(format!("it fails where the active version finds members: {error}")),
    };
    comparison.record(Difference::lookup(&addresses(&before), &addresses(&found)));
    Ok(comparison)
}

fn addresses(members: &[FoundMember]) -> BTreeSet<String> {
    let address = |member: &FoundMember| match member.port {
        Some(port) => format!("{}:{port}", member.address),
        None => member.address.clone(),
    };
    members.iter().map(address).collect()
}
