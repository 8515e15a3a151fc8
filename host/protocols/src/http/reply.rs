//! HTTP responses, their bodies and JSON envelopes.

use super::codes::{self, Code};
use super::error::{ApiError, Dialect, Kind};
use super::stream::{Aborted, Source, Stream, stream};
use crate::around::around;
use bytes::Bytes;
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE, HeaderValue};
use http::{Response, StatusCode};
use http_body::{Frame, SizeHint};
use serde::Serialize;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// An HTTP response.
pub type Reply = Response<Body>;
/// Result of a handler.
pub type Outcome = Result<Reply, ApiError>;
/// Future returned by an async handler.
pub type Answer<'a> = Pin<Box<dyn Future<Output = Outcome> + Send + 'a>>;

const TEXT: HeaderValue = HeaderValue::from_static("text/plain;charset=UTF-8");
const JSON: HeaderValue = HeaderValue::from_static("application/json;charset=UTF-8");
const BYTES: HeaderValue = HeaderValue::from_static("application/octet-stream;charset=UTF-8");
const JSON_LINES: HeaderValue = HeaderValue::from_static("application/x-ndjson");

/// Bodies up to this size are copied into one buffer. Above it, another slice in the vectored write is
/// cheaper than a large allocation.
const CONTIGUOUS: usize = 1024;

/// A response body. Boxed, because a response is moved a dozen times and should be small enough to move
/// without `memcpy`.
#[derive(Debug, Default)]
pub struct Body(Option<Box<Content>>);

#[derive(Debug)]
enum Content {
    /// Up to three chunks, so that a large cached list can follow a fresh head without being copied.
    Pieces([Bytes; 3]),
    /// Produced while it is sent.
    Stream(Stream),
}

impl Body {
    /// Creates a body of one chunk.
    pub fn of(bytes: impl Into<Bytes>) -> Self {
        Self(Some(Box::new(Content::Pieces([bytes.into(), Bytes::new(), Bytes::new()]))))
    }

    /// Creates a body from three parts, which are merged if they are small.
    pub fn parts(mut head: Vec<u8>, middle: Bytes, tail: &'static [u8]) -> Self {
        if head.len() + middle.len() > CONTIGUOUS {
            return Self(Some(Box::new(Content::Pieces([head.into(), middle, Bytes::from_static(tail)]))));
        }
        head.reserve_exact(middle.len() + tail.len());
        head.extend_from_slice(&middle);
        head.extend_from_slice(tail);
        Self::of(head)
    }

    /// Creates a streamed body.
    pub(super) fn streamed(stream: Stream) -> Self {
        Self(Some(Box::new(Content::Stream(stream))))
    }

    /// Holds the result of `make_guard` until a streamed body has been sent. Does not call it for other
    /// bodies.
    pub(super) fn keep<T: Send + 'static>(&mut self, open: impl FnOnce() -> T) {
        if let Some(Content::Stream(stream)) = self.0.as_deref_mut() {
            stream.keep(open());
        }
    }

    /// Returns the number of unsent bytes, if known.
    fn left(&self) -> Option<u64> {
        match self.0.as_deref() {
            Some(Content::Pieces(pieces)) => Some(pieces.iter().map(|piece| piece.len() as u64).sum()),
            Some(Content::Stream(_)) => None,
            None => Some(0),
        }
    }
}

impl http_body::Body for Body {
    type Data = Bytes;
    type Error = Aborted;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Aborted>>> {
        let next = match self.0.as_deref_mut() {
            Some(Content::Pieces(pieces)) => {
                pieces.iter_mut().find(|piece| !piece.is_empty()).map(std::mem::take).map(Ok)
            }
            Some(Content::Stream(stream)) => ready!(stream.poll_next(context)),
            None => None,
        };
        Poll::Ready(next.map(|piece| piece.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.left() == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.left().map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}

fn reply(status: StatusCode, kind: HeaderValue, body: Body) -> Reply {
    let mut reply = Response::new(body);
    *reply.status_mut() = status;
    reply.headers_mut().insert(CONTENT_TYPE, kind);
    reply
}

/// Responds with plain text.
pub fn text(status: StatusCode, text: impl Into<Bytes>) -> Reply {
    reply(status, TEXT, Body::of(text))
}

/// Responds with exactly `ok`. Clients compare the whole body.
pub fn ok() -> Reply {
    text(StatusCode::OK, Bytes::from_static(b"ok"))
}

/// Responds with a status and no body.
pub fn empty(status: StatusCode) -> Reply {
    let mut reply = Response::new(Body::default());
    *reply.status_mut() = status;
    reply
}

/// Streams the JSON that `write` produces on a blocking thread. `write` is dropped when it finishes, when the
/// client disconnects, or after the client has read nothing for a minute.
pub fn json_while_sent(write: impl FnOnce(&mut Source) -> serde_json::Result<()> + Send + 'static) -> Reply {
    let (mut source, stream) = stream();
    tokio::task::spawn_blocking(move || {
        if let Err(error) = write(&mut source).map_err(io::Error::from).and_then(|()| source.finish()) {
            tracing::debug!(%error, "failed to send a complete response");
        }
    });
    reply(StatusCode::OK, JSON, Body::streamed(stream))
}

/// Streams newline-delimited JSON.
pub fn json_lines(stream: Stream) -> Reply {
    reply(StatusCode::OK, JSON_LINES, Body::streamed(stream))
}

/// Streams a file download. `name` must not contain quotes.
pub fn attachment(name: &str, stream: Stream) -> Reply {
    let mut reply = reply(StatusCode::OK, BYTES, Body::streamed(stream));
    if let Ok(value) = HeaderValue::try_from(format!("attachment;filename={name}")) {
        reply.headers_mut().insert(CONTENT_DISPOSITION, value);
    }
    reply
}

/// Responds with pre-encoded JSON.
pub fn json_body(body: Body) -> Reply {
    reply(StatusCode::OK, JSON, body)
}

/// Responds with `value` as JSON.
///
/// # Errors
/// Returns 500 if serialization fails.
pub fn json<T: Serialize + ?Sized>(value: &T) -> Result<Reply, ApiError> {
    json_with(StatusCode::OK, value)
}

/// Responds with `frame`, splicing the JSON `value` into the empty string `field` without copying it.
///
/// # Errors
/// Returns 500 if serialization fails or there is no such field.
pub fn json_around(frame: &impl Serialize, field: &str, value: Bytes) -> Result<Reply, ApiError> {
    let pieces = around(frame, field, value).map_err(|error| ApiError::fault(&error))?;
    Ok(json_body(Body(Some(Box::new(Content::Pieces(pieces))))))
}

/// Responds with `status` and `value` as JSON.
///
/// # Errors
/// Returns 500 if serialization fails.
pub fn json_with<T: Serialize + ?Sized>(status: StatusCode, value: &T) -> Result<Reply, ApiError> {
    let bytes = serde_json::to_vec(value).map_err(|error| ApiError::fault(&error))?;
    Ok(reply(status, JSON, Body::of(bytes)))
}

/// The error body of Nacos's servlet container. Source: Spring Boot's `DefaultErrorAttributes`.
#[derive(Serialize)]
struct Refusal<'a> {
    status: u16,
    error: &'a str,
    message: &'a str,
    path: &'a str,
}

/// Rejects a request in the container's format, which precedes any handler (A-016).
pub fn refusal(status: StatusCode, message: &str, path: &str) -> Reply {
    let error = status.canonical_reason().unwrap_or_default();
    let body = Refusal { status: status.as_u16(), error, message, path };
    json_with(status, &body).unwrap_or_else(|_| empty(status))
}

/// The envelope of v2 and v3.
#[derive(Serialize)]
struct Envelope<'a, T> {
    code: u32,
    message: &'a str,
    data: T,
}

/// Wraps `data` in the success envelope of v2 and v3.
pub fn enveloped(data: impl Serialize) -> impl Serialize {
    Envelope { code: codes::SUCCESS.number, message: codes::SUCCESS.message, data }
}

/// Responds with `data` in the envelope of v2 and v3.
///
/// # Errors
/// Returns 500 if serialization fails.
pub fn data<T: Serialize + ?Sized>(data: &T) -> Result<Reply, ApiError> {
    json(&enveloped(data))
}

/// Responds with the envelope of v2 and v3, with an explicit status, code and message.
///
/// # Errors
/// Returns 500 if serialization fails.
pub fn result<T: Serialize + ?Sized>(
    status: StatusCode,
    code: Code,
    message: &str,
    data: &T,
) -> Result<Reply, ApiError> {
    json_with(status, &Envelope { code: code.number, message, data })
}

/// Responds with the pre-encoded data `"ok"` in the envelope of v2 and v3.
pub fn data_ok() -> Reply {
    json_body(Body::of(Bytes::from_static(br#"{"code":0,"message":"success","data":"ok"}"#)))
}

/// The envelope of v2 and v3 up to its data. Close it with `}`.
pub const DATA: &[u8] = br#"{"code":0,"message":"success","data":"#;

/// The envelope of the v1 core and console APIs. `code` is 200 on success.
#[derive(Serialize)]
struct RestResult<'a, T: ?Sized> {
    code: u16,
    message: Option<&'a str>,
    data: Option<&'a T>,
}

/// Responds with `data` in the envelope of the v1 core and console APIs.
///
/// # Errors
/// Returns 500 if serialization fails.
pub fn rest<T: Serialize + ?Sized>(data: &T) -> Result<Reply, ApiError> {
    json(&RestResult { code: 200, message: None, data: Some(data) })
}

/// Responds with a failure in the envelope of the v1 core and console APIs, with HTTP status 200 as in Nacos.
///
/// # Errors
/// Returns 500 if serialization fails.
pub fn rest_failed(code: u16, message: &str) -> Result<Reply, ApiError> {
    json(&RestResult::<()> { code, message: Some(message), data: None })
}

impl ApiError {
    /// Renders the response in `format`.
    pub fn render(&self, dialect: Dialect) -> Reply {
        let encoded = match dialect {
            Dialect::Text => Ok(self.as_text()),
            Dialect::Rest => self.as_rest(),
            Dialect::Envelope => self.as_envelope(),
        };
        encoded.unwrap_or_else(|_| self.as_text())
    }

    fn as_text(&self) -> Reply {
        text(self.status, self.text().into_owned())
    }

    fn as_rest(&self) -> Result<Reply, Self> {
        let body = serde_json::json!({"code": self.status.as_u16(), "message": self.text(), "data": null});
        json_with(self.status, &body)
    }

    fn as_envelope(&self) -> Result<Reply, Self> {
        match &self.kind {
            Kind::Missing { name, kind, elsewhere, .. } => {
                let text = format!("Required parameter '{name}' type {kind} is not present{elsewhere}");
                let code = codes::PARAMETER_MISSING;
                result(self.status, code, code.message, &text)
            }
            Kind::Coded { code, text } => result(self.status, *code, code.message, text),
            Kind::Bare(_) | Kind::Denied(_) => Ok(self.as_text()),
            Kind::Fault(text) => result(self.status, codes::SERVER_ERROR, text, &serde_json::Value::Null),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;

    async fn body_of(reply: Reply) -> String {
        let bytes = reply.into_body().collect().await.unwrap();
        String::from_utf8(bytes.to_bytes().to_vec()).unwrap()
    }

    #[tokio::test]
    async fn a_body_of_several_pieces_arrives_whole_and_announces_its_length() {
        for long in [1, CONTIGUOUS] {
            let middle = "m".repeat(long);
            let body = Body::parts(b"head ".to_vec(), middle.clone().into(), b" tail");
            assert_eq!(http_body::Body::size_hint(&body).exact(), Some(long as u64 + 10));
            assert_eq!(body_of(json_body(body)).await, format!("head {middle} tail"));
        }
    }

    #[tokio::test]
    async fn n154_success_is_wrapped_in_the_envelope() {
        assert_eq!(body_of(data(&["x"]).unwrap()).await, r#"{"code":0,"message":"success","data":["x"]}"#);
        assert_eq!(body_of(data("ok").unwrap()).await, body_of(data_ok()).await);
        assert_eq!([DATA, b"[1]}"].concat(), body_of(data(&[1]).unwrap()).await.as_bytes());
    }

    #[tokio::test]
    async fn n055_ok_is_two_letters_of_plain_text() {
        let reply = ok();
        assert_eq!(reply.headers()[CONTENT_TYPE], "text/plain;charset=UTF-8");
        assert_eq!(body_of(reply).await, "ok");
    }
}
