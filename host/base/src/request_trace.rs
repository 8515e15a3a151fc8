//! Request ids, the span of a request, and the access log.
//!
//! A front end starts a [`RequestTrace`] and runs the request in its scope. Code within the scope adds what
//! it learns with [`record_route`] and [`record_user`], and calls to other members carry the
//! [`TraceContext`]. Spawned tasks do not inherit the scope, and the Raft log does not carry it.
//!
//! While the log filter disables both targets, a trace is only an id on the stack: it allocates, formats and
//! locks nothing.

use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use tokio::time::Instant;
use tracing::field::Empty;
use tracing::{Instrument, Level, Span};

/// Log target of the span of a request, which has the level `debug`.
pub const SPAN_TARGET: &str = "muster::request";
/// Log target of the access log, which has the level `info`.
pub const ACCESS_LOG_TARGET: &str = "muster::access_log";

/// Fits a UUID and a W3C `traceparent`.
const MAX_ID_BYTES: usize = 64;
/// Status of a request whose client left before the response. Source: nginx.
const CLIENT_CLOSED_REQUEST: i32 = 499;
/// Route of a request that matches none. Its path or type is the client's text, which may hold a secret.
const UNMATCHED_ROUTE: &str = "unmatched";

tokio::task_local! {
    static CURRENT: RequestTrace;
}

/// The id of a request: 1 to 64 ASCII letters, digits and `-_.:`.
#[derive(Clone, Copy)]
pub struct RequestId {
    bytes: [u8; MAX_ID_BYTES],
    len: usize,
}

impl RequestId {
    /// Returns 16 random hexadecimal digits.
    pub fn generate() -> Self {
        let random = rand::random::<u64>();
        let mut id = Self { bytes: [0; MAX_ID_BYTES], len: 16 };
        for (at, digit) in id.bytes[..id.len].iter_mut().enumerate() {
            *digit = b"0123456789abcdef"[((random >> (4 * at)) & 0xf) as usize];
        }
        id
    }

    /// Returns the id that a caller chose, or `None` if it is not valid.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let mut id = Self { bytes: [0; MAX_ID_BYTES], len: text.len() };
        id.bytes.get_mut(..text.len())?.copy_from_slice(text);
        let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.:".contains(byte);
        (!text.is_empty() && text.iter().all(is_allowed)).then_some(id)
    }

    /// Returns the id of the request in scope.
    pub fn current() -> Option<Self> {
        CURRENT.try_with(RequestTrace::id).ok()
    }

    /// Returns the id as text.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.bytes[..self.len]).unwrap_or_default()
    }
}

/// The fields of a request's span, as they are sent to another member.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TraceContext {
    id: String,
    route: Option<String>,
    client: String,
    user: Option<String>,
}

impl TraceContext {
    /// Returns the context of the request in scope, unless tracing is off.
    pub fn current() -> Option<Box<Self>> {
        with_record(|record| {
            Box::new(Self {
                id: record.id.as_str().to_owned(),
                route: record.route.get().cloned(),
                client: record.client.clone(),
                user: record.user.get().cloned(),
            })
        })
    }
}

/// A request in progress. Dropping the last clone writes its line in the access log.
#[derive(Clone)]
pub struct RequestTrace {
    id: RequestId,
    /// `None` while tracing is off.
    record: Option<Arc<RequestRecord>>,
}

impl RequestTrace {
    /// Starts the trace of a client's request. `client` is called only if tracing is on.
    pub fn start(id: RequestId, client: impl FnOnce() -> IpAddr) -> Self {
        Self::new(id, || (client().to_canonical().to_string(), RequestSource::Client))
    }

    /// Continues a trace for the `call` that `member` sent on behalf of a request.
    pub fn resume(context: TraceContext, member: u64, call: &str) -> Self {
        let TraceContext { id, route, client, user } = context;
        let id = RequestId::parse(id.as_bytes()).unwrap_or_else(RequestId::generate);
        let trace = Self::new(id, || (client, RequestSource::Member { member, call: call.to_owned() }));
        trace.in_scope(|| {
            route.into_iter().for_each(|route| record_route(|| route));
            record_user(user.as_deref());
        });
        trace
    }

    fn new(id: RequestId, origin: impl FnOnce() -> (String, RequestSource)) -> Self {
        let span = tracing::debug_span!(
            target: SPAN_TARGET,
            parent: None,
            "request",
            id = id.as_str(),
            client = Empty,
            route = Empty,
            user = Empty
        );
        if span.is_disabled() && !tracing::enabled!(target: ACCESS_LOG_TARGET, Level::INFO) {
            return Self { id, record: None };
        }
        let (client, source) = origin();
        span.record("client", client.as_str());
        let (route, user, status) = Default::default();
        let record = RequestRecord { id, client, source, route, user, status, started: Instant::now(), span };
        Self { id, record: Some(Arc::new(record)) }
    }

    /// Returns the id of the request.
    pub const fn id(&self) -> RequestId {
        self.id
    }

    /// Runs `work` as part of the request.
    pub fn in_scope<T>(&self, work: impl FnOnce() -> T) -> T {
        let _entered = self.record.as_ref().map(|record| record.span.enter());
        CURRENT.sync_scope(self.clone(), work)
    }

    /// Runs `work` as part of the request.
    pub fn scope<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        let span = self.record.as_ref().map_or_else(Span::none, |record| record.span.clone());
        CURRENT.scope(self.clone(), work.instrument(span))
    }

    /// Records the status of the response. A request without one is logged as abandoned by its client.
    pub fn record_status(&self, status: i32) {
        if let Some(record) = &self.record {
            record.status.get_or_init(|| status);
        }
    }
}

/// Records the route of the request in scope. `route` is called only if tracing is on.
pub fn record_route(route: impl FnOnce() -> String) {
    with_record(|record| record.set_once("route", &record.route, route));
}

/// Records the authenticated user of the request in scope.
pub fn record_user(user: Option<&str>) {
    if let Some(user) = user {
        with_record(|record| record.set_once("user", &record.user, || user.to_owned()));
    }
}

fn with_record<T>(work: impl FnOnce(&RequestRecord) -> T) -> Option<T> {
    CURRENT.try_with(|trace| trace.record.as_deref().map(work)).ok().flatten()
}

enum RequestSource {
    Client,
    Member { member: u64, call: String },
}

/// The fields of the span and the access log.
/// Parameters, headers, bodies and error messages must not be among them.
struct RequestRecord {
    id: RequestId,
    client: String,
    source: RequestSource,
    route: OnceLock<String>,
    user: OnceLock<String>,
    status: OnceLock<i32>,
    started: Instant,
    span: Span,
}

impl RequestRecord {
    fn set_once(&self, name: &str, field: &OnceLock<String>, value: impl FnOnce() -> String) {
        field.get_or_init(|| {
            let value = value();
            self.span.record(name, value.as_str());
            value
        });
    }
}

impl Drop for RequestRecord {
    fn drop(&mut self) {
        let id = self.id.as_str();
        let client = self.client.as_str();
        let user = self.user.get().map(String::as_str);
        let route = self.route.get().map_or(UNMATCHED_ROUTE, String::as_str);
        let duration_ms = self.started.elapsed().as_micros() as f64 / 1000.0;
        let status = self.status.get().copied().unwrap_or(CLIENT_CLOSED_REQUEST);
        // A field that is `None` is omitted from the line.
        let (message, status, member, call) = match &self.source {
            RequestSource::Client => ("request", Some(status), None, None),
            RequestSource::Member { member, call } => {
                ("forwarded request", None, Some(*member), Some(&**call))
            }
        };
        tracing::info!(
            target: ACCESS_LOG_TARGET,
            parent: None,
            id,
            route,
            client,
            user,
            status,
            member,
            call,
            duration_ms,
            "{message}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_short_plain_ids_are_accepted() {
        let longest = "a".repeat(MAX_ID_BYTES);
        for valid in ["7", "Root:1-a_b.c", longest.as_str()] {
            assert_eq!(RequestId::parse(valid.as_bytes()).unwrap().as_str(), valid);
        }
        for invalid in ["", "a b", "a\"", "a=b", "a\n", "é", format!("{longest}a").as_str()] {
            assert!(RequestId::parse(invalid.as_bytes()).is_none(), "{invalid}");
        }
    }

    #[test]
    fn nothing_is_computed_or_sent_while_tracing_is_off() {
        let trace = RequestTrace::start(RequestId::generate(), || panic!("the client was computed"));
        trace.in_scope(|| {
            record_route(|| panic!("the route was computed"));
            assert!(TraceContext::current().is_none());
            assert_eq!(RequestId::current().unwrap().as_str(), trace.id().as_str());
        });
        assert!(RequestId::current().is_none());
    }
}
