//! Types that several families of routes share.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

types! {
    /// A problem in words.
    pub struct CodedFinding {
        /// The code of a `Problem`, `services-unknown`, or one that begins with `rule-` or `migration-`.
        pub code: String,
        pub what: String,
        /// The remedy.
        #[serde(rename = "do")]
        pub advice: String,
    }

    /// The body of an error response. A rejected login has the shape of `AccessDenial` instead.
    pub struct ErrorBody {
        /// Nacos's error code.
        pub code: u32,
        /// The name of the code, or the cause of a server error.
        pub message: String,
        /// The cause, if it is in the request.
        pub data: Option<String>,
    }

    /// The body of a response with status 403.
    pub struct AccessDenial {
        pub status: u16,
        pub error: String,
        pub message: String,
        pub path: String,
        /// `unauthenticated`, `expired`, `forbidden` or another code. Only on v3.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub reason: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub permission: Option<RequiredPermission>,
    }

    /// The permission that a denied caller lacks.
    pub struct RequiredPermission {
        pub action: String,
        pub resource: String,
    }

    /// One page of a list.
    #[schemars(inline)]
    pub struct Page<T> {
        pub total_count: usize,
        pub page_number: usize,
        pub pages_available: usize,
        pub page_items: Vec<T>,
    }

    /// Identifies a service.
    #[derive(Default)]
    pub struct ServiceParams {
        /// Default: `public`.
        pub namespace_id: Option<String>,
        /// Default: `DEFAULT_GROUP`.
        pub group_name: Option<String>,
        pub service_name: String,
    }

    /// Identifies a configuration.
    #[derive(Default)]
    pub struct ConfigParams {
        /// Default: `public`.
        pub namespace_id: Option<String>,
        pub group_name: String,
        pub data_id: String,
    }

    /// A member whose part of a cluster-wide result is missing.
    pub struct MissingMember {
        pub member: String,
        pub reason: String,
        /// `unreachable`, `older-release` or `incomplete`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub code: Option<String>,
    }
}

/// A parameter whose surrounding white space is kept, such as a password. `Debug` does not show it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline, description = "")]
pub struct Verbatim(pub String);

impl Verbatim {
    /// The name by which a deserializer recognizes this type.
    pub const NAME: &str = "Verbatim";
}

impl std::fmt::Debug for Verbatim {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Verbatim(..)")
    }
}

/// For `skip_serializing_if`.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// How a refusal names the parameter that overrides it. Nacos's envelope has only a text for this advice, in
/// which the commands substitute their flag.
pub const FORCE_PARAMETER_HINT: &str = "send force=true";
/// [`FORCE_PARAMETER_HINT`] for a route with a JSON body.
pub const FORCE_FIELD_HINT: &str = "\"force\": true";
/// The message of a response with status 503 after `http.request-timeout`.
pub const REQUEST_TIMED_OUT: &str = "request timed out, try again later";
