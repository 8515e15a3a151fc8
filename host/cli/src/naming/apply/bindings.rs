//! The check bindings of a file.

use super::plan::Action;
use crate::naming::check_text::scope_arguments;
use crate::naming::comparison::{changes, warn_of_gaps};
use crate::naming::dry_run::{REFUSAL, refuse_majority};
use crate::naming::replaced_binding::inherit_options;
use crate::node_api::NodeClient;
use crate::{Failure, warn};
use muster_api::naming::{
    BindCheck, BindingComparison, CheckBinding, CheckDefinition, CompareCheckBinding, ListCheckBindings,
    PlannedChecks,
};
use muster_core::ServiceKey;
use muster_core::checks::check_binding::BindingScope;
use muster_core::model::service::ClusterSettings;
use muster_settings::declaration::{DeclaredBinding, DeclaredService};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Maximum number of services that the warnings about one binding name.
const MAX_NAMED_SERVICES: usize = 10;

pub(super) type DeclaredBindings = BTreeMap<BindingScope, DeclaredBinding>;

/// Returns the declared check that all instances of a service cluster get once it has none of its own.
pub(super) fn successor<'a>(
    declared: &'a DeclaredBindings,
    (service, cluster): (&ServiceKey, &str),
    is_ephemeral: bool,
) -> Option<&'a ClusterSettings> {
    let covering = declared.iter().filter(|(scope, _)| {
        scope.clusters().covers_cluster(service, cluster) && scope.instances.includes(is_ephemeral)
    });
    let (scope, binding) = covering.max_by_key(|(scope, _)| scope.clusters().specificity())?;
    (scope.metadata.is_empty() && binding.check.port_key.is_none()).then_some(&binding.check.settings)
}

/// Names the other bindings in the namespaces of a file. One may be left of a commit that was reverted, but
/// may as well belong to another file, so it stays.
pub(super) async fn warn_of_undeclared_bindings(
    server: &NodeClient,
    services: &[DeclaredService],
    declared: &DeclaredBindings,
) {
    let bound = declared.keys().map(|scope| scope.namespace.as_str());
    let namespaces: BTreeSet<_> = services.iter().map(|one| one.key.namespace()).chain(bound).collect();
    let stored = match server.call(&ListCheckBindings {}).await {
        Ok(stored) => stored.data,
        Err(failure) => return warn(format!("cannot tell whether there are other bindings: {failure}")),
    };
    for CheckBinding { scope, .. } in stored.iter().filter(|one| one.check.is_some()) {
        if namespaces.contains(scope.namespace.as_str()) && !declared.contains_key(scope) {
            warn(format!(
                "binding {scope} is not in the file, and stays; to remove it, run `muster check unbind {}`",
                scope_arguments(scope)
            ));
        }
    }
}

/// A declared binding that differs from the stored one.
pub(super) struct BindingChange {
    pub action: Action,
    /// The number of bindings that the node can still add, if it tells.
    pub room: Option<usize>,
    pub request: BindCheck,
}

/// Returns the request that compares a binding.
fn comparison_of(request: &BindCheck, planned: PlannedChecks, time_limit: Duration) -> CompareCheckBinding {
    let BindCheck { scope, check, .. } = request.clone();
    CompareCheckBinding { scope, check, time_limit_millis: time_limit.as_millis().try_into().ok(), planned }
}

async fn compare(server: &NodeClient, request: &CompareCheckBinding) -> Result<BindingComparison, Failure> {
    Ok(server.call_plugin(request, &request.check.health_checker.kind).await?.data)
}

impl BindingChange {
    /// Has the node validate a binding, and returns the change that it needs.
    pub(super) async fn plan(
        server: &NodeClient,
        scope: &BindingScope,
        declared: &DeclaredBinding,
        prune: bool,
    ) -> Result<Option<Self>, Failure> {
        let DeclaredBinding { ref check, readiness, hide_failing } = *declared;
        let check = CheckDefinition { readiness, hide_failing, ..check.into() };
        let mut request = BindCheck { scope: scope.clone(), check, force: true };
        let invalid = |reason| Failure::failed(format!("binding {scope}: {reason}\nnothing was changed"));
        let unprobed = |request: &BindCheck| comparison_of(request, PlannedChecks::default(), Duration::ZERO);
        let mut current = compare(server, &unprobed(&request)).await.map_err(invalid)?;
        if current.exists && !current.stored {
            request.check.protect_threshold = request.check.protect_threshold.or(prune.then_some(0.0));
            inherit_options(server, scope, &mut request.check).await.map_err(invalid)?;
            current = compare(server, &unprobed(&request)).await.map_err(invalid)?;
        }
        let action = if current.exists { Action::Update } else { Action::Create };
        Ok((!current.stored).then_some(Self { action, room: current.room, request }))
    }

    /// Probes the instances for at most `time_limit`, and warns unless the healthy ones pass.
    /// Returns whether they do. It skips those for which another `planned` check takes precedence.
    /// Unless it `is_forced`, fails if most instances of a service do, or one changes its role.
    pub(super) async fn passes_or_warn(
        &self,
        server: &NodeClient,
        planned: &PlannedChecks,
        time_limit: Duration,
        is_forced: bool,
    ) -> Result<bool, Failure> {
        let scope = &self.request.scope;
        let request = comparison_of(&self.request, planned.clone(), time_limit);
        let comparison = match compare(server, &request).await {
            Ok(comparison) => comparison,
            Err(reason) => {
                warn(format!("binding {scope} could not be tried: {reason}"));
                return Ok(false);
            }
        };
        let lacks_verdicts = warn_of_gaps(server, &request, &comparison).await;
        let objection =
            comparison.objection().inspect(|objection| warn(format!("binding {scope}: {objection}")));
        let mut changed = comparison.services.iter().filter(|one| one.example.is_some());
        for service in changed.by_ref().take(MAX_NAMED_SERVICES) {
            warn(format!("service {}: {}", service.service_name, changes(service)));
        }
        if let omitted @ 1.. = changed.count() {
            warn(format!("binding {scope}: further services that would change: {omitted}"));
        }
        for service in comparison.services.iter().filter(|_| !is_forced) {
            let subject = format!("in service {}, binding {scope}", service.service_name);
            if service.changing_role > 0 {
                return Err(Failure::failed(format!("{subject} changes the roles. {REFUSAL}")));
            }
            refuse_majority(&subject, service.failing, service.passing)?;
        }
        Ok(!lacks_verdicts && objection.is_none())
    }

    fn details(&self) -> Vec<String> {
        let check = &self.request.check;
        let mut details = vec![check.health_checker.kind.clone()];
        let flag =
            |name: &str, value: Option<bool>| Some(format!("{}{name}", if value? { "" } else { "no " }));
        details.extend(flag("readiness", check.readiness));
        details.extend(flag("hide-failing", check.hide_failing));
        details.extend(check.protect_threshold.map(|share| format!("protect-threshold {share}")));
        details
    }

    pub(super) fn describe(&self) -> String {
        format!("{} binding {}: {}", self.action.as_str(), self.request.scope, self.details().join(", "))
    }

    pub(super) fn report(&self, status: &str) -> Value {
        let scope = &self.request.scope;
        json!({
            "action": self.action,
            "kind": "binding",
            "namespaceId": scope.namespace,
            "groupName": scope.group,
            "serviceName": scope.service,
            "name": scope.to_string(),
            "details": self.details(),
            "status": status,
        })
    }
}
