//! Decompresses requests. Responses are never compressed. Source: gRPC's `doc/compression.md`.

use crate::budget::BufferReservation;
use bytes::Bytes;
use flate2::bufread::MultiGzDecoder;
use http::HeaderMap;
use std::io::Read;
use tonic::Status;
use tonic::metadata::MetadataValue;

/// Number of bytes decompressed before yielding to other tasks.
const STEP_BYTES: u64 = 64 << 10;

/// The compression that a request declares for its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MessageEncoding {
    Identity,
    Gzip,
    Unsupported,
}

impl MessageEncoding {
    pub(super) fn from_headers(headers: &HeaderMap) -> Self {
        const NAME: http::HeaderName = http::HeaderName::from_static("grpc-encoding");
        match headers.get(NAME).map(http::HeaderValue::as_bytes) {
            None | Some(b"identity") => Self::Identity,
            Some(b"gzip") => Self::Gzip,
            Some(_) => Self::Unsupported,
        }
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
    use flate2::Compression;
    use std::sync::Arc;
    use tonic::Code;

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
