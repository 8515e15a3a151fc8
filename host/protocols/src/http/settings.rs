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
    /// in front of every path: empty, or begins with `/` and does not end with it
    pub context_path: String,
    /// paths that are also found without it
    pub bare: &'static [&'static str],
    /// whose word on the address of a client is taken
    pub proxies: Targets,
    /// bounds of connections and requests
    pub limits: Limits,
    /// which old APIs answer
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

/// Bounds of connections and requests.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// largest request body, bytes
    pub body: usize,
    /// connections at a time; beyond that, the address with the most gives one up
    pub connections: usize,
    /// time for a new connection to say something; a later request has as long as a connection may idle
    pub head: Duration,
    /// time for a request from its head to its answer
    pub request: Duration,
    /// the same of one that brings a file, in which there may be very many configurations
    pub file: Duration,
    /// time for open requests to finish after a stop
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

/// Which old APIs answer. Source: Nacos 3 `nacos.core.api.compatibility.*`; Muster keeps all of them on.
#[derive(Clone, Copy, Debug)]
pub struct Compatibility {
    /// v1 and v2 APIs that SDKs use
    pub client: bool,
    /// v1 and v2 APIs that operators use
    pub admin: bool,
    /// APIs of the old console
    pub console: bool,
}

impl Default for Compatibility {
    fn default() -> Self {
        Self { client: true, admin: true, console: true }
    }
}

impl Compatibility {
    /// The answer of an old API that the settings switch off (N190).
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
