//! The servers of a source. One gets all requests until it fails.

use bytes::Bytes;
use http::{Request, Response, StatusCode, Uri};
use muster_client::Client;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// While a request waits, the time between probes of its server, and the timeout of each.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);
/// A page of Nacos 1 and 2 includes the contents.
const MAX_RESPONSE_BYTES: usize = 256 << 20;
/// Ends the message of Nacos 1 and 2 for a missing service or cluster, which may have the status 500.
pub(super) const NOT_FOUND_SUFFIX: &str = " is not found!";

pub(super) struct Servers {
    client: Client,
    /// `SCHEME://HOST[:PORT]` of each server of one cluster.
    origins: Vec<String>,
    current: AtomicUsize,
}

/// A request without a response.
struct Unanswered {
    reason: String,
    is_sent: bool,
}

/// Returns whether the server reports a fault of its own, rather than a missing item or API.
pub(super) fn is_fault(response: &Response<Bytes>) -> bool {
    response.status().is_server_error()
        && response.status() != StatusCode::NOT_IMPLEMENTED
        && !String::from_utf8_lossy(response.body()).contains(NOT_FOUND_SUFFIX)
}

impl Servers {
    pub(super) const fn new(client: Client, origins: Vec<String>, first: usize) -> Self {
        Self { client, origins, current: AtomicUsize::new(first) }
    }

    /// Returns the position of the server that gets the requests.
    pub(super) fn current(&self) -> usize {
        self.current.load(Ordering::Relaxed)
    }

    pub(super) fn origin(&self, position: usize) -> &str {
        self.origins.get(position).map_or("", String::as_str)
    }

    /// Moves on from the server at `position`, unless a concurrent request already has.
    pub(super) fn leave(&self, position: usize) {
        let next = (position + 1) % self.origins.len();
        let _ = self.current.compare_exchange(position, next, Ordering::Relaxed, Ordering::Relaxed);
    }

    /// Tries the servers in turn, and returns a response with the position of its server.
    /// A write goes to the next server only if it was not sent.
    pub(super) async fn send(
        &self,
        request: Request<Bytes>,
        is_write: bool,
    ) -> Result<(usize, Response<Bytes>), String> {
        let first = self.current();
        // By position, so that a lasting failure has the same message each time.
        let mut faults = BTreeMap::new();
        let mut reasons = BTreeMap::new();
        for (position, origin) in self.origins.iter().enumerate().cycle().skip(first).take(self.origins.len())
        {
            match self.send_to(origin, request.clone()).await {
                // It keeps its turn unless another does better, since one item may fail on all servers.
                Ok(response) if !is_write && is_fault(&response) => drop(faults.insert(position, response)),
                Ok(response) => {
                    if position != first {
                        self.current.store(position, Ordering::Relaxed);
                    }
                    return Ok((position, response));
                }
                Err(Unanswered { reason, is_sent }) => {
                    self.leave(position);
                    reasons.insert(position, reason);
                    if is_write && is_sent {
                        break;
                    }
                }
            }
        }
        faults.pop_first().ok_or_else(|| Vec::from_iter(reasons.into_values()).join("; "))
    }

    async fn send_to(
        &self,
        origin: &str,
        mut request: Request<Bytes>,
    ) -> Result<Response<Bytes>, Unanswered> {
        let uri = format!("{origin}{}", request.uri()).parse::<Uri>();
        *request.uri_mut() = uri.map_err(|error| Unanswered { reason: error.to_string(), is_sent: false })?;
        let response = tokio::select! {
            response = self.client.fetch(request, REQUEST_TIMEOUT, MAX_RESPONSE_BYTES) => response,
            () = Box::pin(self.wait_for_silence(origin)), if self.origins.len() > 1 => {
                return Err(Unanswered { reason: format!("{origin} does not respond"), is_sent: true });
            }
        };
        response.map_err(|error| {
            let is_sent = error.is_sent();
            let reason = match error {
                muster_client::Error::Handshake(_) => {
                    format!("cannot connect to {origin}: {error}; for a private CA, pass --source-ca")
                }
                _ if is_sent => format!("{origin}: {error}"),
                _ => format!("cannot connect to {origin}: {error}"),
            };
            Unanswered { reason, is_sent }
        })
    }

    /// Returns once a probe of `origin` gets no response in time.
    /// That tells a server that hangs from a slow request.
    async fn wait_for_silence(&self, origin: &str) {
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            let Ok(probe) = Request::get(format!("{origin}/")).body(Bytes::new()) else { continue };
            let response = self.client.fetch(probe, REQUEST_TIMEOUT, MAX_RESPONSE_BYTES);
            if tokio::time::timeout(PROBE_INTERVAL, response).await.is_err() {
                return;
            }
        }
    }
}
