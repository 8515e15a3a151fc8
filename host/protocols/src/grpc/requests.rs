//! Dispatch of unary requests, with checks in the same order as in Nacos. Source: Nacos
//! `GrpcRequestAcceptor`.

use super::Server;
use super::answer::Answer;
use super::connection::{Connection, Source};
use super::messages::{Empty, Failure, Reply, codes};
use super::payload::Payload;
use super::refusal::Refusal;
use super::table::{Ended, Outcome, Row, Table};
use crate::access::{Credentials, Denied, Guard, admit};
use crate::pace;
use muster_base::status::Status;
use muster_core::access::{Right, Who};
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
const CHECK: &str = "ServerCheckRequest";
/// Liveness check.
const HEALTH: &str = "HealthCheckRequest";
/// Maximum time that a request waits for an in-flight setup. Source: SDKs wait 100 ms after a setup.
const SETUP_PATIENCE: Duration = Duration::from_millis(500);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServerCheck<'a> {
    connection_id: &'a str,
    support_ability_negotiation: bool,
}

impl Table {
    /// Creates a table with only the health check handler.
    pub fn new() -> Self {
        let mut table = Self::default();
        let mut requests = table.of(&Arc::new(()), muster_core::access::Thing::Node);
        let alive = |ask: super::Ask<'_, ()>, _: Named| -> super::Answering<'_> {
            let alive = ask.reply(Empty {});
            Box::pin(std::future::ready(Ok(alive)))
        };
        requests.open(HEALTH, "HealthCheckResponse", alive);
        table
    }
}

#[derive(serde::Deserialize)]
struct Named {}

/// Handles a unary call and records its outcome.
pub(super) async fn answer(server: &Server, connection: &Arc<Connection>, request: &Payload) -> Answer {
    let began = Instant::now();
    let Some(served) = server.served.get() else {
        return starting().payload("ErrorResponse").into();
    };
    let table = &served.table;
    let row = table.row(request.kind());
    let outcome = checked_and_handled(server, connection, request, (row, &served.guard)).await;
    let (answer, ended) = match outcome {
        Ok(response) => (response, Ended::Answered),
        Err(Refusal::Error(failure)) => (failure.payload("ErrorResponse").into(), Ended::of(&failure)),
        Err(Refusal::Own(failure)) => {
            (failure.payload(row.map_or("ErrorResponse", |row| row.answer)).into(), Ended::of(&failure))
        }
    };
    let took = began.elapsed();
    match row {
        Some(row) => row.count(ended, took),
        None if request.kind() == CHECK => table.checks.add(ended as usize, took),
        None => table.others.add(ended as usize, took),
    }
    answer
}

/// Records a request that timed out.
pub(super) fn late(server: &Server, after: Duration) {
    if let Some(served) = server.served.get() {
        served.table.others.add(Ended::Failed as usize, after);
    }
}

async fn checked_and_handled(
    server: &Server,
    connection: &Arc<Connection>,
    request: &Payload,
    (row, guard): (Option<&Row>, &Arc<dyn Guard>),
) -> Outcome {
    let kind = request.kind();
    if row.is_some() && connection.setup().is_none() && connection.has_stream() {
        // The setup was sent earlier on the stream, but has not been read yet.
        let _ = tokio::time::timeout(SETUP_PATIENCE, connection.set_up()).await;
    }
    let registered = connection.setup().is_some();
    if let Some(failure) =
        refused(server.status.computed(), connection.source, registered, kind, row.is_some())
    {
        return Err(Refusal::Error(failure));
    }
    let Some(row) = row else {
        let check = ServerCheck { connection_id: &connection.id, support_ability_negotiation: true };
        return Ok(Payload::json("ServerCheckResponse", &Reply::of(check)).into());
    };
    connection.seen(server.clock.now());
    if let Some(refusal) = row.needs_data.then(|| not_loaded(server, connection)).flatten() {
        return Err(refusal);
    }
    pace::take(&row.paces, || connection.remote.ip())?;
    let who = who(guard, row.right, connection, request).await;
    // Users and keys are durable data: until they are loaded, a caller who is not recognised may well exist.
    let who = who.map_err(|denied| not_loaded(server, connection).unwrap_or_else(|| denied.into()))?;
    if let Some(login) = &who.login {
        connection.session.log_in(login);
    }
    row.run(connection, request, who).await
}

/// The refusal of a request that needs durable data; none while they are loaded.
///
/// After most errors SDKs stay with a member that passes their health check; after [`codes::UNREGISTERED`] they connect to the
/// next one. A naming client is not redirected, because its ephemeral instances live as long as its connection.
fn not_loaded(server: &Server, connection: &Connection) -> Option<Refusal> {
    let why = server.status.not_loaded()?;
    let code = if connection.is_config_client() { codes::UNREGISTERED } else { codes::FAIL };
    Some(Refusal::Error(Failure::fixed(code, why)))
}

/// Authenticates and authorizes a request. Each request carries its own credentials. Source: Nacos
/// `GrpcIdentityContextBuilder`.
async fn who(
    guard: &Arc<dyn Guard>,
    right: Right,
    connection: &Connection,
    request: &Payload,
) -> Result<Who, Denied> {
    if right == Right::Open {
        return Ok(Who::anonymous(guard.anybody(false)));
    }
    connection.session.attach(guard);
    let header = |name| request.header(name).filter(|value| !value.trim().is_empty());
    let bearer = || header("Authorization")?.strip_prefix("Bearer ");
    let token = bearer().or_else(|| header("accessToken")).map(str::trim);
    let login = if token.is_none() { header("username").zip(header("password")) } else { None };
    let credentials = Credentials { token, login, signature: None, from: connection.remote.ip() };
    admit(&**guard, right, credentials, || false, |lockout| connection.preview_lockout(lockout)).await
}

fn starting() -> Failure {
    Failure::fixed(codes::STARTING, "Server is starting,please try later.")
}

/// Runs the checks that precede a handler. If they pass, the request has a handler or is a server check.
fn refused(
    status: Status,
    source: Source,
    registered: bool,
    kind: &str,
    is_handled: bool,
) -> Option<Failure> {
    if source == Source::Sdk && CLUSTER_ONLY.contains(&kind) {
        let text = format!(" invoke {kind} from {} is forbidden", source.word());
        return Some(Failure::fixed(codes::BAD_GATEWAY, text));
    }
    if status != Status::Up {
        return Some(starting());
    }
    if kind == CHECK {
        return None;
    }
    if !is_handled {
        return Some(Failure::fixed(codes::NO_HANDLER, "RequestHandler Not Found"));
    }
    (!registered).then(|| Failure::fixed(codes::UNREGISTERED, "Connection is unregistered."))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(status: Status, source: Source, registered: bool, kind: &str) -> i32 {
        let is_handled = Table::new().row(kind).is_some();
        refused(status, source, registered, kind, is_handled).map_or(0, |failure| failure.error_code)
    }

    #[test]
    fn n214_a_node_that_starts_answers_300_whatever_is_asked() {
        for kind in [CHECK, HEALTH, "NoSuchRequest"] {
            assert_eq!(code(Status::Starting, Source::Sdk, true, kind), 300);
        }
        let failure = starting();
        assert_eq!((failure.result_code, failure.error_code), (500, 300));
        assert_eq!(failure.message, "Server is starting,please try later.");
    }

    #[test]
    fn n210_n212_checks_have_their_order() {
        let up = |source, registered, kind| code(Status::Up, source, registered, kind);
        assert_eq!(code(Status::Starting, Source::Sdk, false, "DistroDataRequest"), 502);
        assert_eq!(up(Source::Sdk, false, CHECK), 0);
        assert_eq!(up(Source::Sdk, false, "NoSuchRequest"), 302);
        assert_eq!(up(Source::Sdk, false, HEALTH), 301);
        assert_eq!(up(Source::Sdk, true, HEALTH), 0);
    }

    #[test]
    fn the_port_of_members_answers_checks_and_lets_nobody_in() {
        let up = |kind| code(Status::Up, Source::Cluster, false, kind);
        assert_eq!(up(CHECK), 0);
        for kind in CLUSTER_ONLY {
            assert_eq!(up(kind), 302, "{kind}");
        }
        assert_eq!(up(HEALTH), 301);
    }
}
