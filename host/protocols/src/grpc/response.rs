//! Encoded responses to unary requests.

use super::payload::{MAX_FRAME_BYTES, Payload, encode_prefix};
use bytes::Bytes;

/// An encoded response. A large part of it may be shared with other responses.
#[derive(Debug)]
pub struct UnaryResponse {
    /// The start of the framed message, including the length prefix.
    first: Bytes,
    /// The shared part and the tail. Boxed, because most responses have none and are moved often.
    rest: Option<Box<[Bytes; 2]>>,
}

impl UnaryResponse {
    /// Builds a response of type `kind` from three parts. If it exceeds a frame, only `head` is copied.
    pub(super) fn from_parts(kind: &str, head: &[u8], shared: Bytes, tail: Bytes) -> Self {
        let length = head.len() + shared.len() + tail.len();
        let mut first =
            encode_prefix(kind, length, if length > MAX_FRAME_BYTES { head.len() } else { length });
        first.extend_from_slice(head);
        if first.len() + shared.len() + tail.len() > MAX_FRAME_BYTES {
            return Self { first: first.into(), rest: Some(Box::new([shared, tail])) };
        }
        first.extend_from_slice(&shared);
        first.extend_from_slice(&tail);
        Self { first: first.into(), rest: None }
    }

    /// Returns the chunks to send, in order.
    pub(super) fn into_chunks(self) -> impl Iterator<Item = Bytes> {
        std::iter::once(self.first).chain(self.rest.into_iter().flat_map(|rest| *rest))
    }
}

impl From<Payload> for UnaryResponse {
    fn from(payload: Payload) -> Self {
        Self { first: payload.framed(), rest: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_concatenate_to_the_framed_payload() {
        for length in [1, 127, 70_000].into_iter().chain(MAX_FRAME_BYTES - 32..=MAX_FRAME_BYTES) {
            let shared = "1".repeat(length);
            let whole = Payload::new("T", format!("[{shared}]")).framed();
            let pieces: Vec<_> =
                UnaryResponse::from_parts("T", b"[", shared.into(), "]".into()).into_chunks().collect();
            assert_eq!((pieces.concat(), pieces.len() > 1), (whole.to_vec(), whole.len() > MAX_FRAME_BYTES));
        }
    }
}
