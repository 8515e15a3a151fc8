//! Bodies that are made while they are sent: written by a thread that may wait, read by the connection.

use bytes::Bytes;
use std::fmt;
use std::io::{self, ErrorKind, Write};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Bytes that are handed over together.
const PIECE: usize = 64 << 10;
/// Pieces that may wait for the connection; then the writer waits.
const WAITING: usize = 4;
/// How long a reader may take nothing. What it reads is held for as long.
const STALLED: Duration = Duration::from_secs(60);

/// The end of the connection.
pub struct Stream {
    pieces: mpsc::Receiver<Bytes>,
    /// dropped when all was sent, or nobody wants it any more
    open: Option<Box<dyn Send>>,
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream").finish_non_exhaustive()
    }
}

impl Stream {
    pub(super) fn keep(&mut self, open: impl Send + 'static) {
        self.open = Some(Box::new(open));
    }

    pub(super) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let next = self.pieces.poll_recv(context);
        if matches!(next, Poll::Ready(None)) {
            self.open = None;
        }
        next
    }
}

/// The end of the writer, which has to be on a thread that may wait. What it has not flushed is lost.
#[derive(Debug)]
pub struct Source {
    pieces: mpsc::Sender<Bytes>,
    next: Vec<u8>,
    runtime: Handle,
}

/// Both ends. To be called within the runtime.
pub fn stream() -> (Source, Stream) {
    let (sender, pieces) = mpsc::channel(WAITING);
    let source = Source { pieces: sender, next: Vec::with_capacity(PIECE), runtime: Handle::current() };
    (source, Stream { pieces, open: None })
}

impl Write for Source {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(PIECE - self.next.len());
        self.next.extend_from_slice(&bytes[..taken]);
        if self.next.len() == PIECE {
            self.flush()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.next.is_empty() {
            return Ok(());
        }
        let piece = std::mem::replace(&mut self.next, Vec::with_capacity(PIECE));
        match self.runtime.block_on(timeout(STALLED, self.pieces.send(piece.into()))) {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(io::Error::new(ErrorKind::BrokenPipe, "the reader has gone")),
            Err(_) => Err(io::Error::new(ErrorKind::TimedOut, format!("nothing was read for {STALLED:?}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::reply;
    use super::*;
    use http_body_util::BodyExt;
    use std::sync::Arc;

    #[tokio::test]
    async fn what_is_written_arrives_and_is_open_until_then() {
        let (mut source, stream) = stream();
        let written = vec![7; 10 * PIECE + 3];
        let all = written.clone();
        let writer = tokio::task::spawn_blocking(move || {
            all.chunks(1_000).try_for_each(|part| source.write_all(part))?;
            source.flush()
        });
        let mut reply = reply::json_lines(stream);
        let open = Arc::new(());
        reply.body_mut().keep(|| Arc::clone(&open));
        assert_eq!(Arc::strong_count(&open), 2);
        let Ok(read) = reply.into_body().collect().await;
        assert!(read.to_bytes() == written);
        writer.await.unwrap().unwrap();
        assert_eq!(Arc::strong_count(&open), 1);
    }

    #[tokio::test]
    async fn one_long_write_goes_in_pieces_too() {
        let (mut source, mut stream) = stream();
        let writer = tokio::task::spawn_blocking(move || source.write_all(&vec![0; 10 * PIECE]));
        assert_eq!(stream.pieces.recv().await.unwrap().len(), PIECE);
        drop(stream);
        assert!(writer.await.unwrap().is_err(), "it waited for the reader");
    }

    #[tokio::test]
    async fn a_writer_hears_that_the_reader_has_gone() {
        let (mut source, stream) = stream();
        drop(stream);
        let written = tokio::task::spawn_blocking(move || source.write_all(&[0; 2 * PIECE]));
        assert_eq!(written.await.unwrap().unwrap_err().kind(), ErrorKind::BrokenPipe);
    }
}
