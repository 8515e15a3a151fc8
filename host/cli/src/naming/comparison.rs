//! Reports what a binding would change.

use super::dry_run::warn_of_imported;
use crate::node_api::NodeClient;
use crate::output::{count, or_dash, rows};
use crate::warn;
use muster_api::naming::{BindingComparison, CompareCheckBinding, ComparedService, PlannedChecks};
use muster_core::checks::check_binding::{ANY, BindingScope, InstanceKinds};
use std::collections::BTreeMap;

/// Warns of likely mistakes, and if the comparison says nothing about some instances. Returns whether that
/// leaves the check in doubt, which it does not for imported instances that it will never probe.
pub(super) async fn warn_of_gaps(
    server: &NodeClient,
    request: &CompareCheckBinding,
    comparison: &BindingComparison,
) -> bool {
    let scope = &request.scope;
    for warning in &comparison.warnings {
        warn(format!("the check for {scope}: {warning}"));
    }
    let covers_nothing = comparison.total(|service| service.covered) == 0;
    if covers_nothing {
        let cause = exclusion(server, request, comparison).await.map(|cause| format!(". {cause}"));
        let cause = cause.unwrap_or_default();
        warn(format!("the binding of {scope} covers no instance now, so its check was not tried{cause}"));
    }
    let inconclusive = comparison.total(|service| service.inconclusive);
    if inconclusive > 0 {
        warn(format!("the check for {scope} gives no verdict on {}", count(inconclusive, "instance")));
    }
    warn_of_imported(&format!("the binding of {scope}"), comparison.total(|service| service.copied));
    covers_nothing || inconclusive > 0
}

/// Explains why a binding covers no instance of its services, if they have any. It widens the scope by one
/// flag at a time, and probes nothing.
async fn exclusion(
    server: &NodeClient,
    request: &CompareCheckBinding,
    comparison: &BindingComparison,
) -> Option<&'static str> {
    if comparison.total(|service| service.overridden) > 0 {
        return Some(
            "Another check takes precedence: see `muster check list`, and remove a service's own check with \
             `muster service check NAME --reset`",
        );
    }
    if !comparison.services.is_empty() {
        return None;
    }
    let any_kind = BindingScope { instances: InstanceKinds::All, ..request.scope.clone() };
    let any_cluster = BindingScope { cluster: ANY.into(), ..any_kind.clone() };
    let any_metadata = BindingScope { metadata: BTreeMap::new(), ..any_cluster.clone() };
    let other_kind = match request.scope.instances {
        InstanceKinds::Ephemeral => "The instances are persistent: pass --instances persistent",
        _ => "The instances are ephemeral: pass --instances ephemeral",
    };
    let mut tried = request.scope.clone();
    for (scope, cause) in [
        (any_kind, other_kind),
        (any_cluster, "The instances are in other service clusters: change --cluster"),
        (any_metadata, "The instances have other metadata: change --match"),
    ] {
        if std::mem::replace(&mut tried, scope.clone()) == scope {
            continue;
        }
        let check = request.check.clone();
        let planned = PlannedChecks::default();
        let wider = CompareCheckBinding { scope, check, time_limit_millis: Some(0), planned };
        let wider = server.send(&wider, |request| request.read_only()).await.ok()?.data;
        if !wider.services.is_empty() {
            return Some(cause);
        }
    }
    None
}

/// Describes what would change in a service.
pub(super) fn changes(service: &ComparedService) -> String {
    let counts = [
        (service.failing, "would fail"),
        (service.recovering, "would recover"),
        (service.inconclusive, "without a verdict"),
        (service.not_probed, "not probed"),
        (service.overridden, "with another check"),
        (service.copied, "copied and not checked"),
    ];
    let parts =
        counts.iter().filter(|(number, _)| *number > 0).map(|(number, what)| format!("{number} {what}"));
    let example = service.example.as_ref().map(|example| format!(" ({example})")).unwrap_or_default();
    or_dash(parts.collect::<Vec<_>>().join(", ") + &example)
}

pub(super) fn print(comparison: &BindingComparison) {
    if comparison.services.is_empty() {
        return;
    }
    let cells = comparison.services.iter().map(|service| {
        vec![
            service.namespace_id.clone(),
            service.group_name.clone(),
            service.service_name.clone(),
            format!("{}/{}", service.passing, service.covered),
            changes(service),
        ]
    });
    rows(&["NAMESPACE", "GROUP", "SERVICE", "PASS", "CHANGES"], cells);
}
