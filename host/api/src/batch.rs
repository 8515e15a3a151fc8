//! Several requests in one.

use crate::configs::GetConfigState;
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
    ConfigReadBatch: Post "/v3/admin/muster/configs/batch/read", Read Configs => Vec<Option<BatchedResponse>>,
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

    /// Get the versions and contents of several configurations in one request.
    ///
    /// It works like a batch of writes to services.
    pub struct ConfigReadBatch(pub Batch);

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
    const fn of<R: Route, B: Route>() -> (Method, &'static str, &'static str) {
        (R::METHOD, R::PATH, B::PATH)
    }
    const BATCHED: [(Method, &str, &str); 12] = [
        of::<GetServiceState, ReadBatch>(),
        of::<ValidateServiceChange, ReadBatch>(),
        of::<ValidateCheck, ReadBatch>(),
        of::<TestCheck, WriteBatch>(),
        of::<CreateService, WriteBatch>(),
        of::<UpdateService, WriteBatch>(),
        of::<UpdateServiceCluster, WriteBatch>(),
        of::<RemoveCheck, WriteBatch>(),
        of::<RegisterInstance, WriteBatch>(),
        of::<PatchInstance, WriteBatch>(),
        of::<DeregisterInstance, WriteBatch>(),
        of::<GetConfigState, ConfigReadBatch>(),
    ];
    let (.., batch) = BATCHED.iter().find(|route| (route.0.as_str(), route.1) == (method, path))?;
    Some(batch)
}
