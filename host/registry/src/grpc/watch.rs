//! `NamingFuzzyWatchRequest`: watching services by a pattern.

use super::GrpcNaming;
use super::fuzzy::{WatchMessage, WatchStatus};
use super::messages::WatchRequest;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_core::Millis;
use muster_core::access::ResourceKind;
use muster_core::fuzzy::FuzzyPattern;
use muster_protocols::grpc::{
    Connection, EmptyBody, GrpcContext, GrpcFailure, GrpcResult, HandlerError, ServerRequest, codes,
    encode_server_request,
};
use std::sync::Arc;

/// Consecutive unacknowledged messages after which the connection is closed.
const MAX_UNACKNOWLEDGED: u32 = 1_000;

/// Maximum length of an invalid pattern in an error message.
const MAX_QUOTED_CHARS: usize = 256;

pub(super) struct WatchNotification {
    pub(super) grpc_naming: Arc<GrpcNaming>,
    pub(super) message: Arc<WatchMessage>,
}

impl std::fmt::Debug for WatchNotification {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.message.fmt(f)
    }
}

impl ServerRequest for WatchNotification {
    fn encode(&self, id: u64, _: &Connection) -> (Bytes, Bytes) {
        (encode_server_request(self.message.kind(), "naming", id, &*self.message), Bytes::new())
    }

    fn on_ack(&self, connection: &Arc<Connection>, _: Millis) {
        connection.reset_push_failures();
        self.grpc_naming.watches().acknowledged(self.grpc_naming.clock.now(), &connection.id, &self.message);
        self.grpc_naming.watches_changed.notify_one();
    }

    fn on_failure<'a>(self: Arc<Self>, connection: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        if connection.record_push_failure() > MAX_UNACKNOWLEDGED {
            tracing::info!(
                connection = &*connection.id,
                "closing connection: fuzzy watch messages are not acknowledged"
            );
            connection.close.cancel();
        } else {
            self.grpc_naming.watches().failed(
                self.grpc_naming.clock.now(),
                &connection.id,
                self.message.clone(),
            );
            self.grpc_naming.watches_changed.notify_one();
        }
        Box::pin(std::future::ready(()))
    }
}

pub(super) async fn watch(call: &GrpcContext<'_, GrpcNaming>, request: WatchRequest) -> GrpcResult {
    let grpc_naming = call.app;
    let connection = call.connection;
    if request.watch_type == "CANCEL_WATCH" {
        grpc_naming.watches().cancel(&connection.id, &request.group_key_pattern);
        return Ok(call.reply(EmptyBody {}));
    }
    let text = request.group_key_pattern.as_str();
    let pattern = FuzzyPattern::parse(text).ok_or_else(|| {
        let text = text.chars().take(MAX_QUOTED_CHARS).collect::<String>();
        GrpcFailure::coded(
            codes::INVALID,
            format!("invalid pattern {text}; expected namespace>>group>>service"),
        )
    })?;
    call.authorize(pattern.resource(ResourceKind::Services))?;
    let failure =
        |error_code, message: &str| HandlerError::Typed(GrpcFailure::with_error_code(error_code, message));
    let quotas = &grpc_naming.options.limits.quotas;
    let displaced = grpc_naming.watches().watch(
        &connection.id,
        call.principal.name(),
        pattern.clone(),
        request.initializing,
        quotas,
    );
    let Some(displaced) = displaced else { return Err(failure(50310, "fuzzy watch pattern over limit")) };
    // The protocol cannot end a watch, so close the connection. The client then repeats its request and is
    // rejected.
    for other in displaced.iter().filter_map(|id| grpc_naming.server.connection(id)) {
        tracing::warn!(
            connection = &*other.id,
            "closing connection: the fuzzy watch pattern limit is reached and its user has the most patterns"
        );
        other.close.cancel();
    }
    let with_instances = grpc_naming
        .naming
        .published()
        .index(pattern.resource(ResourceKind::Services).namespace)
        .with_instances;
    let now = grpc_naming.clock.now();
    let empty = std::collections::BTreeSet::new();
    let received = request.received_group_keys.as_ref().unwrap_or(&empty);
    let status =
        grpc_naming.watches().compare(now, &connection.id, &pattern, received, with_instances.iter());
    if grpc_naming.server.connection(&connection.id).is_none() {
        // The connection closed in the meantime, perhaps before the watch was added.
        grpc_naming.watches().remove_connection(&connection.id);
    }
    grpc_naming.watches_changed.notify_one();
    match status {
        WatchStatus::Active => Ok(call.reply(EmptyBody {})),
        WatchStatus::AtMatchLimit => Err(failure(50311, "fuzzy watch pattern matched count over limit")),
    }
}
