//! Framed messages whose largest part is shared between their recipients.

use super::compression::CompressedTail;
use super::payload::{MAX_FRAME_BYTES, Payload, encode_prefix};
use bytes::Bytes;

/// A response or a stream message, ready to be sent.
#[derive(Debug)]
pub struct EncodedMessage {
    /// The start of the framed message, including the length prefix.
    first: Bytes,
    /// The shared part and the tail. Boxed, because most messages have none and are moved often.
    rest: Option<Box<[Bytes; 2]>>,
}

impl EncodedMessage {
    /// Builds a message of type `kind` from the three parts of its body. If it exceeds a frame, only `head`
    /// is copied.
    pub fn from_parts(kind: &str, head: &[u8], shared: Bytes, tail: Bytes) -> Self {
        let length = head.len() + shared.len() + tail.len();
        let mut first =
            encode_prefix(kind, length, if length > MAX_FRAME_BYTES { head.len() } else { length });
        first.extend_from_slice(head);
        Self::join(first, shared, tail)
    }

    /// Builds a compressed message of type `kind`, whose body is `head` and then `tail`.
    pub fn compressed(kind: &str, head: &[u8], tail: &CompressedTail) -> Self {
        let mut start = encode_prefix(kind, head.len() + tail.original_len(), head.len());
        start.extend_from_slice(head);
        let (first, blocks, trailer) = tail.frame(&start);
        Self::join(first, blocks, trailer)
    }

    fn join(mut first: Vec<u8>, shared: Bytes, tail: Bytes) -> Self {
        if first.len() + shared.len() + tail.len() > MAX_FRAME_BYTES {
            return Self { first: first.into(), rest: Some(Box::new([shared, tail])) };
        }
        first.reserve_exact(shared.len() + tail.len());
        first.extend_from_slice(&shared);
        first.extend_from_slice(&tail);
        Self { first: first.into(), rest: None }
    }

    /// Returns the chunks to send, in order.
    pub(super) fn into_chunks(self) -> impl Iterator<Item = Bytes> {
        std::iter::once(self.first)
            .chain(self.rest.into_iter().flat_map(|rest| *rest))
            .filter(|chunk| !chunk.is_empty())
    }
}

impl From<Payload> for EncodedMessage {
    fn from(payload: Payload) -> Self {
        payload.framed().into()
    }
}

/// The bytes must be a framed message.
impl From<Bytes> for EncodedMessage {
    fn from(first: Bytes) -> Self {
        Self { first, rest: None }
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
                EncodedMessage::from_parts("T", b"[", shared.into(), "]".into()).into_chunks().collect();
            assert_eq!((pieces.concat(), pieces.len() > 1), (whole.to_vec(), whole.len() > MAX_FRAME_BYTES));
        }
    }

    #[test]
    fn compressed_message_is_one_gzip_member_of_the_payload() {
        use std::io::Read;
        let numbers =
            |count: u64| (0..count).map(|n| (n * n * 7_919 % 1_000_003).to_string()).collect::<String>();
        // The longest head needs several stored blocks, and the longest tail several frames.
        for (head, tail) in [(0, 0), (20, 1_000), (20, 50_000), (30_000, 10)] {
            let head = numbers(head);
            let tail = numbers(tail);
            let message =
                EncodedMessage::compressed("T", head.as_bytes(), &CompressedTail::new(tail.as_bytes()));
            let framed = message.into_chunks().collect::<Vec<_>>().concat();
            let (prefix, mut member) = framed.split_at(5);
            assert_eq!(prefix, [&[1][..], &u32::try_from(member.len()).unwrap().to_be_bytes()].concat());
            let mut inflated = Vec::new();
            flate2::bufread::GzDecoder::new(&mut member).read_to_end(&mut inflated).unwrap();
            assert!(member.is_empty() && inflated == Payload::new("T", head + &tail).framed()[5..]);
        }
    }
}
