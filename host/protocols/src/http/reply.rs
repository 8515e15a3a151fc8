//! Replies: a body of few pieces, and the envelopes around data.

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

/// An answered request.
pub type Reply = Response<Body>;
/// What a handler answers.
pub type Outcome = Result<Reply, ApiError>;
/// What an asynchronous handler answers.
pub type Answer<'a> = Pin<Box<dyn Future<Output = Outcome> + Send + 'a>>;

const TEXT: HeaderValue = HeaderValue::from_static("text/plain;charset=UTF-8");
const JSON: HeaderValue = HeaderValue::from_static("application/json;charset=UTF-8");
const BYTES: HeaderValue = HeaderValue::from_static("application/octet-stream;charset=UTF-8");
const JSON_LINES: HeaderValue = HeaderValue::from_static("application/x-ndjson");

/// Bodies up to this size are copied together, in bytes. Past it another piece of the one vectored write costs
/// less than the allocation of a large buffer.
const CONTIGUOUS: usize = 1024;

/// What a reply says. Boxed: a reply is moved a dozen times on its way, and so it is short enough for that to take no call.
#[derive(Debug, Default)]
pub struct Body(Option<Box<Content>>);

#[derive(Debug)]
enum Content {
    /// up to three, so that a long cached list goes out behind a fresh head without being copied
    Pieces([Bytes; 3]),
    /// made while it is sent
    Stream(Stream),
}

impl Body {
    /// A body of one piece.
    pub fn of(bytes: impl Into<Bytes>) -> Self {
        Self(Some(Box::new(Content::Pieces([bytes.into(), Bytes::new(), Bytes::new()]))))
    }

    /// `head`, `middle` and `tail`, in one piece when they are short.
    pub fn parts(mut head: Vec<u8>, middle: Bytes, tail: &'static [u8]) -> Self {
        if head.len() + middle.len() > CONTIGUOUS {
            return Self(Some(Box::new(Content::Pieces([head.into(), middle, Bytes::from_static(tail)]))));
        }
        head.reserve_exact(middle.len() + tail.len());
        head.extend_from_slice(&middle);
        head.extend_from_slice(tail);
        Self::of(head)
    }

    /// A body that is made while it is sent.
    pub(super) fn streamed(stream: Stream) -> Self {
        Self(Some(Box::new(Content::Stream(stream))))
    }

    /// Keeps what `open` answers until the body was sent; does not ask when the body is there as a whole.
    pub(super) fn keep<T: Send + 'static>(&mut self, open: impl FnOnce() -> T) {
        if let Some(Content::Stream(stream)) = self.0.as_deref_mut() {
            stream.keep(open());
        }
    }

    /// Bytes that are not sent yet, where that is known.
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

/// Plain text.
pub fn text(status: StatusCode, text: impl Into<Bytes>) -> Reply {
    reply(status, TEXT, Body::of(text))
}

/// Exactly `ok`: clients compare the whole body.
pub fn ok() -> Reply {
    text(StatusCode::OK, Bytes::from_static(b"ok"))
}

/// A status without a body.
pub fn empty(status: StatusCode) -> Reply {
    let mut reply = Response::new(Body::default());
    *reply.status_mut() = status;
    reply
}

/// JSON that `write` makes while it is sent, on a thread that may wait. It is dropped when all was written, when the client has
/// gone, or has read nothing for a minute.
pub fn json_while_sent(write: impl FnOnce(&mut Source) -> serde_json::Result<()> + Send + 'static) -> Reply {
    let (mut source, stream) = stream();
    tokio::task::spawn_blocking(move || {
        if let Err(error) = write(&mut source).map_err(io::Error::from).and_then(|()| source.finish()) {
            tracing::debug!(%error, "an answer was not sent to its end");
        }
    });
    reply(StatusCode::OK, JSON, Body::streamed(stream))
}

/// JSON, one value a line, that is made while it is sent.
pub fn json_lines(stream: Stream) -> Reply {
    reply(StatusCode::OK, JSON_LINES, Body::streamed(stream))
}

/// A file of this name that is made while it is sent. The name has no quotes in it.
pub fn attachment(name: &str, stream: Stream) -> Reply {
    let mut reply = reply(StatusCode::OK, BYTES, Body::streamed(stream));
    if let Ok(value) = HeaderValue::try_from(format!("attachment;filename={name}")) {
        reply.headers_mut().insert(CONTENT_DISPOSITION, value);
    }
    reply
}

/// JSON that is already encoded.
pub fn json_body(body: Body) -> Reply {
    reply(StatusCode::OK, JSON, body)
}

/// `value` as JSON.
///
/// # Errors
/// [`ApiError`] (500) when it cannot be encoded.
pub fn json<T: Serialize + ?Sized>(value: &T) -> Result<Reply, ApiError> {
    json_with(StatusCode::OK, value)
}

/// `frame` as JSON, with `value`, which is JSON and is not copied, in the place of the empty text of `field`.
///
/// # Errors
/// [`ApiError`] (500) when it cannot be encoded, or has no such field.
pub fn json_around(frame: &impl Serialize, field: &str, value: Bytes) -> Result<Reply, ApiError> {
    let pieces = around(frame, field, value).map_err(|error| ApiError::fault(&error))?;
    Ok(json_body(Body(Some(Box::new(Content::Pieces(pieces))))))
}

/// `value` as JSON, under `status`.
///
/// # Errors
/// [`ApiError`] (500) when it cannot be encoded.
pub fn json_with<T: Serialize + ?Sized>(status: StatusCode, value: &T) -> Result<Reply, ApiError> {
    let bytes = serde_json::to_vec(value).map_err(|error| ApiError::fault(&error))?;
    Ok(reply(status, JSON, Body::of(bytes)))
}

/// What Nacos's container answers, whatever is asked. Source: Spring Boot's `DefaultErrorAttributes`.
#[derive(Serialize)]
struct Refusal<'a> {
    status: u16,
    error: &'a str,
    message: &'a str,
    path: &'a str,
}

/// A refusal of the request to `path` before anything was looked at (A-016).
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

/// What [`data`] encodes.
pub fn enveloped(data: impl Serialize) -> impl Serialize {
    Envelope { code: codes::SUCCESS.number, message: codes::SUCCESS.message, data }
}

/// `data` in the envelope of v2 and v3.
///
/// # Errors
/// [`ApiError`] (500) when it cannot be encoded.
pub fn data<T: Serialize + ?Sized>(data: &T) -> Result<Reply, ApiError> {
    json(&enveloped(data))
}

/// The envelope of v2 and v3 with everything given.
///
/// # Errors
/// [`ApiError`] (500) when it cannot be encoded.
pub fn result<T: Serialize + ?Sized>(
    status: StatusCode,
    code: Code,
    message: &str,
    data: &T,
) -> Result<Reply, ApiError> {
    json_with(status, &Envelope { code: code.number, message, data })
}

/// The data `"ok"` in the envelope of v2 and v3, without encoding anything.
pub fn data_ok() -> Reply {
    json_body(Body::of(Bytes::from_static(br#"{"code":0,"message":"success","data":"ok"}"#)))
}

/// What stands before encoded data in the envelope of v2 and v3; `}` ends it.
pub const DATA: &[u8] = br#"{"code":0,"message":"success","data":"#;

/// The envelope of v1's core and console: `code` is 200 when all is well.
#[derive(Serialize)]
struct RestResult<'a, T: ?Sized> {
    code: u16,
    message: Option<&'a str>,
    data: Option<&'a T>,
}

/// `data` in the envelope of v1's core and console.
///
/// # Errors
/// [`ApiError`] (500) when it cannot be encoded.
pub fn rest<T: Serialize + ?Sized>(data: &T) -> Result<Reply, ApiError> {
    json(&RestResult { code: 200, message: None, data: Some(data) })
}

/// A failure in the envelope of v1's core and console, under HTTP status 200 as Nacos sends it.
///
/// # Errors
/// [`ApiError`] (500) when it cannot be encoded.
pub fn rest_failed(code: u16, message: &str) -> Result<Reply, ApiError> {
    json(&RestResult::<()> { code, message: Some(message), data: None })
}

impl ApiError {
    /// The reply in `dialect`.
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
