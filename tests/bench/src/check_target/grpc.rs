//! Both ends of a gRPC health check, frame by frame. Sources: RFC 9113, RFC 7541, and gRPC's health protocol.

use anyhow::{Context as _, ensure};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const END: u8 = 1;
const END_HEADERS: u8 = 4;
/// Read buffer size, the same as the plugin's.
const CHUNK: usize = 1 << 10;
/// An empty request, which refers to the whole server.
const EMPTY: [u8; 5] = [0; 5];
const SERVING: [u8; 7] = [0, 0, 0, 0, 2, 8, 1];

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).unwrap_or(u8::MAX);
    [&[0, 0, length, kind, flags, 0, 0, 0, stream], payload].concat()
}

/// Encodes an HPACK string shorter than 127 bytes.
fn text(text: &str) -> Vec<u8> {
    let length = u8::try_from(text.len()).unwrap_or(u8::MAX);
    [&[length], text.as_bytes()].concat()
}

fn request(authority: &str) -> Vec<u8> {
    let fields = [
        &[0x83, 0x86, 0x04][..],
        &text("/grpc.health.v1.Health/Check"),
        &[0x01],
        &text(authority),
        &[0x0f, 0x10],
        &text("application/grpc"),
        &[0x00],
        &text("te"),
        &text("trailers"),
    ];
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    let headers = frame(HEADERS, END_HEADERS, 1, &fields.concat());
    [preface, frame(SETTINGS, 0, 0, &[]), headers, frame(DATA, END, 1, &EMPTY)].concat()
}

/// Responds to one request with `SERVING`.
pub(super) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(mut stream: S) -> io::Result<()> {
    stream.write_all(&frame(SETTINGS, 0, 0, &[])).await?;
    stream.flush().await?;
    let (mut received, last) = (Vec::new(), frame(DATA, END, 1, &EMPTY));
    // A settings acknowledgement may follow the request.
    while !received.windows(last.len()).any(|bytes| bytes == last) {
        if stream.read_buf(&mut received).await? == 0 {
            return Ok(());
        }
    }
    let response = [
        frame(SETTINGS, END, 0, &[]),
        frame(HEADERS, END_HEADERS, 1, &[0x88]),
        frame(DATA, 0, 1, &SERVING),
        frame(HEADERS, END | END_HEADERS, 1, b"\x00\x0bgrpc-status\x010"),
    ];
    stream.write_all(&response.concat()).await?;
    stream.flush().await?;
    // Wait for the client to close.
    while stream.read(&mut [0; 64]).await? > 0 {}
    Ok(())
}

/// Performs the check in native code.
pub(super) async fn check<S: AsyncRead + AsyncWrite + Unpin>(
    mut stream: S,
    authority: &str,
) -> anyhow::Result<()> {
    stream.write_all(&request(authority)).await?;
    stream.flush().await?;
    let (mut buffer, mut acks) = (Vec::with_capacity(CHUNK), Vec::new());
    loop {
        while let Some((&[_, _, length, kind, flags, ..], rest)) = buffer.split_first_chunk::<9>() {
            let Some(payload) = rest.get(..usize::from(length)) else { break };
            if kind == DATA {
                ensure!(payload == SERVING, "the target is not serving");
                return Ok(());
            }
            if kind == SETTINGS && flags & END == 0 {
                acks.extend(frame(SETTINGS, END, 0, &[]));
            }
            buffer.drain(..9 + usize::from(length));
        }
        if !acks.is_empty() {
            stream.write_all(&acks).await?;
            stream.flush().await?;
            acks.clear();
        }
        ensure!(
            stream.read_buf(&mut buffer).await.context("no response")? > 0,
            "the target closed the connection"
        );
    }
}
