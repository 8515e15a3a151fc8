//! The login behind a request, kept by subscriptions that outlive the request.

use super::Identity;
use crate::base::time::Millis;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The credential that a client authenticated with. It holds no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credential {
    /// A user's password, directly or through a token.
    Password {
        /// The user's name.
        user: Arc<str>,
        /// Changes with the password, and when a user of this name is created again.
        epoch: u64,
        /// When the user was created, which tells it from an earlier one of this name.
        created: Millis,
    },
    /// An API key, identified by its digest.
    Key(Box<str>),
    /// A login at an identity provider.
    Provider(Arc<Identity>),
}

/// A successful authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// The credentials that the client presented.
    pub credential: Credential,
    /// When the token or key expires, since the Unix epoch.
    pub expires: Option<Millis>,
}

/// Why a login is no longer valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LoginEnded {
    /// The token expired. The password is still valid, so the client can get a new token.
    Expired,
    /// The password changed, the user or key was removed, the key expired, or a provider's login was ended or
    /// has no role.
    Revoked,
}
