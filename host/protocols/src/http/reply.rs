//! HTTP responses, their bodies and JSON envelopes.

use super::codes::{self, ResultCode};
use super::error::{ApiError, ApiErrorKind, ErrorFormat};
use super::stream::{BodyAborted, BodyStream, BodyWriter, stream};
use crate::json_splice::splice;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::stream::{BoxStream, StreamExt};
use http::header::{CONTENT_DISPOSITION, CONTENT_ENCODING, CONTENT_TYPE, HeaderValue, VARY};
use http::{Response, StatusCode};
use http_body::{Frame, SizeHint};
use muster_api::common::AccessDenial;
use muster_api::headers::ERROR_REASON_HEADER;
use serde::Serialize;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// An HTTP response.
pub type HttpResponse = Response<ResponseBody>;
/// Result of a handler.
pub type HttpResult = Result<HttpResponse, ApiError>;
/// Future returned by an async handler.
pub type HttpFuture<'a> = Pin<Box<dyn Future<Output = HttpResult> + Send + 'a>>;

const TEXT: HeaderValue = HeaderValue::from_static("text/plain;charset=UTF-8");
const JSON: HeaderValue = HeaderValue::from_static("application/json;charset=UTF-8");
const BYTES: HeaderValue = HeaderValue::from_static("application/octet-stream;charset=UTF-8");
const JSON_LINES: HeaderValue = HeaderValue::from_static("application/x-ndjson");

/// Bodies up to this size are copied into one buffer. Above it, another slice in the vectored write is
/// cheaper than a large allocation.
const MAX_CONTIGUOUS_BYTES: usize = 1024;

/// A response body. Boxed, because a response is moved a dozen times and should be small enough to move
/// without `memcpy`.
#[derive(Debug, Default)]
pub struct ResponseBody(Option<Box<BodyKind>>);

#[derive(Debug)]
enum BodyKind {
    /// Up to three chunks, so that a large cached list can follow a fresh head without being copied.
    Chunks([Bytes; 3]),
    /// Produced while it is sent.
    Stream(BodyStream),
    /// Produced when the connection is ready to send.
    Events(EventBody),
}

struct EventBody {
    messages: BoxStream<'static, Bytes>,
    guard: Option<Box<dyn Send>>,
}

impl std::fmt::Debug for EventBody {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EventBody").finish_non_exhaustive()
    }
}

impl ResponseBody {
    /// Creates a body of one chunk.
    pub fn new(bytes: impl Into<Bytes>) -> Self {
        Self(Some(Box::new(BodyKind::Chunks([bytes.into(), Bytes::new(), Bytes::new()]))))
    }

    /// Creates a body from three parts, which are merged if they are small.
    pub fn parts(mut head: Vec<u8>, middle: Bytes, tail: &'static [u8]) -> Self {
        if head.len() + middle.len() > MAX_CONTIGUOUS_BYTES {
            return Self(Some(Box::new(BodyKind::Chunks([head.into(), middle, Bytes::from_static(tail)]))));
        }
        head.reserve_exact(middle.len() + tail.len());
        head.extend_from_slice(&middle);
        head.extend_from_slice(tail);
        Self::new(head)
    }

    /// Creates a streamed body.
    pub(super) fn streamed(stream: BodyStream) -> Self {
        Self(Some(Box::new(BodyKind::Stream(stream))))
    }

    /// Holds the result of `make_guard` until a streamed body has been sent. Does not call it for other
    /// bodies.
    pub(super) fn attach_guard<T: Send + 'static>(&mut self, make_guard: impl FnOnce() -> T) {
        match self.0.as_deref_mut() {
            Some(BodyKind::Stream(stream)) => stream.attach_guard(make_guard()),
            Some(BodyKind::Events(events)) => events.guard = Some(Box::new(make_guard())),
            Some(BodyKind::Chunks(_)) | None => {}
        }
    }

    /// Returns the number of unsent bytes, if known.
    fn remaining(&self) -> Option<u64> {
        match self.0.as_deref() {
            Some(BodyKind::Chunks(pieces)) => Some(pieces.iter().map(|piece| piece.len() as u64).sum()),
            Some(BodyKind::Stream(_) | BodyKind::Events(_)) => None,
            None => Some(0),
        }
    }
}

impl http_body::Body for ResponseBody {
    type Data = Bytes;
    type Error = BodyAborted;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyAborted>>> {
        let next = match self.0.as_deref_mut() {
            Some(BodyKind::Chunks(pieces)) => {
                pieces.iter_mut().find(|piece| !piece.is_empty()).map(std::mem::take).map(Ok)
            }
            Some(BodyKind::Stream(stream)) => ready!(stream.poll_next(context)),
            Some(BodyKind::Events(events)) => ready!(events.messages.poll_next_unpin(context)).map(Ok),
            None => None,
        };
        Poll::Ready(next.map(|piece| piece.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.remaining() == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.remaining().map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}

fn reply(status: StatusCode, kind: HeaderValue, body: ResponseBody) -> HttpResponse {
    let mut reply = Response::new(body);
    *reply.status_mut() = status;
    reply.headers_mut().insert(CONTENT_TYPE, kind);
    reply
}

/// Responds with plain text.
pub fn text(status: StatusCode, text: impl Into<Bytes>) -> HttpResponse {
    reply(status, TEXT, ResponseBody::new(text))
}

/// Responds with exactly `ok`. Clients compare the whole body.
pub fn ok() -> HttpResponse {
    text(StatusCode::OK, Bytes::from_static(b"ok"))
}

/// Responds with a status and no body.
pub fn empty(status: StatusCode) -> HttpResponse {
    let mut reply = Response::new(ResponseBody::default());
    *reply.status_mut() = status;
    reply
}

/// Streams the JSON that `write` produces on a blocking thread. `write` is dropped when it finishes, when the
/// client disconnects, or after the client has read nothing for a minute.
pub fn json_streamed(
    write: impl FnOnce(&mut BodyWriter) -> serde_json::Result<()> + Send + 'static,
) -> HttpResponse {
    let (mut writer, stream) = stream();
    tokio::task::spawn_blocking(move || {
        if let Err(error) = write(&mut writer).map_err(io::Error::from).and_then(|()| writer.finish()) {
            tracing::debug!(%error, "failed to send a complete response");
        }
    });
    reply(StatusCode::OK, JSON, ResponseBody::streamed(stream))
}

/// Like [`json_streamed`], for the value that `build` returns, with gzip at its fastest level. `guard` is
/// dropped when the response ends.
pub fn json_gzipped<T: Serialize>(
    build: impl FnOnce() -> T + Send + 'static,
    guard: impl Send + 'static,
) -> HttpResponse {
    let mut reply = json_streamed(move |writer| {
        let _guard = guard;
        let mut buffer = io::BufWriter::new(GzEncoder::new(writer, Compression::fast()));
        serde_json::to_writer(&mut buffer, &build())?;
        let encoder = buffer.into_inner().map_err(io::IntoInnerError::into_error);
        encoder.and_then(GzEncoder::finish).map(drop).map_err(serde_json::Error::io)
    });
    reply.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    reply.headers_mut().insert(VARY, HeaderValue::from_static("Accept-Encoding, X-Muster-Console"));
    reply
}

/// Streams newline-delimited JSON.
pub fn json_lines(stream: BodyStream) -> HttpResponse {
    reply(StatusCode::OK, JSON_LINES, ResponseBody::streamed(stream))
}

/// Streams server-sent events. `messages` is polled only as fast as the client reads.
pub fn event_stream(messages: BoxStream<'static, Bytes>) -> HttpResponse {
    let body = ResponseBody(Some(Box::new(BodyKind::Events(EventBody {
        messages: messages.fuse().boxed(),
        guard: None,
    }))));
    let mut reply = reply(StatusCode::OK, HeaderValue::from_static("text/event-stream"), body);
    reply.headers_mut().insert(http::header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // Stops nginx from buffering the stream.
    reply.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    reply
}

/// Streams a file download. `name` must not contain quotes.
pub fn attachment(name: &str, stream: BodyStream) -> HttpResponse {
    let mut reply = reply(StatusCode::OK, BYTES, ResponseBody::streamed(stream));
    if let Ok(value) = HeaderValue::try_from(format!("attachment;filename={name}").into_bytes()) {
        reply.headers_mut().insert(CONTENT_DISPOSITION, value);
    }
    reply
}

/// Responds with pre-encoded JSON.
pub fn json_body(body: ResponseBody) -> HttpResponse {
    reply(StatusCode::OK, JSON, body)
}

/// Responds with `value` as JSON.
///
/// # Errors
/// Returns 500 if serialization fails.
pub fn json<T: Serialize + ?Sized>(value: &T) -> Result<HttpResponse, ApiError> {
    json_with(StatusCode::OK, value)
}

/// Responds with `frame`, splicing the JSON `value` into the empty string `field` without copying it.
///
/// # Errors
/// Returns 500 if serialization fails or there is no such field.
pub fn json_spliced(frame: &impl Serialize, field: &str, value: Bytes) -> Result<HttpResponse, ApiError> {
    let pieces = splice(frame, field, value).map_err(|error| ApiError::server_error(&error))?;
    Ok(json_body(ResponseBody(Some(Box::new(BodyKind::Chunks(pieces))))))
}

/// Responds with `status` and `value` as JSON.
///
/// # Errors
/// Returns 500 if serialization fails.
pub fn json_with<T: Serialize + ?Sized>(status: StatusCode, value: &T) -> Result<HttpResponse, ApiError> {
    let bytes = serde_json::to_vec(value).map_err(|error| ApiError::server_error(&error))?;
    Ok(reply(status, JSON, ResponseBody::new(bytes)))
}

/// Rejects a request in the container's format, which precedes any handler (A016). Source: Spring Boot's
/// `DefaultErrorAttributes`.
pub(super) fn spring_error(denial: &ApiError, message: &str, path: &str, is_v3: bool) -> HttpResponse {
    let status = denial.status();
    let reason = denial.denied().filter(|_| is_v3).map(|denied| denied.code().to_owned());
    let permission = denial.required_permission().filter(|_| is_v3).cloned();
    let error = status.canonical_reason().unwrap_or_default().to_owned();
    let message = message.to_owned();
    let path = path.to_owned();
    let body = AccessDenial { status: status.as_u16(), error, message, path, reason, permission };
    denial.add_reason_to(json_with(status, &body).unwrap_or_else(|_| empty(status)))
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
pub fn data<T: Serialize + ?Sized>(data: &T) -> Result<HttpResponse, ApiError> {
    json(&enveloped(data))
}

/// Responds with the envelope of v2 and v3, with an explicit status, code and message.
///
/// # Errors
/// Returns 500 if serialization fails.
pub fn result<T: Serialize + ?Sized>(
    status: StatusCode,
    code: ResultCode,
    message: &str,
    data: &T,
) -> Result<HttpResponse, ApiError> {
    json_with(status, &Envelope { code: code.number, message, data })
}

/// Responds with the pre-encoded data `"ok"` in the envelope of v2 and v3.
pub fn data_ok() -> HttpResponse {
    json_body(ResponseBody::new(Bytes::from_static(br#"{"code":0,"message":"success","data":"ok"}"#)))
}

/// The envelope of v2 and v3 up to its data. Close it with `}`.
pub const DATA_PREFIX: &[u8] = br#"{"code":0,"message":"success","data":"#;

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
pub fn rest<T: Serialize + ?Sized>(data: &T) -> Result<HttpResponse, ApiError> {
    json(&RestResult { code: 200, message: None, data: Some(data) })
}

/// Responds with a failure in the envelope of the v1 core and console APIs, with HTTP status 200 as in Nacos.
///
/// # Errors
/// Returns 500 if serialization fails.
pub fn rest_failed(code: u16, message: &str) -> Result<HttpResponse, ApiError> {
    json(&RestResult::<()> { code, message: Some(message), data: None })
}

impl ApiError {
    /// Renders the response in `format`.
    pub fn render(&self, format: ErrorFormat) -> HttpResponse {
        let encoded = match format {
            ErrorFormat::Text => Ok(self.as_text()),
            ErrorFormat::Rest => self.as_rest(),
            ErrorFormat::Envelope => self.as_envelope(),
        };
        self.add_reason_to(encoded.unwrap_or_else(|_| self.as_text()))
    }

    /// Adds the header with the error's reason, if it has one.
    pub fn add_reason_to(&self, mut reply: HttpResponse) -> HttpResponse {
        let header = self.reason.as_ref().and_then(|reason| reason.to_header());
        if let Some(Ok(value)) = header.map(HeaderValue::try_from) {
            reply.headers_mut().insert(ERROR_REASON_HEADER, value);
        }
        reply
    }

    fn as_text(&self) -> HttpResponse {
        text(self.status, self.text().into_owned())
    }

    fn as_rest(&self) -> Result<HttpResponse, Self> {
        let body = serde_json::json!({"code": self.status.as_u16(), "message": self.text(), "data": null});
        json_with(self.status, &body)
    }

    fn as_envelope(&self) -> Result<HttpResponse, Self> {
        match &self.kind {
            ApiErrorKind::Missing { name, kind, hint, .. } => {
                let text = format!("Required parameter '{name}' type {kind} is not present{hint}");
                let code = codes::PARAMETER_MISSING;
                result(self.status, code, code.message, &text)
            }
            ApiErrorKind::Coded { code, text } => result(self.status, *code, code.message, text),
            ApiErrorKind::Plain(_) | ApiErrorKind::Denied(..) => Ok(self.as_text()),
            ApiErrorKind::Server(text) => {
                result(self.status, codes::SERVER_ERROR, text, &serde_json::Value::Null)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;

    async fn body_of(reply: HttpResponse) -> String {
        let bytes = reply.into_body().collect().await.unwrap();
        String::from_utf8(bytes.to_bytes().to_vec()).unwrap()
    }

    #[tokio::test]
    async fn multi_chunk_body_is_complete_and_has_an_exact_length() {
        for length in [1, MAX_CONTIGUOUS_BYTES] {
            let middle = "m".repeat(length);
            let body = ResponseBody::parts(b"head ".to_vec(), middle.clone().into(), b" tail");
            assert_eq!(http_body::Body::size_hint(&body).exact(), Some(length as u64 + 10));
            assert_eq!(body_of(json_body(body)).await, format!("head {middle} tail"));
        }
    }

    #[tokio::test]
    async fn n154_success_is_wrapped_in_the_envelope() {
        assert_eq!(body_of(data(&["x"]).unwrap()).await, r#"{"code":0,"message":"success","data":["x"]}"#);
        assert_eq!(body_of(data("ok").unwrap()).await, body_of(data_ok()).await);
        assert_eq!([DATA_PREFIX, b"[1]}"].concat(), body_of(data(&[1]).unwrap()).await.as_bytes());
    }

    #[tokio::test]
    async fn n055_ok_is_plain_text() {
        let reply = ok();
        assert_eq!(reply.headers()[CONTENT_TYPE], "text/plain;charset=UTF-8");
        assert_eq!(body_of(reply).await, "ok");
    }
}
