//! Dispatch of unary requests, with checks in the same order as in Nacos. Source: Nacos
//! `GrpcRequestAcceptor`.

use super::GrpcServer;
use super::connection::{Connection, ConnectionSource};
use super::encoded::EncodedMessage;
use super::error::HandlerError;
use super::messages::{EmptyBody, GrpcFailure, SuccessBody, codes};
use super::payload::Payload;
use super::table::{GrpcResult, GrpcRoute, GrpcRouteTable, OutcomeClass};
use crate::access::{AccessDenied, Authenticator, Credentials, authorize_request};
use crate::rate_limit;
use muster_base::request_trace::{self, RequestId};
use muster_base::status::ServerStatus;
use muster_core::access::{AccessRequirement, Principal};
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Types that only members may send. Source: Nacos `InvokeSource`.
const CLUSTER_ONLY: [&str; 5] = [
    "DistroDataRequest",
    "MemberReportRequest",
    "ServerLoaderInfoRequest",
    "ServerReloadRequest",
    "ConfigChangeClusterSyncRequest",
];
/// Readiness check, which is served before setup.
const SERVER_CHECK: &str = "ServerCheckRequest";
/// Liveness check.
const HEALTH_CHECK: &str = "HealthCheckRequest";
/// Maximum time that a request waits for an in-flight setup. Source: SDKs wait 100 ms after a setup.
const SETUP_WAIT_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServerCheck<'a> {
    connection_id: &'a str,
    support_ability_negotiation: bool,
}

impl GrpcRouteTable {
    /// Creates a table with only the health check handler.
    pub fn new() -> Self {
        let mut table = Self::default();
        let mut requests = table.scope(&Arc::new(()), muster_core::access::ResourceKind::Node);
        requests.public(HEALTH_CHECK, "HealthCheckResponse", health_check);
        table
    }
}

#[derive(serde::Deserialize)]
struct IgnoredBody {}

/// Fails once the client has been asked to reconnect.
/// After a reset request without a target, the Go SDK stays if this check passes or fails with a 3xx code.
fn health_check(ctx: super::GrpcContext<'_, ()>, _: IgnoredBody) -> super::GrpcFuture<'_> {
    let result = if ctx.connection.is_moving() {
        Err(GrpcFailure::with_error_code(codes::FAIL, "this client was asked to reconnect").into())
    } else {
        Ok(ctx.reply(EmptyBody {}))
    };
    Box::pin(std::future::ready(result))
}

/// Handles a unary call and records its outcome.
/// Returns the response and its `errorCode`, or [`codes::SUCCESS`].
pub(super) async fn handle_unary(
    server: &GrpcServer,
    connection: &Arc<Connection>,
    request: &Payload,
) -> (EncodedMessage, i32) {
    let started = Instant::now();
    let Some(dispatcher) = server.dispatcher.get() else {
        return (starting().payload("ErrorResponse").into(), codes::STARTING);
    };
    let table = &dispatcher.table;
    let route = table.route(request.kind());
    if route.is_some() || request.kind() == SERVER_CHECK {
        request_trace::record_route(|| request.kind().to_owned());
    }
    let outcome = dispatch(server, connection, request, (route, &dispatcher.authenticator)).await;
    let failed = |failure: GrpcFailure, response_type: &str| {
        log_failure(connection, route, &failure);
        (
            EncodedMessage::from(failure.payload(response_type)),
            OutcomeClass::from_failure(&failure),
            failure.error_code,
        )
    };
    let (encoded, class, code) = match outcome {
        Ok(response) => (response, OutcomeClass::Answered, codes::SUCCESS),
        Err(HandlerError::Generic(failure)) => failed(failure, "ErrorResponse"),
        Err(HandlerError::Typed(failure)) => {
            failed(failure, route.map_or("ErrorResponse", |route| route.response_type))
        }
    };
    let elapsed = started.elapsed();
    match route {
        Some(route) => route.record(class, elapsed),
        None if request.kind() == SERVER_CHECK => table.server_checks.add(class as usize, elapsed),
        None => table.unmatched.add(class as usize, elapsed),
    }
    (encoded, code)
}

fn log_failure(connection: &Connection, route: Option<&GrpcRoute>, failure: &GrpcFailure) {
    let id = RequestId::current();
    let code = failure.error_code;
    tracing::debug!(
        id = id.as_ref().map(RequestId::as_str),
        client = %connection.remote.ip().to_canonical(),
        route = route.map(|route| route.name),
        code,
        // Other messages may quote the request's body.
        error = (code == codes::ACCESS_DENIED).then_some(failure.message.as_str()),
        "refused"
    );
}

/// Records a request that timed out.
pub(super) fn record_timeout(server: &GrpcServer, elapsed: Duration) {
    if let Some(dispatcher) = server.dispatcher.get() {
        dispatcher.table.unmatched.add(OutcomeClass::Failed as usize, elapsed);
    }
}

async fn dispatch(
    server: &GrpcServer,
    connection: &Arc<Connection>,
    request: &Payload,
    (route, authenticator): (Option<&GrpcRoute>, &Arc<dyn Authenticator>),
) -> GrpcResult {
    let kind = request.kind();
    if route.is_some() && connection.setup().is_none() && connection.has_stream() {
        // The setup was sent earlier on the stream, but has not been read yet.
        let _ = tokio::time::timeout(SETUP_WAIT_TIMEOUT, connection.wait_for_setup()).await;
    }
    let registered = connection.setup().is_some();
    if let Some(failure) =
        precheck(server.status.computed(), connection.source, registered, kind, route.is_some())
    {
        return Err(HandlerError::Generic(failure));
    }
    let Some(route) = route else {
        // An SDK whose server check fails connects to the next member.
        if let Some(reason) = server.status.withdrawal_error() {
            return Err(HandlerError::Generic(GrpcFailure::with_error_code(codes::STARTING, reason)));
        }
        let check = ServerCheck { connection_id: &connection.id, support_ability_negotiation: true };
        return Ok(Payload::json("ServerCheckResponse", &SuccessBody::new(check)).into());
    };
    connection.touch(server.clock.now());
    // The health check has its own way to send a client away.
    let is_served = || !route.needs_data && (kind == HEALTH_CHECK || !server.status.fitness().is_withdrawn);
    if let Some(error) = not_loaded(server, connection).filter(|_| !is_served()) {
        return Err(error);
    }
    rate_limit::acquire(&route.limiters, || connection.remote.ip())?;
    let principal = authorize(authenticator, route.requirement, connection, request).await;
    // Users and keys are durable data: until they are loaded, an unknown caller may be valid.
    let principal = principal.map_err(|denied| {
        not_loaded(server, connection).unwrap_or_else(|| {
            if denied.is_about_token() {
                connection.session.record_refused_token(server.clock.now());
            }
            denied.into()
        })
    })?;
    connection.session.log_in(&principal);
    route.run(connection, request, principal).await
}

/// Returns the error for a request that needs durable data, or `None` once they are loaded.
///
/// After most errors SDKs stay with a member that passes their health check; after [`codes::UNREGISTERED`]
/// they connect to the next one. That is of no use to a naming client of a node that serves on.
fn not_loaded(server: &GrpcServer, connection: &Connection) -> Option<HandlerError> {
    let reason = server.status.not_loaded_error()?;
    let must_move = server.status.fitness().is_withdrawn || connection.is_config_client();
    if must_move {
        connection.mark_moving();
    }
    let code = if must_move { codes::UNREGISTERED } else { codes::FAIL };
    Some(HandlerError::Generic(GrpcFailure::with_error_code(code, reason)))
}

/// Authenticates and authorizes a request. Each request carries its own credentials (A018). Source: Nacos
/// `GrpcIdentityContextBuilder`.
async fn authorize(
    authenticator: &Arc<dyn Authenticator>,
    requirement: AccessRequirement,
    connection: &Connection,
    request: &Payload,
) -> Result<Principal, AccessDenied> {
    if requirement == AccessRequirement::Public {
        return Ok(Principal::anonymous(authenticator.anonymous_access(false)));
    }
    connection.session.attach(authenticator);
    let header = |name| request.header(name).filter(|value| !value.trim().is_empty());
    let bearer = || header("Authorization")?.strip_prefix("Bearer ");
    let token = bearer().or_else(|| header("accessToken")).map(str::trim);
    let login = if token.is_none() { header("username").zip(header("password")) } else { None };
    let is_forwarded = connection.is_forwarded.load(std::sync::atomic::Ordering::Relaxed);
    let credentials =
        Credentials { token, login, signature: None, from: connection.remote.ip(), is_forwarded };
    authorize_request(
        &**authenticator,
        requirement,
        credentials,
        || false,
        |lockout| connection.preview_lockout(lockout),
    )
    .await
}

fn starting() -> GrpcFailure {
    GrpcFailure::with_error_code(codes::STARTING, "Server is starting,please try later.")
}

/// Runs the checks that precede a handler. If they pass, the request has a handler or is a server check.
fn precheck(
    status: ServerStatus,
    source: ConnectionSource,
    registered: bool,
    kind: &str,
    is_handled: bool,
) -> Option<GrpcFailure> {
    if source == ConnectionSource::Sdk && CLUSTER_ONLY.contains(&kind) {
        let text = format!(" invoke {kind} from {} is forbidden", source.as_str());
        return Some(GrpcFailure::with_error_code(codes::BAD_GATEWAY, text));
    }
    if status != ServerStatus::Up {
        return Some(starting());
    }
    if kind == SERVER_CHECK {
        return None;
    }
    if !is_handled {
        return Some(GrpcFailure::with_error_code(codes::NO_HANDLER, "RequestHandler Not Found"));
    }
    (!registered).then(|| GrpcFailure::with_error_code(codes::UNREGISTERED, "Connection is unregistered."))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(status: ServerStatus, source: ConnectionSource, registered: bool, kind: &str) -> i32 {
        let is_handled = GrpcRouteTable::new().route(kind).is_some();
        precheck(status, source, registered, kind, is_handled).map_or(0, |failure| failure.error_code)
    }

    #[test]
    fn n214_starting_node_returns_300_for_every_request() {
        for kind in [SERVER_CHECK, HEALTH_CHECK, "NoSuchRequest"] {
            assert_eq!(code(ServerStatus::Starting, ConnectionSource::Sdk, true, kind), 300);
        }
        let failure = starting();
        assert_eq!((failure.result_code, failure.error_code), (500, 300));
        assert_eq!(failure.message, "Server is starting,please try later.");
    }

    #[test]
    fn n210_n212_checks_run_in_order() {
        let up = |source, registered, kind| code(ServerStatus::Up, source, registered, kind);
        assert_eq!(code(ServerStatus::Starting, ConnectionSource::Sdk, false, "DistroDataRequest"), 502);
        assert_eq!(up(ConnectionSource::Sdk, false, SERVER_CHECK), 0);
        assert_eq!(up(ConnectionSource::Sdk, false, "NoSuchRequest"), 302);
        assert_eq!(up(ConnectionSource::Sdk, false, HEALTH_CHECK), 301);
        assert_eq!(up(ConnectionSource::Sdk, true, HEALTH_CHECK), 0);
    }

    #[test]
    fn member_port_serves_only_server_checks() {
        let up = |kind| code(ServerStatus::Up, ConnectionSource::Cluster, false, kind);
        assert_eq!(up(SERVER_CHECK), 0);
        for kind in CLUSTER_ONLY {
            assert_eq!(up(kind), 302, "{kind}");
        }
        assert_eq!(up(HEALTH_CHECK), 301);
    }
}
