//! A minimal HTTP/1.1 client, written by hand so that it costs little next to the server.

use crate::wait::with_timeout;
use anyhow::Context;
use memchr::memmem;
use std::net::SocketAddr;
use std::ops::Range;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

const BUFFER_SIZE: usize = 64 * 1024;

/// A keep-alive connection.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
    body: Vec<u8>,
    is_reusable: bool,
}

impl Connection {
    pub(crate) async fn open(address: SocketAddr) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, buffer: vec![0; BUFFER_SIZE], body: Vec::new(), is_reusable: true })
    }

    /// Returns false if the last response announced that the server closes the connection.
    pub(crate) fn is_reusable(&self) -> bool {
        self.is_reusable
    }

    /// Sends `request`, reads the whole response and returns at most `limit` bytes of its body.
    /// Any status but 200 is an error.
    pub(crate) async fn send(&mut self, request: &[u8], limit: usize) -> anyhow::Result<&[u8]> {
        self.stream.write_all(request).await?;
        let mut filled = 0;
        let head_length = loop {
            let read = self.stream.read(&mut self.buffer[filled..]).await?;
            anyhow::ensure!(read > 0, "the connection closed before the response");
            filled += read;
            if let Some(end) = memmem::find(&self.buffer[..filled], b"\r\n\r\n") {
                break end + 4;
            }
        };
        let head = std::str::from_utf8(&self.buffer[..head_length])?;
        anyhow::ensure!(
            head.starts_with("HTTP/1.1 200"),
            "{}",
            String::from_utf8_lossy(&self.buffer[..filled])
        );
        self.is_reusable = !head.lines().any(|line| line.eq_ignore_ascii_case("connection: close"));
        let Some(mut remaining) = content_length(head)? else {
            return self.read_chunked(head_length..filled, limit).await;
        };
        let mut chunk = &self.buffer[head_length..filled];
        self.body.clear();
        loop {
            remaining = remaining.checked_sub(chunk.len()).context("data after the response")?;
            self.body.extend_from_slice(&chunk[..chunk.len().min(limit - self.body.len())]);
            if remaining == 0 {
                return Ok(&self.body);
            }
            let read = self.stream.read(&mut self.buffer).await?;
            anyhow::ensure!(read > 0, "the connection closed in the middle of a body");
            chunk = &self.buffer[..read];
        }
    }

    /// Reads a chunked body whose first bytes are at `start` in the buffer.
    async fn read_chunked(&mut self, start: Range<usize>, limit: usize) -> anyhow::Result<&[u8]> {
        let mut input = BufReader::new(AsyncReadExt::chain(&self.buffer[start], &mut self.stream));
        let (mut line, mut chunk) = (String::new(), Vec::new());
        self.body.clear();
        loop {
            line.clear();
            input.read_line(&mut line).await?;
            let length =
                usize::from_str_radix(line.trim_end(), 16).context("the response has no next chunk")?;
            chunk.resize(length + "\r\n".len(), 0);
            input.read_exact(&mut chunk).await?;
            if length == 0 {
                return Ok(&self.body);
            }
            self.body.extend_from_slice(&chunk[..length.min(limit - self.body.len())]);
        }
    }
}

/// Sends one request on a new connection and returns the response body.
pub(crate) async fn fetch(address: SocketAddr, request: &[u8]) -> anyhow::Result<Vec<u8>> {
    with_timeout("a response", async {
        Ok(Connection::open(address).await?.send(request, usize::MAX).await?.to_vec())
    })
    .await
}

fn content_length(head: &str) -> anyhow::Result<Option<usize>> {
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    let length = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-length"));
    Ok(length.map(|(_, value)| value.trim().parse()).transpose()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn fetch_from(pieces: &[&str]) -> anyhow::Result<Vec<u8>> {
        const REQUEST: &[u8] = b"GET / HTTP/1.1\r\n\r\n";
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            // Closing with the request unread would reset the connection.
            stream.read_exact(&mut [0; REQUEST.len()]).await.unwrap();
            for piece in pieces {
                stream.write_all(piece.as_bytes()).await.unwrap();
                tokio::task::yield_now().await;
            }
        };
        tokio::join!(fetch(listener.local_addr().unwrap(), REQUEST), server).0
    }

    #[tokio::test]
    async fn a_response_is_read_across_packets() {
        let body = fetch_from(&["HTTP/1.1 200 OK\r\ncontent-", "LENGTH: 6\r\n\r\nabc", "def"]).await;
        assert_eq!(body.unwrap(), b"abcdef");
    }

    #[tokio::test]
    async fn failed_and_truncated_responses_are_errors() {
        assert!(fetch_from(&["HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n"]).await.is_err());
        assert!(fetch_from(&["HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nabc"]).await.is_err());
    }
}
