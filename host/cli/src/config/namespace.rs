//! Detects a namespace's display name given instead of its id.

use super::ConfigScopeArgs;
use http::Method;
use hyper::body::Bytes;
use muster_core::config::canonical_namespace;
use muster_core::ids::PUBLIC;
use serde_json::Value;

/// Returns whether the namespace of `scope` exists, or `None` if the namespaces cannot be listed.
///
/// # Errors
/// Fails if no namespace has this id, but one has it as its name.
pub(super) async fn check(scope: &ConfigScopeArgs) -> Result<Option<bool>, String> {
    let id = canonical_namespace(&scope.namespace);
    if id == PUBLIC {
        return Ok(Some(true));
    }
    // A user may have access to configurations without the permission to list namespaces.
    let listed = scope.server.request(Method::GET, "/v3/admin/core/namespace/list", Bytes::new()).await;
    let Ok(Value::Array(namespaces)) = listed else { return Ok(None) };
    if namespaces.iter().any(|namespace| namespace["namespace"] == id) {
        return Ok(Some(true));
    }
    match namespaces.iter().find(|namespace| namespace["namespaceShowName"] == id) {
        Some(named) => Err(format!(
            "{id:?} is the name of a namespace, but --namespace takes its id: pass --namespace {}",
            named["namespace"]
        )),
        None => Ok(Some(false)),
    }
}
