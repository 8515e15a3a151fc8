//! A gRPC client for the 2.x protocol over one HTTP/2 connection.
//!
//! Tests write the literal JSON bodies and control when the client reads, replies or goes silent.

mod message;
mod wire;

pub use message::{Any, Message, Metadata, Payload};
pub use wire::{GrpcError, frame};

use crate::wait::{Stopwatch, ensure, eventually};
use bytes::Bytes;
use h2::SendStream;
use h2::client::{Builder, SendRequest};
use prost::Message as _;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use wire::{check_status, read_all, read_messages, request};

/// Timeout for a call on a busy machine.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Connection-level flow control window in bytes. The window of each stream is 65,535.
const CONNECTION_WINDOW: u32 = 16 << 20;
/// Setup request of a naming client, as the Go SDK sends it (no ability table).
pub const SETUP: &str = r#"{"headers":{},"clientVersion":"Nacos-Go-Client:v2.3.5","tenant":"","labels":{"source":"sdk","module":"naming","AppName":"orders-app"},"clientAbilities":{},"module":"internal"}"#;

/// Returns the body of a request that subscribes to `service` in the default namespace and group.
pub fn subscription(service: &str, clusters: &str) -> String {
    let body = serde_json::json!({
        "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": service,
        "subscribe": true, "clusters": clusters,
    });
    body.to_string()
}

/// Returns the setup of an application with the label `zone`, as the SDKs send it.
pub fn setup_in_zone(zone: &str) -> String {
    let labels = serde_json::json!({"source": "sdk", "module": "naming", "app_zone": zone});
    serde_json::json!({"clientVersion": "Nacos-Java-Client:v2.4.2", "labels": labels}).to_string()
}

/// Returns the runtime shared by all clients in this process.
pub fn runtime() -> &'static Runtime {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    RUNTIME.get_or_init(|| {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(2).enable_all().build().expect("a runtime")
    })
}

/// Blocks on a future, with the call timeout.
#[track_caller]
pub fn wait<T>(future: impl Future<Output = T>) -> T {
    let timed = async { tokio::time::timeout(CALL_TIMEOUT, future).await };
    runtime().block_on(timed).expect("a response before the timeout")
}

#[derive(Debug, Default)]
struct ConnectionState {
    received: Mutex<Vec<Message>>,
    auto_reply: AtomicBool,
    accepts_gzip: AtomicBool,
    send_stream: Mutex<Option<SendStream<Bytes>>>,
    closed: AtomicBool,
    stream_closed: AtomicBool,
}

impl ConnectionState {
    fn send(&self, payload: &Payload) {
        let mut send_stream = self.send_stream.lock().unwrap_or_else(PoisonError::into_inner);
        // Sending fails once the server has closed the stream; tests check `is_closed`.
        let _ = send_stream
            .as_mut()
            .map(|send_stream| send_stream.send_data(frame(&payload.encode_to_vec()), false));
    }

    fn on_message(&self, message: Message) {
        let id = message.json["requestId"].as_str().map(str::to_owned);
        let response_kind = message.kind.strip_suffix("Request").map(|stem| format!("{stem}Response"));
        if let Ok(mut received) = self.received.lock() {
            received.push(message);
        }
        if let (Some(id), Some(kind), true) = (id, response_kind, self.auto_reply.load(Ordering::Relaxed)) {
            let body = format!(r#"{{"resultCode":200,"errorCode":0,"requestId":"{id}","success":true}}"#);
            self.send(&Payload::new(&kind, &body));
        }
    }
}

/// One HTTP/2 connection, closed on drop.
#[derive(Debug)]
pub struct Grpc {
    sender: SendRequest<Bytes>,
    shared: Arc<ConnectionState>,
    task: tokio::task::JoinHandle<()>,
    pings: Mutex<Option<h2::PingPong>>,
    /// The address that it says it has dialled.
    authority: String,
    /// Local address of the connection.
    pub local: SocketAddr,
}

impl Drop for Grpc {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Grpc {
    /// Connects without TLS.
    ///
    /// # Panics
    /// If the connection fails.
    #[track_caller]
    pub fn connect(to: SocketAddr) -> Self {
        Self::try_connect(to).expect("a transport")
    }

    /// Like [`Grpc::connect`], but returns errors.
    ///
    /// # Errors
    /// Fails if the connection or the HTTP/2 handshake fails.
    pub fn try_connect(to: SocketAddr) -> io::Result<Self> {
        wait(async {
            let stream = TcpStream::connect(to).await?;
            stream.set_nodelay(true)?;
            let local = stream.local_addr()?;
            Self::handshake(stream, local, to).await
        })
    }

    /// Starts HTTP/2 on an existing transport, such as a TLS stream.
    ///
    /// # Errors
    /// Fails if the peer does not speak HTTP/2.
    pub async fn handshake<I>(io: I, local: SocketAddr, to: SocketAddr) -> io::Result<Self>
    where
        I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let shared =
            Arc::new(ConnectionState { auto_reply: AtomicBool::new(true), ..ConnectionState::default() });
        // An unread stream must not exhaust the window that unary responses need.
        let mut builder = Builder::new();
        builder.initial_connection_window_size(CONNECTION_WINDOW);
        let (sender, mut connection) = builder.handshake(io).await.map_err(io::Error::other)?;
        let pings = Mutex::new(connection.ping_pong());
        let watcher = shared.clone();
        let task = runtime().spawn(async move {
            // An error also ends the connection.
            let _ = connection.await;
            watcher.closed.store(true, Ordering::Relaxed);
        });
        Ok(Self { sender, shared, task, pings, authority: to.to_string(), local })
    }

    /// Sends bytes as one message to a method and returns the response message.
    ///
    /// # Errors
    /// Returns the server's error status.
    pub fn call_raw(&self, path: &str, message: &[u8]) -> Result<Vec<u8>, GrpcError> {
        self.send_frame(path, frame(message))
    }

    /// Sends bytes as the entire body of a unary call.
    ///
    /// # Errors
    /// Returns the server's error status.
    pub fn send_frame(&self, path: &str, bytes: Bytes) -> Result<Vec<u8>, GrpcError> {
        let mut sender = self.sender.clone();
        let request = request(&self.authority, path);
        wait(async move {
            sender = sender.ready().await.map_err(GrpcError::transport)?;
            let (response, mut send_stream) =
                sender.send_request(request, false).map_err(GrpcError::transport)?;
            // A server that rejects the request early still responds.
            let _ = send_stream.send_data(bytes, true);
            let response = response.await.map_err(GrpcError::transport)?;
            check_status(response.headers())?;
            let mut body = response.into_body();
            let message_bytes = read_all(&mut body).await.map_err(GrpcError::transport)?;
            let trailers = body.trailers().await.map_err(GrpcError::transport)?;
            trailers.as_ref().map_or(Ok(()), check_status)?;
            match message_bytes.get(5..) {
                Some(message) => Ok(message.to_vec()),
                None => Err(GrpcError::transport("no message")),
            }
        })
    }

    /// Makes a unary call.
    ///
    /// # Panics
    /// If the response is not a payload.
    #[track_caller]
    pub fn call(&self, kind: &str, body: &str) -> Message {
        self.try_call(kind, body).expect("a payload")
    }

    /// Like [`Grpc::call`], but returns errors.
    ///
    /// # Errors
    /// Returns the server's error status.
    pub fn try_call(&self, kind: &str, body: &str) -> Result<Message, GrpcError> {
        let message = Payload::new(kind, body).encode_to_vec();
        self.call_raw("/Request/request", &message).map(|bytes| Message::read(&bytes))
    }

    /// Makes a unary call with an access token.
    ///
    /// # Panics
    /// If the response is not a payload.
    #[track_caller]
    pub fn call_with_token(&self, token: &str, kind: &str, body: &str) -> Message {
        self.call_with_header(("accessToken", token), kind, body)
    }

    /// Like [`Grpc::call`], with a header.
    ///
    /// # Panics
    /// If the response is not a payload.
    #[track_caller]
    pub fn call_with_header(&self, (name, value): (&str, &str), kind: &str, body: &str) -> Message {
        let message = Payload::new(kind, body).header(name, value).encode_to_vec();
        Message::read(&self.call_raw("/Request/request", &message).expect("a payload"))
    }

    /// Makes the stream that it will open accept gzip, as that of the Java SDK does.
    #[must_use]
    pub fn accepting_gzip(self) -> Self {
        self.shared.accepts_gzip.store(true, Ordering::Relaxed);
        self
    }

    /// Opens the stream and reads it.
    #[track_caller]
    pub fn open(&self) {
        let response = self.open_unread();
        self.read(response);
    }

    /// Starts reading a stream from [`Grpc::open_unread`].
    pub fn read(&self, response: h2::client::ResponseFuture) {
        let shared = self.shared.clone();
        let handler = async move {
            let read = async {
                let mut body = response.await?.into_body();
                read_messages(&mut body, |bytes, wire_bytes| {
                    shared.on_message(Message { wire_bytes, ..Message::read(bytes) })
                })
                .await
            };
            // Tests check for themselves how the stream ended.
            let _: Result<(), h2::Error> = read.await;
            shared.stream_closed.store(true, Ordering::Relaxed);
        };
        drop(runtime().spawn(handler));
    }

    /// Opens the stream and never reads it. Its window fills up.
    #[track_caller]
    pub fn open_unread(&self) -> h2::client::ResponseFuture {
        wait(open_stream(self.sender.clone(), &self.authority, &self.shared))
    }

    /// Sends a message on the stream.
    pub fn send_on_stream(&self, kind: &str, body: &str) {
        self.shared.send(&Payload::new(kind, body));
    }

    /// Opens the stream, sends `setup` and waits until the connection is registered.
    #[track_caller]
    pub fn set_up(self, setup: &str) -> Self {
        self.send_setup("", setup)
    }

    /// Like [`Grpc::set_up`], for a client that states the address `ip`. It names another server, so a node that
    /// trusts loopback takes it for a client behind a proxy.
    #[track_caller]
    pub fn set_up_as(mut self, ip: &str, setup: &str) -> Self {
        self.authority = "proxy.test:9848".to_owned();
        self.send_setup(ip, setup)
    }

    #[track_caller]
    fn send_setup(self, ip: &str, setup: &str) -> Self {
        let mut payload = Payload::new("ConnectionSetupRequest", setup);
        payload.metadata.get_or_insert_default().client_ip = ip.into();
        self.open();
        self.shared.send(&payload);
        self.wait_registered();
        self
    }

    /// Sends a [`subscription`], and asserts its success.
    #[track_caller]
    pub fn subscribe(&self, service: &str, clusters: &str) {
        self.call("SubscribeServiceRequest", &subscription(service, clusters)).ok("SubscribeServiceResponse");
    }

    /// Ends the stream, as an SDK does when it is shut down.
    pub fn end_stream(&self) {
        let stream = self.shared.send_stream.lock().unwrap_or_else(PoisonError::into_inner).take();
        stream.expect("an open stream").send_data(Bytes::new(), true).expect("sent");
    }

    /// Waits until the server has registered this connection.
    #[track_caller]
    pub fn wait_registered(&self) {
        eventually(CALL_TIMEOUT, || {
            let response = self.call("HealthCheckRequest", r#"{"headers":{},"module":"internal"}"#);
            ensure(response.kind == "HealthCheckResponse", || format!("{response:?}"))
        });
    }

    /// Stops replying to requests on the stream. Unary calls still work.
    pub fn stop_replying(&self) {
        self.shared.auto_reply.store(false, Ordering::Relaxed);
    }

    /// Resumes replying to requests on the stream.
    pub fn resume_replying(&self) {
        self.shared.auto_reply.store(true, Ordering::Relaxed);
    }

    /// Sends an HTTP/2 ping and waits for the pong.
    ///
    /// # Errors
    /// Fails if the connection is closed.
    pub fn ping(&self) -> Result<(), String> {
        let mut pings = self.pings.lock().unwrap_or_else(PoisonError::into_inner);
        let pings = pings.as_mut().expect("taken once");
        wait(pings.ping(h2::Ping::opaque())).map(drop).map_err(|error| error.to_string())
    }

    /// Returns all messages received on the stream.
    pub fn received(&self) -> Vec<Message> {
        self.shared.received.lock().map(|all| all.clone()).unwrap_or_default()
    }

    /// Returns the messages of type `kind` received on the stream.
    pub fn received_of(&self, kind: &str) -> Vec<Message> {
        self.received().into_iter().filter(|message| message.kind == kind).collect()
    }

    /// Discards the messages received so far.
    pub fn clear_received(&self) {
        if let Ok(mut all) = self.shared.received.lock() {
            all.clear();
        }
    }

    /// Waits for a matching message on the stream.
    ///
    /// # Panics
    /// On timeout.
    #[track_caller]
    pub fn wait_for(&self, deadline: Duration, predicate: impl Fn(&Message) -> bool) -> Message {
        eventually(deadline, || {
            let all = self.received();
            all.iter().find(|message| predicate(message)).cloned().ok_or_else(|| format!("only {all:#?}"))
        })
    }

    /// Waits for a push of `service` with exactly these hosts. Returns it and the time waited.
    #[track_caller]
    pub fn wait_push(&self, deadline: Duration, service: &str, hosts: &[&str]) -> (Message, Duration) {
        let clock = Stopwatch::start();
        let push = self.wait_for(deadline, |message| {
            message.json["serviceInfo"]["name"] == service && message.hosts() == hosts
        });
        (push, clock.elapsed())
    }

    /// Whether the server has closed the transport.
    pub fn is_closed(&self) -> bool {
        self.shared.closed.load(Ordering::Relaxed)
    }

    /// Whether the server has closed the stream or the transport.
    pub fn is_stream_closed(&self) -> bool {
        self.shared.stream_closed.load(Ordering::Relaxed) || self.is_closed()
    }
}

async fn open_stream(
    mut sender: SendRequest<Bytes>,
    authority: &str,
    shared: &ConnectionState,
) -> h2::client::ResponseFuture {
    sender = sender.ready().await.expect("the transport is open");
    let mut request = request(authority, "/BiRequestStream/requestBiStream");
    if shared.accepts_gzip.load(Ordering::Relaxed) {
        request.headers_mut().insert("grpc-accept-encoding", http::HeaderValue::from_static("gzip"));
    }
    let (response, send_stream) = sender.send_request(request, false).expect("a stream");
    *shared.send_stream.lock().unwrap_or_else(PoisonError::into_inner) = Some(send_stream);
    response
}
