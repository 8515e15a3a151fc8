//! Lets a client that closes its sending side after a request still receive the response.
//!
//! Scripts such as `printf … | nc` do this. hyper drops the request when it reads end-of-file before it has
//! written the response. Its `half_close` option would stop it from noticing clients that disconnect during a
//! long poll. So end-of-file is withheld while a response is owed, and then reported one poll late, so that a
//! response that is ready gets written.

use futures_util::task::AtomicWaker;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Counts the requests of a connection that were received completely and are being handled.
/// Long polls do not count.
#[derive(Default)]
pub(super) struct OwedResponses {
    count: AtomicUsize,
    reader: AtomicWaker,
}

/// One request's entry in [`OwedResponses`].
pub(super) struct OwedResponse {
    all: Arc<OwedResponses>,
    is_owed: AtomicBool,
}

impl OwedResponse {
    /// Creates an entry that is not counted yet.
    pub(super) fn new(all: &Arc<OwedResponses>) -> Self {
        Self { all: all.clone(), is_owed: AtomicBool::new(false) }
    }

    pub(super) fn set(&self, is_owed: bool) {
        if self.is_owed.swap(is_owed, Ordering::Relaxed) == is_owed {
            return;
        }
        if is_owed {
            self.all.count.fetch_add(1, Ordering::SeqCst);
        } else {
            self.all.count.fetch_sub(1, Ordering::SeqCst);
            self.all.reader.wake();
        }
    }
}

impl Drop for OwedResponse {
    fn drop(&mut self) {
        self.set(false);
    }
}

/// A socket that reports end-of-file late.
pub(super) struct HalfCloseSocket<I> {
    socket: I,
    owed: Arc<OwedResponses>,
    eof_seen: bool,
}

impl<I> HalfCloseSocket<I> {
    pub(super) fn new(socket: I, owed: Arc<OwedResponses>) -> Self {
        Self { socket, owed, eof_seen: false }
    }
}

impl<I: AsyncRead + Unpin> AsyncRead for HalfCloseSocket<I> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let remaining = buffer.remaining();
        ready!(Pin::new(&mut self.socket).poll_read(context, buffer))?;
        if buffer.remaining() < remaining {
            return Poll::Ready(Ok(()));
        }
        self.owed.reader.register(context.waker());
        if self.owed.count.load(Ordering::SeqCst) > 0 {
            self.eof_seen = false;
            return Poll::Pending;
        }
        if std::mem::replace(&mut self.eof_seen, true) {
            return Poll::Ready(Ok(()));
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for HalfCloseSocket<I> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;
    use hyper::body::Incoming;
    use hyper_util::rt::{TokioExecutor, TokioIo};
    use hyper_util::server::conn::auto::Builder;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    /// Sends `request`, closes the sending side, and returns what the server sent. `/wait` is never answered.
    async fn exchange(request: &str) -> String {
        let (server, mut client) = duplex(1_000);
        client.write_all(request.as_bytes()).await.unwrap();
        client.shutdown().await.unwrap();
        let service = hyper::service::service_fn(|request: http::Request<Incoming>| async move {
            if request.uri() == "/wait" {
                std::future::pending::<()>().await;
            }
            request.into_body().collect().await.map(|_| crate::http::reply::ok())
        });
        let socket = TokioIo::new(HalfCloseSocket::new(server, Arc::default()));
        drop(Builder::new(TokioExecutor::new()).serve_connection(socket, service).await);
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        response
    }

    #[tokio::test]
    async fn a_response_that_is_ready_reaches_a_client_that_half_closed() {
        let (get, post) = ("GET / HTTP/1.1\r\n\r\n", "POST / HTTP/1.1\r\ncontent-length: 3\r\n\r\na=1");
        for (request, responses) in [(get, 1), (post, 1), (&format!("{post}{get}"), 2)] {
            let response = exchange(request).await;
            assert_eq!(response.matches("\r\n\r\nok").count(), responses, "{request}: {response}");
        }
    }

    #[tokio::test]
    async fn a_request_that_waits_is_cancelled_when_the_client_closes() {
        assert_eq!(exchange("GET /wait HTTP/1.1\r\n\r\n").await, "");
    }
}
