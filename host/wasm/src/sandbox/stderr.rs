//! Captures the first kilobytes that a call writes to standard error or logs as an error, for the message of
//! a trap.

use parking_lot::Mutex;
use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::io::AsyncWrite;
use wasmtime_wasi::{
    cli::{IsTerminal, StdoutStream},
    p2::{OutputStream, Pollable, StreamResult},
};

/// Maximum number of bytes captured per call. The rest is dropped.
const MAX_CAPTURED_BYTES: usize = 4096;
/// Number of bytes shown from each end of long output: a panic starts with the cause, a traceback ends with
/// it.
const EXCERPT_BYTES: usize = 200;

/// Removes the advice that Rust prints with a panic. It has no effect in WebAssembly.
pub(crate) fn without_backtrace_advice(text: &str) -> String {
    const ADVICE: &str = "note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace";
    text.split_once(ADVICE).map_or_else(|| text.to_owned(), |(start, end)| [start.trim_end(), end].concat())
}

/// Buffer shared by the streams of one instance.
#[derive(Clone, Default)]
pub(crate) struct StderrCapture(Arc<Mutex<Vec<u8>>>);

impl StderrCapture {
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    /// Returns all captured output.
    pub(crate) fn contents(&self) -> String {
        String::from_utf8_lossy(&self.0.lock()).into_owned()
    }

    /// Returns the output on one line, shortened if long.
    pub(crate) fn summary(&self) -> String {
        let text = crate::sanitize::one_line(&without_backtrace_advice(&self.contents()), MAX_CAPTURED_BYTES);
        if text.len() <= 2 * EXCERPT_BYTES {
            return text;
        }
        let start = text.floor_char_boundary(EXCERPT_BYTES);
        let end = text.ceil_char_boundary(text.len() - EXCERPT_BYTES);
        format!("{} ... {}", &text[..start], &text[end..])
    }

    pub(crate) fn append(&self, bytes: &[u8]) {
        let mut buffer = self.0.lock();
        let remaining = MAX_CAPTURED_BYTES.saturating_sub(buffer.len());
        buffer.extend_from_slice(&bytes[..bytes.len().min(remaining)]);
    }
}

impl IsTerminal for StderrCapture {
    fn is_terminal(&self) -> bool {
        false
    }
}

impl StdoutStream for StderrCapture {
    fn async_stream(&self) -> Box<dyn AsyncWrite + Send + Sync> {
        Box::new(self.clone())
    }

    fn p2_stream(&self) -> Box<dyn OutputStream> {
        Box::new(self.clone())
    }
}

impl AsyncWrite for StderrCapture {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.append(bytes);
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
impl Pollable for StderrCapture {
    async fn ready(&mut self) {}
}

#[wasmtime_wasi::async_trait]
impl OutputStream for StderrCapture {
    fn write(&mut self, bytes: bytes::Bytes) -> StreamResult<()> {
        self.append(&bytes);
        Ok(())
    }

    fn flush(&mut self) -> StreamResult<()> {
        Ok(())
    }

    fn check_write(&mut self) -> StreamResult<usize> {
        Ok(MAX_CAPTURED_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_output_is_summarised_by_its_start_and_end() {
        let stderr = StderrCapture::default();
        stderr.append(b"Traceback:\n");
        stderr.append("  äöü\n".repeat(200).as_bytes());
        stderr.append(b"NameError: name 'x' is not defined\n");
        let text = stderr.summary();
        assert!(text.starts_with("Traceback:") && text.ends_with("name 'x' is not defined"), "{text}");
        assert!(text.len() <= 2 * EXCERPT_BYTES + 5, "{text}");
    }
}
