//! Captures the first kilobytes that a call writes to standard error or logs as an error, for the message of
//! a trap.

use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
};
use tokio::io::AsyncWrite;
use wasmtime_wasi::{
    cli::{IsTerminal, StdoutStream},
    p2::{OutputStream, Pollable, StreamResult},
};

/// Maximum number of bytes captured per call. The rest is dropped.
const KEPT: usize = 4096;
/// Number of bytes shown from each end of long output: a panic starts with the cause, a traceback ends with
/// it.
const ENDS: usize = 200;

/// Buffer shared by the streams of one instance.
#[derive(Clone, Default)]
pub(crate) struct Stderr(Arc<Mutex<Vec<u8>>>);

impl Stderr {
    pub(crate) fn clear(&self) {
        self.lock().clear();
    }

    /// Returns all captured output.
    pub(crate) fn whole(&self) -> String {
        String::from_utf8_lossy(&self.lock()).into_owned()
    }

    /// Returns the output on one line, shortened if long.
    pub(crate) fn text(&self) -> String {
        let text = crate::sanitize::one_line(&self.whole(), KEPT);
        if text.len() <= 2 * ENDS {
            return text;
        }
        let (start, end) = (text.floor_char_boundary(ENDS), text.ceil_char_boundary(text.len() - ENDS));
        format!("{} ... {}", &text[..start], &text[end..])
    }

    pub(crate) fn add(&self, bytes: &[u8]) {
        let mut kept = self.lock();
        let room = KEPT.saturating_sub(kept.len());
        kept.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    fn lock(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl IsTerminal for Stderr {
    fn is_terminal(&self) -> bool {
        false
    }
}

impl StdoutStream for Stderr {
    fn async_stream(&self) -> Box<dyn AsyncWrite + Send + Sync> {
        Box::new(self.clone())
    }

    fn p2_stream(&self) -> Box<dyn OutputStream> {
        Box::new(self.clone())
    }
}

impl AsyncWrite for Stderr {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.add(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[wasmtime_wasi::async_trait]
impl Pollable for Stderr {
    async fn ready(&mut self) {}
}

#[wasmtime_wasi::async_trait]
impl OutputStream for Stderr {
    fn write(&mut self, bytes: bytes::Bytes) -> StreamResult<()> {
        self.add(&bytes);
        Ok(())
    }

    fn flush(&mut self) -> StreamResult<()> {
        Ok(())
    }

    fn check_write(&mut self) -> StreamResult<usize> {
        Ok(KEPT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_many_words_the_first_and_the_last_are_shown() {
        let said = Stderr::default();
        said.add(b"Traceback:\n");
        said.add("  äöü\n".repeat(200).as_bytes());
        said.add(b"NameError: name 'x' is not defined\n");
        let text = said.text();
        assert!(text.starts_with("Traceback:") && text.ends_with("name 'x' is not defined"), "{text}");
        assert!(text.len() <= 2 * ENDS + 5, "{text}");
    }
}
