//! Write coalescing: a socket that buffers writes until the writer yields.
//!
//! The HTTP/2 library writes each frame above 256 bytes separately: a response and its status take two system
//! calls and packets, a list of 100 instances four. Each costs more than copying all the data. The buffer is
//! freed after every flush.

use parking_lot::{Mutex, MutexGuard};
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// When the buffer is full, the writer waits for the socket.
const MAX_BUFFERED_BYTES: usize = 64 << 10;

/// A buffering socket. Read and write it through a reference, within [`CorkedSocket::drive`].
pub struct CorkedSocket<I: AsyncWrite + Unpin>(Mutex<CorkedInner<I>>);

struct CorkedInner<I> {
    socket: I,
    buffer: Vec<u8>,
    /// Number of buffered bytes already written to the socket.
    sent: usize,
}

impl<I: AsyncWrite + Unpin> CorkedInner<I> {
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.sent < self.buffer.len() {
            match ready!(Pin::new(&mut self.socket).poll_write(context, &self.buffer[self.sent..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.sent += sent,
            }
        }
        self.buffer = Vec::new();
        self.sent = 0;
        Pin::new(&mut self.socket).poll_flush(context)
    }
}

impl<I: AsyncWrite + Unpin> CorkedSocket<I> {
    /// Wraps `socket`.
    pub fn new(socket: I) -> Self {
        Self(Mutex::new(CorkedInner { socket, buffer: Vec::new(), sent: 0 }))
    }

    /// Never contended: only one task uses the socket.
    fn inner(&self) -> MutexGuard<'_, CorkedInner<I>> {
        self.0.lock()
    }

    /// Polls `work` to completion, flushing after every poll.
    ///
    /// # Errors
    /// Fails if the socket cannot be written.
    pub async fn drive<T>(&self, mut work: impl FnMut(&mut Context<'_>) -> Poll<T>) -> io::Result<T> {
        poll_fn(|context| {
            // If the socket is still busy, `work` may fill the buffer and then waits for it.
            let _ = self.inner().poll_send(context)?;
            let done = work(context);
            let mut inner = self.inner();
            let was_full = inner.buffer.len() == MAX_BUFFERED_BYTES;
            if inner.poll_send(context)?.is_ready() && was_full {
                // `work` may be waiting for the space that just became free.
                context.waker().wake_by_ref();
            }
            done.map(Ok)
        })
        .await
    }
}

/// Sends what the socket takes at once: the connection may have been closed while its last write yielded.
impl<I: AsyncWrite + Unpin> Drop for CorkedSocket<I> {
    fn drop(&mut self) {
        // The peer may be gone.
        let _ = self.0.get_mut().poll_send(&mut Context::from_waker(Waker::noop()));
    }
}

impl<I: AsyncRead + AsyncWrite + Unpin> AsyncRead for &CorkedSocket<I> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner().socket).poll_read(context, buf)
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for &CorkedSocket<I> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut inner = self.inner();
        if inner.buffer.len() == MAX_BUFFERED_BYTES
            && inner.poll_send(context)?.is_pending()
            && !inner.buffer.is_empty()
        {
            return Poll::Pending;
        }
        let buffer = &mut inner.buffer;
        let before = buffer.len();
        let bytes = slices.iter().map(|piece| piece.len()).sum::<usize>();
        buffer.reserve_exact((before + bytes).next_power_of_two().min(MAX_BUFFERED_BYTES) - before);
        for piece in slices {
            buffer.extend_from_slice(&piece[..piece.len().min(MAX_BUFFERED_BYTES - buffer.len())]);
        }
        Poll::Ready(Ok(buffer.len() - before))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    /// Does nothing, because the library flushes after every frame. [`CorkedSocket::drive`] flushes instead.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.inner();
        ready!(inner.poll_send(context))?;
        Pin::new(&mut inner.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::pin::pin;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    #[tokio::test]
    async fn writes_are_flushed_when_the_writer_yields_and_the_buffer_is_freed() {
        let socket = CorkedSocket::new(Vec::new());
        let mut work = pin!(async {
            for piece in ["head", "data", "status"] {
                (&socket).write_all(piece.as_bytes()).await.unwrap();
                (&socket).flush().await.unwrap();
            }
            assert!(socket.inner().socket.is_empty());
        });
        socket.drive(|context| work.poll_unpin(context)).await.unwrap();
        let inner = socket.inner();
        assert_eq!((&inner.socket[..], inner.buffer.capacity()), (&b"headdatastatus"[..], 0));
    }

    #[tokio::test]
    async fn a_response_whose_write_has_yielded_is_sent_when_the_socket_is_dropped() {
        let (server, mut client) = duplex(100);
        client.write_all(b"?").await.unwrap();
        let socket = CorkedSocket::new(crate::yielding::YieldingSocket::new(server));
        let mut work = Box::pin(async {
            (&socket).read_u8().await.unwrap();
            (&socket).write_all(b"!").await.unwrap();
        });
        socket.drive(move |context| work.poll_unpin(context)).await.unwrap();
        drop(socket);
        assert_eq!(client.read_u8().await.unwrap(), b'!');
    }

    #[tokio::test]
    async fn slow_reader_applies_backpressure_and_receives_everything() {
        let (server, mut client) = duplex(1_000);
        let (socket, mut read) = (CorkedSocket::new(server), Vec::new());
        let all: Vec<u8> = (0..=250).cycle().take(5 * MAX_BUFFERED_BYTES + 7).collect();
        let mut work = pin!(async {
            (&socket).write_all(&all).await.unwrap();
            (&socket).shutdown().await.unwrap();
        });
        let mut writing = pin!(socket.drive(|context| work.poll_unpin(context)));
        assert!(writing.as_mut().now_or_never().is_none());
        assert_eq!(socket.inner().buffer.capacity(), MAX_BUFFERED_BYTES);
        tokio::try_join!(writing, client.read_to_end(&mut read)).unwrap();
        assert!(read == all);
    }

    #[tokio::test]
    async fn partial_write_resumes_when_the_socket_is_writable() {
        let (server, mut client) = duplex(1);
        let (socket, mut got) = (CorkedSocket::new(server), [0; 4]);
        let mut work = pin!(async {
            (&socket).write_all(b"long").await.unwrap();
            tokio::time::sleep(std::time::Duration::from_secs(30)).await;
        });
        tokio::select! {
            _ = socket.drive(|context| work.poll_unpin(context)) => {}
            _ = client.read_exact(&mut got) => {}
        }
        assert_eq!(&got, b"long");
    }
}
