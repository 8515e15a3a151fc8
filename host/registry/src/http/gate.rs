//! Filters in front of the naming routes: the v1 traffic filter and parameter limits.

use super::Limits;
use super::agent::SERVER_PREFIX;
use super::error::ApiError;
use super::forms;
use super::params::Params;
use super::reply::{self, Reply};
use crate::naming::NamingHandle;
use http::request::Parts;
use http::{Method, StatusCode};
use muster_base::status::{NodeStatus, Status};
use muster_core::ids::split_grouped;
use muster_core::switches::Switches;
use muster_core::validate::{self, ParamProblem};
use muster_protocols::http::{Gate, agent};
use std::sync::Arc;

/// Paths that the v1 filter chain covers.
pub const V1_NAMING: &str = "/v1/ns/";

/// Filters requests to the naming routes.
pub struct Traffic {
    /// Provides the switches.
    pub naming: NamingHandle,
    /// Whether this node is serving.
    pub status: Arc<NodeStatus>,
    /// Parameter limits.
    pub limits: Limits,
}

impl Gate for Traffic {
    fn before(&self, head: &Parts, path: &str) -> Option<Reply> {
        path.starts_with(V1_NAMING).then(|| traffic(head, &self.naming.switches(), &self.status)).flatten()
    }

    fn check(&self, path: &str, params: &Params<'_>) -> Result<(), ApiError> {
        if is_naming(path) { Ok(limits(params, &self.limits)?) } else { Ok(()) }
    }
}

fn is_naming(path: &str) -> bool {
    ["/v1/ns/", "/v2/ns/", "/v3/client/ns/", "/v3/admin/ns/"].iter().any(|prefix| path.starts_with(prefix))
}

/// The v1 traffic filter: limited URLs first, then the node's status. Source: Nacos `TrafficReviseFilter`.
fn traffic(head: &Parts, switches: &Switches, status: &NodeStatus) -> Option<Reply> {
    if let Some(limited) = limited(head, switches) {
        return Some(reply::empty(limited));
    }
    let now = status.effective(switches);
    let reading = matches!(head.method, Method::GET | Method::HEAD);
    let passes = match now {
        Status::Up => true,
        Status::WriteOnly => !reading,
        Status::ReadOnly => reading,
        Status::Starting | Status::Down | Status::Paused => false,
    };
    if passes || agent(&head.headers).starts_with(SERVER_PREFIX) {
        return None;
    }
    let detail = match status.reason() {
        Some(reason) => format!("detailed error message: {reason}"),
        None => "please try again later!".into(),
    };
    Some(reply::text(StatusCode::SERVICE_UNAVAILABLE, format!("server is {}now, {detail}", now.word())))
}

/// Returns the configured status if the path and query start with an entry of the switch `limitedUrlMap`.
fn limited(head: &Parts, switches: &Switches) -> Option<StatusCode> {
    if switches.limited_url_map.is_empty() {
        return None;
    }
    let address = format!("{}?{}", head.uri.path(), head.uri.query().unwrap_or_default());
    let entry = switches.limited_url_map.iter().find(|(prefix, _)| address.starts_with(prefix.as_str()))?;
    StatusCode::from_u16(*entry.1).ok()
}

/// Validates the naming parameters and returns the first problem. Source: Nacos `ParamCheckerFilter`.
fn limits(params: &Params<'_>, applied: &Limits) -> Result<(), ParamProblem> {
    if !applied.check {
        return Ok(());
    }
    params.pairs().try_for_each(|(name, value)| match name {
        "namespaceId" => validate::namespace(value),
        "serviceName" => service_name(value),
        "groupName" => validate::group(value),
        "clusterName" | "cluster" | "clusters" => validate::clusters(value),
        "ip" | "clientIP" => validate::ip(value),
        "port" => validate::port(value),
        "metadata" => metadata(value, applied.metadata_length),
        "beat" => validate::metadata_text(value, applied.metadata_length),
        _ => Ok(()),
    })
}

fn service_name(value: &str) -> Result<(), ParamProblem> {
    match split_grouped(value) {
        Some((group, name)) => validate::group(group).and_then(|()| validate::service(name)),
        None => validate::service(value),
    }
}

/// Parses only values whose raw length exceeds the limit.
fn metadata(value: &str, max: usize) -> Result<(), ParamProblem> {
    if value.len() <= max {
        return Ok(());
    }
    validate::metadata_text(value, max)?;
    forms::metadata(Some(value)).map_or(Ok(()), |metadata| validate::metadata(&metadata, max))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn passes(method: Method, agent: &str, word: &str) -> bool {
        let request =
            Request::builder().method(method).uri("/nacos/v1/ns/instance").header("user-agent", agent);
        let (head, ()) = request.body(()).unwrap().into_parts();
        let mut switches = Switches::default();
        switches.set("overriddenServerStatus", word).unwrap();
        let answer = traffic(&head, &switches, &NodeStatus::default());
        assert!(answer.as_ref().is_none_or(|answer| answer.status() == StatusCode::SERVICE_UNAVAILABLE));
        answer.is_none()
    }

    #[test]
    fn n183_n184_a_node_that_is_down_serves_only_other_nodes() {
        assert!(!passes(Method::GET, "Nacos-Java-Client:v1.4.3", "DOWN"));
        assert!(passes(Method::GET, "Nacos-Server:v3.1.0", "DOWN"));
        assert!(passes(Method::GET, "Nacos-Java-Client:v1.4.3", "UP"));
    }

    #[test]
    fn n185_n186_half_open_nodes_pass_reads_or_writes() {
        assert!(passes(Method::GET, "", "READ_ONLY") && !passes(Method::POST, "", "READ_ONLY"));
        assert!(passes(Method::DELETE, "", "WRITE_ONLY") && !passes(Method::GET, "", "WRITE_ONLY"));
    }

    #[test]
    fn n182_a_limited_address_answers_its_status_before_anything_else() {
        let (head, ()) =
            Request::get("/nacos/v1/ns/instance/list?serviceName=x").body(()).unwrap().into_parts();
        let mut switches = Switches::default();
        switches.set("limitedUrlMap", "/nacos/v1/ns/instance/list:501").unwrap();
        let answer = traffic(&head, &switches, &NodeStatus::default()).unwrap();
        assert_eq!(answer.status(), StatusCode::NOT_IMPLEMENTED);
    }

    #[test]
    fn n049_limits_apply_unless_they_are_switched_off() {
        let params = Params::parse(Some("groupName=a%20b&serviceName=G@@s"), b"").unwrap();
        let mut settings = Limits::default();
        assert_eq!(limits(&params, &settings), Err(ParamProblem::Characters { label: "group" }));
        settings.check = false;
        assert_eq!(limits(&params, &settings), Ok(()));
    }

    #[test]
    fn grouped_names_are_checked_part_by_part() {
        let problem = |query| limits(&Params::parse(Some(query), b"").unwrap(), &Limits::default());
        assert_eq!(problem("serviceName=G1@@orders"), Ok(()));
        assert_eq!(problem("serviceName=G%201@@orders"), Err(ParamProblem::Characters { label: "group" }));
        assert_eq!(problem("serviceName=G@@a@@b"), Err(ParamProblem::Characters { label: "serviceName" }));
    }
}
