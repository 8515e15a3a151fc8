//! Responses for requests without a route. Nacos APIs that Muster lacks get 501, so that clients do not take
//! them for a wrong path.

use http::request::Parts;
use http::{Method, StatusCode};
use muster_protocols::http::codes;
use muster_protocols::http::error::{ApiError, ErrorFormat};
use muster_protocols::http::reply::{self, HttpResponse};
use muster_registry::http::V1_NAMING;

const CONSOLE: &str = "this route of Nacos's console";
const GRAY: &str = "this route for gray releases (publish with grayLabels, betaIps or tag instead)";
const LOG_LEVELS: &str = "changing log levels over HTTP";

/// Path prefixes of unsupported Nacos APIs, each with the name of its feature. The first match applies.
const UNSUPPORTED: &[(&str, &str)] = &[
    ("/v1/cs/ops/log", LOG_LEVELS),
    ("/v3/admin/cs/ops/log", LOG_LEVELS),
    ("/v1/core/ops/log", LOG_LEVELS),
    ("/v2/core/ops/log", LOG_LEVELS),
    ("/v3/admin/core/ops/log", LOG_LEVELS),
    ("/v3/admin/core/plugin", "managing Nacos's Java plugins (`muster plugin list` shows Muster's own)"),
    ("/v3/admin/cs/config/gray", GRAY),
    ("/v1/cs/", "this part of configuration management"),
    ("/v2/cs/", "this part of configuration management"),
    ("/v3/client/cs/", "this part of configuration management"),
    ("/v3/admin/cs/", "this part of configuration management"),
    ("/v3/console/cs/", "this part of configuration management"),
    ("/v1/auth/", "this part of user management"),
    ("/v3/auth/", "this part of user management"),
    ("/v1/console/", CONSOLE),
    ("/v2/console/", CONSOLE),
    ("/v3/console/ns/", "the service API of Nacos's console (Muster has /v3/admin/ns/ instead)"),
    ("/v3/console/", CONSOLE),
    ("/v1/core/", "this part of cluster management"),
    ("/v2/core/", "this part of cluster management"),
    ("/v3/admin/core/", "this part of cluster management"),
    ("/v3/admin/ai/", "the MCP registry"),
    ("/v3/client/ai/", "the MCP registry"),
    ("/v1/ns/raft/", "the old raft protocol"),
    ("/v1/ns/distro/", "the old distro protocol"),
    ("/v1/ns/operator/log", LOG_LEVELS),
    ("/v1/ns/ops/log", LOG_LEVELS),
    ("/v3/admin/ns/ops/log", LOG_LEVELS),
];

/// Responds to a path that has no route, or none for this method.
pub(crate) fn fallback(head: &Parts, path: &str, other_method: Option<ErrorFormat>) -> HttpResponse {
    if let Some(format) = other_method.filter(|_| !path.starts_with(V1_NAMING)) {
        let text = format!("Request method '{}' is not supported", head.method);
        return ApiError::coded(StatusCode::METHOD_NOT_ALLOWED, codes::SERVER_ERROR, text).render(format);
    }
    let unsupported = UNSUPPORTED.iter().find(|(prefix, _)| path.starts_with(prefix));
    match unsupported.filter(|_| other_method.is_none()) {
        Some((_, feature)) => not_implemented(path, feature),
        None if path.starts_with(V1_NAMING) => no_such_api(head),
        None => not_found(head, path),
    }
}

fn error_format_for(path: &str) -> ErrorFormat {
    if path.starts_with("/v2/") || path.starts_with("/v3/") {
        ErrorFormat::Envelope
    } else {
        ErrorFormat::Text
    }
}

fn not_implemented(path: &str, feature: &str) -> HttpResponse {
    let text = format!("{feature} is not available on this node");
    ApiError::coded(StatusCode::NOT_IMPLEMENTED, codes::API_FUNCTION_DISABLED, text)
        .render(error_format_for(path))
}

/// Source: Nacos `DistroFilter`.
fn no_such_api(head: &Parts) -> HttpResponse {
    reply::text(StatusCode::NOT_IMPLEMENTED, format!("no such api:{}:{}", head.method, head.uri.path()))
}

fn not_found(head: &Parts, path: &str) -> HttpResponse {
    let method: &Method = &head.method;
    let text = format!("no such api:{method}:{}", head.uri.path());
    ApiError::not_found(codes::RESOURCE_NOT_FOUND, text).render(error_format_for(path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn status(path: &str) -> StatusCode {
        let (head, ()) = Request::get(format!("/nacos{path}")).body(()).unwrap().into_parts();
        fallback(&head, path, None).status()
    }

    #[test]
    fn unsupported_nacos_paths_get_501_and_unknown_paths_404() {
        for path in ["/v1/cs/ops/log", "/v3/admin/cs/config/import", "/v1/auth/users", "/v1/ns/nonsense"] {
            assert_eq!(status(path), StatusCode::NOT_IMPLEMENTED, "{path}");
        }
        for path in ["/v9/x", "/index.html", "/v3/client/x"] {
            assert_eq!(status(path), StatusCode::NOT_FOUND, "{path}");
        }
    }

    #[test]
    fn no_prefix_is_shadowed_by_a_more_general_one() {
        for (index, (path, _)) in UNSUPPORTED.iter().enumerate() {
            assert!(!UNSUPPORTED[..index].iter().any(|(prefix, _)| path.starts_with(prefix)), "{path}");
        }
    }
}
