//! What a unary request is answered with.

use super::payload::{Payload, start};
use bytes::Bytes;

/// One message. A long part of it may be shared with other answers.
#[derive(Debug)]
pub struct Answer {
    /// as it is sent, from its length on
    first: Bytes,
    /// what is shared, and what goes behind it. Boxed: most have none, and an answer is moved often
    rest: Option<Box<[Bytes; 2]>>,
}

impl Answer {
    /// Of type `kind`, with a body in three pieces of which only the first is copied.
    pub(super) fn of_pieces(kind: &str, [head, shared, tail]: [Bytes; 3]) -> Self {
        let mut first = start(kind, head.len() + shared.len() + tail.len(), head.len());
        first.extend_from_slice(&head);
        Self { first: first.into(), rest: Some(Box::new([shared, tail])) }
    }

    /// What goes over the wire, in order.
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
            let pieces = ["[\"".into(), Bytes::from("x".repeat(length)), "\"]".into()];
            let whole = Payload::new("T", pieces.concat()).framed();
            assert_eq!(Answer::of_pieces("T", pieces).pieces().collect::<Vec<_>>().concat(), whole);
        }
    }
}
