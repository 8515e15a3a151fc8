//! HTTP API for configurations (`/v1/cs`, `/v2/cs`, `/v3/…/cs`) and namespaces.
//!
//! Shared logic is in `common` and `search`. The API versions differ in parameter names, JSON shapes
//! (`views`) and error formats.

mod bases;
mod capacity;
mod catalog;
mod change;
mod changes;
mod checks;
mod common;
mod content;
mod editing;
mod encryption;
mod explain;
mod filter;
mod history;
mod listen;
mod lists;
mod namespaces;
mod reasons;
mod releases;
mod revert;
mod review;
mod search;
mod search_result;
mod terms;
mod transfer;
mod v1;
mod v2;
mod v3;
mod views;

pub use changes::MAX_CHECKED_EDITS;
pub(crate) use common::kind;
pub use listen::all_changed;

use crate::guards::GuardError;
use crate::{ConfigService, PublishError, ReadError, SecretError};
use ::http::StatusCode;
use futures_util::future::BoxFuture;
use muster_api::reasons::HasReason;
use muster_api::{Method, Route};
use muster_base::status::NodeStatus;
use muster_cluster::MemberClient;
use muster_core::Millis;
use muster_core::access::ResourceKind;
use muster_core::config::{QuotaExceeded, QuotaScope};
use muster_protocols::http::codes::{self, ResultCode};
use muster_protocols::http::reply::HttpResponse;
use muster_protocols::http::router::{DELETE, GET, POST, PUT, RouteFamily};
use muster_protocols::http::{ApiError, HttpRouteTable, HttpRoutes, RouteHandler, Unchanged};
use muster_protocols::slots::RequestSlots;
use muster_raft::ProposeError;
use std::collections::BTreeSet;
use std::sync::Arc;

type Call<'a> = muster_protocols::http::HttpCall<'a, ConfigHttpState>;

/// The current status of the author of a proposal.
#[derive(Clone, Copy, Debug)]
pub struct AuthorStatus {
    /// The account is known to be gone.
    pub is_removed: bool,
    /// An administrator has ended its logins at an identity provider.
    pub is_logged_out: bool,
}

type AuthorLookup = dyn Fn(&str, Millis) -> AuthorStatus + Send + Sync;

/// State of the configuration routes.
pub struct ConfigHttpState {
    configs: ConfigService,
    /// Limits large exports, imports, clones and content searches.
    content_scans: RequestSlots,
    /// Limits large lists that are being sent.
    large_lists: RequestSlots,
    /// Limits large history records that are being sent.
    history_reads: RequestSlots,
    /// Limits searches for the listeners at an address.
    listener_scans: RequestSlots,
    status: Arc<NodeStatus>,
    services: Box<dyn ServiceInventory>,
    /// Returns what has become of an account since a date.
    author_status: Box<AuthorLookup>,
    /// Client for requests to other members.
    peers: MemberClient,
}

/// The services of the registry, which shares its namespaces with the configuration centre.
pub trait ServiceInventory: Send + Sync {
    /// Returns the namespaces that have services.
    fn namespaces(&self) -> BTreeSet<String>;
    /// Returns whether a service of the namespace has no working instance, or had none when it was removed.
    fn has_outages(&self, namespace: &str) -> bool;
    /// Counts the services of a namespace as of the writes that this node has applied, without those that
    /// only await their expiry.
    fn count_lasting<'a>(&'a self, namespace: &'a str) -> BoxFuture<'a, Result<usize, ApiError>>;
}

impl ConfigHttpState {
    /// Creates the state. `author_status` returns what has become of an account since a date.
    pub fn new(
        configs: ConfigService,
        status: Arc<NodeStatus>,
        services: impl ServiceInventory + 'static,
        author_status: impl Fn(&str, Millis) -> AuthorStatus + Send + Sync + 'static,
        peers: MemberClient,
    ) -> Arc<Self> {
        Arc::new(Self {
            configs,
            // Nacos has two workers for all callers together (`ConfigControllerV3`).
            content_scans: RequestSlots::new(5, 2),
            large_lists: RequestSlots::new(12, 4),
            history_reads: RequestSlots::new(12, 4),
            listener_scans: RequestSlots::new(5, 2),
            status,
            services: Box::new(services),
            author_status: Box::new(author_status),
            peers,
        })
    }

    /// Returns the configuration centre.
    pub const fn configs(&self) -> &ConfigService {
        &self.configs
    }
}

/// Marks the response to a write that changed nothing, which keeps it out of the audit log.
fn unchanged(mut reply: HttpResponse) -> HttpResponse {
    reply.extensions_mut().insert(Unchanged);
    reply
}

/// See [`crate::offload_if`].
async fn offload_if<T: Send + 'static>(
    is_heavy: bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    crate::offload_if(is_heavy, work).await.map_err(|error| ApiError::server_error(&error))
}

/// Registers the route `R`, and its copy below `/v3/console`.
fn with_console<R: Route>(
    table: &mut HttpRoutes<'_, ConfigHttpState>,
    family: RouteFamily,
    handler: fn() -> RouteHandler<ConfigHttpState>,
) {
    table.route::<R>(family, handler());
    let path = R::PATH.replacen("/admin/", "/console/", 1);
    match R::METHOD {
        Method::Get => table.read(family, GET, path, handler()),
        Method::Post => table.write(family, POST, path, handler()),
        Method::Put => table.write(family, PUT, path, handler()),
        Method::Delete => table.write(family, DELETE, path, handler()),
    }
}

/// Registers all configuration and namespace routes.
pub fn routes(table: &mut HttpRouteTable, state: &Arc<ConfigHttpState>) {
    let mut config_routes: HttpRoutes<'_, ConfigHttpState> = table.scope(state, ResourceKind::Configs);
    v1::routes(&mut config_routes);
    v2::routes(&mut config_routes);
    v3::routes(&mut config_routes);
    catalog::routes(&mut config_routes);
    checks::routes(&mut config_routes);
    editing::routes(&mut config_routes);
    terms::routes(&mut config_routes);
    changes::routes(&mut config_routes);
    releases::routes(&mut config_routes);
    revert::routes(&mut config_routes);
    encryption::routes(&mut config_routes);
    explain::routes(&mut config_routes);
    let mut namespace_routes = table.scope(state, ResourceKind::Namespaces);
    namespaces::routes(&mut namespace_routes);
    // Write permission on configurations must not allow raising their quota.
    capacity::routes(&mut namespace_routes);
}

impl From<GuardError> for ApiError {
    fn from(error: GuardError) -> Self {
        if error == GuardError::Labels {
            return Self::bad_request(codes::CONFIG_GRAY_RULE_FORMAT_INVALID, error.to_string());
        }
        Self::illegal(error.to_string())
    }
}

impl From<PublishError> for ApiError {
    fn from(error: PublishError) -> Self {
        let conflict =
            |code, error: &PublishError| Self::coded(StatusCode::CONFLICT, code, error.to_string());
        let reason = error.reason();
        let response = match error {
            PublishError::InEdit(key, error) => {
                let cause = Self::from(*error);
                let code = cause.code().unwrap_or(codes::PARAMETER_VALIDATE_ERROR);
                Self::coded(cause.status(), code, format!("{key}: {}", cause.text()))
            }
            PublishError::ListedTwice => Self::illegal(error.to_string()),
            PublishError::ChangeTooLarge => Self::bad_request(codes::CHANGE_TOO_LARGE, error.to_string()),
            PublishError::NotFound => Self::not_found(codes::RESOURCE_NOT_FOUND, error.to_string()),
            PublishError::VersionConflict => conflict(codes::VERSION_CONFLICT, &error),
            PublishError::ProposalUnknown | PublishError::ProposalOutdated => {
                conflict(codes::PROPOSAL_OUTDATED, &error)
            }
            PublishError::ProposalExists => conflict(codes::PROPOSAL_EXISTS, &error),
            // Not 403, after which SDKs log in again.
            PublishError::ApprovalRequired(_) => {
                Self::bad_request(codes::APPROVAL_REQUIRED, error.to_string())
            }
            PublishError::ApprovalDenied(_) => Self::bad_request(codes::APPROVAL_DENIED, error.to_string()),
            PublishError::ReasonRequired => Self::bad_request(codes::REASON_REQUIRED, error.to_string()),
            PublishError::TooManyProposals => Self::bad_request(codes::ILLEGAL_STATE, error.to_string()),
            PublishError::Secret(SecretError::TooLarge | SecretError::PlainProposal) => {
                Self::illegal(error.to_string())
            }
            PublishError::Secret(_) => key_missing(&error),
            PublishError::Read(error) => error.into(),
            PublishError::Name(problem) => problem.into(),
            PublishError::Invalid(invalid) => Self::illegal(invalid.to_string()),
            PublishError::Syntax { .. }
            | PublishError::BreaksSyntax { .. }
            | PublishError::Validation(_)
            | PublishError::ReadOnly(_) => Self::illegal(error.to_string()),
            PublishError::TaskFailed | PublishError::IncompleteUpload => Self::server_error(&error),
            PublishError::Quota(exceeded) => {
                Self::bad_request(quota_error_code(&exceeded), exceeded.to_string())
            }
            PublishError::Conflict => {
                Self::coded(StatusCode::INTERNAL_SERVER_ERROR, codes::RESOURCE_CONFLICT, error.to_string())
            }
            PublishError::TooManyGrayVersions => {
                Self::bad_request(codes::CONFIG_GRAY_OVER_MAX_VERSION_COUNT, error.to_string())
            }
            PublishError::Propose(error) if error.is_internal() => Self::internal(&error),
            PublishError::Propose(error) => Self::server_error(&error),
        };
        response.with_reason(&reason)
    }
}

/// Returns the error for a failed read barrier, which another member may pass.
pub fn barrier_error(error: ProposeError) -> ApiError {
    ApiError::unavailable(&error).with_reason(&error.kind())
}

/// Not 503: a member that lacks a key that another member has takes no requests at all.
fn key_missing(error: &impl std::fmt::Display) -> ApiError {
    ApiError::coded(StatusCode::INTERNAL_SERVER_ERROR, codes::ENCRYPTION_KEY_MISSING, error.to_string())
}

/// Returns the Nacos error code for an exceeded quota.
pub(crate) const fn quota_error_code(exceeded: &QuotaExceeded) -> ResultCode {
    match exceeded {
        QuotaExceeded::Count { scope: QuotaScope::Cluster, .. } => codes::OVER_CLUSTER_QUOTA,
        QuotaExceeded::Count { scope: QuotaScope::Group(_), .. } => codes::OVER_GROUP_QUOTA,
        QuotaExceeded::Count { scope: QuotaScope::Namespace(_), .. } => codes::OVER_TENANT_QUOTA,
        QuotaExceeded::Size { .. } => codes::OVER_MAX_SIZE,
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> Self {
        let response = match &error {
            ReadError::Get(error) => Self::internal(error),
            ReadError::NotCaughtUp => Self::unavailable(&error),
            ReadError::KeyMissing { .. } | ReadError::NotAuthentic { .. } => key_missing(&error),
            ReadError::Busy => Self::coded(StatusCode::CONFLICT, codes::RESOURCE_CONFLICT, error.to_string()),
        };
        response.with_reason(&error)
    }
}
