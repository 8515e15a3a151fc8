//! Settings of the front end.

use super::codes;
use super::error::{ApiError, ErrorFormat};
use super::reply::HttpResponse;
use super::router::{CompatSwitch, RouteFamily};
use http::StatusCode;
use muster_core::base::targets::TargetAllowList;
use std::time::Duration;

/// Settings of the HTTP front end.
#[derive(Clone, Debug)]
pub struct FrontendSettings {
    /// Prefix of every path. Either empty, or starts with `/` and does not end with it.
    pub context_path: String,
    /// Paths that are also served without the context path.
    pub root_paths: &'static [&'static str],
    /// Proxies trusted to report the client's address.
    pub proxies: TargetAllowList,
    /// Whether web pages of other origins may send changes. They never get to use a session.
    pub allows_foreign_origins: bool,
    /// Limits on connections and requests.
    pub limits: HttpLimits,
    /// Which legacy APIs are enabled.
    pub compatibility: ApiCompatibility,
}

impl Default for FrontendSettings {
    fn default() -> Self {
        Self {
            context_path: "/nacos".into(),
            root_paths: &[],
            proxies: TargetAllowList::loopback(),
            allows_foreign_origins: false,
            limits: HttpLimits::default(),
            compatibility: ApiCompatibility::default(),
        }
    }
}

/// Limits on connections and requests.
#[derive(Clone, Copy, Debug)]
pub struct HttpLimits {
    /// Maximum size of a request body.
    pub max_body_bytes: usize,
    /// Maximum number of connections. At the limit, one of the address with the most is evicted.
    pub max_connections: usize,
    /// Maximum number of connections beyond that limit. Each serves one request.
    pub reserve_connections: usize,
    /// Timeout for the first request head of a connection. Later requests have the idle timeout.
    pub head_timeout: Duration,
    /// Timeout from a request's head to its response.
    pub request_timeout: Duration,
    /// Replaces the request timeout for file uploads, which may contain many configurations.
    pub upload_timeout: Duration,
    /// Time for open requests to finish on shutdown.
    pub shutdown_timeout: Duration,
}

impl Default for HttpLimits {
    fn default() -> Self {
        Self {
            max_body_bytes: 32 << 20,
            max_connections: 10_000,
            reserve_connections: 256,
            head_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_secs(30),
            upload_timeout: Duration::from_secs(600),
            shutdown_timeout: Duration::from_secs(10),
        }
    }
}

/// Which legacy APIs are enabled. Source: Nacos 3 `nacos.core.api.compatibility.*`; Muster enables all by
/// default.
#[derive(Clone, Copy, Debug)]
pub struct ApiCompatibility {
    /// The v1 and v2 APIs for SDKs.
    pub client: bool,
    /// The v1 and v2 APIs for operators.
    pub admin: bool,
    /// The APIs of the old console.
    pub console: bool,
}

impl Default for ApiCompatibility {
    fn default() -> Self {
        Self { client: true, admin: true, console: true }
    }
}

impl ApiCompatibility {
    /// Returns the error response if the settings disable this API (N190).
    pub(super) fn disabled_response(self, family: &RouteFamily) -> Option<HttpResponse> {
        let (enabled, key) = match family.switch {
            CompatSwitch::AlwaysOn => return None,
            CompatSwitch::Client => (self.client, "client"),
            CompatSwitch::Admin => (self.admin, "admin"),
            CompatSwitch::Console => (self.console, "console"),
        };
        if enabled {
            return None;
        }
        let text = format!(
            "Current API will be deprecated: it is switched off by the setting compat.{key}, please use {} \
             instead.",
            family.replacement
        );
        Some(ApiError::coded(StatusCode::GONE, codes::API_DEPRECATED, text).render(ErrorFormat::Envelope))
    }
}

#[cfg(test)]
mod tests {
    use super::super::router::ApiVersion;
    use super::*;

    #[test]
    fn n190_disabled_api_returns_gone() {
        let family = RouteFamily::new(ApiVersion::V1, ErrorFormat::Text)
            .with_switch(CompatSwitch::Admin, "/v3/admin/ns");
        let closed = ApiCompatibility { admin: false, ..ApiCompatibility::default() };
        assert_eq!(closed.disabled_response(&family).unwrap().status(), StatusCode::GONE);
        assert!(ApiCompatibility::default().disabled_response(&family).is_none());
    }
}
