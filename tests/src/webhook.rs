//! A receiver of webhooks on the loopback address.

use crate::tls::{TlsFiles, issue};
use crate::wait::eventually;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::Value;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

/// A request that a [`Receiver`] got.
#[derive(Clone, Debug)]
pub struct Posted {
    /// Path and query; at a proxy, the URL or the authority.
    pub target: String,
    /// The headers, with lower-case names.
    pub headers: Vec<(String, String)>,
    /// The body.
    pub body: String,
    /// The status of the response; 0 if none was sent.
    pub status: u16,
}

impl Posted {
    /// Returns the body as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("a JSON body")
    }

    /// Returns a header, or an empty string.
    pub fn header(&self, name: &str) -> &str {
        self.headers.iter().find(|(key, _)| key == name).map_or("", |(_, value)| value)
    }
}

struct State {
    response: (u16, String),
    /// The response to bodies that contain a text.
    refusal: Option<(String, (u16, String))>,
    /// For the requests in a tunnel.
    tls: Option<Arc<ServerConfig>>,
    requests: Vec<Posted>,
}

/// An HTTP server that records requests. It answers 200 until told otherwise.
pub struct Receiver {
    address: SocketAddr,
    state: Option<Arc<Mutex<State>>>,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Receiver {
    /// Starts listening.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("an address");
        let state = Arc::new(Mutex::new(State {
            response: (200, String::new()),
            refusal: None,
            tls: None,
            requests: Vec::new(),
        }));
        let weak = Arc::downgrade(&state);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten().take_while(|_| weak.strong_count() > 0) {
                let weak = weak.clone();
                std::thread::spawn(move || serve(&mut &stream, &weak));
            }
        });
        Self { address, state: Some(state) }
    }

    /// Starts a receiver that acts as an HTTP proxy and as every server behind it. In a tunnel, it has a certificate
    /// for `localhost` from the CA of `files`.
    pub fn start_proxy(files: &TlsFiles) -> Self {
        let (certificate, key) = issue(&files.issuer);
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let builder = ServerConfig::builder_with_provider(crate::tls::crypto_provider());
        let builder = builder.with_safe_default_protocol_versions().expect("versions").with_no_client_auth();
        let tls = builder.with_single_cert(vec![certificate.der().clone()], key).expect("a certificate");
        let this = Self::start();
        this.state().tls = Some(Arc::new(tls));
        this
    }

    /// Returns the address that it listens on.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the response to requests whose body contains `text`.
    pub fn refuse(&self, text: &str, status: u16, body: &str) {
        self.state().refusal = Some((text.to_owned(), (status, body.to_owned())));
    }

    /// Returns `http://IP:PORT/hook`.
    pub fn url(&self) -> String {
        format!("http://{}/hook", self.address)
    }

    /// Sets the response to further requests. With status 0, they get none.
    pub fn respond(&self, status: u16, body: &str) {
        self.state().response = (status, body.to_owned());
    }

    /// Returns all requests.
    pub fn requests(&self) -> Vec<Posted> {
        self.state().requests.clone()
    }

    /// Returns the events of the accepted requests in the format `json`.
    pub fn events(&self) -> Vec<Value> {
        let accepted =
            self.requests().into_iter().filter(|request| request.status == 200 && !request.body.is_empty());
        accepted
            .flat_map(|request| request.json()["events"].as_array().cloned().unwrap_or_default())
            .collect()
    }

    /// Waits for an event of this kind, and returns the first.
    #[track_caller]
    pub fn wait_for(&self, kind: &str) -> Value {
        self.wait_until(|event| event["kind"] == kind)
    }

    /// Waits for a matching event, and returns the first.
    #[track_caller]
    pub fn wait_until(&self, matches: impl Fn(&Value) -> bool) -> Value {
        eventually(Duration::from_secs(60), || {
            let events = self.events();
            events.iter().find(|event| matches(event)).cloned().ok_or_else(|| format!("received {events:?}"))
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(self.state.as_ref().expect("it is running"))
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.state = None;
        // Wakes the accepting thread, which then ends.
        let _ = TcpStream::connect(self.address);
    }
}

trait Stream: Read + Write {}

impl<T: Read + Write> Stream for T {}

fn serve(mut stream: &mut dyn Stream, state: &Weak<Mutex<State>>) -> io::Result<()> {
    let mut reader = BufReader::new(&mut *stream);
    let head = reader.by_ref().lines().take_while(|line| !line.as_ref().is_ok_and(String::is_empty));
    let head = head.collect::<io::Result<Vec<_>>>()?;
    let Some(target) = head.first().and_then(|line| line.split(' ').nth(1)) else { return Ok(()) };
    let headers = head[1..].iter().filter_map(|line| line.split_once(':'));
    let headers = headers.map(|(name, value)| (name.to_lowercase(), value.trim().to_owned())).collect();
    let mut posted = Posted { target: target.to_owned(), headers, body: String::new(), status: 0 };
    let mut body = vec![0; posted.header("content-length").parse().unwrap_or(0)];
    reader.read_exact(&mut body)?;
    let Some(shared) = state.upgrade() else { return Ok(()) };
    posted.body = String::from_utf8_lossy(&body).into_owned();
    let mut locked = lock(&shared);
    let refusal = locked.refusal.clone().filter(|(text, _)| posted.body.contains(text));
    let (status, text) = refusal.map_or_else(|| locked.response.clone(), |(_, response)| response);
    locked.requests.push(Posted { status, ..posted });
    let tunnel = locked.tls.clone().filter(|_| status == 200 && head[0].starts_with("CONNECT "));
    drop(locked);
    drop(shared);
    if status == 0 {
        return reader.read(&mut [0]).map(drop);
    }
    if let Some(tls) = tunnel {
        stream.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")?;
        let connection = ServerConnection::new(tls).map_err(io::Error::other)?;
        return serve(&mut StreamOwned::new(connection, &mut stream), state);
    }
    write!(
        stream,
        "HTTP/1.1 {status} X\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{text}",
        text.len()
    )?;
    stream.flush()
}
