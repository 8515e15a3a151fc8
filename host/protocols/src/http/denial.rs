//! Names the least permission for a request that is denied before it reaches its handler.

use super::error::ApiError;
use super::params::Params;
use crate::access::AccessDenied;
use muster_core::access::{AccessRequirement, ResourceKind, ResourceRef};
use muster_core::base::ids::{DEFAULT_GROUP, split_grouped};
use muster_core::config::canonical_namespace;

/// The namespace of a request with a JSON body.
#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct JsonScope<'a> {
    namespace_id: &'a str,
}

/// Returns the error for a caller who does not meet a route's `requirement`.
pub(super) fn unmet(
    denied: AccessDenied,
    requirement: AccessRequirement,
    (params, body): (&Params<'_>, &[u8]),
) -> ApiError {
    match (denied, requirement) {
        (AccessDenied::Forbidden, AccessRequirement::Permission(action, kind)) => {
            ApiError::forbidden(action, &requested(kind, params, body))
        }
        _ => denied.into(),
    }
}

/// Returns the object that the parameters name, or else their namespace. It only words the denial.
fn requested<'a>(kind: ResourceKind, params: &'a Params<'_>, body: &'a [u8]) -> ResourceRef<'a> {
    let in_body = || serde_json::from_slice::<JsonScope<'a>>(body).ok().map(|scope| scope.namespace_id);
    let namespace = params.get_any(&["namespaceId", "tenant"]).or_else(in_body);
    let group = params.get_any(&["groupName", "group"]).unwrap_or(DEFAULT_GROUP);
    let object = match kind {
        ResourceKind::Configs => params.get("dataId").map(|name| (group, name)),
        ResourceKind::Services => {
            params.get("serviceName").map(|name| split_grouped(name).unwrap_or((group, name)))
        }
        _ => None,
    };
    let Some((group, name)) = object else {
        return ResourceRef::all_in(kind, namespace.map_or("*", canonical_namespace));
    };
    ResourceRef { kind, namespace: canonical_namespace(namespace.unwrap_or_default()), group, name }
}
