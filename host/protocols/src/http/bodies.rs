//! Reads request bodies, with a size limit for each and a total limit for large ones.

use super::codes;
use super::error::ApiError;
use super::settings::Limits;
use crate::held::{Held, Share};
use bytes::Bytes;
use http::StatusCode;
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use std::sync::Arc;
use tokio::time::timeout;

/// The total limit, as a number of maximum-size bodies.
const AT_ONCE: usize = 8;
/// Bytes of each body that are exempt from the total limit, so that heartbeats and registrations are always
/// accepted.
const FREE: usize = 64 << 10;

/// Reads the request bodies of a front end within its limits.
#[derive(Debug)]
pub struct Bodies {
    limits: Limits,
    held: Arc<Held>,
}

/// A body that stays reserved while any slice of it is alive.
struct Counted {
    body: Vec<u8>,
    _share: Share,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl Bodies {
    /// Creates a reader with nothing buffered.
    pub fn within(limits: Limits) -> Self {
        Self { limits, held: Arc::new(Held::up_to(limits.body.saturating_mul(AT_ONCE))) }
    }

    /// Reads a whole body. Only received bytes are reserved: otherwise a client could block others just by
    /// announcing a length.
    pub(super) async fn read<B>(&self, head: &Parts, body: B) -> Result<Bytes, ApiError>
    where
        B: http_body::Body<Data = Bytes> + Unpin,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        if body.is_end_stream() {
            return Ok(Bytes::new());
        }
        let announced: Option<usize> =
            head.headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok());
        match announced {
            Some(length) if length > self.limits.body => return Err(self.too_large()),
            Some(length) if length > FREE && !self.held.has_room(length - FREE) => return Err(no_room()),
            _ => {}
        }
        timeout(self.limits.request, self.collect(Limited::new(body, self.limits.body))).await.unwrap_or_else(
            |_| {
                let text = "timed out reading the request body";
                Err(ApiError::coded(StatusCode::REQUEST_TIMEOUT, codes::SERVER_ERROR, text))
            },
        )
    }

    async fn collect<B>(&self, mut body: Limited<B>) -> Result<Bytes, ApiError>
    where
        B: http_body::Body<Data = Bytes> + Unpin,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let (mut whole, mut share) = (Vec::new(), None);
        loop {
            let data = match body.frame().await {
                Some(Ok(frame)) => frame.into_data().unwrap_or_default(),
                Some(Err(error)) if error.is::<LengthLimitError>() => return Err(self.too_large()),
                Some(Err(_)) => return Err(ApiError::illegal("failed to read the request body")),
                None => break,
            };
            let counts = (whole.len() + data.len()).saturating_sub(FREE).min(data.len());
            if counts > 0 && !share.get_or_insert_with(|| Share::of(&self.held)).take(counts) {
                return Err(no_room());
            }
            whole.extend_from_slice(&data);
        }
        Ok(match share {
            Some(share) => Bytes::from_owner(Counted { body: whole, _share: share }),
            None => whole.into(),
        })
    }

    fn too_large(&self) -> ApiError {
        let text = format!("the body has more than {} bytes", self.limits.body);
        ApiError::coded(StatusCode::PAYLOAD_TOO_LARGE, codes::PARAMETER_VALIDATE_ERROR, text)
    }
}

fn no_room() -> ApiError {
    ApiError::unavailable(&"this node's request buffers are full, try again later")
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body::Frame;
    use http_body_util::StreamBody;
    use std::convert::Infallible;

    /// Reads a body of `bytes` bytes in small chunks, without a `Content-Length`.
    async fn read(bodies: &Bodies, bytes: usize) -> Result<Bytes, StatusCode> {
        let all = vec![7; bytes];
        let pieces = all.chunks(1_000).map(|piece| Ok::<_, Infallible>(Frame::data(piece.to_vec().into())));
        let body = StreamBody::new(futures_util::stream::iter(pieces));
        let read = bodies.read(&http::Request::new(()).into_parts().0, body).await;
        read.inspect(|read| assert!(*read == all)).map_err(|error| error.status())
    }

    #[tokio::test]
    async fn long_bodies_count_until_they_are_dropped_and_short_ones_are_always_taken() {
        let bodies = Bodies::within(Limits { body: 2 * FREE, ..Limits::default() });
        assert_eq!(read(&bodies, 2 * FREE + 1).await, Err(StatusCode::PAYLOAD_TOO_LARGE));
        let mut held = Vec::new();
        for _ in 0..2 * AT_ONCE {
            held.push(read(&bodies, 2 * FREE).await.unwrap());
        }
        assert_eq!(read(&bodies, FREE + 1).await, Err(StatusCode::SERVICE_UNAVAILABLE));
        assert!(read(&bodies, FREE).await.is_ok());
        held.pop();
        assert!(read(&bodies, 2 * FREE).await.is_ok());
        held.clear();
        assert_eq!(bodies.held.bytes(), 0);
    }
}
