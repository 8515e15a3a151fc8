//! Decompresses requests, and compresses pushes. Source: gRPC's `doc/compression.md`.

use super::payload::PREFIX_LEN;
use crate::budget::BufferReservation;
use bytes::Bytes;
use flate2::bufread::MultiGzDecoder;
use flate2::{Compress, Compression, Crc, FlushCompress};
use http::HeaderMap;
use std::cell::RefCell;
use std::io::Read;
use tonic::Status;
use tonic::metadata::MetadataValue;

/// Number of bytes decompressed before yielding to other tasks.
const STEP_BYTES: u64 = 64 << 10;

/// Header that names the compression of a call's messages.
pub(super) const ENCODING: http::HeaderName = http::HeaderName::from_static("grpc-encoding");
/// A gzip header without a name or a time. Source: RFC 1952, section 2.3.
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
/// The lowest level that computes its own Huffman codes.
const PUSH_LEVEL: Compression = Compression::new(2);

/// The compression that a request declares for its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MessageEncoding {
    Identity,
    Gzip,
    Unsupported,
}

impl MessageEncoding {
    pub(super) fn from_headers(headers: &HeaderMap) -> Self {
        match headers.get(ENCODING).map(http::HeaderValue::as_bytes) {
            None | Some(b"identity") => Self::Identity,
            Some(b"gzip") => Self::Gzip,
            Some(_) => Self::Unsupported,
        }
    }
}

/// Returns whether a request accepts messages that are compressed with gzip.
pub(super) fn accepts_gzip(headers: &HeaderMap) -> bool {
    let lists = headers.get_all("grpc-accept-encoding").into_iter().filter_map(|value| value.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|name| name.trim() == "gzip")
}

/// The end of a message, compressed once for all recipients.
///
/// Each recipient gets one gzip member: stored blocks with its own start of the message, then these blocks,
/// then the combined checksum. Not every client reads a second member.
#[derive(Debug)]
pub struct CompressedTail {
    blocks: Bytes,
    checksum: Crc,
    original_len: usize,
}

impl CompressedTail {
    /// Compresses `tail`.
    pub fn new(tail: &[u8]) -> Self {
        thread_local! {
            /// Its tables take longer to allocate than a list takes to compress.
            static COMPRESSOR: RefCell<Compress> = RefCell::new(Compress::new(PUSH_LEVEL, false));
        }
        let mut blocks = Vec::with_capacity(tail.len() + tail.len() / 8 + 64);
        let status = COMPRESSOR.with_borrow_mut(|compressor| {
            compressor.reset();
            compressor.compress_vec(tail, &mut blocks, FlushCompress::Finish)
        });
        // The buffer has room for the worst case, but a partial list must never be sent.
        if !matches!(status, Ok(flate2::Status::StreamEnd)) {
            blocks.clear();
            write_stored(tail, &mut blocks);
            blocks.extend_from_slice(&[1, 0, 0, 0xff, 0xff]);
        }
        let mut checksum = Crc::new();
        checksum.update(tail);
        Self { blocks: Bytes::copy_from_slice(&blocks), checksum, original_len: tail.len() }
    }

    pub(super) const fn original_len(&self) -> usize {
        self.original_len
    }

    /// Returns the three parts of the compressed message, given the `start` of the uncompressed one with its
    /// prefix.
    pub(super) fn frame(&self, start: &[u8]) -> (Vec<u8>, Bytes, Bytes) {
        let start = start.get(PREFIX_LEN..).unwrap_or_default();
        let mut checksum = Crc::new();
        checksum.update(start);
        checksum.combine(&self.checksum);
        let trailer = [checksum.sum().to_le_bytes(), checksum.amount().to_le_bytes()].concat();
        let mut first = Vec::with_capacity(start.len() + 32);
        first.extend_from_slice(&[1, 0, 0, 0, 0]);
        first.extend_from_slice(&GZIP_HEADER);
        write_stored(start, &mut first);
        let length = first.len() - PREFIX_LEN + self.blocks.len() + trailer.len();
        first[1..PREFIX_LEN].copy_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
        (first, self.blocks.clone(), trailer.into())
    }
}

/// Appends `data` as uncompressed blocks, none of which is final. Source: RFC 1951, section 3.2.4.
fn write_stored(data: &[u8], out: &mut Vec<u8>) {
    for block in data.chunks(u16::MAX.into()) {
        let length = u16::try_from(block.len()).unwrap_or(u16::MAX);
        out.push(0);
        out.extend_from_slice(&length.to_le_bytes());
        out.extend_from_slice(&(!length).to_le_bytes());
        out.extend_from_slice(block);
    }
}

/// Returns the status for a message with [`MessageEncoding::Unsupported`].
pub(super) fn unsupported() -> Status {
    let mut status = Status::unimplemented("this grpc-encoding is not supported; use gzip or identity");
    status.metadata_mut().insert("grpc-accept-encoding", MetadataValue::from_static("gzip,identity"));
    status
}

/// Decompresses a message of at most `limit` bytes, which are charged to `reservation`.
pub(super) async fn gunzip(
    compressed: &[u8],
    limit: usize,
    reservation: &BufferReservation,
) -> Result<Bytes, Status> {
    let mut decoder = MultiGzDecoder::new(compressed);
    let mut message = Vec::new();
    loop {
        let read = decoder.by_ref().take(STEP_BYTES).read_to_end(&mut message);
        let read =
            read.map_err(|error| Status::internal(format!("the message is not valid gzip: {error}")))?;
        if message.len() > limit {
            return Err(Status::resource_exhausted(format!(
                "the decompressed message is longer than {limit} bytes"
            )));
        }
        if !reservation.reserve(read) {
            return Err(Status::resource_exhausted("this node's request buffers are full, try again later"));
        }
        if (read as u64) < STEP_BYTES {
            return Ok(message.into());
        }
        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::BufferBudget;
    use std::sync::Arc;
    use tonic::Code;

    #[test]
    fn gzip_is_accepted_only_by_its_name() {
        let accepts = |values: &[&str]| {
            let name = http::HeaderName::from_static("grpc-accept-encoding");
            accepts_gzip(&values.iter().map(|value| (name.clone(), value.parse().unwrap())).collect())
        };
        assert!(accepts(&["gzip"]) && accepts(&["identity, deflate, gzip"]) && accepts(&["zstd", "gzip"]));
        assert!(!accepts(&[]) && !accepts(&["identity"]) && !accepts(&["x-gzip2"]));
    }

    #[tokio::test]
    async fn decompression_is_bounded_and_checks_its_input() {
        const SIZE: usize = 128 << 10;
        let mut compressed = Vec::new();
        flate2::bufread::GzEncoder::new(&vec![7; SIZE][..], Compression::fast())
            .read_to_end(&mut compressed)
            .unwrap();
        let run = async |input: &[u8], limit, budget| {
            let reservation = BufferReservation::new(&Arc::new(BufferBudget::new(budget)));
            gunzip(input, limit, &reservation)
                .await
                .map(|message| message.len())
                .map_err(|status| status.code())
        };
        assert_eq!(run(&compressed, SIZE, SIZE).await, Ok(SIZE));
        assert_eq!(run(&compressed, SIZE - 1, SIZE).await, Err(Code::ResourceExhausted));
        assert_eq!(run(&compressed, SIZE, SIZE - 1).await, Err(Code::ResourceExhausted));
        assert_eq!(run(&compressed[..compressed.len() - 1], SIZE, SIZE).await, Err(Code::Internal));
    }
}
