//! Carries options over from the binding that `check bind` or `apply` replaces.

use super::check_text::dropped_options;
use crate::node_api::NodeClient;
use crate::{Failure, warn};
use muster_api::naming::{CheckDefinition, ListCheckBindings};
use muster_core::checks::check_binding::BindingScope;

/// Gives `check` the stored protection threshold unless it has one, and warns of the options that it drops.
/// A threshold of 0 removes the stored one.
pub(super) async fn inherit_options(
    server: &NodeClient,
    scope: &BindingScope,
    check: &mut CheckDefinition,
) -> Result<(), Failure> {
    let bindings = server.call(&ListCheckBindings {}).await?.data;
    let replaced = bindings.into_iter().find(|stored| stored.scope == *scope).and_then(|stored| stored.check);
    if let Some(replaced) = replaced.filter(|_| check.health_checker.kind != "NONE") {
        // Without its threshold, the next outage would send all calls to the last passing instance.
        check.protect_threshold = check.protect_threshold.or(replaced.protect_threshold);
        let dropped = dropped_options(&replaced, check);
        if !dropped.is_empty() {
            warn(format!(
                "binding {scope} has {dropped}, and its replacement does not; repeat what should stay"
            ));
        }
    }
    check.protect_threshold.take_if(|share| *share <= 0.0);
    Ok(())
}
