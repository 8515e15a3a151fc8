//! Batches responses across connections: a socket that yields between reading a request and writing.
//!
//! Sending runs the kernel's whole TCP path and may wake another core, which evicts the node's code from the
//! processor's caches. So a worker first handles all requests that are ready, and then sends their responses
//! one after another. A request that arrives alone pays for one more poll of the event queue.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A socket whose first write after a read waits until the other ready tasks have run.
///
/// A flush in between cancels that, so pushes and the responses of slow handlers are sent at once.
#[derive(Debug)]
pub struct YieldingSocket<I> {
    socket: I,
    /// False after the end of the input, since the connection may then end with this poll.
    has_read: bool,
}

impl<I> YieldingSocket<I> {
    /// Wraps `socket`.
    pub const fn new(socket: I) -> Self {
        Self { socket, has_read: false }
    }

    fn poll_turn(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if std::mem::take(&mut self.has_read) {
            // Unlike waking the task directly, this wakes no idle worker.
            return pin!(tokio::task::yield_now()).poll(context);
        }
        Poll::Ready(())
    }
}

impl<I: AsyncRead + Unpin> AsyncRead for YieldingSocket<I> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let remaining = buffer.remaining();
        let result = ready!(Pin::new(&mut self.socket).poll_read(context, buffer));
        self.has_read = buffer.remaining() < remaining;
        Poll::Ready(result)
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for YieldingSocket<I> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_turn(context));
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_turn(context));
        Pin::new(&mut self.socket).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.has_read = false;
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use parking_lot::Mutex;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, Join, join};

    /// Returns a socket that has read the one byte of its input.
    async fn after_request() -> YieldingSocket<Join<&'static [u8], Vec<u8>>> {
        let mut socket = YieldingSocket::new(join(&b"?"[..], Vec::new()));
        socket.read_u8().await.unwrap();
        socket
    }

    #[tokio::test]
    async fn all_ready_requests_are_handled_before_the_first_response_is_sent() {
        let steps = Mutex::new(Vec::new());
        let serve = async || {
            let mut socket = after_request().await;
            steps.lock().push("handled");
            socket.write_all(b"!").await.unwrap();
            steps.lock().push("sent");
            assert_eq!(socket.socket.writer(), b"!");
        };
        tokio::join!(serve(), serve());
        assert_eq!(*steps.lock(), ["handled", "handled", "sent", "sent"]);
    }

    #[tokio::test]
    async fn a_write_after_a_flush_or_the_end_of_the_input_does_not_wait() {
        let mut flushed = after_request().await;
        flushed.flush().await.unwrap();
        let mut ended = after_request().await;
        assert_eq!(ended.read(&mut [0]).await.unwrap(), 0);
        for mut socket in [flushed, ended] {
            assert!(socket.write_all(b"!").now_or_never().is_some());
        }
    }
}
