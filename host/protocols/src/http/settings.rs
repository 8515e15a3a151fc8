//! Settings of the front end.

use super::codes;
use super::error::{ApiError, Dialect};
use super::reply::Reply;
use super::router::{Family, Gate};
use http::StatusCode;
use muster_core::targets::Targets;
use std::time::Duration;

/// Settings of the HTTP front end.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Prefix of every path. Either empty, or starts with `/` and does not end with it.
    pub context_path: String,
    /// Paths that are also served without the context path.
    pub bare: &'static [&'static str],
    /// Proxies trusted to report the client's address.
    pub proxies: Targets,
    /// Limits on connections and requests.
    pub limits: Limits,
    /// Which legacy APIs are enabled.
    pub compatibility: Compatibility,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            context_path: "/nacos".into(),
            bare: &[],
            proxies: Targets::loopback(),
            limits: Limits::default(),
            compatibility: Compatibility::default(),
        }
    }
}

/// Limits on connections and requests.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum size of a request body.
    pub body: usize,
    /// Connections at a time; beyond that, the address with the most gives one up.
    pub connections: usize,
    /// Timeout for the first request head of a connection. Later requests have the idle timeout.
    pub head: Duration,
    /// Timeout from a request's head to its response.
    pub request: Duration,
    /// Replaces the request timeout for file uploads, which may contain many configurations.
    pub file: Duration,
    /// Time for open requests to finish on shutdown.
    pub grace: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            body: 32 << 20,
            connections: 10_000,
            head: Duration::from_secs(10),
            request: Duration::from_secs(30),
            file: Duration::from_secs(600),
            grace: Duration::from_secs(10),
        }
    }
}

/// Which legacy APIs are enabled. Source: Nacos 3 `nacos.core.api.compatibility.*`; Muster enables all by
/// default.
#[derive(Clone, Copy, Debug)]
pub struct Compatibility {
    /// The v1 and v2 APIs for SDKs.
    pub client: bool,
    /// The v1 and v2 APIs for operators.
    pub admin: bool,
    /// The APIs of the old console.
    pub console: bool,
}

impl Default for Compatibility {
    fn default() -> Self {
        Self { client: true, admin: true, console: true }
    }
}

impl Compatibility {
    /// Returns the error response if the settings disable this API (N190).
    pub(super) fn refusal(self, family: &Family) -> Option<Reply> {
        let (open, key) = match family.gate {
            Gate::Open => return None,
            Gate::Client => (self.client, "client"),
            Gate::Admin => (self.admin, "admin"),
            Gate::Console => (self.console, "console"),
        };
        if open {
            return None;
        }
        let text = format!(
            "Current API will be deprecated: it is switched off by the setting compat.{key}, please use {} instead.",
            family.instead
        );
        Some(ApiError::coded(StatusCode::GONE, codes::API_DEPRECATED, text).render(Dialect::Envelope))
    }
}

#[cfg(test)]
mod tests {
    use super::super::router::Version;
    use super::*;

    #[test]
    fn n190_a_closed_gate_answers_gone() {
        let family = Family::new(Version::V1, Dialect::Text).behind(Gate::Admin, "/v3/admin/ns");
        let closed = Compatibility { admin: false, ..Compatibility::default() };
        assert_eq!(closed.refusal(&family).unwrap().status(), StatusCode::GONE);
        assert!(Compatibility::default().refusal(&family).is_none());
    }
}
