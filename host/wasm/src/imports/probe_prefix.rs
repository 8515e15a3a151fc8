//! Executes the cached prefix of a probe on the host, before an instance is taken (see `ProbeReplayCache`).

use super::dial::{connect, read, secure, write};
use crate::bindings::since_v0_1_8::dial::DialError;
use crate::bindings::since_v0_1_8::fetch::Request;
use crate::net::connection::TargetConnection;
use crate::sandbox::connection_pool::PooledConnection;
use crate::sandbox::guest_state::CallState;
use crate::sandbox::probe_replay::{PrefixCall, PrefixReply, ProbeReplay};
use std::collections::VecDeque;

/// Executes the cached host calls until one fails.
pub(crate) async fn run_prefix(call: &mut CallState) {
    let ProbeReplay::Cached(entry) = std::mem::take(&mut call.replay) else { return };
    let (on_pooled, calls) = entry.prefix();
    let mut connection = if on_pooled { call.pooled.take().and_then(PooledConnection::take) } else { None };
    let mut replies = VecDeque::with_capacity(calls.len());
    for host_call in calls {
        let reply = execute(call, host_call, &mut connection).await;
        let failed = reply.has_failed();
        replies.push_back(reply);
        if failed {
            break;
        }
    }
    // The guest's CPU time starts now.
    call.skip_next_tick = false;
    call.replay = ProbeReplay::executed(entry, replies, connection);
}

async fn execute(
    call: &mut CallState,
    host_call: &PrefixCall,
    connection: &mut Option<TargetConnection>,
) -> PrefixReply {
    match (host_call, connection) {
        (PrefixCall::Connect(timeout_ms, mode), connection) => {
            let connected = connect(call, *timeout_ms, *mode).await;
            PrefixReply::Connected(connected.map(|opened| *connection = opened))
        }
        (PrefixCall::Fetch(request, detail, tls_options), _) => {
            let fetch = call.fetch_target(Request::clone(request), *detail, tls_options.as_ref());
            // Boxed because this future is larger than all others.
            PrefixReply::Fetched(Box::new(Box::pin(fetch).await))
        }
        (PrefixCall::Write(bytes), Some(connection)) => {
            PrefixReply::Written(write(call, connection, bytes).await)
        }
        (PrefixCall::Read(max), Some(connection)) => PrefixReply::Read(read(call, connection, *max).await),
        (PrefixCall::Secure(tls_options), Some(connection)) => {
            PrefixReply::Secured(secure(call, connection, tls_options).await)
        }
        // A prefix always starts with its connection.
        (PrefixCall::Write(_), None) => PrefixReply::Written(Err(DialError::Closed)),
        (PrefixCall::Read(_), None) => PrefixReply::Read(Err(DialError::Closed)),
        (PrefixCall::Secure(_), None) => PrefixReply::Secured(Err(DialError::Closed.into())),
    }
}
