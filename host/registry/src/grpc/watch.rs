//! `NamingFuzzyWatchRequest`: watching services by a pattern.

use super::Services;
use super::fuzzy::{WatchMessage, Watched};
use super::messages::WatchRequest;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_core::Millis;
use muster_core::access::Thing;
use muster_core::fuzzy::Pattern;
use muster_protocols::grpc::{Ask, Connection, Empty, Failure, Outcome, Question, asked, codes};
use std::sync::Arc;

/// Consecutive unacknowledged messages after which the connection is closed.
const MOST_UNTAKEN: u32 = 1_000;

/// Maximum length of an invalid pattern in an error message.
const SHOWN: usize = 256;

pub(super) struct Watching {
    pub(super) services: Arc<Services>,
    pub(super) message: Arc<WatchMessage>,
}

impl std::fmt::Debug for Watching {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.message.fmt(f)
    }
}

impl Question for Watching {
    fn framed(&self, id: u64, _: &Connection) -> (Bytes, Bytes) {
        (asked(self.message.kind(), "naming", id, &*self.message), Bytes::new())
    }

    fn taken(&self, by: &Arc<Connection>, _: Millis) {
        by.taken();
        self.services.watches().acknowledged(self.services.clock.now(), &by.id, &self.message);
        self.services.watch_work.notify_one();
    }

    fn not_taken<'a>(self: Arc<Self>, by: &'a Arc<Connection>) -> BoxFuture<'a, ()> {
        if by.not_taken() > MOST_UNTAKEN {
            tracing::info!(connection = &*by.id, "closing connection: fuzzy watch messages are not acknowledged");
            by.close.cancel();
        } else {
            self.services.watches().failed(self.services.clock.now(), &by.id, self.message.clone());
            self.services.watch_work.notify_one();
        }
        Box::pin(std::future::ready(()))
    }
}

pub(super) async fn watch(ask: &Ask<'_, Services>, request: WatchRequest) -> Outcome {
    let (services, connection, kind) = (ask.app, ask.connection, ask.answer);
    if request.watch_type == "CANCEL_WATCH" {
        services.watches().cancel(&connection.id, &request.group_key_pattern);
        return Ok(ask.reply(Empty {}));
    }
    let text = request.group_key_pattern.as_str();
    let pattern = Pattern::parse(text).ok_or_else(|| {
        let text = text.chars().take(SHOWN).collect::<String>();
        Failure::coded(codes::INVALID, format!("{text} is no namespace>>group>>service pattern"))
    })?;
    ask.allow(pattern.place(Thing::Services))?;
    let failure = |error_code, message: &str| {
        Failure { result_code: codes::FAIL, error_code, message: message.into() }.payload(kind).into()
    };
    let quotas = &services.options.limits.quotas;
    let displaced = services.watches().watch(
        &connection.id,
        ask.who.name(),
        pattern.clone(),
        request.initializing,
        quotas,
    );
    let Some(displaced) = displaced else { return Ok(failure(50310, "fuzzy watch pattern over limit")) };
    // The protocol cannot end a watch. A client that reconnects asks for it again, and gets the refusal.
    for other in displaced.iter().filter_map(|id| services.server.connection(id)) {
        tracing::warn!(
            connection = &*other.id,
            "connection closed: its user has the most fuzzy watch patterns on a full node"
        );
        other.close.cancel();
    }
    let alive = services.naming.published().index(pattern.place(Thing::Services).namespace).with_instances;
    let now = services.clock.now();
    let nothing = std::collections::BTreeSet::new();
    let received = request.received_group_keys.as_ref().unwrap_or(&nothing);
    let watched = services.watches().compare(now, &connection.id, &pattern, received, alive.iter());
    if services.server.connection(&connection.id).is_none() {
        // The connection closed in the meantime, perhaps before the watch was added.
        services.watches().forget(&connection.id);
    }
    services.watch_work.notify_one();
    Ok(match watched {
        Watched::Yes => ask.reply(Empty {}),
        Watched::Full => failure(50311, "fuzzy watch pattern matched count over limit"),
    })
}
