//! `NamingFuzzyWatchRequest`: watching services by a pattern.

use super::GrpcNaming;
use super::fuzzy::{WatchMessage, WatchStatus};
use futures_util::future::BoxFuture;
use muster_core::Millis;
use muster_core::access::ResourceKind;
use muster_core::model::fuzzy::FuzzyPattern;
use muster_protocols::grpc::fuzzy::{WatchRequest, too_many_matches, too_many_patterns};
use muster_protocols::grpc::{
    Connection, EmptyBody, EncodedMessage, GrpcContext, GrpcFailure, GrpcResult, ServerRequest, codes,
    encode_server_request,
};
use std::sync::Arc;

/// Consecutive unacknowledged messages after which the connection is closed.
const MAX_UNACKNOWLEDGED: u32 = 1_000;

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
    fn encode(&self, id: u64, _: &Connection) -> EncodedMessage {
        encode_server_request(self.message.kind(), "naming", id, &*self.message).into()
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
    if request.is_cancellation() {
        grpc_naming.watches().cancel(&connection.id, &request.group_key_pattern);
        return Ok(call.reply(EmptyBody {}));
    }
    let pattern = FuzzyPattern::parse(&request.group_key_pattern).ok_or_else(|| {
        let text = request.quoted_pattern();
        GrpcFailure::coded(
            codes::INVALID,
            format!("invalid pattern {text}; expected namespace>>group>>service"),
        )
    })?;
    call.authorize(pattern.resource(ResourceKind::Services))?;
    let quotas = &grpc_naming.options.limits.quotas;
    let displaced = grpc_naming.watches().watch(
        &connection.id,
        call.principal.name(),
        pattern.clone(),
        request.initializing,
        quotas,
    );
    let displaced = displaced.ok_or_else(too_many_patterns)?;
    // The protocol cannot end a watch, so close the connection. The client then repeats its request and is
    // rejected.
    for other in displaced.iter().filter_map(|id| grpc_naming.server.connection(id)) {
        tracing::warn!(
            connection = &*other.id,
            "closing connection: the fuzzy watch pattern limit is reached and its user has the most patterns"
        );
        other.close.cancel();
    }
    let with_instances = grpc_naming.naming.published().index(pattern.namespace()).with_instances;
    let now = grpc_naming.clock.now();
    let received = request.received_group_keys.unwrap_or_default();
    let status =
        grpc_naming.watches().compare(now, &connection.id, &pattern, &received, with_instances.iter());
    if grpc_naming.server.connection(&connection.id).is_none() {
        // The connection closed in the meantime, perhaps before the watch was added.
        grpc_naming.watches().remove_connection(&connection.id);
    }
    grpc_naming.watches_changed.notify_one();
    match status {
        WatchStatus::Active => Ok(call.reply(EmptyBody {})),
        WatchStatus::AtMatchLimit => Err(too_many_matches()),
    }
}
