//! Warnings about changes that can send writers to the wrong server.

use crate::warn;
use muster_api::naming::{EffectiveCheck, ServiceContents};
use muster_command::service_client::ServiceClient;
use muster_core::model::service::{FOLLOW_REPLICATION, NO_CHECKER, SETTING_REPLICATION};
use muster_core::verdicts::facts::KEY_SINGLE_PRIMARY;

fn declaration(state: &ServiceContents) -> Option<&str> {
    state.metadata.get(KEY_SINGLE_PRIMARY).map(String::as_str)
}

/// Warns if a service stops declaring a single primary.
pub(super) fn warn_of_lost_primary(
    client: &ServiceClient<'_>,
    before: &ServiceContents,
    after: &ServiceContents,
) {
    let follows = |check: &EffectiveCheck| {
        let setting = check.health_checker.settings.get(SETTING_REPLICATION);
        check.is_stored() && setting.is_some_and(|value| value == FOLLOW_REPLICATION)
    };
    let keeps_it =
        declaration(after).map_or_else(|| before.checks.iter().any(follows), |value| value == "true");
    if before.primary.is_some() && !keeps_it {
        warn(format!(
            "{} loses its single primary, so its writers also get former primaries that accept writes. \
             To keep it, declare `single-primary = true`",
            client.label()
        ));
    }
}

/// Warns if a service with one primary loses the check that tells its servers apart. `after` is the type of
/// the new check, if that is known. Returns whether it has warned.
pub(super) fn warn_of_lost_roles(
    client: &ServiceClient<'_>,
    before: &ServiceContents,
    cluster: &str,
    after: Option<&str>,
) -> bool {
    let may_report_roles = |kind: Option<&str>| kind.is_some_and(|kind| ![NO_CHECKER, "TCP"].contains(&kind));
    let is_lost = before.primary.is_some()
        && may_report_roles(before.check(cluster).map(EffectiveCheck::kind))
        && !may_report_roles(after);
    if is_lost {
        warn(format!(
            "{} has a single primary. Without a check that reports roles, its writers also get replicas and \
             former primaries",
            client.label()
        ));
    }
    is_lost
}
