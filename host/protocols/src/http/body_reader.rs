//! Reads request bodies, with a size limit for each and a total limit for large ones.

use super::codes;
use super::error::ApiError;
use super::settings::HttpLimits;
use crate::budget::{BufferBudget, BufferReservation};
use bytes::Bytes;
use http::StatusCode;
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use std::sync::Arc;
use tokio::time::timeout;

/// The total limit, as a number of maximum-size bodies.
const MAX_FULL_BODIES: usize = 8;
/// Bytes of each body that are exempt from the total limit, so that heartbeats and registrations are always
/// accepted.
const UNMETERED_BYTES: usize = 64 << 10;

/// Reads the request bodies of a front end within its limits.
#[derive(Debug)]
pub struct BodyReader {
    limits: HttpLimits,
    budget: Arc<BufferBudget>,
}

/// A body that stays reserved while any slice of it is alive.
struct ReservedBody {
    body: Vec<u8>,
    _reservation: BufferReservation,
}

impl AsRef<[u8]> for ReservedBody {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl BodyReader {
    /// Creates a reader with nothing buffered.
    pub fn new(limits: HttpLimits) -> Self {
        Self {
            limits,
            budget: Arc::new(BufferBudget::new(limits.max_body_bytes.saturating_mul(MAX_FULL_BODIES))),
        }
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
        let content_length: Option<usize> =
            head.headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok());
        match content_length {
            Some(length) if length > self.limits.max_body_bytes => return Err(self.too_large()),
            Some(length)
                if length > UNMETERED_BYTES && !self.budget.has_capacity(length - UNMETERED_BYTES) =>
            {
                return Err(buffers_full());
            }
            _ => {}
        }
        timeout(self.limits.request_timeout, self.collect(Limited::new(body, self.limits.max_body_bytes)))
            .await
            .unwrap_or_else(|_| {
                let text = "timed out reading the request body";
                Err(ApiError::coded(StatusCode::REQUEST_TIMEOUT, codes::SERVER_ERROR, text))
            })
    }

    async fn collect<B>(&self, mut body: Limited<B>) -> Result<Bytes, ApiError>
    where
        B: http_body::Body<Data = Bytes> + Unpin,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let mut buffer = Vec::new();
        let mut reservation = None;
        loop {
            let data = match body.frame().await {
                Some(Ok(frame)) => frame.into_data().unwrap_or_default(),
                Some(Err(error)) if error.is::<LengthLimitError>() => return Err(self.too_large()),
                Some(Err(_)) => return Err(ApiError::illegal("failed to read the request body")),
                None => break,
            };
            let metered = (buffer.len() + data.len()).saturating_sub(UNMETERED_BYTES).min(data.len());
            if metered > 0
                && !reservation.get_or_insert_with(|| BufferReservation::new(&self.budget)).reserve(metered)
            {
                return Err(buffers_full());
            }
            buffer.extend_from_slice(&data);
        }
        Ok(match reservation {
            Some(reservation) => Bytes::from_owner(ReservedBody { body: buffer, _reservation: reservation }),
            None => buffer.into(),
        })
    }

    fn too_large(&self) -> ApiError {
        let text = format!("the body has more than {} bytes", self.limits.max_body_bytes);
        ApiError::coded(StatusCode::PAYLOAD_TOO_LARGE, codes::PARAMETER_VALIDATE_ERROR, text)
    }
}

fn buffers_full() -> ApiError {
    ApiError::unavailable(&"this node's request buffers are full, try again later")
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body::Frame;
    use http_body_util::StreamBody;
    use std::convert::Infallible;

    /// Reads a body of `bytes` bytes in small chunks, without a `Content-Length`.
    async fn read(reader: &BodyReader, bytes: usize) -> Result<Bytes, StatusCode> {
        let all = vec![7; bytes];
        let pieces = all.chunks(1_000).map(|piece| Ok::<_, Infallible>(Frame::data(piece.to_vec().into())));
        let body = StreamBody::new(futures_util::stream::iter(pieces));
        let read = reader.read(&http::Request::new(()).into_parts().0, body).await;
        read.inspect(|read| assert!(*read == all)).map_err(|error| error.status())
    }

    #[tokio::test]
    async fn large_bodies_count_until_dropped_and_small_ones_are_always_accepted() {
        let reader =
            BodyReader::new(HttpLimits { max_body_bytes: 2 * UNMETERED_BYTES, ..HttpLimits::default() });
        assert_eq!(read(&reader, 2 * UNMETERED_BYTES + 1).await, Err(StatusCode::PAYLOAD_TOO_LARGE));
        let mut held = Vec::new();
        for _ in 0..2 * MAX_FULL_BODIES {
            held.push(read(&reader, 2 * UNMETERED_BYTES).await.unwrap());
        }
        assert_eq!(read(&reader, UNMETERED_BYTES + 1).await, Err(StatusCode::SERVICE_UNAVAILABLE));
        assert!(read(&reader, UNMETERED_BYTES).await.is_ok());
        held.pop();
        assert!(read(&reader, 2 * UNMETERED_BYTES).await.is_ok());
        held.clear();
        assert_eq!(reader.budget.bytes(), 0);
    }
}
