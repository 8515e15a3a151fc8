//! Encoded responses to unary requests.

use super::payload::{Payload, start};
use bytes::Bytes;

/// Bodies up to this size are copied into one buffer, which fits into one HTTP/2 frame.
const COPIED: usize = 15 << 10;

/// An encoded response. A large part of it may be shared with other responses.
#[derive(Debug)]
pub struct Answer {
    /// The start of the framed message, including the length prefix.
    first: Bytes,
    /// The shared part and the tail. Boxed, because most responses have none and are moved often.
    rest: Option<Box<[Bytes; 2]>>,
}

impl Answer {
    /// Builds a response of type `kind` from three parts. Of a large body, only `head` is copied.
    pub(super) fn of_pieces(kind: &str, head: &[u8], shared: Bytes, tail: Bytes) -> Self {
        let length = head.len() + shared.len() + tail.len();
        let mut first = start(kind, length, if length > COPIED { head.len() } else { length });
        first.extend_from_slice(head);
        if length > COPIED {
            return Self { first: first.into(), rest: Some(Box::new([shared, tail])) };
        }
        first.extend_from_slice(&shared);
        first.extend_from_slice(&tail);
        Self { first: first.into(), rest: None }
    }

    /// Returns the chunks to send, in order.
    pub(super) fn pieces(self) -> impl Iterator<Item = Bytes> {
        std::iter::once(self.first).chain(self.rest.into_iter().flat_map(|rest| *rest))
    }
}

impl From<Payload> for Answer {
    fn from(payload: Payload) -> Self {
        Self { first: payload.framed(), rest: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_are_sent_as_the_whole_would_be() {
        for length in [1, 127, 70_000] {
            let shared = "1".repeat(length);
            let whole = Payload::new("T", format!("[{shared}]")).framed();
            let pieces: Vec<_> = Answer::of_pieces("T", b"[", shared.into(), "]".into()).pieces().collect();
            assert_eq!((pieces.concat(), pieces.len() > 1), (whole.to_vec(), length > COPIED));
        }
    }
}
