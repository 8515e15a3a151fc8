//! Warnings about changes that can send writers to the wrong server.

use crate::warn;
use muster_api::naming::{EffectiveCheck, InstanceHealth, InstanceState, ServiceContents};
use muster_base::escape;
use muster_command::service_client::ServiceClient;
use muster_core::facts::KEY_SINGLE_PRIMARY;
use muster_core::service::NO_CHECKER;

fn has_single_primary(state: &ServiceContents) -> bool {
    state.metadata.get(KEY_SINGLE_PRIMARY).is_some_and(|value| value == "true")
}

/// Warns if a service stops declaring a single primary.
pub(super) fn warn_of_lost_primary(
    client: &ServiceClient<'_>,
    before: &ServiceContents,
    after: &ServiceContents,
) {
    if has_single_primary(before) && !has_single_primary(after) {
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
    let is_lost = has_single_primary(before)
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

/// Warns that a failover tool knows nothing of drains.
pub(super) fn warn_of_disabled_standby(instance: &InstanceState) {
    if instance.check.health == InstanceHealth::Standby {
        warn(format!(
            "{} is a standby. Keep your failover tool from promoting it: while it is disabled, it gets no \
             writers, and a former primary that returns gets them again",
            escape::line(&instance.address())
        ));
    }
}
