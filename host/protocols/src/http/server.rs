//! The HTTP accept loop, with connection limits, timeouts and graceful shutdown.

use super::admission::{AdmissionPermit, ConnectionActivity, ConnectionAdmission};
use super::client_address::mark_as_relayed;
use super::error::{ApiError, ErrorFormat};
use super::frontend::HttpFrontend;
use super::half_close::{HalfCloseSocket, OwedResponse, OwedResponses, reveal_closing};
use super::reply::HttpResponse;
use crate::request_id;
use crate::tls::{MaybeTlsStream, ReloadableTls};
use crate::yielding::YieldingSocket;
use futures_util::future::{BoxFuture, Either, Ready, ready};
use http::Request;
use http::header::{CONNECTION, HeaderValue};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use muster_base::request_trace::RequestTrace;
use muster_base::self_connections;
use muster_base::tasks::TaskResult;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Pause after a failed `accept`, which is nearly always a shortage of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// Minimum keep-alive time between requests. It must outlast clients that poll every 10 s, send heartbeats
/// every 5 s or back off to 60 s.
const MIN_IDLE_TIMEOUT: Duration = Duration::from_secs(75);
const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of concurrent requests per HTTP/2 connection.
const MAX_STREAMS: u32 = 256;
/// Maximum size of an HTTP/1 request line with its headers, in bytes. A larger one gets 431.
const MAX_HEAD_BYTES: usize = 128 << 10;
/// Maximum size of the headers of an HTTP/2 request, in bytes.
const MAX_HTTP2_HEADER_BYTES: u32 = 16 << 10;

/// Serves until `stop` is cancelled, then gives open requests the shutdown timeout to finish.
///
/// # Errors
/// Never fails; the return type is that of a task.
pub async fn serve(
    listener: TcpListener,
    frontend: HttpFrontend,
    tls: ReloadableTls,
    stop: CancellationToken,
) -> TaskResult {
    let limits = frontend.settings.limits;
    let shared = Arc::new((frontend, builder(limits.head_timeout)));
    let mut admission = ConnectionAdmission::new(limits.max_connections, limits.reserve_connections);
    let max_sockets = limits.max_connections.saturating_add(limits.reserve_connections);
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => break,
            Some(ended) = connections.join_next() => log_panic(ended),
            // An evicted connection keeps its file descriptor until its task has ended.
            accepted = listener.accept(), if connections.len() <= max_sockets => match accepted {
                Ok((stream, peer)) => {
                    let accepted = AcceptedConnection {
                        stream,
                        peer,
                        permit: admission.admit(peer.ip(), tokio::time::Instant::now()),
                    };
                    connections.spawn(connection(shared.clone(), accepted, tls.clone(), stop.clone()));
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept an HTTP connection");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }
    drop(listener);
    drain(connections, limits.shutdown_timeout).await;
    Ok(())
}

/// Waits for connections to finish their requests, and aborts the rest after `shutdown_timeout`.
async fn drain(mut connections: JoinSet<()>, shutdown_timeout: Duration) {
    let ended = async {
        while let Some(ended) = connections.join_next().await {
            log_panic(ended);
        }
    };
    if tokio::time::timeout(shutdown_timeout, ended).await.is_err() {
        tracing::warn!(connections = connections.len(), "shutdown timeout expired; aborting open requests");
        connections.shutdown().await;
    }
}

fn log_panic(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "HTTP connection task failed");
    }
}

fn builder(head_timeout: Duration) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    // A timer per request head would cost more than parsing it. `wait_until_idle` times whole connections
    // instead.
    builder.http1().header_read_timeout(None::<Duration>).max_buf_size(MAX_HEAD_BYTES);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(MAX_STREAMS)
        .max_pending_accept_reset_streams(MAX_STREAMS as usize)
        .max_header_list_size(MAX_HTTP2_HEADER_BYTES)
        .keep_alive_interval(head_timeout)
        .keep_alive_timeout(head_timeout);
    builder
}

struct AcceptedConnection {
    stream: TcpStream,
    peer: SocketAddr,
    permit: AdmissionPermit,
}

/// The state of one connection that its requests need.
struct ConnectionContext {
    peer: SocketAddr,
    activity: Arc<ConnectionActivity>,
    owed: Arc<OwedResponses>,
    /// Whether the connection is beyond the limit.
    is_reserve: bool,
    /// Whether a plugin of this node opened the connection.
    is_from_self: bool,
    is_tls: bool,
}

/// Marks a request as in flight until its response is complete.
struct InflightGuard(Arc<ConnectionActivity>);

impl InflightGuard {
    fn new(activity: &Arc<ConnectionActivity>) -> Self {
        activity.in_flight.fetch_add(1, Ordering::Relaxed);
        Self(activity.clone())
    }
}

impl Drop for InflightGuard {
    fn drop(&mut self) {
        self.0.touch();
        self.0.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The time for which a connection may go without a request.
#[derive(Clone, Copy)]
struct IdleTimeouts {
    /// From the first byte to the end of the first request head.
    head: Duration,
    /// Between later requests. The effective timeout is up to twice as long.
    idle: Duration,
}

/// Completes on shutdown, or when the connection has been idle for longer than `timeouts` allows.
async fn wait_until_idle(activity: Arc<ConnectionActivity>, stop: CancellationToken, timeouts: IdleTimeouts) {
    let mut before = Some(0);
    let mut period = timeouts.head;
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(period) => {}
        }
        let started = activity.started.load(Ordering::Relaxed);
        let is_busy = activity.in_flight.load(Ordering::Relaxed) > 0;
        if before == Some(started) && !is_busy {
            return;
        }
        before = (!is_busy).then_some(started);
        period = timeouts.idle;
    }
}

/// State shared by all connections.
type ServerShared = Arc<(HttpFrontend, Builder<TokioExecutor>)>;

/// An immediate or pending response.
type ResponseFuture =
    Either<Ready<Result<HttpResponse, Infallible>>, BoxFuture<'static, Result<HttpResponse, Infallible>>>;

fn respond(
    shared: &ServerShared,
    context: &ConnectionContext,
    mut request: Request<Incoming>,
) -> ResponseFuture {
    context.activity.started.fetch_add(1, Ordering::Relaxed);
    context.activity.touch();
    if context.is_tls {
        request.extensions_mut().insert(super::browser::OverTls);
    }
    if context.is_from_self {
        mark_as_relayed(request.headers_mut());
    }
    let trace = shared.0.start_trace(context.peer, request.headers());
    let mut reply = match trace.in_scope(|| shared.0.try_handle(context.peer, request, &context.owed)) {
        Ok(reply) => reply,
        Err(_) if context.is_reserve => {
            let text = "this node has too many connections (http.max-connections), try again later";
            ApiError::unavailable(&text).render(ErrorFormat::Text)
        }
        Err(pending) => {
            let shared = shared.clone();
            let inflight = InflightGuard::new(&context.activity);
            let owed = OwedResponse::new(&context.owed);
            return Either::Right(Box::pin(async move {
                let mut reply = trace.scope(shared.0.finish(pending, &owed)).await;
                finish_trace(trace, &mut reply);
                reply.body_mut().attach_guard(|| (inflight, owed));
                Ok(reply)
            }));
        }
    };
    finish_trace(trace, &mut reply);
    if context.is_reserve {
        reply.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    reply.body_mut().attach_guard(|| {
        let owed = OwedResponse::new(&context.owed);
        owed.set(true);
        (InflightGuard::new(&context.activity), owed)
    });
    Either::Left(ready(Ok(reply)))
}

fn finish_trace(trace: RequestTrace, reply: &mut HttpResponse) {
    trace.record_status(reply.status().as_u16().into());
    request_id::add_to_response(reply.headers_mut(), trace.id());
}

async fn connection(
    shared: ServerShared,
    accepted: AcceptedConnection,
    tls: ReloadableTls,
    stop: CancellationToken,
) {
    let AcceptedConnection { stream, peer, permit } = accepted;
    let Ok(stream) = reveal_closing(stream, &shared.0.clock)
        .inspect_err(|error| tracing::debug!(%peer, %error, "failed to register the socket"))
    else {
        return;
    };
    if let Err(error) = stream.set_nodelay(true) {
        // The peer has already disconnected, which the first read will report.
        tracing::debug!(%peer, %error, "failed to set TCP_NODELAY");
    }
    let evicted = &permit.activity.evicted;
    let mut first_byte = [0];
    // A connection that never sends anything would not reach the head timeout.
    let has_data = tokio::select! {
        peeked = tokio::time::timeout(
            shared.0.settings.limits.head_timeout,
            stream.peek(&mut first_byte)
        ) => {
            matches!(peeked, Ok(Ok(1)))
        }
        () = stop.cancelled() => false,
        () = evicted.cancelled() => false,
    };
    let is_from_self = self_connections::take(peer);
    if has_data {
        let activity = permit.activity.clone();
        let is_reserve = permit.is_reserve;
        let context = ConnectionContext {
            peer,
            activity,
            owed: Arc::default(),
            is_reserve,
            is_from_self,
            is_tls: false,
        };
        tokio::select! {
            biased;
            () = negotiate(shared, stream, context, tls, stop) => {}
            () = evicted.cancelled() => {}
        }
    }
}

/// Negotiates TLS if it is enabled, then serves the requests.
async fn negotiate(
    shared: ServerShared,
    stream: TcpStream,
    context: ConnectionContext,
    tls: ReloadableTls,
    stop: CancellationToken,
) {
    let peer = context.peer;
    let Some(server) = tls.get() else { return serve_requests(shared, stream, context, stop).await };
    let opened = tokio::select! {
        opened = tokio::time::timeout(TLS_HANDSHAKE_TIMEOUT, server.accept(stream, tls.clients())) => opened,
        () = stop.cancelled() => return,
    };
    match opened.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(MaybeTlsStream::Plain(stream)) => serve_requests(shared, stream, context, stop).await,
        Ok(MaybeTlsStream::Encrypted(stream)) => {
            Box::pin(serve_requests(shared, stream, ConnectionContext { is_tls: true, ..context }, stop))
                .await
        }
        Err(error) => tracing::debug!(%peer, %error, "TLS handshake failed"),
    }
}

/// Serves the requests of a connection until it closes.
async fn serve_requests<I>(shared: ServerShared, io: I, context: ConnectionContext, stop: CancellationToken)
where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let peer = context.peer;
    let activity = context.activity.clone();
    let limits = shared.0.settings.limits;
    let timeouts =
        IdleTimeouts { head: limits.head_timeout, idle: limits.head_timeout.max(MIN_IDLE_TIMEOUT) };
    let service_shared = shared.clone();
    let io = HalfCloseSocket::new(YieldingSocket::new(io), context.owed.clone(), shared.0.clock.clone());
    let service = service_fn(move |request| respond(&service_shared, &context, request));
    let mut serving = std::pin::pin!(shared.1.serve_connection(TokioIo::new(io), service));
    let served = tokio::select! {
        biased;
        served = serving.as_mut() => served,
        () = wait_until_idle(activity, stop, timeouts) => {
            serving.as_mut().graceful_shutdown();
            // Lets an in-flight response finish, and cuts off an incomplete request head.
            tokio::time::timeout(limits.shutdown_timeout, serving).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = served {
        tracing::debug!(%peer, error, "connection failed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORT: Duration = Duration::from_millis(5);
    const TIMEOUTS: IdleTimeouts = IdleTimeouts { head: SHORT, idle: SHORT };

    #[tokio::test]
    async fn connection_is_idle_only_without_requests_in_flight() {
        let activity = Arc::new(ConnectionActivity::default());
        activity.started.fetch_add(1, Ordering::Relaxed);
        let request = InflightGuard::new(&activity);
        let open = wait_until_idle(activity.clone(), CancellationToken::new(), TIMEOUTS);
        assert!(tokio::time::timeout(SHORT * 20, open).await.is_err(), "a request is open");
        drop(request);
        let idle = wait_until_idle(activity.clone(), CancellationToken::new(), TIMEOUTS);
        assert!(tokio::time::timeout(Duration::from_secs(10), idle).await.is_ok());
    }

    #[tokio::test]
    async fn first_request_has_a_shorter_timeout_than_later_ones() {
        let timeouts = IdleTimeouts { head: SHORT, idle: Duration::from_secs(3600) };
        let first = wait_until_idle(Arc::default(), CancellationToken::new(), timeouts);
        assert!(tokio::time::timeout(Duration::from_secs(10), first).await.is_ok());
        let later = ConnectionActivity::default();
        later.started.store(1, Ordering::Relaxed);
        let later = wait_until_idle(Arc::new(later), CancellationToken::new(), timeouts);
        assert!(tokio::time::timeout(SHORT * 20, later).await.is_err());
    }

    #[tokio::test]
    async fn shutdown_does_not_wait_for_the_idle_timeout() {
        let stop = CancellationToken::new();
        stop.cancel();
        let hour = Duration::from_secs(3600);
        let ended = wait_until_idle(Arc::default(), stop, IdleTimeouts { head: hour, idle: hour });
        assert!(tokio::time::timeout(Duration::from_secs(10), ended).await.is_ok());
    }
}
