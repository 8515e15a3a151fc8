//! The HTTP accept loop, with connection limits, timeouts and graceful shutdown.

use super::admission::{Activity, Admission, Permit};
use super::client_address::mark_as_relayed;
use super::error::{ApiError, Dialect};
use super::front::Front;
use super::half_close::{HalfClose, OwedResponse, OwedResponses};
use super::reply::Reply;
use crate::tls::{CurrentTls, Opened};
use futures_util::future::{BoxFuture, Either, Ready, ready};
use http::Request;
use http::header::{CONNECTION, HeaderValue};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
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
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Minimum keep-alive time between requests. It must outlast clients that poll every 10 s, send heartbeats
/// every 5 s or back off to 60 s.
const IDLE: Duration = Duration::from_secs(75);
const HANDSHAKE: Duration = Duration::from_secs(10);
/// Maximum number of concurrent requests per HTTP/2 connection.
const STREAMS: u32 = 256;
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
    front: Front,
    tls: CurrentTls,
    stop: CancellationToken,
) -> TaskResult {
    let limits = front.settings.limits;
    let shared = Arc::new((front, builder(limits.head)));
    let mut admission = Admission::new(limits.connections);
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => break,
            Some(ended) = connections.join_next() => report(ended),
            accepted = listener.accept() => match accepted {
                Ok((stream, peer)) => {
                    let accepted = Accepted { stream, peer, permit: admission.admit(peer.ip(), tokio::time::Instant::now()) };
                    connections.spawn(connection(shared.clone(), accepted, tls.clone(), stop.clone()));
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept an HTTP connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
    drop(listener);
    drain(connections, limits.grace).await;
    Ok(())
}

/// Waits for connections to finish their requests, and aborts the rest after `shutdown_timeout`.
async fn drain(mut connections: JoinSet<()>, grace: Duration) {
    let ended = async {
        while let Some(ended) = connections.join_next().await {
            report(ended);
        }
    };
    if tokio::time::timeout(grace, ended).await.is_err() {
        tracing::warn!(connections = connections.len(), "shutdown timeout expired; aborting open requests");
        connections.shutdown().await;
    }
}

fn report(ended: Result<(), tokio::task::JoinError>) {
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
        .max_concurrent_streams(STREAMS)
        .max_pending_accept_reset_streams(STREAMS as usize)
        .max_header_list_size(MAX_HTTP2_HEADER_BYTES)
        .keep_alive_interval(head_timeout)
        .keep_alive_timeout(head_timeout);
    builder
}

struct Accepted {
    stream: TcpStream,
    peer: SocketAddr,
    permit: Permit,
}

/// The state of one connection that its requests need.
struct Link {
    peer: SocketAddr,
    activity: Arc<Activity>,
    owed: Arc<OwedResponses>,
    /// Whether the connection is beyond the limit.
    is_reserve: bool,
    /// Whether a plugin of this node opened the connection.
    is_from_self: bool,
}

/// Marks a request as in flight until its response is complete.
struct Open(Arc<Activity>);

impl Open {
    fn new(activity: &Arc<Activity>) -> Self {
        activity.open.fetch_add(1, Ordering::Relaxed);
        Self(activity.clone())
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.touch();
        self.0.open.fetch_sub(1, Ordering::Relaxed);
    }
}

/// How long a connection may go without a request.
#[derive(Clone, Copy)]
struct Patience {
    /// From the first byte to the end of the first request head.
    head: Duration,
    /// Between later requests. The effective timeout is up to twice as long.
    idle: Duration,
}

/// Completes on shutdown, or when the connection has been idle for longer than `timeouts` allows.
async fn quiet(activity: Arc<Activity>, stop: CancellationToken, patience: Patience) {
    let (mut before, mut period) = (Some(0), patience.head);
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(period) => {}
        }
        let began = activity.began.load(Ordering::Relaxed);
        let open = activity.open.load(Ordering::Relaxed) > 0;
        if before == Some(began) && !open {
            return;
        }
        before = (!open).then_some(began);
        period = patience.idle;
    }
}

/// State shared by all connections.
type Shared = Arc<(Front, Builder<TokioExecutor>)>;

/// An immediate or pending response.
type Responding = Either<Ready<Result<Reply, Infallible>>, BoxFuture<'static, Result<Reply, Infallible>>>;

fn respond(shared: &Shared, link: &Link, mut request: Request<Incoming>) -> Responding {
    link.activity.began.fetch_add(1, Ordering::Relaxed);
    link.activity.touch();
    if link.is_from_self {
        mark_as_relayed(request.headers_mut());
    }
    let mut reply = match shared.0.answer(link.peer, request) {
        Ok(reply) => reply,
        Err(_) if link.is_reserve => {
            let text = "this node has too many connections (http.max-connections), try again later";
            ApiError::unavailable(&text).render(Dialect::Text)
        }
        Err(waiting) => {
            let (shared, open, owed) =
                (shared.clone(), Open::new(&link.activity), OwedResponse::new(&link.owed));
            return Either::Right(Box::pin(async move {
                let mut reply = shared.0.finish(waiting, &owed).await;
                reply.body_mut().keep(|| (open, owed));
                Ok(reply)
            }));
        }
    };
    if link.is_reserve {
        reply.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    reply.body_mut().keep(|| {
        let owed = OwedResponse::new(&link.owed);
        owed.set(true);
        (Open::new(&link.activity), owed)
    });
    Either::Left(ready(Ok(reply)))
}

async fn connection(shared: Shared, accepted: Accepted, tls: CurrentTls, stop: CancellationToken) {
    let Accepted { stream, peer, permit } = accepted;
    if let Err(error) = stream.set_nodelay(true) {
        // The peer has already disconnected, which the first read will report.
        tracing::debug!(%peer, %error, "failed to set TCP_NODELAY");
    }
    let evicted = &permit.activity.evicted;
    let mut first_byte = [0];
    // A connection that never sends anything would not reach the head timeout.
    let spoke = tokio::select! {
        peeked = tokio::time::timeout(shared.0.settings.limits.head, stream.peek(&mut first_byte)) => {
            matches!(peeked, Ok(Ok(1)))
        }
        () = stop.cancelled() => false,
        () = evicted.cancelled() => false,
    };
    let is_from_self = self_connections::take(peer);
    if spoke {
        let (activity, is_reserve) = (permit.activity.clone(), permit.is_reserve);
        let link = Link { peer, activity, owed: Arc::default(), is_reserve, is_from_self };
        tokio::select! {
            biased;
            () = negotiate(shared, stream, link, tls, stop) => {}
            () = evicted.cancelled() => {}
        }
    }
}

/// Negotiates TLS if it is enabled, then serves the requests.
async fn negotiate(shared: Shared, stream: TcpStream, link: Link, tls: CurrentTls, stop: CancellationToken) {
    let peer = link.peer;
    let Some(tls) = tls.get() else { return requests(shared, stream, link, stop).await };
    let opened = tokio::select! {
        opened = tokio::time::timeout(HANDSHAKE, tls.open(stream)) => opened,
        () = stop.cancelled() => return,
    };
    match opened.unwrap_or_else(|late| Err(late.into())) {
        Ok(Opened::Plain(stream)) => requests(shared, stream, link, stop).await,
        Ok(Opened::Encrypted(stream)) => Box::pin(requests(shared, stream, link, stop)).await,
        Err(error) => tracing::debug!(%peer, %error, "TLS handshake failed"),
    }
}

/// Serves the requests of a connection until it closes.
async fn requests<I>(shared: Shared, io: I, link: Link, stop: CancellationToken)
where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (peer, activity) = (link.peer, link.activity.clone());
    let limits = shared.0.settings.limits;
    let patience = Patience { head: limits.head, idle: limits.head.max(IDLE) };
    let (own, io) = (shared.clone(), HalfClose::new(io, link.owed.clone()));
    let service = service_fn(move |request| respond(&own, &link, request));
    let mut serving = std::pin::pin!(shared.1.serve_connection(TokioIo::new(io), service));
    let served = tokio::select! {
        biased;
        served = serving.as_mut() => served,
        () = quiet(activity, stop, patience) => {
            serving.as_mut().graceful_shutdown();
            // Lets an in-flight response finish, and cuts off an incomplete request head.
            tokio::time::timeout(limits.grace, serving).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = served {
        tracing::debug!(%peer, error, "connection failed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOON: Duration = Duration::from_millis(5);
    const PATIENCE: Patience = Patience { head: SOON, idle: SOON };

    #[tokio::test]
    async fn a_connection_is_quiet_once_nothing_is_open_and_nothing_begins() {
        let activity = Arc::new(Activity::default());
        activity.began.fetch_add(1, Ordering::Relaxed);
        let request = Open::new(&activity);
        let open = quiet(activity.clone(), CancellationToken::new(), PATIENCE);
        assert!(tokio::time::timeout(SOON * 20, open).await.is_err(), "a request is open");
        drop(request);
        let answered = quiet(activity.clone(), CancellationToken::new(), PATIENCE);
        assert!(tokio::time::timeout(Duration::from_secs(10), answered).await.is_ok());
    }

    #[tokio::test]
    async fn a_first_head_has_less_time_than_the_pause_before_the_next() {
        let patience = Patience { head: SOON, idle: Duration::from_secs(3600) };
        let first = quiet(Arc::default(), CancellationToken::new(), patience);
        assert!(tokio::time::timeout(Duration::from_secs(10), first).await.is_ok());
        let later = Activity::default();
        later.began.store(1, Ordering::Relaxed);
        let later = quiet(Arc::new(later), CancellationToken::new(), patience);
        assert!(tokio::time::timeout(SOON * 20, later).await.is_err());
    }

    #[tokio::test]
    async fn a_stopping_node_does_not_wait_for_quiet() {
        let stop = CancellationToken::new();
        stop.cancel();
        let hour = Duration::from_secs(3600);
        let ended = quiet(Arc::default(), stop, Patience { head: hour, idle: hour });
        assert!(tokio::time::timeout(Duration::from_secs(10), ended).await.is_ok());
    }
}
