//! A minimal HTTP/1.1 client that sends requests exactly as written.

use crate::secrets;
use crate::wait::Stopwatch;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use serde_json::Value;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Timeout for a request, from connect to the last byte.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a long poll: 30 s plus slack for a busy machine.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(90);

const ESCAPED_BYTES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Percent-encodes one query or form value.
pub fn encode(value: &str) -> String {
    utf8_percent_encode(value, ESCAPED_BYTES).to_string()
}

/// One request, sent exactly as written.
#[derive(Clone, Debug)]
pub struct Request {
    method: String,
    target: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
    /// Response timeout.
    timeout: Duration,
}

impl Request {
    /// Creates a request from a method and a target (path with query).
    pub fn new(method: &str, target: impl Into<String>) -> Self {
        Self {
            method: method.into(),
            target: target.into(),
            headers: Vec::new(),
            body: Vec::new(),
            timeout: REQUEST_TIMEOUT,
        }
    }

    /// Extends the timeout for a request that the node holds open.
    #[must_use]
    pub fn long_poll(self) -> Self {
        self.timeout(LONG_POLL_TIMEOUT)
    }

    /// Sets the timeout for the response.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Adds a header.
    #[must_use]
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.into(), value.into()));
        self
    }

    /// Sets the user agent, from which Nacos derives the client type.
    #[must_use]
    pub fn agent(self, value: &str) -> Self {
        self.header("User-Agent", value)
    }

    /// Sets a form body, which must already be encoded.
    #[must_use]
    pub fn form(mut self, body: impl Into<String>) -> Self {
        self.body = body.into().into_bytes();
        self.header("Content-Type", "application/x-www-form-urlencoded;charset=UTF-8")
    }

    /// Sets a body with content type `kind`.
    #[must_use]
    pub fn body(mut self, kind: &str, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        self.header("Content-Type", kind)
    }

    /// Sets a JSON body.
    #[must_use]
    pub fn json(mut self, body: &Value) -> Self {
        self.body = body.to_string().into_bytes();
        self.header("Content-Type", "application/json")
    }

    /// Sets a wasm component as the body.
    #[must_use]
    pub fn wasm(mut self, component: Vec<u8>) -> Self {
        self.body = component;
        self.header("Content-Type", "application/wasm")
    }

    fn bytes(&self, host: SocketAddr) -> Vec<u8> {
        let mut head =
            format!("{} {} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n", self.method, self.target);
        for (name, value) in &self.headers {
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        if !self.body.is_empty() || matches!(self.method.as_str(), "POST" | "PUT" | "PATCH") {
            head.push_str(&format!("Content-Length: {}\r\n", self.body.len()));
        }
        head.push_str("\r\n");
        let mut bytes = head.into_bytes();
        bytes.extend_from_slice(&self.body);
        bytes
    }
}

/// One response.
#[derive(Clone, Debug)]
pub struct Reply {
    /// HTTP status code.
    pub status: u16,
    /// Header names in lower case.
    pub headers: Vec<(String, String)>,
    /// Body as text.
    pub body: String,
    /// Body of a file download, such as an archive, or a compressed body.
    pub file: Vec<u8>,
}

impl Reply {
    /// The first header of this name (lower case).
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(n, _)| n == name).map(|(_, v)| v.as_str())
    }

    /// Asserts the exact status and body.
    #[track_caller]
    pub fn is(&self, status: u16, body: &str) -> &Self {
        assert_eq!((self.status, self.body.as_str()), (status, body));
        self
    }

    /// Asserts the v1 success response: status 200 and the body `ok`.
    #[track_caller]
    pub fn ok(&self) -> &Self {
        self.is(200, "ok")
    }

    /// Asserts the status, and that the body contains `text`.
    #[track_caller]
    pub fn has(&self, status: u16, text: &str) -> &Self {
        assert_eq!(self.status, status, "{}", self.body);
        assert!(self.body.contains(text), "no {text:?} in {:?}", self.body);
        self
    }

    /// The body of a 200 as JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        assert_eq!(self.status, 200, "{}", self.body);
        self.value()
    }

    /// The body as JSON, whatever the status.
    #[track_caller]
    pub fn value(&self) -> Value {
        let parsed = serde_json::from_str(&self.body);
        assert!(parsed.is_ok(), "not JSON: {:?}", self.body);
        parsed.unwrap_or_default()
    }

    /// The `data` of a v2/v3 success envelope.
    #[track_caller]
    pub fn data(&self) -> Value {
        let json = self.json();
        assert_eq!((&json["code"], &json["message"]), (&0.into(), &"success".into()), "{json}");
        json["data"].clone()
    }

    /// Asserts the status, code and fixed message of a v2/v3 error, and returns its `data`.
    #[track_caller]
    pub fn failure(&self, status: u16, code: u32, message: &str) -> Value {
        let json = self.value();
        assert_eq!((self.status, &json["code"]), (status, &code.into()), "{json}");
        assert_eq!(json["message"], message, "{json}");
        json["data"].clone()
    }

    fn parse(bytes: &[u8]) -> io::Result<Self> {
        let split = find(bytes, b"\r\n\r\n").ok_or_else(|| invalid_data("response without a head"))?;
        let head = String::from_utf8_lossy(&bytes[..split]).into_owned();
        let mut lines = head.split("\r\n");
        let status = lines.next().and_then(|line| line.split(' ').nth(1)).and_then(|s| s.parse().ok());
        let headers: Vec<_> = lines
            .filter_map(|line| line.split_once(':'))
            .map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()))
            .collect();
        let chunked = headers.iter().any(|(n, v)| n == "transfer-encoding" && v == "chunked");
        let length = headers.iter().find(|(n, _)| n == "content-length").and_then(|(_, v)| v.parse().ok());
        let body = &bytes[split + 4..];
        let body = if chunked { decode_chunked(body)? } else { complete_body(body, length)? };
        let is_file =
            headers.iter().any(|(name, _)| name == "content-disposition" || name == "content-encoding");
        let (body, file) = if is_file { (Vec::new(), body) } else { (body, Vec::new()) };
        Ok(Self {
            status: status.ok_or_else(|| invalid_data("response without a status"))?,
            headers,
            body: String::from_utf8(body).map_err(|_| invalid_data("body is not UTF-8"))?,
            file,
        })
    }
}

fn find(bytes: &[u8], needle: &[u8]) -> Option<usize> {
    bytes.windows(needle.len()).position(|window| window == needle)
}

fn invalid_data(text: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// Rejects a truncated body, which must not pass as a shorter response.
fn complete_body(body: &[u8], length: Option<usize>) -> io::Result<Vec<u8>> {
    match length {
        Some(length) if body.len() < length => Err(invalid_data("body cut short")),
        Some(length) => Ok(body[..length].to_vec()),
        None => Ok(body.to_vec()),
    }
}

fn decode_chunked(mut rest: &[u8]) -> io::Result<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let end = find(rest, b"\r\n").ok_or_else(|| invalid_data("chunk without size"))?;
        let size = String::from_utf8_lossy(&rest[..end]);
        let size = usize::from_str_radix(size.trim(), 16).map_err(|_| invalid_data("bad chunk size"))?;
        let data = rest.get(end + 2..end + 2 + size).ok_or_else(|| invalid_data("chunk cut short"))?;
        if size == 0 {
            return Ok(body);
        }
        body.extend_from_slice(data);
        rest = rest.get(end + 4 + size..).ok_or_else(|| invalid_data("chunk cut short"))?;
    }
}

/// Repeats a read that a signal has interrupted. The kernel never restarts one on a socket with a timeout, and the
/// end of any child process is a signal.
///
/// # Errors
/// Returns any other error of `read`.
pub fn uninterrupted<T>(mut read: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match read() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

/// Sends one request on a new connection, over the transport that `wrap` makes of it.
fn exchange<T: Read + Write>(
    addr: SocketAddr,
    request: &Request,
    wrap: impl FnOnce(TcpStream) -> io::Result<T>,
) -> io::Result<Reply> {
    let clock = Stopwatch::start();
    let socket = TcpStream::connect_timeout(&addr, REQUEST_TIMEOUT)?;
    socket.set_nodelay(true)?;
    socket.set_write_timeout(Some(REQUEST_TIMEOUT))?;
    // A TLS handshake reads during the first write.
    socket.set_read_timeout(Some(request.timeout))?;
    let mut stream = wrap(socket.try_clone()?)?;
    stream.write_all(&request.bytes(addr))?;
    let mut bytes = Vec::new();
    let mut buffer = [0; 16 * 1024];
    loop {
        let remaining = request.timeout.checked_sub(clock.elapsed()).ok_or(io::ErrorKind::TimedOut)?;
        socket.set_read_timeout(Some(remaining.max(Duration::from_millis(1))))?;
        match uninterrupted(|| stream.read(&mut buffer)) {
            Ok(0) => return Reply::parse(&bytes),
            Ok(n) => bytes.extend_from_slice(&buffer[..n]),
            // TLS ended without a closure alert. A truncated response fails to parse.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Reply::parse(&bytes),
            Err(error) => return Err(error),
        }
    }
}

/// Sends requests to one server over TLS, each on a new connection.
#[derive(Clone, Debug)]
pub struct Https {
    /// Address of the server, which its certificate must name.
    pub addr: SocketAddr,
    config: Arc<ClientConfig>,
}

impl Https {
    /// Creates a client that trusts the CA in this PEM file.
    ///
    /// # Panics
    /// If the file holds no certificate.
    pub fn new(addr: SocketAddr, ca: &Path) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(ca).expect("a certificate")).expect("a root");
        let provider = crate::tls::crypto_provider();
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = builder.expect("versions").with_root_certificates(roots).with_no_client_auth();
        Self { addr, config: Arc::new(config) }
    }

    /// Sends one request and reads the entire response.
    ///
    /// # Errors
    /// Like [`Http::try_send`], and if the handshake fails.
    pub fn try_send(&self, request: &Request) -> io::Result<Reply> {
        exchange(self.addr, request, |socket| {
            let connection = ClientConnection::new(self.config.clone(), self.addr.ip().into());
            Ok(StreamOwned::new(connection.map_err(io::Error::other)?, socket))
        })
    }
}

/// Sends requests to one node, each on a new connection.
#[derive(Clone, Copy, Debug)]
pub struct Http {
    /// Address of the node.
    pub addr: SocketAddr,
}

impl Http {
    /// Sends one request and reads the entire response.
    ///
    /// # Errors
    /// Fails if the node is unreachable, or the response is missing, late or truncated.
    pub fn try_send(&self, request: &Request) -> io::Result<Reply> {
        exchange(self.addr, request, Ok)
    }

    /// Sends one request.
    ///
    /// # Panics
    /// If there is no response.
    #[track_caller]
    pub fn send(&self, request: &Request) -> Reply {
        let reply = self.try_send(request);
        // The body may be megabytes long.
        let Request { method, target, body, .. } = request;
        let start = String::from_utf8_lossy(&body[..body.len().min(200)]);
        assert!(reply.is_ok(), "{method} {target} {start} ({} bytes): {reply:?}", body.len());
        let reply = reply.expect("just checked");
        // As in Nacos, creating the first administrator echoes the password.
        let leaked = if target.ends_with("/admin") { None } else { secrets::find_leak(&reply.body) };
        assert_eq!(leaked, None, "the response to {method} {target} leaks a secret");
        reply
    }

    /// `GET`, without a user agent.
    #[track_caller]
    pub fn get(&self, target: impl Into<String>) -> Reply {
        self.send(&Request::new("GET", target))
    }

    /// `POST`, with all parameters in the query.
    #[track_caller]
    pub fn post(&self, target: impl Into<String>) -> Reply {
        self.send(&Request::new("POST", target))
    }

    /// `PUT`, with all parameters in the query.
    #[track_caller]
    pub fn put(&self, target: impl Into<String>) -> Reply {
        self.send(&Request::new("PUT", target))
    }

    /// `PATCH`, with all parameters in the query.
    #[track_caller]
    pub fn patch(&self, target: impl Into<String>) -> Reply {
        self.send(&Request::new("PATCH", target))
    }

    /// `DELETE`, with all parameters in the query.
    #[track_caller]
    pub fn delete(&self, target: impl Into<String>) -> Reply {
        self.send(&Request::new("DELETE", target))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_body_is_an_error() {
        assert!(Reply::parse(b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok").is_err());
        let complete = Reply::parse(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").unwrap();
        complete.ok();
        let chunked = b"HTTP/1.1 404 x\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nno\r\n0\r\n\r\n";
        Reply::parse(chunked).unwrap().is(404, "no");
        assert!(Reply::parse(&chunked[..chunked.len() - 9]).is_err());
    }

    #[test]
    fn encode_escapes_reserved_characters() {
        assert_eq!(encode("a@@b {\"k\":1}"), "a%40%40b%20%7B%22k%22%3A1%7D");
    }
}
