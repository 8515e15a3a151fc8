//! HTTP API for configurations (`/v1/cs`, `/v2/cs`, `/v3/…/cs`) and namespaces.
//!
//! Shared logic is in `common` and `search`. The API versions differ in parameter names, JSON shapes
//! (`views`) and error formats.

mod ask;
mod capacity;
mod change;
mod explain;
mod history;
mod listen;
mod lists;
mod namespaces;
mod search;
mod search_result;
mod slots;
mod text;
mod transfer;
mod v1;
mod v2;
mod v3;
mod views;

pub(crate) use ask::kind;
pub use listen::all_changed;

use crate::guards::GuardError;
use crate::{Configs, PublishError, ReadError};
use ::http::StatusCode;
use muster_base::status::NodeStatus;
use muster_cluster::Peers;
use muster_core::access::Thing;
use muster_core::config::{Over, Scope};
use muster_protocols::http::codes::{self, Code};
use muster_protocols::http::reply::Reply;
use muster_protocols::http::{ApiError, Routes, Table, Unchanged};
use slots::Slots;
use std::collections::BTreeSet;
use std::sync::Arc;

type Call<'a> = muster_protocols::http::Call<'a, Centre>;

/// State of the configuration routes.
pub struct Centre {
    configs: Configs,
    /// Large exports, imports, clones and searches in contents.
    text_searches: Slots,
    /// Long lists that are being sent.
    long_lists: Slots,
    /// Large history records that are being sent.
    past_texts: Slots,
    /// Searches for the listeners at an address.
    listener_scans: Slots,
    status: Arc<NodeStatus>,
    /// Returns the namespaces in use outside the configuration centre.
    used: Box<dyn Fn() -> BTreeSet<String> + Send + Sync>,
    /// Client for requests to other members.
    peers: Peers,
}

impl Centre {
    /// Creates the state. `used_namespaces` returns the namespaces in use outside the configuration centre,
    /// which are listed too.
    pub fn new(
        configs: Configs,
        status: Arc<NodeStatus>,
        used: impl Fn() -> BTreeSet<String> + Send + Sync + 'static,
        peers: Peers,
    ) -> Arc<Self> {
        Arc::new(Self {
            configs,
            // Nacos has two workers for all callers together (`ConfigControllerV3`).
            text_searches: Slots::new(5, 2),
            long_lists: Slots::new(12, 4),
            past_texts: Slots::new(12, 4),
            listener_scans: Slots::new(5, 2),
            status,
            used: Box::new(used),
            peers,
        })
    }
}

/// Marks the response to a write that changed nothing, which keeps it out of the audit log.
fn unchanged(mut reply: Reply) -> Reply {
    reply.extensions_mut().insert(Unchanged);
    reply
}

/// See [`crate::offload_if`].
async fn offload_if<T: Send + 'static>(
    is_heavy: bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    crate::offload_if(is_heavy, work).await.map_err(|error| ApiError::fault(&error))
}

/// Registers all configuration and namespace routes.
pub fn routes(table: &mut Table, centre: &Arc<Centre>) {
    let mut of_configs: Routes<'_, Centre> = table.of(centre, Thing::Configs);
    v1::routes(&mut of_configs);
    v2::routes(&mut of_configs);
    v3::routes(&mut of_configs);
    explain::routes(&mut of_configs);
    let mut of_namespaces = table.of(centre, Thing::Namespaces);
    namespaces::routes(&mut of_namespaces);
    // Write permission on configurations must not allow raising their quota.
    capacity::routes(&mut of_namespaces);
}

impl From<GuardError> for ApiError {
    fn from(error: GuardError) -> Self {
        if error == GuardError::Labels {
            return Self::refused(codes::CONFIG_GRAY_RULE_FORMAT_INVALID, error.to_string());
        }
        Self::illegal(error.to_string())
    }
}

impl From<PublishError> for ApiError {
    fn from(error: PublishError) -> Self {
        match error {
            PublishError::Unfit(unfit) => Self::illegal(unfit.to_string()),
            PublishError::Syntax { .. } => Self::illegal(error.to_string()),
            PublishError::Judge => Self::fault(&error),
            PublishError::Over(over) => Self::refused(code_of(&over), over.to_string()),
            PublishError::Torn => Self::unavailable(&error),
            PublishError::Conflict => {
                Self::coded(StatusCode::INTERNAL_SERVER_ERROR, codes::RESOURCE_CONFLICT, error.to_string())
            }
            PublishError::TooMany => {
                Self::refused(codes::CONFIG_GRAY_OVER_MAX_VERSION_COUNT, error.to_string())
            }
            PublishError::Propose(error) if error.is_internal() => Self::internal(&error),
            PublishError::Propose(error) => Self::fault(&error),
        }
    }
}

/// Returns the Nacos error code for an exceeded quota.
pub(crate) const fn code_of(over: &Over) -> Code {
    match over {
        Over::Many { scope: Scope::Cluster, .. } => codes::OVER_CLUSTER_QUOTA,
        Over::Many { scope: Scope::Group(_), .. } => codes::OVER_GROUP_QUOTA,
        Over::Many { scope: Scope::Namespace(_), .. } => codes::OVER_TENANT_QUOTA,
        Over::Long { .. } => codes::OVER_MAX_SIZE,
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Get(error) => Self::internal(&error),
            ReadError::NotCurrent => Self::unavailable(&error),
            ReadError::Busy => Self::coded(StatusCode::CONFLICT, codes::RESOURCE_CONFLICT, error.to_string()),
        }
    }
}
