//! HTTP API for access control: Nacos's login, user, role and permission routes, and Muster's API keys,
//! permission checks and audit log.

mod audit;
mod extensions;
mod nacos;
mod oidc;
mod page;
mod providers;
mod session;

use super::{AccessControl, AccessError};
use crate::subject::LoginError;
use http::StatusCode;
use muster_api::reasons::ErrorReason;
use muster_core::access::{ResourceKind, ResourceRef};
use muster_protocols::http::error::ApiError;
use muster_protocols::http::router::HttpResult;
use muster_protocols::http::{HttpRouteTable, Unchanged, codes};
use std::sync::Arc;

type Call<'a> = muster_protocols::http::HttpCall<'a, AccessControl>;

/// The resource for all users. Changing roles, permissions or keys requires a permission on it, because that
/// can grant any privilege.
const ALL_USERS: ResourceRef<'static> = ResourceRef::global(ResourceKind::Users, "*");

const fn user_resource(name: &str) -> ResourceRef<'_> {
    ResourceRef::global(ResourceKind::Users, name)
}

/// Keeps a request that has changed nothing out of the node's log and the audit log.
fn audited_if(is_changed: bool, reply: HttpResult) -> HttpResult {
    let mut reply = reply?;
    if !is_changed {
        reply.extensions_mut().insert(Unchanged);
    }
    Ok(reply)
}

/// Registers all access control routes.
pub fn routes(table: &mut HttpRouteTable, access: &Arc<AccessControl>) {
    nacos::routes(&mut table.scope(access, ResourceKind::Users));
    session::routes(&mut table.scope(access, ResourceKind::Users));
    oidc::routes(&mut table.scope(access, ResourceKind::Users));
    providers::routes(&mut table.scope(access, ResourceKind::Users));
    extensions::routes(&mut table.scope(access, ResourceKind::Users));
}

impl From<AccessError> for ApiError {
    fn from(error: AccessError) -> Self {
        let response = match &error {
            AccessError::Propose(error) if error.is_internal() => Self::internal(error),
            AccessError::Propose(error) => Self::unavailable(error),
            error => Self::bad_request(codes::PARAMETER_VALIDATE_ERROR, error.to_string()),
        };
        response.with_reason(&error)
    }
}

impl From<LoginError> for ApiError {
    fn from(error: LoginError) -> Self {
        match error {
            LoginError::Denied(denied) => denied.into(),
            LoginError::NoRole { provider, .. } => {
                Self::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, error.to_string())
                    .with_reason(&ErrorReason::NoRole { provider: provider.as_str().into() })
            }
            LoginError::TooManyGroups(_) => {
                Self::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, error.to_string())
            }
        }
    }
}
