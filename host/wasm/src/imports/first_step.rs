//! Executes the cached prefix of a probe on the host, before an instance is taken (see `ProbeReplayCache`).

use super::dial::{connect, read, secure, write};
use crate::bindings::since_v0_1_4::dial::DialError;
use crate::bindings::since_v0_1_4::fetch::Request;
use crate::net::connection::Connection;
use crate::sandbox::connection_pool::Kept;
use crate::sandbox::guest_state::CallState;
use crate::sandbox::probe_replay::{Move, Opening, Reply};
use std::collections::VecDeque;

/// Executes the cached host calls until one fails.
pub(crate) async fn play(call: &mut CallState) {
    let Opening::Known(known) = std::mem::take(&mut call.opening) else { return };
    let (on_kept, moves) = known.beginning();
    let mut connection = if on_kept { call.kept.take().and_then(Kept::take) } else { None };
    let mut replies = VecDeque::with_capacity(moves.len());
    for one in moves {
        let reply = make(call, one, &mut connection).await;
        let failed = reply.has_failed();
        replies.push_back(reply);
        if failed {
            break;
        }
    }
    // The guest's CPU time starts now.
    call.credit = false;
    call.opening = Opening::made(known, replies, connection);
}

async fn make(call: &mut CallState, one: &Move, connection: &mut Option<Connection>) -> Reply {
    match (one, connection) {
        (Move::Connect(timeout_ms), connection) => {
            let connected = connect(call, *timeout_ms).await;
            Reply::Connected(connected.map(|opened| *connection = Some(opened)))
        }
        (Move::Fetch(request, wanted, how), _) => {
            let asked = call.ask_target(Request::clone(request), *wanted, how.as_ref());
            // Boxed because this future is larger than all others.
            Reply::Fetched(Box::new(Box::pin(asked).await))
        }
        (Move::Write(bytes), Some(connection)) => Reply::Written(write(call, connection, bytes).await),
        (Move::Read(max), Some(connection)) => Reply::Read(read(call, connection, *max).await),
        (Move::Secure(how), Some(connection)) => Reply::Secured(secure(call, connection, how).await),
        // A prefix always starts with its connection.
        (Move::Write(_), None) => Reply::Written(Err(DialError::Closed)),
        (Move::Read(_), None) => Reply::Read(Err(DialError::Closed)),
        (Move::Secure(_), None) => Reply::Secured(Err(DialError::Closed.into())),
    }
}
