//! HTTP API for access control: Nacos's login, user, role and permission routes, and Muster's API keys,
//! permission checks and audit log.

mod nacos;
mod own;

use super::{Access, AccessError};
use muster_core::access::{Place, Thing};
use muster_protocols::http::error::ApiError;
use muster_protocols::http::{Table, codes};
use std::sync::Arc;

type Call<'a> = muster_protocols::http::Call<'a, Access>;

/// All users. Roles, permissions and keys need a permission for this: whoever changes them can grant anything to anybody.
const ALL_USERS: Place<'static> = Place::own(Thing::Users, "*");

const fn user_place(name: &str) -> Place<'_> {
    Place::own(Thing::Users, name)
}

/// Registers all access control routes.
pub fn routes(table: &mut Table, access: &Arc<Access>) {
    nacos::routes(&mut table.of(access, Thing::Users));
    own::routes(&mut table.of(access, Thing::Users));
}

impl From<AccessError> for ApiError {
    fn from(error: AccessError) -> Self {
        match error {
            AccessError::Propose(error) if error.is_internal() => Self::internal(&error),
            AccessError::Propose(error) => Self::unavailable(&error),
            error => Self::refused(codes::PARAMETER_VALIDATE_ERROR, error.to_string()),
        }
    }
}
