//! Lets a client that closes its sending side after a request still receive the response.
//!
//! Scripts such as `printf … | nc` do this. hyper drops the request when it reads end-of-file before it has
//! written the response. Its `half_close` option would stop it from noticing clients that disconnect during a
//! long poll. So end-of-file is withheld while a response is owed, and then reported one poll late, so that a
//! response that is ready gets written.
//!
//! After a stall, end-of-file means that the client has given up. For example, a publish waits in the socket
//! of a frozen member, and its client publishes a newer content through another one. The first must not
//! replace that. So the socket then looks for end-of-file before it hands over a request, and withholds none.

use futures_util::task::AtomicWaker;
use muster_base::clock::Clock;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// Counts the requests of a connection that were received completely and are being handled.
/// Long polls do not count.
#[derive(Default)]
pub(super) struct OwedResponses {
    count: AtomicUsize,
    reader: AtomicWaker,
    is_abandoned: AtomicBool,
}

impl OwedResponses {
    /// Returns whether the client has closed the connection, probably while this node was stalled.
    pub(super) fn is_abandoned(&self) -> bool {
        self.is_abandoned.load(Ordering::Relaxed)
    }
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

    pub(super) fn all(&self) -> &OwedResponses {
        &self.all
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

/// After a stall, makes the first read of an accepted socket wait for the kernel's first event.
///
/// tokio reads an accepted socket at once, and after a short read waits for an event. Only that event
/// tells it of end-of-file, which [`HalfCloseSocket`] would then see after it has handed over the request.
pub(super) fn reveal_closing(stream: TcpStream, clock: &Clock) -> io::Result<TcpStream> {
    if clock.recent_stall().is_some() { TcpStream::from_std(stream.into_std()?) } else { Ok(stream) }
}

/// A socket that reports end-of-file late.
pub(super) struct HalfCloseSocket<I> {
    socket: I,
    owed: Arc<OwedResponses>,
    clock: Clock,
    eof_seen: bool,
    /// The byte that was found instead of end-of-file.
    next_byte: Option<u8>,
}

impl<I: AsyncRead + Unpin> HalfCloseSocket<I> {
    pub(super) fn new(socket: I, owed: Arc<OwedResponses>, clock: Clock) -> Self {
        Self { socket, owed, clock, eof_seen: false, next_byte: None }
    }

    /// Notes whether the connection ends after the bytes that were read.
    fn look_ahead(&mut self, context: &mut Context<'_>) {
        let mut byte = [0];
        let mut buffer = ReadBuf::new(&mut byte);
        if Pin::new(&mut self.socket).poll_read(context, &mut buffer).is_ready() {
            self.next_byte = buffer.filled().first().copied();
            self.owed.is_abandoned.store(self.next_byte.is_none(), Ordering::Relaxed);
        }
    }
}

impl<I: AsyncRead + Unpin> AsyncRead for HalfCloseSocket<I> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let remaining = buffer.remaining();
        match self.next_byte.take_if(|_| remaining > 0) {
            Some(byte) => {
                buffer.put_slice(&[byte]);
                // An error ends the connection, so the next read meets its end too.
                let _ = Pin::new(&mut self.socket).poll_read(context, buffer);
            }
            None => ready!(Pin::new(&mut self.socket).poll_read(context, buffer))?,
        }
        let is_after_stall = self.clock.recent_stall().is_some();
        if buffer.remaining() < remaining {
            if is_after_stall {
                self.look_ahead(context);
            }
            return Poll::Ready(Ok(()));
        }
        self.owed.reader.register(context.waker());
        if self.owed.count.load(Ordering::SeqCst) > 0 && !is_after_stall {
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
        let socket = TokioIo::new(HalfCloseSocket::new(server, Arc::default(), Clock::system()));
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
