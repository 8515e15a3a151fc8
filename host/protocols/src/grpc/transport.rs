//! Drives the HTTP/2 connection and its two gRPC methods.
//!
//! One task reads, handles and writes. hyper would spawn a task per call and one for the stream, each of
//! which must wake the socket's task. That takes longer than most calls.

use super::connection::Connection;
use super::corked::CorkedSocket;
use super::framing::{self, MessageReader};
use super::messages::codes;
use super::metered::MeteredBody;
use super::stream::StreamWriter;
use super::{GrpcServer, compression, proxy, requests};
use crate::budget::BufferReservation;
use crate::request_id;
use crate::yielding::YieldingSocket;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use h2::RecvStream;
use h2::server::{Builder, SendResponse};
use http::Request;
use muster_base::request_trace::RequestTrace;
use muster_base::tasks::{TaskError, Tasks};
use std::future::poll_fn;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

/// Method of unary requests. Source: Nacos `nacos_grpc_service.proto`.
const UNARY_PATH: &str = "/Request/request";
/// Method of the stream. Source: Nacos `nacos_grpc_service.proto`.
const STREAM_PATH: &str = "/BiRequestStream/requestBiStream";
/// Maximum number of concurrent streams. A client has one long-lived stream and a few calls.
const MAX_STREAMS: u32 = 256;
/// Initial flow-control window.
const WINDOW_BYTES: u32 = 1 << 20;
const MAX_HEADER_BYTES: u32 = 16 << 10;
/// Maximum time from the first byte of a unary request to its response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Send buffer per stream, in addition to the message being written.
const SEND_BUFFER_BYTES: usize = 64 << 10;
/// Time that a stopping node gives a client without open calls to read the last responses
/// and acknowledge `GOAWAY`.
const LINGER: Duration = Duration::from_secs(1);
/// Status in the access log of a call that timed out. Source: HTTP.
const GATEWAY_TIMEOUT: i32 = 504;

type Http2<I> = h2::server::Connection<I, Bytes>;

/// The kind of a call that has finished.
enum CallKind {
    Unary,
    Stream,
}

/// The in-flight work of one connection.
pub(super) struct GrpcTransport<'a> {
    server: &'a Arc<GrpcServer>,
    connection: &'a Arc<Connection>,
    /// The address that accepted the connection.
    local: SocketAddr,
    tasks: &'a Tasks,
    /// Pending calls and the stream reader. Bounded by [`MAX_STREAMS`], since each ends with its stream.
    calls: FuturesUnordered<BoxFuture<'a, CallKind>>,
    /// Number of unary calls among `calls`.
    unary_calls: usize,
    writer: Option<StreamWriter>,
}

impl<'a> GrpcTransport<'a> {
    pub(super) fn new(
        server: &'a Arc<GrpcServer>,
        connection: &'a Arc<Connection>,
        local: SocketAddr,
        tasks: &'a Tasks,
    ) -> Self {
        Self {
            server,
            connection,
            local,
            tasks,
            calls: FuturesUnordered::new(),
            unary_calls: 0,
            writer: None,
        }
    }

    /// Serves the connection until the client closes it, or until it is drained after `stop`.
    ///
    /// # Errors
    /// Fails on an I/O error or a protocol violation by the client.
    pub(super) async fn serve(
        mut self,
        socket: impl AsyncRead + AsyncWrite + Unpin,
        stop: &CancellationToken,
    ) -> Result<(), TaskError> {
        let socket = CorkedSocket::new(YieldingSocket::new(socket));
        // Boxed, so that the handshake does not enlarge this future permanently.
        let mut handshake = Box::new(builder().handshake(&socket));
        let handshake = socket.drive(move |context| handshake.poll_unpin(context));
        let Some(http2) = stop.run_until_cancelled(handshake).await else { return Ok(()) };
        let mut http2 = http2??;
        tokio::select! {
            biased;
            served = socket.drive(|context| self.poll_serve(&mut http2, context)) => return served?,
            () = stop.cancelled() => {}
        }
        Box::pin(tokio::time::timeout(self.server.options.shutdown_timeout, self.drain(&socket, &mut http2)))
            .await?
    }

    /// Sends `GOAWAY`, answers the calls that were accepted, and then ends the stream, which
    /// makes SDKs reconnect.
    async fn drain<I: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        socket: &CorkedSocket<I>,
        http2: &mut Http2<&CorkedSocket<I>>,
    ) -> Result<(), TaskError> {
        http2.graceful_shutdown();
        let mut linger = pin!(tokio::time::sleep(LINGER));
        let mut was_busy = true;
        let draining = socket.drive(|context| {
            if self.poll_serve(http2, context)?.is_ready() {
                return Poll::Ready(Ok(()));
            }
            if self.unary_calls > 0 {
                was_busy = true;
                return Poll::Pending;
            }
            if std::mem::take(&mut was_busy) {
                self.calls.clear();
                self.connection.close_outbox();
                linger.as_mut().reset(Instant::now() + LINGER);
                context.waker().wake_by_ref();
            }
            linger.as_mut().poll(context).map(Ok)
        });
        draining.await?
    }

    /// Accepts and advances calls. Ready when the connection has ended.
    fn poll_serve<I: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        http2: &mut Http2<I>,
        context: &mut Context<'_>,
    ) -> Poll<Result<(), TaskError>> {
        // h2 wakes its last poller whenever it is given data to send, which would cause a useless poll of
        // this task. So the real waker is registered only after the ready responses are queued. Pushes skip
        // this: their useless poll comes after all other subscribers have been served.
        let mut accepted = if self.connection.has_pending() {
            Poll::Pending
        } else {
            http2.poll_accept(&mut Context::from_waker(Waker::noop()))?
        };
        loop {
            if accepted.is_pending() {
                self.advance(context);
                accepted = http2.poll_accept(context)?;
            }
            match ready!(std::mem::replace(&mut accepted, Poll::Pending)) {
                Some((request, respond)) => self.route(request, respond, context),
                None => return Poll::Ready(Ok(())),
            }
        }
    }

    fn advance(&mut self, context: &mut Context<'_>) {
        while !self.calls.is_empty()
            && let Poll::Ready(finished) = self.calls.poll_next_unpin(context)
        {
            self.unary_calls -= usize::from(matches!(finished, Some(CallKind::Unary)));
        }
        self.writer
            .take_if(|writer| writer.poll_send(self.connection, &self.server.clock, context).is_ready());
    }

    fn route(
        &mut self,
        request: Request<RecvStream>,
        mut respond: SendResponse<Bytes>,
        context: &mut Context<'_>,
    ) {
        let reservation = BufferReservation::new(&self.server.budget);
        let limit = self.server.options.max_message_bytes;
        let reader = |request: Request<_>| {
            MessageReader::new(
                request.map(|body| MeteredBody::new(body, reservation.clone())),
                limit,
                reservation.clone(),
            )
        };
        if crate::http::is_forwarded(request.headers()) {
            self.connection.is_forwarded.store(true, Ordering::Relaxed);
        }
        let status = match request.uri().path() {
            UNARY_PATH => {
                let trace = self.start_trace(&request);
                // A panic is logged and resets only this call's stream.
                let call =
                    AssertUnwindSafe(call(self.server, self.connection, trace, reader(request), respond));
                let mut call = call.catch_unwind().map(|_| CallKind::Unary).boxed();
                if call.poll_unpin(context).is_pending() {
                    self.calls.push(call);
                    self.unary_calls += 1;
                }
                return;
            }
            STREAM_PATH => {
                if self.connection.open_stream() {
                    let is_from_proxy =
                        self.server.options.proxies.check(self.connection.remote.ip().to_canonical()).is_ok()
                            && !proxy::is_direct(request.uri().authority(), self.local);
                    self.connection.is_from_proxy.store(is_from_proxy, Ordering::Relaxed);
                    let uses_gzip =
                        self.server.options.push_compression && compression::accepts_gzip(request.headers());
                    self.connection.uses_gzip.store(uses_gzip, Ordering::Relaxed);
                    self.writer = framing::send_headers(&mut respond, uses_gzip).ok().map(StreamWriter::new);
                    return self.read(reader(request), reservation);
                }
                Status::already_exists("this connection already has a stream")
            }
            _ => Status::unimplemented(
                "unknown method: expected /Request/request or /BiRequestStream/requestBiStream",
            ),
        };
        fail(&mut respond, &self.start_trace(&request), status);
    }

    fn start_trace(&self, request: &Request<RecvStream>) -> RequestTrace {
        RequestTrace::start(request_id::from_request(request.headers()), || self.connection.remote.ip())
    }

    fn read(&self, reader: MessageReader<MeteredBody>, reservation: BufferReservation) {
        let Self { server, connection, tasks, .. } = *self;
        let read = server.read_stream(connection, tasks, reader, reservation);
        self.calls.push(read.map(|()| connection.close.cancel()).map(|()| CallKind::Stream).boxed());
    }
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
    builder
        .max_concurrent_streams(MAX_STREAMS)
        .max_header_list_size(MAX_HEADER_BYTES)
        .max_send_buffer_size(SEND_BUFFER_BYTES);
    // A client resets every call whose deadline passed while this node stalled.
    builder.max_pending_accept_reset_streams(MAX_STREAMS as usize);
    builder
}

/// Handles a unary call unless the client cancels it. The request counts as buffered until then.
async fn call(
    server: &GrpcServer,
    connection: &Arc<Connection>,
    trace: RequestTrace,
    mut reader: MessageReader<MeteredBody>,
    mut respond: SendResponse<Bytes>,
) {
    // Pinned here, so that the scope does not move this large future.
    let handled =
        pin!(async { Ok(requests::handle_unary(server, connection, &reader.single().await?).await) });
    let result = tokio::select! {
        biased;
        result = trace.scope(handled) => result,
        _ = poll_fn(|context| respond.poll_reset(context)) => return,
        // In an async block, so that only a pending call reads the clock.
        () = async { tokio::time::sleep(REQUEST_TIMEOUT).await } => {
            requests::record_timeout(server, REQUEST_TIMEOUT);
            Err(Status::deadline_exceeded("request timed out"))
        }
    };
    match result {
        Ok((response, code)) => {
            trace.record_status(code);
            framing::reply(&mut respond, trace.id(), Ok(response));
        }
        Err(status) => fail(&mut respond, &trace, status),
    }
}

/// Ends a call with a gRPC status instead of a response of Nacos.
fn fail(respond: &mut SendResponse<Bytes>, trace: &RequestTrace, status: Status) {
    trace.record_status(if status.code() == Code::DeadlineExceeded {
        GATEWAY_TIMEOUT
    } else {
        codes::INVALID
    });
    framing::reply(respond, trace.id(), Err(status));
}
