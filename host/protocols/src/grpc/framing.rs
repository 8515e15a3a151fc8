//! gRPC message framing: a five-byte prefix and a payload.
//!
//! Implemented here instead of using tonic, so that all connections can share the bytes of one instance list
//! until they write them, and idle connections need no buffers. Source: gRPC over HTTP/2,
//! `PROTOCOL-HTTP2.md`.

use super::compression::{self, MessageEncoding};
use super::encoded::EncodedMessage;
use super::payload::{PREFIX_LEN, Payload};
use crate::budget::BufferReservation;
use crate::request_id;
use bytes::{Buf, Bytes, BytesMut};
use h2::SendStream;
use h2::server::SendResponse;
use http::header::{CONTENT_TYPE, HeaderName};
use http::{HeaderMap, HeaderValue, Response};
use http_body::Body as HttpBody;
use muster_base::request_trace::RequestId;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use prost::{DecodeError, Message};
use std::pin::Pin;
use tonic::{Code, Status};

/// Maximum encoded size of the metadata of a payload (type, headers and client address), in bytes.
const MAX_METADATA_BYTES: usize = 64 << 10;
/// Field number of the metadata in a payload.
const METADATA_FIELD: u32 = 2;
/// Trailer that ends a response.
const STATUS: HeaderName = HeaderName::from_static("grpc-status");

/// Reads the messages of a request.
#[derive(Debug)]
pub(super) struct MessageReader<B> {
    body: B,
    /// The start of an incomplete message.
    partial: BytesMut,
    limit: usize,
    encoding: MessageEncoding,
    /// Accounts for decompressed bytes.
    reservation: BufferReservation,
}

impl<B: HttpBody<Data = Bytes> + Unpin> MessageReader<B>
where
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    /// Creates a reader that accepts messages of at most `limit` bytes.
    pub(super) fn new(request: http::Request<B>, limit: usize, reservation: BufferReservation) -> Self {
        let encoding = MessageEncoding::from_headers(request.headers());
        Self { body: request.into_body(), partial: BytesMut::new(), limit, encoding, reservation }
    }

    /// Returns the next message, or `None` at the end of the body. Not cancel safe: a compressed message may
    /// be lost.
    ///
    /// # Errors
    /// Returns the status for the client if the message is too long, wrongly compressed, truncated or not a
    /// payload.
    pub(super) async fn next(&mut self) -> Result<Option<Payload>, Status> {
        loop {
            let mut partial = std::mem::take(&mut self.partial);
            if let Some(length) = self.length(&partial)?
                && partial.len() >= PREFIX_LEN + length
            {
                let message = partial.split_to(PREFIX_LEN + length).freeze();
                self.partial = partial;
                return self.unpack(message).await.map(Some);
            }
            self.partial = partial;
            let Some(data) = self.data().await? else {
                let truncated = !self.partial.is_empty();
                return if truncated { Err(Status::internal("truncated message")) } else { Ok(None) };
            };
            // Fast path: decode in place if the frame holds exactly one message.
            if self.partial.is_empty()
                && let Some(length) = self.length(&data)?
                && data.len() == PREFIX_LEN + length
            {
                return self.unpack(data).await.map(Some);
            }
            self.partial.extend_from_slice(&data);
        }
    }

    /// Reads the only message of a unary call.
    ///
    /// # Errors
    /// Fails like [`MessageReader::next`], or if there is not exactly one message.
    pub(super) async fn single(&mut self) -> Result<Payload, Status> {
        let message = self.next().await?.ok_or_else(|| Status::internal("a unary call without a message"))?;
        let ended = self.partial.is_empty() && self.body.is_end_stream();
        if !ended && self.next().await?.is_some() {
            return Err(Status::internal("a second message in a unary call"));
        }
        Ok(message)
    }

    /// Decodes a complete message with its prefix.
    async fn unpack(&mut self, mut message: Bytes) -> Result<Payload, Status> {
        let is_compressed = message.first() == Some(&1);
        message.advance(PREFIX_LEN);
        if is_compressed {
            // Boxed, so that the future of an idle stream does not include the decoder.
            message = Box::pin(compression::gunzip(&message, self.limit, &self.reservation)).await?;
        }
        decode_payload(message)
    }

    /// Returns the length of the message at `start`, or `None` if its prefix is incomplete.
    fn length(&self, start: &[u8]) -> Result<Option<usize>, Status> {
        let Some([flag, length @ ..]) = start.first_chunk::<PREFIX_LEN>() else { return Ok(None) };
        match (flag, self.encoding) {
            (0, _) | (1, MessageEncoding::Gzip) => {}
            (1, MessageEncoding::Unsupported) => return Err(compression::unsupported()),
            _ => {
                return Err(Status::internal(format!("message has compression flag {flag} but no encoding")));
            }
        }
        let length = u32::from_be_bytes(*length) as usize;
        if length > self.limit {
            let text = format!("message of {length} bytes exceeds the limit of {}", self.limit);
            return Err(Status::resource_exhausted(text));
        }
        Ok(Some(length))
    }

    async fn data(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            let next = std::future::poll_fn(|context| Pin::new(&mut self.body).poll_frame(context)).await;
            match next.transpose().map_err(|error| Status::from_error(error.into()))? {
                None => return Ok(None),
                Some(frame) => {
                    if let Ok(data) = frame.into_data()
                        && !data.is_empty()
                    {
                        return Ok(Some(data));
                    }
                }
            }
        }
    }
}

fn decode_payload(message: Bytes) -> Result<Payload, Status> {
    let invalid = |error| Status::internal(format!("invalid payload: {error}"));
    // Checked before decoding: a map of small headers takes many times its encoded size.
    if message.len() > MAX_METADATA_BYTES && metadata_bytes(&message).map_err(invalid)? > MAX_METADATA_BYTES {
        let text = format!("the headers of a request may have at most {MAX_METADATA_BYTES} bytes");
        return Err(Status::resource_exhausted(text));
    }
    <Payload as Message>::decode(message).map_err(invalid)
}

/// Returns the encoded size of a payload's metadata.
/// Protobuf merges repeated occurrences of the field, so all of them count.
fn metadata_bytes(mut message: &[u8]) -> Result<usize, DecodeError> {
    let mut total = 0;
    while !message.is_empty() {
        let before = message.len();
        let (field, wire_type) = decode_key(&mut message)?;
        skip_field(wire_type, field, &mut message, DecodeContext::default())?;
        if field == METADATA_FIELD {
            total += before - message.len();
        }
    }
    Ok(total)
}

fn response_head() -> Response<()> {
    let mut response = Response::new(());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

/// Sends the response headers of the stream. With `uses_gzip`, each message says whether it is compressed.
pub(super) fn send_headers(
    respond: &mut SendResponse<Bytes>,
    uses_gzip: bool,
) -> Result<SendStream<Bytes>, h2::Error> {
    let mut head = response_head();
    head.headers_mut().extend(uses_gzip.then(|| (compression::ENCODING, HeaderValue::from_static("gzip"))));
    respond.send_response(head, false)
}

/// Ends a stream with the status `UNAVAILABLE`.
///
/// Every SDK reconnects after that.
/// After `OK`, the Python SDK keeps a connection without a stream, and receives no pushes.
pub(super) fn send_unavailable(stream: &mut SendStream<Bytes>) -> Result<(), h2::Error> {
    stream.send_trailers(HeaderMap::from_iter([(STATUS, HeaderValue::from(Code::Unavailable as i32))]))
}

/// Sends the trailers of a successful response.
fn send_trailers(stream: &mut SendStream<Bytes>) -> Result<(), h2::Error> {
    stream.send_trailers(HeaderMap::from_iter([(STATUS, HeaderValue::from_static("0"))]))
}

/// Sends a complete response: one message or an error status.
pub(super) fn reply(
    respond: &mut SendResponse<Bytes>,
    id: RequestId,
    result: Result<EncodedMessage, Status>,
) {
    let mut send_head = |mut head: Response<()>, is_end| {
        request_id::add_to_response(head.headers_mut(), id);
        respond.send_response(head, is_end)
    };
    let sent = match result {
        Ok(message) => send_head(response_head(), false).and_then(|mut stream| {
            message.into_chunks().try_for_each(|piece| stream.send_data(piece, false))?;
            send_trailers(&mut stream)
        }),
        Err(status) => send_head(status.into_http(), true).map(drop),
    };
    if let Err(error) = sent {
        tracing::debug!(%error, "call was cancelled before its response was sent");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body::Frame;
    use http_body_util::StreamBody;
    use std::convert::Infallible;

    type FrameResult = Result<Frame<Bytes>, Infallible>;

    fn reader(
        pieces: &[&[u8]],
        encoding: Option<&str>,
    ) -> MessageReader<impl HttpBody<Data = Bytes, Error = Infallible> + Unpin + use<>> {
        let frames: Vec<FrameResult> =
            pieces.iter().map(|piece| Ok(Frame::data(Bytes::copy_from_slice(piece)))).collect();
        let mut request = http::Request::new(StreamBody::new(futures_util::stream::iter(frames)));
        if let Some(encoding) = encoding {
            request.headers_mut().insert("grpc-encoding", encoding.parse().unwrap());
        }
        MessageReader::new(
            request,
            100,
            BufferReservation::new(&std::sync::Arc::new(crate::budget::BufferBudget::new(100))),
        )
    }

    async fn code(pieces: &[&[u8]], encoding: Option<&str>) -> Code {
        reader(pieces, encoding).next().await.unwrap_err().code()
    }

    #[tokio::test]
    async fn messages_are_reassembled_across_frames() {
        let message_a = Payload::new("A", "{}").framed();
        let message_b = Payload::new("B", r#"{"long":"text"}"#).framed();
        let all = [&message_a[..], &message_b[..]].concat();
        for cut in 0..all.len() {
            let mut messages = reader(&[&all[..cut], &all[cut..]], None);
            let mut next = async || messages.next().await.unwrap().map(|payload| payload.kind().to_owned());
            assert_eq!(
                (next().await.as_deref(), next().await.as_deref()),
                (Some("A"), Some("B")),
                "cut at {cut}"
            );
            assert_eq!(next().await, None);
        }
    }

    #[tokio::test]
    async fn malformed_messages_map_to_status_codes() {
        assert_eq!(code(&[b"\0\0\0\0\x65"], None).await, Code::ResourceExhausted);
        assert_eq!(code(&[b"\0\xff\xff\xff\xff"], None).await, Code::ResourceExhausted);
        assert_eq!(code(&[b"\x01\0\0\0\0"], None).await, Code::Internal);
        assert_eq!(code(&[b"\x01\0\0\0\0"], Some("snappy")).await, Code::Unimplemented);
        assert_eq!(code(&[b"\x02\0\0\0\0"], Some("identity")).await, Code::Internal);
        assert_eq!(code(&[b"\0\0"], None).await, Code::Internal);
        assert_eq!(code(&[b"\0\0\0\0\x04", b"ab"], None).await, Code::Internal);
        assert_eq!(code(&[b"\0\0\0\0\x02\xff\xff"], None).await, Code::Internal);
        assert!(reader(&[], None).next().await.unwrap().is_none());
    }

    #[test]
    fn headers_are_bounded_however_they_are_split() {
        let with_header = |bytes: usize| {
            let mut payload = Payload::new("A", vec![b' '; MAX_METADATA_BYTES]);
            payload.metadata.as_mut().unwrap().headers.insert("app".into(), "x".repeat(bytes));
            payload.encode_to_vec()
        };
        let half = with_header(MAX_METADATA_BYTES / 2);
        for too_large in [with_header(MAX_METADATA_BYTES), half.repeat(2)] {
            assert_eq!(decode_payload(too_large.into()).unwrap_err().code(), Code::ResourceExhausted);
        }
        assert_eq!(decode_payload(half.into()).unwrap().kind(), "A");
    }

    #[tokio::test]
    async fn a_unary_call_has_one_message() {
        let message = Payload::new("A", "{}").framed();
        assert_eq!(reader(&[&message], None).single().await.unwrap().kind(), "A");
        assert_eq!(reader(&[&message, &message], None).single().await.unwrap_err().code(), Code::Internal);
        assert_eq!(reader(&[], None).single().await.unwrap_err().code(), Code::Internal);
    }
}
