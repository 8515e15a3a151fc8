//! gRPC over HTTP/2: headers, framing and statuses.

use bytes::{Bytes, BytesMut};
use h2::RecvStream;
use std::fmt;
use std::io::Read;

/// A failure at the gRPC or transport level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrpcError {
    /// `grpc-status`, or `None` for a transport error.
    pub status: Option<u32>,
    /// Error message.
    pub message: String,
}

impl GrpcError {
    pub(super) fn transport(error: impl fmt::Display) -> Self {
        Self { status: None, message: error.to_string() }
    }
}

/// Frames one message.
pub fn frame(message: &[u8]) -> Bytes {
    let mut frame = BytesMut::with_capacity(5 + message.len());
    frame.extend_from_slice(&[0]);
    frame.extend_from_slice(&u32::try_from(message.len()).expect("the length fits in u32").to_be_bytes());
    frame.extend_from_slice(message);
    frame.freeze()
}

pub(super) fn request(authority: &str, path: &str) -> http::Request<()> {
    let request = http::Request::post(format!("http://{authority}{path}"));
    let request = request.header("content-type", "application/grpc").header("te", "trailers");
    request.body(()).expect("a request")
}

pub(super) fn check_status(headers: &http::HeaderMap) -> Result<(), GrpcError> {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
    match text("grpc-status").and_then(|status| status.parse().ok()) {
        None | Some(0) => Ok(()),
        status => Err(GrpcError { status, message: text("grpc-message").unwrap_or_default() }),
    }
}

pub(super) async fn read_all(body: &mut RecvStream) -> Result<Vec<u8>, h2::Error> {
    let mut bytes = Vec::new();
    while let Some(chunk) = body.data().await {
        let chunk = chunk?;
        body.flow_control().release_capacity(chunk.len())?;
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

/// Passes each message to `on_message`, with its size on the wire.
pub(super) async fn read_messages(
    body: &mut RecvStream,
    mut on_message: impl FnMut(&[u8], usize),
) -> Result<(), h2::Error> {
    let mut buffer: Vec<u8> = Vec::new();
    while let Some(chunk) = body.data().await {
        let chunk = chunk?;
        body.flow_control().release_capacity(chunk.len())?;
        buffer.extend_from_slice(&chunk);
        while let Some(length) = buffer.get(1..5) {
            let length = u32::from_be_bytes([length[0], length[1], length[2], length[3]]) as usize;
            if buffer.len() < 5 + length {
                break;
            }
            let message = &buffer[5..5 + length];
            if buffer[0] == 1 {
                // Reads one gzip member only, as some clients do.
                let mut inflated = Vec::new();
                flate2::bufread::GzDecoder::new(message).read_to_end(&mut inflated).expect("gzip");
                on_message(&inflated, length);
            } else {
                on_message(message, length);
            }
            buffer.drain(..5 + length);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_is_length_prefixed() {
        assert_eq!(&frame(b"abc")[..], b"\0\0\0\0\x03abc");
    }
}
