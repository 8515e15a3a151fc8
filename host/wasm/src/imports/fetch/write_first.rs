//! Holds a response back until the request has been written.
//!
//! A hand-made endpoint, such as a script behind xinetd, responds as soon as it has accepted the connection.
//! hyper takes bytes that precede the request for an error, so the verdict would depend on who is faster.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream that returns no data before its first write.
pub(super) struct WriteFirst<S> {
    stream: S,
    has_written: bool,
}

impl<S> WriteFirst<S> {
    pub(super) const fn new(stream: S) -> Self {
        Self { stream, has_written: false }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteFirst<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.has_written {
            return Pin::new(&mut self.stream).poll_read(context, buffer);
        }
        // An empty read registers the waker, and takes no data. hyper writes before it polls again.
        ready!(Pin::new(&mut self.stream).poll_read(context, &mut ReadBuf::new(&mut [])))?;
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteFirst<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.has_written = true;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
