//! Filters in front of the naming routes: the v1 traffic filter and parameter limits.

use super::ParamLimits;
use super::agent::SERVER_PREFIX;
use super::error::ApiError;
use super::forms;
use super::params::Params;
use super::reply::{self, HttpResponse};
use crate::naming::NamingHandle;
use http::request::Parts;
use http::{Method, StatusCode};
use muster_base::status::{NodeStatus, ServerStatus};
use muster_core::base::ids::{ServiceKey, split_grouped};
use muster_core::model::name_rules::NameRules;
use muster_core::model::switches::Switches;
use muster_core::model::validate::{self, InvalidParam};
use muster_protocols::http::{HttpRequest, RequestFilter, agent};
use std::sync::Arc;

/// Paths that the v1 filter chain covers.
pub const V1_NAMING: &str = "/v1/ns/";

/// Filters requests to the naming routes.
pub struct NamingGate {
    /// Provides the switches.
    pub naming: NamingHandle,
    /// Whether this node is serving.
    pub status: Arc<NodeStatus>,
    /// Parameter limits.
    pub limits: ParamLimits,
}

impl RequestFilter for NamingGate {
    fn before(&self, head: &Parts, path: &str) -> Option<HttpResponse> {
        path.starts_with(V1_NAMING)
            .then(|| check_traffic(head, &self.naming.switches(), &self.status))
            .flatten()
    }

    fn check(&self, request: &HttpRequest<'_>) -> Result<(), ApiError> {
        if !is_naming(request.path) {
            return Ok(());
        }
        let adds_nothing = matches!(request.head.method, Method::GET | Method::HEAD | Method::DELETE);
        Ok(check_limits(&request.params, &if adds_nothing { self.limits.relaxed() } else { self.limits })?)
    }

    fn on_error(&self, request: &HttpRequest<'_>, error: &ApiError) {
        let HttpRequest { head, path, params, .. } = request;
        // A heartbeat registers an unknown instance.
        let registers = path.ends_with("/ns/instance/beat")
            || (head.method == Method::POST && path.ends_with("/ns/instance"));
        if let Some(name) = params.get("serviceName")
            && registers
            && error.status() == StatusCode::BAD_REQUEST
        {
            let (group, name) = split_grouped(name).unwrap_or((params.or("groupName", ""), name));
            let service = ServiceKey::new(params.or("namespaceId", ""), group, name);
            self.naming.refusals().record(&service, &request.client(), &error.text());
        }
    }
}

fn is_naming(path: &str) -> bool {
    ["/v1/ns/", "/v2/ns/", "/v3/client/ns/", "/v3/admin/ns/"].iter().any(|prefix| path.starts_with(prefix))
}

/// The v1 traffic filter: limited URLs first, then the node's status. Source: Nacos `TrafficReviseFilter`.
fn check_traffic(head: &Parts, switches: &Switches, status: &NodeStatus) -> Option<HttpResponse> {
    if let Some(limited) = limited_status(head, switches) {
        return Some(reply::empty(limited));
    }
    let effective = status.effective(switches);
    let is_read = matches!(head.method, Method::GET | Method::HEAD);
    let passes = match effective {
        ServerStatus::Up => true,
        ServerStatus::WriteOnly => !is_read,
        ServerStatus::ReadOnly => is_read,
        ServerStatus::Starting | ServerStatus::Down | ServerStatus::Paused => false,
    };
    if passes || agent(&head.headers).starts_with(SERVER_PREFIX) {
        return None;
    }
    let detail = match status.reason() {
        Some(reason) => format!("detailed error message: {reason}"),
        None => "please try again later!".into(),
    };
    Some(reply::text(
        StatusCode::SERVICE_UNAVAILABLE,
        format!("server is {}now, {detail}", effective.as_str()),
    ))
}

/// Returns the configured status if the path and query start with an entry of the switch `limitedUrlMap`.
fn limited_status(head: &Parts, switches: &Switches) -> Option<StatusCode> {
    if switches.limited_url_map.is_empty() {
        return None;
    }
    let path_and_query = format!("{}?{}", head.uri.path(), head.uri.query().unwrap_or_default());
    let entry =
        switches.limited_url_map.iter().find(|(prefix, _)| path_and_query.starts_with(prefix.as_str()))?;
    StatusCode::from_u16(*entry.1).ok()
}

/// Validates the naming parameters and returns the first problem. Source: Nacos `ParamCheckerFilter`.
pub(super) fn check_limits(params: &Params<'_>, limits: &ParamLimits) -> Result<(), InvalidParam> {
    if !limits.check {
        return Ok(());
    }
    params.pairs().try_for_each(|(name, value)| match name {
        "namespaceId" => validate::namespace(value),
        "serviceName" => service_name(value, limits.names),
        "groupName" => limits.names.check(validate::group, value),
        "clusterName" | "cluster" | "clusters" => limits.names.check(validate::clusters, value),
        "ip" | "clientIP" => validate::ip(value),
        "port" => validate::port(value),
        "metadata" => metadata(value, limits),
        "beat" => validate::metadata_text(value, limits.names.metadata_limit(limits.metadata_length)),
        _ => Ok(()),
    })
}

fn service_name(value: &str, names: NameRules) -> Result<(), InvalidParam> {
    match split_grouped(value) {
        Some((group, name)) => {
            names.check(validate::group, group).and_then(|()| names.check(validate::service, name))
        }
        None => names.check(validate::service, value),
    }
}

/// Parses only values whose raw length exceeds the limit.
fn metadata(value: &str, limits: &ParamLimits) -> Result<(), InvalidParam> {
    let max = limits.names.metadata_limit(limits.metadata_length);
    if value.len() <= max {
        return Ok(());
    }
    validate::metadata_text(value, max)?;
    forms::metadata(Some(value)).map_or(Ok(()), |metadata| limits.names.metadata(&metadata, max))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn passes(method: Method, agent: &str, server_status: &str) -> bool {
        let request =
            Request::builder().method(method).uri("/nacos/v1/ns/instance").header("user-agent", agent);
        let (head, ()) = request.body(()).unwrap().into_parts();
        let mut switches = Switches::default();
        switches.set("overriddenServerStatus", server_status).unwrap();
        let response = check_traffic(&head, &switches, &NodeStatus::default());
        assert!(
            response.as_ref().is_none_or(|response| response.status() == StatusCode::SERVICE_UNAVAILABLE)
        );
        response.is_none()
    }

    #[test]
    fn n183_n184_a_node_that_is_down_serves_only_other_nodes() {
        assert!(!passes(Method::GET, "Nacos-Java-Client:v1.4.3", "DOWN"));
        assert!(passes(Method::GET, "Nacos-Server:v3.1.0", "DOWN"));
        assert!(passes(Method::GET, "Nacos-Java-Client:v1.4.3", "UP"));
    }

    #[test]
    fn n185_n186_read_only_and_write_only_nodes_filter_by_method() {
        assert!(passes(Method::GET, "", "READ_ONLY") && !passes(Method::POST, "", "READ_ONLY"));
        assert!(passes(Method::DELETE, "", "WRITE_ONLY") && !passes(Method::GET, "", "WRITE_ONLY"));
    }

    #[test]
    fn n182_limited_url_returns_its_configured_status() {
        let (head, ()) =
            Request::get("/nacos/v1/ns/instance/list?serviceName=x").body(()).unwrap().into_parts();
        let mut switches = Switches::default();
        switches.set("limitedUrlMap", "/nacos/v1/ns/instance/list:501").unwrap();
        let response = check_traffic(&head, &switches, &NodeStatus::default()).unwrap();
        assert_eq!(response.status(), StatusCode::NOT_IMPLEMENTED);
    }

    #[test]
    fn n049_limits_apply_unless_they_are_switched_off() {
        let params = Params::parse(Some("groupName=a%20b&serviceName=G@@s"), b"").unwrap();
        let mut settings = ParamLimits::default();
        assert_eq!(check_limits(&params, &settings), Err(InvalidParam::Characters { label: "group" }));
        settings.check = false;
        assert_eq!(check_limits(&params, &settings), Ok(()));
    }

    #[test]
    fn grouped_names_are_checked_part_by_part() {
        let problem =
            |query| check_limits(&Params::parse(Some(query), b"").unwrap(), &ParamLimits::default());
        assert_eq!(problem("serviceName=G1@@orders"), Ok(()));
        assert_eq!(problem("serviceName=G%201@@orders"), Err(InvalidParam::Characters { label: "group" }));
        assert_eq!(problem("serviceName=G@@a@@b"), Err(InvalidParam::Characters { label: "serviceName" }));
    }
}
