//! TCP connections and HTTP requests for health checks.

use crate::bindings::about::muster::plugin::{host, types::Problem};
use crate::bindings::prober::exports::muster::plugin::prober::Verdict;
use crate::bindings::prober::muster::plugin::{dial, fetch, ports, state, udp, usage};
use crate::tls::{Certificate, Tls};
use crate::udp::Datagrams;
use std::io::{self, Read, Write};
use std::time::Duration;

pub use dial::DialError;
pub use fetch::{FetchError, Request, Response};

/// Maximum number of bytes that the host returns from one read.
const MAX_READ_BYTES: usize = 64 << 10;

/// Maximum size of the state that a probe passes to the next.
pub const MAX_STATE_BYTES: usize = 1 << 10;

/// Network access for a health check: its target, and any endpoints that the manifest requests and the
/// operator grants.
pub trait Net {
    /// The connection type that [`connect`](Self::connect) returns.
    type Connection: Connection;

    /// Opens a TCP connection to the target. Without a `timeout`, waits until the call's deadline.
    ///
    /// # Errors
    /// Returns the reason why the connection failed. [`DialError::verdict`] converts it to a verdict.
    fn connect(&self, timeout: Option<Duration>) -> Result<Self::Connection, DialError>;

    /// Tests whether the target's port is open. The host resets the connection before the server accepts it,
    /// so the server neither logs it nor counts it as an error. Needs Muster 0.11.0.
    ///
    /// # Errors
    /// See [`connect`](Self::connect).
    fn probe_port(&self, timeout: Option<Duration>) -> Result<(), DialError> {
        self.connect(timeout).map(drop)
    }

    /// Takes the connection that an earlier check with the same target and settings passed to
    /// [`keep`](Self::keep), if any.
    ///
    /// The connection may be stale. If it fails, retry on a new one before reporting a failure.
    fn kept(&self) -> Option<Self::Connection> {
        None
    }

    /// Keeps a connection open for the next check of this target. Read every response completely first.
    ///
    /// The host closes an unused connection within a minute and sends `farewell` before it does. The plugin
    /// traps if `farewell` exceeds 256 bytes.
    fn keep(&self, mut connection: Self::Connection, farewell: &[u8]) {
        // Without a pool, close immediately. The peer may have disconnected already.
        let _ = connection.write_all(farewell);
    }

    /// Sends an HTTP request to the target. Redirects are not followed.
    ///
    /// # Errors
    /// Fails if no response was received. An error status is still a response.
    fn fetch(&self, request: &Request) -> Result<Response, FetchError>;

    /// Like [`fetch`](Self::fetch), but returns only the status code, which is cheaper.
    ///
    /// # Errors
    /// Fails if no response was received.
    fn status(&self, request: &Request) -> Result<u16, FetchError> {
        self.fetch(request).map(|response| response.status)
    }

    /// Sends an HTTP request to the target over TLS.
    ///
    /// # Errors
    /// The outer error means that a setting named in `tls` is invalid; `?` turns it into a fault, which
    /// leaves the target's health unchanged. The inner error is as for [`fetch`](Self::fetch).
    fn fetch_tls(&self, tls: &Tls, request: &Request) -> Result<Result<Response, FetchError>, Problem> {
        let _ = (tls, request);
        Ok(Err(FetchError::Tls("not supported by this implementation".to_owned())))
    }

    /// Like [`fetch_tls`](Self::fetch_tls), but returns only the status code.
    ///
    /// # Errors
    /// See [`fetch_tls`](Self::fetch_tls).
    fn status_tls(&self, tls: &Tls, request: &Request) -> Result<Result<u16, FetchError>, Problem> {
        Ok(self.fetch_tls(tls, request)?.map(|response| response.status))
    }

    /// Sends an HTTP request to the URL in the setting `endpoint`. If the request's path is empty, the URL's
    /// path is used.
    ///
    /// The manifest must list the setting in `fetch` and the host in `hosts`, and the operator must grant
    /// that host.
    ///
    /// # Errors
    /// Fails if no response was received, or with [`FetchError::Denied`] if a grant is missing.
    fn fetch_from(&self, endpoint: &str, request: &Request) -> Result<Response, FetchError> {
        let _ = (endpoint, request); // nothing is granted by default
        Err(FetchError::Denied)
    }

    /// Like [`fetch_from`](Self::fetch_from), with TLS options. The URL must start with `https:`.
    ///
    /// # Errors
    /// See [`fetch_tls`](Self::fetch_tls) and [`fetch_from`](Self::fetch_from).
    fn fetch_from_tls(
        &self,
        endpoint: &str,
        tls: &Tls,
        request: &Request,
    ) -> Result<Result<Response, FetchError>, Problem> {
        let _ = (endpoint, tls, request); // nothing is granted by default
        Ok(Err(FetchError::Denied))
    }

    /// Returns the certificate of the server that answered the latest HTTP request of this call, or `None` if
    /// that request failed or did not use TLS.
    fn peer_certificate(&self) -> Option<Certificate> {
        None
    }

    /// Opens a UDP socket connected to the target. It counts as one connection.
    ///
    /// # Errors
    /// Returns [`DialError::Denied`] if the connection limit is reached.
    fn udp(&self) -> Result<Box<dyn Datagrams + '_>, DialError> {
        Err(DialError::Denied)
    }

    /// Selects the port of the target for this probe's further connections, requests and sockets. `None`
    /// selects the check's own port, with which every probe starts.
    ///
    /// # Errors
    /// Returns [`DialError::Denied`] unless the port is listed in the setting that the manifest names in
    /// `grants.ports`.
    fn select_port(&self, port: Option<u16>) -> Result<(), DialError> {
        port.map_or(Ok(()), |_| Err(DialError::Denied))
    }

    /// Returns what an earlier probe of this instance saved. It is empty if there is nothing.
    ///
    /// The state can be lost at any time, and another version of the plugin may have written it. Neither must
    /// fail the instance.
    fn state(&self) -> Vec<u8> {
        Vec::new()
    }

    /// Replaces the state if this probe returns a verdict. It must hold no secret. The plugin traps if it
    /// exceeds [`MAX_STATE_BYTES`].
    fn save_state(&self, state: &[u8]) {
        let _ = state; // a state may be lost
    }

    /// Returns the time that has counted against this call's CPU limit, in whole milliseconds.
    fn cpu_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the time remaining until the call's deadline.
    fn remaining(&self) -> Duration;
}

/// A byte stream to the target, closed on drop.
pub trait Connection: Read + Write {
    /// Upgrades the connection to TLS, using the host's trust store. If `verify` is false, any certificate is
    /// accepted.
    ///
    /// # Errors
    /// Returns [`DialError::Tls`] if the handshake fails.
    fn start_tls(&mut self, server_name: Option<&str>, verify: bool) -> Result<(), DialError>;

    /// Upgrades the connection to TLS with the given options. Returns the negotiated ALPN protocol, if any.
    ///
    /// # Errors
    /// The outer error means that a setting named in `tls` is invalid; `?` turns it into a fault, which
    /// leaves the target's health unchanged. The inner error is [`DialError::Tls`] if the handshake fails.
    fn secure(&mut self, tls: &Tls) -> Result<Result<Option<String>, DialError>, Problem> {
        let _ = tls;
        Ok(Err(DialError::Tls("not supported by this implementation".to_owned())))
    }

    /// Returns the server's certificate, or `None` if the connection does not use TLS.
    fn peer_certificate(&self) -> Option<Certificate> {
        None
    }
}

/// The host's implementation of [`Net`].
#[derive(Clone, Copy, Debug)]
pub struct HostNet;

impl Net for HostNet {
    type Connection = HostConnection;

    fn connect(&self, timeout: Option<Duration>) -> Result<HostConnection, DialError> {
        dial::connect(timeout.map(millis)).map(HostConnection)
    }

    fn probe_port(&self, timeout: Option<Duration>) -> Result<(), DialError> {
        dial::probe_port(timeout.map(millis))
    }

    fn kept(&self) -> Option<HostConnection> {
        dial::kept().map(HostConnection)
    }

    fn keep(&self, connection: HostConnection, farewell: &[u8]) {
        dial::keep(connection.0, farewell);
    }

    fn fetch(&self, request: &Request) -> Result<Response, FetchError> {
        fetch::send(None, request)
    }

    fn status(&self, request: &Request) -> Result<u16, FetchError> {
        fetch::status(None, request)
    }

    fn fetch_tls(&self, tls: &Tls, request: &Request) -> Result<Result<Response, FetchError>, Problem> {
        split_secure_error(fetch::send_secure(None, request, &tls.to_host_options()))
    }

    fn status_tls(&self, tls: &Tls, request: &Request) -> Result<Result<u16, FetchError>, Problem> {
        split_secure_error(fetch::status_secure(None, request, &tls.to_host_options()))
    }

    fn fetch_from(&self, endpoint: &str, request: &Request) -> Result<Response, FetchError> {
        fetch::send(Some(endpoint), request)
    }

    fn fetch_from_tls(
        &self,
        endpoint: &str,
        tls: &Tls,
        request: &Request,
    ) -> Result<Result<Response, FetchError>, Problem> {
        split_secure_error(fetch::send_secure(Some(endpoint), request, &tls.to_host_options()))
    }

    fn peer_certificate(&self) -> Option<Certificate> {
        fetch::peer_certificate()
    }

    fn udp(&self) -> Result<Box<dyn Datagrams + '_>, DialError> {
        Ok(Box::new(HostDatagrams(udp::open()?)))
    }

    fn select_port(&self, port: Option<u16>) -> Result<(), DialError> {
        ports::select_port(port).then_some(()).ok_or(DialError::Denied)
    }

    fn state(&self) -> Vec<u8> {
        state::previous()
    }

    fn save_state(&self, state: &[u8]) {
        state::save(state);
    }

    fn cpu_time(&self) -> Duration {
        Duration::from_millis(usage::cpu_ms().into())
    }

    fn remaining(&self) -> Duration {
        remaining()
    }
}

/// Separates invalid settings (outer error) from network failures (inner error).
pub(crate) fn split_secure_error<T>(
    result: Result<T, fetch::SecureError>,
) -> Result<Result<T, FetchError>, Problem> {
    match result {
        Ok(result) => Ok(Ok(result)),
        Err(fetch::SecureError::Failed(error)) => Ok(Err(error)),
        Err(fetch::SecureError::Settings(problem)) => Err(problem),
    }
}

/// A connection owned by the host.
#[derive(Debug)]
pub struct HostConnection(dial::Connection);

impl Read for HostConnection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        let max = buffer.len().min(MAX_READ_BYTES);
        let bytes = self.0.read(u32::try_from(max).unwrap_or(u32::MAX))?;
        let length = bytes.len().min(max);
        buffer[..length].copy_from_slice(&bytes[..length]);
        Ok(length)
    }
}

impl Write for HostConnection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Connection for HostConnection {
    fn start_tls(&mut self, server_name: Option<&str>, verify: bool) -> Result<(), DialError> {
        self.0.start_tls(server_name, verify)
    }

    fn secure(&mut self, tls: &Tls) -> Result<Result<Option<String>, DialError>, Problem> {
        match self.0.secure(&tls.to_host_options()) {
            Ok(protocol) => Ok(Ok(protocol)),
            Err(dial::SecureError::Failed(error)) => Ok(Err(error)),
            Err(dial::SecureError::Settings(problem)) => Err(problem),
        }
    }

    fn peer_certificate(&self) -> Option<Certificate> {
        self.0.peer_certificate()
    }
}

impl Request {
    /// Creates a GET request without headers or body. By default it times out at the call's deadline.
    pub fn get(path: impl Into<String>) -> Self {
        Self {
            method: "GET".to_owned(),
            path: path.into(),
            headers: Vec::new(),
            body: Vec::new(),
            timeout_ms: None,
        }
    }

    /// Creates a POST request with a body and no headers.
    pub fn post(path: impl Into<String>, body: impl Into<Vec<u8>>) -> Self {
        Self { method: "POST".to_owned(), body: body.into(), ..Self::get(path) }
    }

    /// Adds a header.
    #[must_use]
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Sets the request timeout.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout_ms = Some(millis(timeout));
        self
    }
}

impl Response {
    /// Returns the value of the first header called `name`, ignoring case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, v)| v.as_str())
    }
}

impl DialError {
    /// Returns a description for use as a verdict message.
    pub fn reason(&self) -> String {
        match self {
            Self::Refused => "connection refused".to_owned(),
            Self::TimedOut => "timed out".to_owned(),
            Self::Unreachable => "no route to the instance".to_owned(),
            Self::Closed => "the connection was closed".to_owned(),
            Self::Denied => "not allowed by the node".to_owned(),
            Self::Tls(reason) => format!("TLS: {reason}"),
            Self::Other(reason) => reason.clone(),
        }
    }
}

impl DialError {
    /// Converts the error to a verdict with a code prefixed by `plugin`, such as `redis.refused`.
    ///
    /// A refused connection fails immediately, a connection that the node denied is inconclusive, and any
    /// other error counts towards the failure threshold.
    pub fn verdict(&self, plugin: &str) -> Verdict {
        let reason = self.reason();
        let code = |suffix: &str| format!("{plugin}.{suffix}");
        match self {
            Self::Refused => Verdict::failed_now(&code("refused"), reason),
            Self::TimedOut => Verdict::failed(&code("timed-out"), reason),
            Self::Unreachable => Verdict::failed(&code("unreachable"), reason),
            Self::Closed => Verdict::failed(&code("closed"), reason),
            Self::Denied => Verdict::inconclusive(&code("denied"), reason),
            Self::Tls(_) => Verdict::failed(&code("tls"), reason),
            Self::Other(_) => Verdict::failed(&code("failed"), reason),
        }
    }
}

impl FetchError {
    /// Converts the error to a verdict, by the same rules as [`DialError::verdict`].
    pub fn verdict(&self, plugin: &str) -> Verdict {
        let reason = self.reason();
        let code = |suffix: &str| format!("{plugin}.{suffix}");
        match self {
            Self::Refused => Verdict::failed_now(&code("refused"), reason),
            Self::TimedOut => Verdict::failed(&code("timed-out"), reason),
            Self::Unreachable => Verdict::failed(&code("unreachable"), reason),
            Self::Denied => Verdict::inconclusive(&code("denied"), reason),
            Self::BadResponse(_) => Verdict::failed(&code("bad-response"), reason),
            Self::Tls(_) => Verdict::failed(&code("tls"), reason),
            Self::Other(_) => Verdict::failed(&code("failed"), reason),
        }
    }

    /// Returns a description for use as a verdict message.
    pub fn reason(&self) -> String {
        match self {
            Self::Refused => "connection refused".to_owned(),
            Self::TimedOut => "timed out".to_owned(),
            Self::Unreachable => "no route to the server".to_owned(),
            Self::Denied => "not allowed by the node".to_owned(),
            Self::BadResponse(reason) => format!("invalid response: {reason}"),
            Self::Tls(reason) => format!("TLS: {reason}"),
            Self::Other(reason) => reason.clone(),
        }
    }
}

impl From<DialError> for io::Error {
    fn from(error: DialError) -> Self {
        let kind = match &error {
            DialError::Refused => io::ErrorKind::ConnectionRefused,
            DialError::TimedOut => io::ErrorKind::TimedOut,
            DialError::Unreachable => io::ErrorKind::HostUnreachable,
            DialError::Closed => io::ErrorKind::ConnectionReset,
            DialError::Denied => io::ErrorKind::PermissionDenied,
            DialError::Tls(_) | DialError::Other(_) => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}

/// Recovers the [`DialError`] from an error returned by `Read` or `Write`.
impl From<io::Error> for DialError {
    fn from(error: io::Error) -> Self {
        let kind = error.kind();
        match error.downcast::<Self>() {
            Ok(inner) => inner,
            Err(other) => match kind {
                io::ErrorKind::UnexpectedEof
                | io::ErrorKind::ConnectionReset
                | io::ErrorKind::ConnectionAborted
                | io::ErrorKind::BrokenPipe => Self::Closed,
                io::ErrorKind::ConnectionRefused => Self::Refused,
                io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock => Self::TimedOut,
                io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => Self::Unreachable,
                io::ErrorKind::PermissionDenied => Self::Denied,
                _ => Self::Other(other.to_string()),
            },
        }
    }
}

/// Returns the time remaining until the call's deadline.
pub(crate) fn remaining() -> Duration {
    Duration::from_millis(u64::from(host::remaining_ms()))
}

/// A UDP socket owned by the host.
struct HostDatagrams(udp::Socket);

impl Datagrams for HostDatagrams {
    fn send(&mut self, datagram: &[u8]) -> Result<(), DialError> {
        self.0.send(datagram)
    }

    fn receive(&mut self, timeout: Option<Duration>) -> Result<Vec<u8>, DialError> {
        self.0.receive(timeout.map(millis))
    }
}

/// Converts to whole milliseconds, at least 1: a zero timeout is never intended.
pub(crate) fn millis(time: Duration) -> u32 {
    u32::try_from(time.as_millis()).unwrap_or(u32::MAX).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dial_error_round_trips_through_io_error() {
        for error in [DialError::Refused, DialError::TimedOut, DialError::Tls("no".to_owned())] {
            assert_eq!(DialError::from(io::Error::from(error.clone())), error);
        }
        let end = io::Error::from(io::ErrorKind::UnexpectedEof);
        assert_eq!(DialError::from(end), DialError::Closed);
    }

    #[test]
    fn only_target_errors_count_as_failures() {
        use crate::health_check::Outcome;
        let outcomes = [DialError::Refused, DialError::TimedOut, DialError::Denied, DialError::Closed]
            .map(|error| error.verdict("x").outcome);
        assert_eq!(outcomes, [Outcome::FailedNow, Outcome::Failed, Outcome::Inconclusive, Outcome::Failed]);
        assert_eq!(FetchError::Denied.verdict("x").code, "x.denied");
    }

    #[test]
    fn timeout_is_at_least_one_millisecond() {
        assert_eq!(millis(Duration::ZERO), 1);
        assert_eq!(millis(Duration::from_secs(1)), 1000);
    }
}
