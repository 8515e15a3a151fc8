//! Streamed response bodies, written by a blocking thread and read by the connection.
//!
//! A body is complete only after [`BodyWriter::finish`]. If the writer fails, panics or gives up, the body
//! ends with an error: HTTP/1.1 closes the connection without the last chunk, and HTTP/2 resets the stream.

use bytes::Bytes;
use std::fmt;
use std::io::{self, ErrorKind, Write};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

const CHUNK_BYTES: usize = 64 << 10;
/// When this many chunks are pending, the writer blocks.
const MAX_PENDING_CHUNKS: usize = 4;
/// Maximum time for which a reader may read nothing. The writer's data stay in memory meanwhile.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The writer of a response body stopped before the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the response was aborted before its end")]
pub struct BodyAborted;

/// The reading end of a streamed body.
pub struct BodyStream {
    chunks: mpsc::Receiver<Bytes>,
    finished: oneshot::Receiver<()>,
    /// The outcome of the body, once all chunks are read.
    end: Option<Result<(), BodyAborted>>,
    /// Dropped when the body has been sent or is abandoned.
    guard: Option<Box<dyn Send>>,
}

impl fmt::Debug for BodyStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BodyStream").finish_non_exhaustive()
    }
}

impl BodyStream {
    pub(super) fn attach_guard(&mut self, guard: impl Send + 'static) {
        self.guard = Some(Box::new(guard));
    }

    pub(super) fn poll_next(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, BodyAborted>>> {
        if let Some(end) = self.end {
            return Poll::Ready(end.err().map(Err));
        }
        if let Some(chunk) = ready!(self.chunks.poll_recv(context)) {
            return Poll::Ready(Some(Ok(chunk)));
        }
        self.guard = None;
        let end = self.finished.try_recv().map_err(|_| BodyAborted);
        self.end = Some(end);
        if end.is_ok() {
            return Poll::Ready(None);
        }
        // hyper discards its write buffer when a body fails.
        // Let it flush first: the last bytes may state the cause.
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

/// The writing end, for use on a blocking thread. Dropping it without [`BodyWriter::finish`] aborts the body.
#[derive(Debug)]
pub struct BodyWriter {
    chunks: mpsc::Sender<Bytes>,
    finished: oneshot::Sender<()>,
    buffer: Vec<u8>,
    runtime: Handle,
}

/// Creates both ends of a streamed body. Must be called within a Tokio runtime.
pub fn stream() -> (BodyWriter, BodyStream) {
    let (sender, chunks) = mpsc::channel(MAX_PENDING_CHUNKS);
    let (finish, finished) = oneshot::channel();
    let writer = BodyWriter {
        chunks: sender,
        finished: finish,
        buffer: Vec::with_capacity(CHUNK_BYTES),
        runtime: Handle::current(),
    };
    (writer, BodyStream { chunks, finished, end: None, guard: None })
}

impl BodyWriter {
    /// Flushes the body and marks it complete.
    ///
    /// # Errors
    /// Fails if the reader has gone or stalled before the last piece.
    pub fn finish(mut self) -> io::Result<()> {
        self.flush()?;
        // A reader may disconnect as soon as it has the last byte.
        let _ = self.finished.send(());
        Ok(())
    }
}

impl Write for BodyWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let accepted = bytes.len().min(CHUNK_BYTES - self.buffer.len());
        self.buffer.extend_from_slice(&bytes[..accepted]);
        if self.buffer.len() == CHUNK_BYTES {
            self.flush()?;
        }
        Ok(accepted)
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let chunk = std::mem::replace(&mut self.buffer, Vec::with_capacity(CHUNK_BYTES));
        match self.runtime.block_on(timeout(STALL_TIMEOUT, self.chunks.send(chunk.into()))) {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(io::Error::new(ErrorKind::BrokenPipe, "the reader has disconnected")),
            Err(_) => {
                Err(io::Error::new(ErrorKind::TimedOut, format!("nothing was read for {STALL_TIMEOUT:?}")))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::reply;
    use super::*;
    use http_body_util::BodyExt;
    use hyper_util::rt::TokioIo;
    use std::sync::Arc;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn written_bytes_arrive_and_the_guard_is_held_until_then() {
        let (mut body_writer, stream) = stream();
        let written = vec![7; 10 * CHUNK_BYTES + 3];
        let all = written.clone();
        let writer = tokio::task::spawn_blocking(move || {
            all.chunks(1_000).try_for_each(|part| body_writer.write_all(part))?;
            body_writer.finish()
        });
        let mut reply = reply::json_lines(stream);
        let guard = Arc::new(());
        reply.body_mut().attach_guard(|| Arc::clone(&guard));
        assert_eq!(Arc::strong_count(&guard), 2);
        let read = reply.into_body().collect().await.unwrap();
        assert!(read.to_bytes() == written);
        writer.await.unwrap().unwrap();
        assert_eq!(Arc::strong_count(&guard), 1);
    }

    /// Returns the bytes that an HTTP/1.1 client receives for `reply`.
    async fn on_the_wire(reply: reply::HttpResponse) -> String {
        let (mut client, server) = tokio::io::duplex(CHUNK_BYTES);
        let reply = std::sync::Mutex::new(Some(reply));
        let service = hyper::service::service_fn(|_| {
            std::future::ready(reply.lock().unwrap().take().ok_or("one request only"))
        });
        let serve =
            hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(server), service);
        client.write_all(b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").await.unwrap();
        let mut received = String::new();
        // The block drops the connection when it ends, as the server does.
        let (_, read) = tokio::join!(async { serve.await.is_ok() }, client.read_to_string(&mut received));
        read.unwrap();
        received
    }

    #[tokio::test]
    async fn only_a_finished_body_ends_with_the_last_chunk() {
        let reply = |succeeds: bool| {
            reply::json_streamed(move |writer| {
                writer.write_all(b"[1,").and_then(|()| writer.flush()).unwrap();
                if succeeds { Ok(()) } else { Err(serde::ser::Error::custom("storage failed")) }
            })
        };
        let complete = on_the_wire(reply(true)).await;
        assert!(complete.ends_with("[1,\r\n0\r\n\r\n"), "{complete:?}");
        let aborted = on_the_wire(reply(false)).await;
        assert!(aborted.ends_with("[1,\r\n"), "{aborted:?}");
    }

    #[tokio::test]
    async fn a_dropped_writer_aborts_the_body() {
        let (writer, stream) = stream();
        drop(writer);
        assert_eq!(reply::attachment("a.zip", stream).into_body().collect().await.err(), Some(BodyAborted));
    }

    #[tokio::test]
    async fn large_write_is_split_into_chunks() {
        let (mut body_writer, mut stream) = stream();
        let writer = tokio::task::spawn_blocking(move || body_writer.write_all(&vec![0; 10 * CHUNK_BYTES]));
        assert_eq!(stream.chunks.recv().await.unwrap().len(), CHUNK_BYTES);
        drop(stream);
        assert!(writer.await.unwrap().is_err(), "it waited for the reader");
    }

    #[tokio::test]
    async fn write_fails_after_the_reader_is_dropped() {
        let (mut writer, stream) = stream();
        drop(stream);
        let written = tokio::task::spawn_blocking(move || writer.write_all(&[0; 2 * CHUNK_BYTES]));
        assert_eq!(written.await.unwrap().unwrap_err().kind(), ErrorKind::BrokenPipe);
    }
}
