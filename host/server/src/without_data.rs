//! The requests that a node serves without its durable data.
//! One that has withdrawn serves only those about itself.
//!
//! The front ends refuse every other request, so that a member with a new disk, or with corrupt or stale
//! data, never reports that something does not exist. A new route or gRPC request is also refused unless it
//! is added here.

use muster_core::access::{AccessRequirement, ResourceKind};
use muster_protocols::http::router::Prerequisite;

/// Health and monitoring routes, and those that the CLI needs to sign its requests.
const NODE_ROUTES: &[&str] = &[
    "GET /actuator/health",
    "GET /actuator/health/liveness",
    "GET /actuator/health/readiness",
    "GET /actuator/prometheus",
    "GET /metrics",
    "GET /v1/console/health/liveness",
    "GET /v1/console/health/readiness",
    "GET /v1/console/server/state",
    "GET /v1/cs/health",
    "ANY /v1/ns/health/server",
    "GET /v1/ns/operator/metrics",
    "GET /v1/ns/operator/server/status",
    "GET /v1/ns/operator/servers",
    "GET /v2/console/health/liveness",
    "GET /v2/console/health/readiness",
    "GET /v3/admin/core/state",
    "GET /v3/admin/core/state/liveness",
    "GET /v3/admin/core/state/readiness",
    "GET /v3/admin/muster/access/file",
    "GET /v3/admin/muster/access/rights",
    "GET /v3/admin/muster/openapi.json",
    "GET /v3/console/health/liveness",
    "GET /v3/console/health/readiness",
    "GET /v3/console/server/state",
];

/// Ephemeral instances need no quorum. A persistent one is written by the leader, and a list that may depend
/// on durable data is refused by `ListBuilder::ensure_current`.
const INSTANCE_ROUTES: &[&str] = &[
    "POST /v1/ns/instance",
    "DELETE /v1/ns/instance",
    "PUT /v1/ns/instance/beat",
    "GET /v1/ns/instance/list",
    "POST /v2/ns/instance",
    "DELETE /v2/ns/instance",
    "PUT /v2/ns/instance/beat",
    "GET /v2/ns/instance/list",
    "POST /v3/client/ns/instance",
    "DELETE /v3/client/ns/instance",
    "GET /v3/client/ns/instance/list",
];

/// The gRPC counterparts of both lists.
pub(crate) const GRPC_REQUESTS: &[&str] = &[
    "HealthCheckRequest",
    "InstanceRequest",
    "BatchInstanceRequest",
    "ServiceQueryRequest",
    "SubscribeServiceRequest",
];

/// Returns what an HTTP route needs.
/// The member and Raft routes need nothing, since they diagnose and repair an unfit member.
pub(crate) fn prerequisite(method: &str, path: &str, permission: AccessRequirement) -> Prerequisite {
    let is_in = |routes: &[&str]| routes.iter().any(|listed| listed.split_once(' ') == Some((method, path)));
    match permission {
        AccessRequirement::Permission(_, ResourceKind::Members) => Prerequisite::None,
        _ if is_in(NODE_ROUTES) => Prerequisite::None,
        _ if is_in(INSTANCE_ROUTES) => Prerequisite::Serving,
        _ => Prerequisite::Data,
    }
}
