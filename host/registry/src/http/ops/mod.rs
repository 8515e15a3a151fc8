//! Operations that all API versions share. The versions differ only in parameters and response formats.

pub(crate) mod catalog;
pub(crate) mod catch_up;
pub(crate) mod check_options;
pub(crate) mod checker;
mod checker_policy;
pub(crate) mod client;
pub(crate) mod condition;
pub(crate) mod health;
pub(crate) mod instance;
pub(crate) mod operator;
mod own_keys;
pub(crate) mod push_state;
pub(crate) mod service;
pub(crate) mod subscribers;

use super::call::Call;
use super::reply::{self, HttpResponse};
use super::router::ApiVersion;

/// Returns the `ok` of a successful write, which is in an envelope after v1.
pub(super) fn done(call: &Call<'_>) -> HttpResponse {
    if call.version == ApiVersion::V1 { reply::ok() } else { reply::data_ok() }
}
