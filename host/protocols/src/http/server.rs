//! The accept loop: connections in, requests to the front end, everything bounded, drained at the end.

use super::front::Front;
use super::half_close::HalfClose;
use super::reply::Reply;
use crate::tls::{CurrentTls, Opened};
use futures_util::future::{BoxFuture, Either, Ready, ready};
use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use muster_base::tasks::TaskResult;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Pause after a failed `accept`, which is nearly always a shortage of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// How long a connection may be quiet between two requests, at least. Clients that poll every 10 s or beat every
/// 5 s, or back off to 60 s, must not find their connection closed as they use it.
const IDLE: Duration = Duration::from_secs(75);
/// Time for a client to agree on TLS.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// Requests at a time on one HTTP/2 connection.
const STREAMS: u32 = 256;

/// Serves until `stop`; then open requests have the grace of the settings to finish.
///
/// # Errors
/// None; the type is that of a task.
pub async fn serve(
    listener: TcpListener,
    front: Front,
    tls: CurrentTls,
    stop: CancellationToken,
) -> TaskResult {
    let limits = front.settings.limits;
    let shared = Arc::new((front, builder(limits.head)));
    let permits = Arc::new(Semaphore::new(limits.connections));
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => break,
            Some(ended) = connections.join_next() => report(ended),
            accepted = accept(&listener, &permits) => match accepted {
                Ok(accepted) => {
                    connections.spawn(connection(shared.clone(), accepted, tls.clone(), stop.clone()));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept connections");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
    drop(listener);
    drain(connections, limits.grace).await;
    Ok(())
}

/// Idle connections end at once, others with their request; what is still open after `grace` is cut.
async fn drain(mut connections: JoinSet<()>, grace: Duration) {
    let ended = async {
        while let Some(ended) = connections.join_next().await {
            report(ended);
        }
    };
    if tokio::time::timeout(grace, ended).await.is_err() {
        tracing::warn!(connections = connections.len(), "requests were still open when the grace was over");
        connections.shutdown().await;
    }
}

fn report(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "a connection ended in a fault of this node");
    }
}

fn builder(head_timeout: Duration) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    // A timer for every head would cost more than parsing it: `quiet` looks at whole connections instead.
    builder.http1().header_read_timeout(None::<Duration>);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS)
        .keep_alive_interval(head_timeout)
        .keep_alive_timeout(head_timeout);
    builder
}

struct Accepted {
    stream: TcpStream,
    peer: SocketAddr,
    _permit: OwnedSemaphorePermit,
}

/// The next connection, once there is room for one.
async fn accept(listener: &TcpListener, permits: &Arc<Semaphore>) -> io::Result<Accepted> {
    let permit = permits.clone().acquire_owned().await.map_err(io::Error::other)?;
    let (stream, peer) = listener.accept().await?;
    if let Err(error) = stream.set_nodelay(true) {
        // The peer has gone already; reading will tell.
        tracing::debug!(%peer, %error, "cannot set TCP_NODELAY");
    }
    Ok(Accepted { stream, peer, _permit: permit })
}

/// Requests of one connection.
#[derive(Default)]
struct Activity {
    began: AtomicU64,
    /// how many are [`Open`]; most are answered at once, and never are
    open: AtomicU64,
}

/// A request that is not answered, or whose answer is still being made.
struct Open(Arc<Activity>);

impl Open {
    fn new(activity: &Arc<Activity>) -> Self {
        activity.open.fetch_add(1, Ordering::Relaxed);
        Self(activity.clone())
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::Relaxed);
    }
}

/// How long a connection may be without a request.
#[derive(Clone, Copy)]
struct Patience {
    /// from the first byte to the end of the first head
    head: Duration,
    /// later, at least; at most twice that
    idle: Duration,
}

/// Ends when the node stops, or when a connection had no request for as long as `patience` allows.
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

/// What all connections share.
type Shared = Arc<(Front, Builder<TokioExecutor>)>;

/// A reply, or a request that waits for something.
type Responding = Either<Ready<Result<Reply, Infallible>>, BoxFuture<'static, Result<Reply, Infallible>>>;

fn respond(
    shared: &Shared,
    activity: &Arc<Activity>,
    peer: SocketAddr,
    request: Request<Incoming>,
) -> Responding {
    activity.began.fetch_add(1, Ordering::Relaxed);
    match shared.0.answer(peer, request) {
        Ok(mut reply) => {
            reply.body_mut().keep(|| Open::new(activity));
            Either::Left(ready(Ok(reply)))
        }
        Err(waiting) => {
            let (shared, open) = (shared.clone(), Open::new(activity));
            Either::Right(Box::pin(async move {
                let mut reply = shared.0.finish(waiting).await;
                reply.body_mut().keep(|| open);
                Ok(reply)
            }))
        }
    }
}

async fn connection(shared: Shared, accepted: Accepted, tls: CurrentTls, stop: CancellationToken) {
    let Accepted { stream, peer, _permit } = accepted;
    // A connection that never says anything has no head whose time could run out.
    let spoke = tokio::select! {
        readable = tokio::time::timeout(shared.0.settings.limits.head, stream.readable()) => {
            matches!(readable, Ok(Ok(())))
        }
        () = stop.cancelled() => false,
    };
    if !spoke {
        return;
    }
    let Some(tls) = tls.get() else { return requests(shared, stream, peer, stop).await };
    let opened = tokio::select! {
        opened = tokio::time::timeout(HANDSHAKE, tls.open(stream)) => opened,
        () = stop.cancelled() => return,
    };
    match opened.unwrap_or_else(|late| Err(late.into())) {
        Ok(Opened::Plain(stream)) => requests(shared, stream, peer, stop).await,
        Ok(Opened::Encrypted(stream)) => Box::pin(requests(shared, stream, peer, stop)).await,
        Err(error) => tracing::debug!(%peer, %error, "no TLS"),
    }
}

/// Answers what comes over a transport, until it ends.
async fn requests<I>(shared: Shared, io: I, peer: SocketAddr, stop: CancellationToken)
where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let activity = Arc::new(Activity::default());
    let limits = shared.0.settings.limits;
    let patience = Patience { head: limits.head, idle: limits.head.max(IDLE) };
    let (own, seen) = (shared.clone(), activity.clone());
    let service = service_fn(move |request| respond(&own, &seen, peer, request));
    let mut serving = std::pin::pin!(shared.1.serve_connection(TokioIo::new(HalfClose::new(io)), service));
    let served = tokio::select! {
        biased;
        served = serving.as_mut() => served,
        () = quiet(activity, stop, patience) => {
            serving.as_mut().graceful_shutdown();
            // Long enough for a reply that is on its way; a head that never ends is cut off here.
            tokio::time::timeout(limits.grace, serving).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = served {
        tracing::debug!(%peer, error, "connection broke");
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
        let later = Activity { began: 1.into(), open: 0.into() };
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
