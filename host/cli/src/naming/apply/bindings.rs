//! The check bindings of a file.

use super::plan::Action;
use crate::naming::comparison::{changes, warn_of_gaps};
use crate::naming::dry_run::refuse_majority;
use crate::naming::replaced_binding::inherit_options;
use crate::node_api::NodeClient;
use crate::{Failure, warn};
use muster_api::naming::{BindCheck, BindingComparison, CheckDefinition, CompareCheckBinding, PlannedChecks};
use muster_core::check_binding::BindingScope;
use muster_settings::declaration::DeclaredBinding;
use serde_json::{Value, json};
use std::time::Duration;

/// Maximum number of services that the warnings about one binding name.
const MAX_NAMED_SERVICES: usize = 10;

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
    ) -> Result<Option<Self>, Failure> {
        let DeclaredBinding { ref check, readiness, hide_failing } = *declared;
        let check = CheckDefinition { readiness, hide_failing, ..check.into() };
        let mut request = BindCheck { scope: scope.clone(), check, force: true };
        let invalid = |reason| Failure::failed(format!("binding {scope}: {reason}\nnothing was changed"));
        let unprobed = |request: &BindCheck| comparison_of(request, PlannedChecks::default(), Duration::ZERO);
        let mut current = compare(server, &unprobed(&request)).await.map_err(invalid)?;
        if current.exists && !current.stored {
            inherit_options(server, scope, &mut request.check).await.map_err(invalid)?;
            current = compare(server, &unprobed(&request)).await.map_err(invalid)?;
        }
        let action = if current.exists { Action::Update } else { Action::Create };
        Ok((!current.stored).then_some(Self { action, room: current.room, request }))
    }

    /// Probes the instances for at most `time_limit`, and warns unless the healthy ones pass.
    /// Returns whether they do. It skips those for which another `planned` check takes precedence.
    /// Unless it `is_forced`, fails if most instances of a service do.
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
