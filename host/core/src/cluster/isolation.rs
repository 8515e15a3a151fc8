//! Decides which clients an isolated member asks to reconnect.
//!
//! The member cannot tell a partition from the loss of the others, but an SDK finds the majority if there is
//! one. A client that returns is asked again, less and less often, so a sole survivor disturbs few.

use crate::base::time::Millis;

/// The time without connections to a majority before the first client is asked. A restart takes less.
const PATIENCE: Millis = Millis::from_secs(15);
/// The time in which all clients are asked once.
const ROUND: Millis = Millis::from_secs(30);
/// Minimum age of a connection that is asked.
const MIN_AGE: Millis = Millis::from_secs(60);
/// The longest pause that is made up for, so that a stalled member does not ask many at once.
const MAX_STEP: Millis = Millis::from_secs(1);

/// Paces the requests to reconnect.
#[derive(Debug, Default)]
pub struct ReconnectPacer(Option<Isolation>);

#[derive(Debug)]
struct Isolation {
    since: Millis,
    last_call: Millis,
    /// The most clients that it has had. With a share of those that remain, the last would wait for minutes.
    peak_clients: usize,
    /// In milliseconds times clients, so that one request costs a [`ROUND`].
    credit: u64,
}

impl ReconnectPacer {
    /// Returns the clients to ask now. Call it at least once a second.
    ///
    /// `clients` returns those that have not been asked on their connection, each with the time at which it
    /// connected.
    pub fn select<T>(
        &mut self,
        now: Millis,
        is_disconnected: bool,
        clients: impl FnOnce() -> Vec<(Millis, T)>,
    ) -> Vec<T> {
        if !is_disconnected {
            self.0 = None;
            return Vec::new();
        }
        let isolation =
            self.0.get_or_insert(Isolation { since: now, last_call: now, peak_clients: 0, credit: ROUND.0 });
        let step = now.since(std::mem::replace(&mut isolation.last_call, now)).min(MAX_STEP);
        let length = now.since(isolation.since);
        if length < PATIENCE {
            return Vec::new();
        }
        let mut clients = clients();
        isolation.peak_clients = isolation.peak_clients.max(clients.len());
        isolation.credit += step.0 * isolation.peak_clients as u64;
        let min_age = MIN_AGE.max(Millis(length.0 / 2));
        clients.retain(|(connected_at, _)| now.since(*connected_at) > min_age);
        clients.sort_by_key(|(connected_at, _)| *connected_at);
        clients.truncate(usize::try_from(isolation.credit / ROUND.0).unwrap_or(usize::MAX));
        isolation.credit = (isolation.credit - clients.len() as u64 * ROUND.0).min(ROUND.0);
        clients.into_iter().map(|(_, client)| client).collect()
    }
}
