//! A gRPC client for the 2.x protocol over one HTTP/2 connection.
//!
//! Tests write the literal JSON bodies and control when the client reads, replies or goes silent.

mod message;
mod wire;

pub use message::{Any, Message, Metadata, Payload};
pub use wire::{Refused, frame};

use crate::wait::{Clock, eventually, hold};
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
use tokio::sync::Notify;
use wire::{check, read_all, read_messages, request};

/// Timeout for a call on a busy machine.
const CALL_DEADLINE: Duration = Duration::from_secs(20);
/// Connection-level flow control window in bytes. The window of each stream is 65,535.
const CONNECTION_WINDOW: u32 = 16 << 20;
/// Setup request of a naming client, as the Go SDK sends it (no ability table).
pub const SETUP: &str = r#"{"headers":{},"clientVersion":"Nacos-Go-Client:v2.3.5","tenant":"","labels":{"source":"sdk","module":"naming","AppName":"orders-app"},"clientAbilities":{},"module":"internal"}"#;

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
    let timed = async { tokio::time::timeout(CALL_DEADLINE, future).await };
    runtime().block_on(timed).expect("answered in time")
}

#[derive(Debug, Default)]
struct Shared {
    received: Mutex<Vec<Message>>,
    answers: AtomicBool,
    up: Mutex<Option<SendStream<Bytes>>>,
    freeze: Notify,
    ended: AtomicBool,
    stream_ended: AtomicBool,
}

impl Shared {
    fn say(&self, kind: &str, body: &str) {
        let mut up = self.up.lock().unwrap_or_else(PoisonError::into_inner);
        // Sending fails once the server has closed the stream; tests check `is_closed`.
        let _ = up.as_mut().map(|up| up.send_data(frame(&Payload::new(kind, body).encode_to_vec()), false));
    }

    fn take(&self, message: Message) {
        let id = message.json["requestId"].as_str().map(str::to_owned);
        let answer = message.kind.strip_suffix("Request").map(|stem| format!("{stem}Response"));
        if let Ok(mut received) = self.received.lock() {
            received.push(message);
        }
        if let (Some(id), Some(kind), true) = (id, answer, self.answers.load(Ordering::Relaxed)) {
            self.say(
                &kind,
                &format!(r#"{{"resultCode":200,"errorCode":0,"requestId":"{id}","success":true}}"#),
            );
        }
    }
}

/// One HTTP/2 connection, closed on drop.
#[derive(Debug)]
pub struct Grpc {
    sender: SendRequest<Bytes>,
    shared: Arc<Shared>,
    task: tokio::task::JoinHandle<()>,
    pings: Mutex<Option<h2::PingPong>>,
    /// local address of the connection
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
            Self::over(stream, local).await
        })
    }

    /// Starts HTTP/2 on an existing transport, such as a TLS stream.
    ///
    /// # Errors
    /// Fails if the peer does not speak HTTP/2.
    pub async fn over<I>(io: I, local: SocketAddr) -> io::Result<Self>
    where
        I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let shared = Arc::new(Shared { answers: AtomicBool::new(true), ..Shared::default() });
        // An unread stream must not exhaust the window that unary responses need.
        let mut builder = Builder::new();
        builder.initial_connection_window_size(CONNECTION_WINDOW);
        let (sender, mut connection) = builder.handshake(io).await.map_err(io::Error::other)?;
        let pings = Mutex::new(connection.ping_pong());
        let watcher = shared.clone();
        let task = runtime().spawn(async move {
            let frozen = tokio::select! {
                _ = &mut connection => false,
                () = watcher.freeze.notified() => true,
            };
            if frozen {
                // Keep the connection open without polling it.
                std::future::pending::<()>().await;
            }
            watcher.ended.store(true, Ordering::Relaxed);
        });
        Ok(Self { sender, shared, task, pings, local })
    }

    /// Sends bytes as one message to a method and returns the response message.
    ///
    /// # Errors
    /// Returns the server's error status.
    pub fn raw(&self, path: &str, message: &[u8]) -> Result<Vec<u8>, Refused> {
        self.send_frame(path, frame(message))
    }

    /// Sends bytes as the entire body of a unary call.
    ///
    /// # Errors
    /// Returns the server's error status.
    pub fn send_frame(&self, path: &str, bytes: Bytes) -> Result<Vec<u8>, Refused> {
        let mut sender = self.sender.clone();
        let request = request(path);
        wait(async move {
            sender = sender.ready().await.map_err(Refused::broken)?;
            let (response, mut up) = sender.send_request(request, false).map_err(Refused::broken)?;
            // A server that rejects the request early still responds.
            let _ = up.send_data(bytes, true);
            let response = response.await.map_err(Refused::broken)?;
            check(response.headers())?;
            let mut body = response.into_body();
            let whole = read_all(&mut body).await.map_err(Refused::broken)?;
            let trailers = body.trailers().await.map_err(Refused::broken)?;
            trailers.as_ref().map_or(Ok(()), check)?;
            match whole.get(5..) {
                Some(message) => Ok(message.to_vec()),
                None => Err(Refused::broken("no message")),
            }
        })
    }

    /// Makes a unary call.
    ///
    /// # Panics
    /// If the response is not a payload.
    #[track_caller]
    pub fn ask(&self, kind: &str, body: &str) -> Message {
        self.try_ask(kind, body).expect("a payload")
    }

    /// Like [`Grpc::call`], but returns errors.
    ///
    /// # Errors
    /// Returns the server's error status.
    pub fn try_ask(&self, kind: &str, body: &str) -> Result<Message, Refused> {
        let message = Payload::new(kind, body).encode_to_vec();
        self.raw("/Request/request", &message).map(|bytes| Message::read(&bytes))
    }

    /// Makes a unary call with an access token.
    ///
    /// # Panics
    /// If the response is not a payload.
    #[track_caller]
    pub fn ask_as(&self, token: &str, kind: &str, body: &str) -> Message {
        let message = Payload::new(kind, body).header("accessToken", token).encode_to_vec();
        Message::read(&self.raw("/Request/request", &message).expect("a payload"))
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
                read_messages(&mut body, |bytes| shared.take(Message::read(bytes))).await
            };
            // Tests check for themselves how the stream ended.
            let _: Result<(), h2::Error> = read.await;
            shared.stream_ended.store(true, Ordering::Relaxed);
        };
        drop(runtime().spawn(handler));
    }

    /// Opens the stream and never reads it. Its window fills up.
    #[track_caller]
    pub fn open_unread(&self) -> h2::client::ResponseFuture {
        wait(open_stream(self.sender.clone(), &self.shared))
    }

    /// Sends a message on the stream.
    pub fn say(&self, kind: &str, body: &str) {
        self.shared.say(kind, body);
    }

    /// Sends bytes on the stream.
    pub fn say_raw(&self, bytes: Bytes) {
        let mut up = self.shared.up.lock().unwrap_or_else(PoisonError::into_inner);
        let _ = up.as_mut().map(|up| up.send_data(bytes, false));
    }

    /// Opens the stream, sends `setup` and waits until the connection is registered.
    #[track_caller]
    pub fn set_up(self, setup: &str) -> Self {
        self.open();
        self.say("ConnectionSetupRequest", setup);
        self.wait_registered();
        self
    }

    /// Waits until the server has registered this connection.
    #[track_caller]
    pub fn wait_registered(&self) {
        eventually(CALL_DEADLINE, || {
            let answer = self.ask("HealthCheckRequest", r#"{"headers":{},"module":"internal"}"#);
            hold(answer.kind == "HealthCheckResponse", || format!("{answer:?}"))
        });
    }

    /// Stops replying to requests on the stream. Unary calls still work.
    pub fn stop_answering(&self) {
        self.shared.answers.store(false, Ordering::Relaxed);
    }

    /// Resumes replying to requests on the stream.
    pub fn answer(&self) {
        self.shared.answers.store(true, Ordering::Relaxed);
    }

    /// Simulates a power loss: the connection stays open, but nothing responds.
    pub fn freeze(&self) {
        self.shared.freeze.notify_one();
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
    pub fn forget(&self) {
        if let Ok(mut all) = self.shared.received.lock() {
            all.clear();
        }
    }

    /// Waits for a matching message on the stream.
    ///
    /// # Panics
    /// On timeout.
    #[track_caller]
    pub fn wait_for(&self, deadline: Duration, wanted: impl Fn(&Message) -> bool) -> Message {
        eventually(deadline, || {
            let all = self.received();
            all.iter().find(|message| wanted(message)).cloned().ok_or_else(|| format!("only {all:#?}"))
        })
    }

    /// Waits for a push of `service` with exactly these hosts. Returns it and the time waited.
    #[track_caller]
    pub fn wait_push(&self, deadline: Duration, service: &str, hosts: &[&str]) -> (Message, Duration) {
        let clock = Clock::start();
        let push = self.wait_for(deadline, |message| {
            message.json["serviceInfo"]["name"] == service && message.hosts() == hosts
        });
        (push, clock.elapsed())
    }

    /// Whether the server has closed the transport.
    pub fn is_closed(&self) -> bool {
        self.shared.ended.load(Ordering::Relaxed)
    }

    /// Whether the server has closed the stream or the transport.
    pub fn is_stream_closed(&self) -> bool {
        self.shared.stream_ended.load(Ordering::Relaxed) || self.is_closed()
    }
}

async fn open_stream(mut sender: SendRequest<Bytes>, shared: &Shared) -> h2::client::ResponseFuture {
    sender = sender.ready().await.expect("the transport is open");
    let (response, up) =
        sender.send_request(request("/BiRequestStream/requestBiStream"), false).expect("a stream");
    *shared.up.lock().unwrap_or_else(PoisonError::into_inner) = Some(up);
    response
}
