//! Several requests about services in one.

use crate::naming::{
    CreateService, DeregisterInstance, GetServiceState, PatchInstance, RegisterInstance, RemoveCheck,
    UpdateService, UpdateServiceCluster, ValidateCheck, ValidateServiceChange,
};
use crate::views::TestCheck;
use crate::{Input, Method, Route};
use std::collections::BTreeMap;

/// Maximum number of requests in a batch.
pub const MAX_BATCH_REQUESTS: usize = 256;
/// Maximum size of the body of a batch.
pub const MAX_BATCH_BYTES: usize = 1 << 20;

routes! {
    ReadBatch: Post "/v3/admin/muster/services/batch/read", Read Services => Vec<Option<BatchedResponse>>,
        input = Input::Json;
    WriteBatch: Post "/v3/admin/muster/services/batch/write", Write Services => Vec<Option<BatchedResponse>>,
        input = Input::Json;
}

types! {
    /// Get the states of services, and validate changes and checks, in one request.
    ///
    /// It works like a batch of writes.
    pub struct ReadBatch(pub Batch);

    /// Change services, their checks and their instances in one request.
    ///
    /// The requests run concurrently, and each succeeds or fails by itself, with its own permissions, rate
    /// limits and audit entry. A response is `null` if the request must be sent alone: the node has run out
    /// of time before it, or the result of a query or test exceeds 64 KiB.
    pub struct WriteBatch(pub Batch);

    #[serde(deny_unknown_fields)]
    pub struct Batch {
        /// At most 256, with 1 MiB in all.
        pub requests: Vec<BatchedRequest>,
    }

    #[serde(deny_unknown_fields)]
    pub struct BatchedRequest {
        pub method: String,
        /// Below the context path, and without a query.
        pub path: String,
        /// The parameters, encoded as in a query.
        pub params: String,
    }

    pub struct BatchedResponse {
        pub status: u16,
        /// Those whose name begins with `muster-`.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        pub headers: BTreeMap<String, String>,
        pub body: String,
    }
}

/// Returns the path of the batch that takes a route, if any does.
pub fn batch_path(method: &str, path: &str) -> Option<&'static str> {
    const fn of<R: Route>() -> (Method, &'static str, bool) {
        use muster_core::access::{AccessRequirement, Action};
        (R::METHOD, R::PATH, matches!(R::ACCESS, AccessRequirement::Permission(Action::Write, _)))
    }
    const BATCHED: [(Method, &str, bool); 11] = [
        of::<GetServiceState>(),
        of::<ValidateServiceChange>(),
        of::<ValidateCheck>(),
        of::<TestCheck>(),
        of::<CreateService>(),
        of::<UpdateService>(),
        of::<UpdateServiceCluster>(),
        of::<RemoveCheck>(),
        of::<RegisterInstance>(),
        of::<PatchInstance>(),
        of::<DeregisterInstance>(),
    ];
    let (.., is_write) = BATCHED.iter().find(|route| (route.0.as_str(), route.1) == (method, path))?;
    Some(if *is_write { WriteBatch::PATH } else { ReadBatch::PATH })
}
