//! Chunked upload of large content, ahead of the command that publishes it.

use futures_util::{StreamExt, TryStreamExt, stream};
use muster_core::config::{ConfigOp, GrayRule, Md5, PublishMetadata, StagedPieces};
use muster_core::persist::outcome::UploadOutcome;
use muster_core::persist::{Command, MAX_INLINE, UploadOp, split};
use muster_raft::{ProposeError, Store};
use tokio::sync::{Mutex, MutexGuard};

/// Maximum number of concurrent uploads per node.
const UPLOAD_SLOTS: usize = 4;
/// Kept low so that other writes interleave with the chunks.
const MAX_INFLIGHT_CHUNKS: usize = 2;

/// The upload slots of this node.
#[derive(Default)]
pub(crate) struct ChunkUploader([Mutex<()>; UPLOAD_SLOTS]);

/// A completed upload. It holds its slot until dropped.
pub(crate) struct UploadedContent<'a> {
    format: UploadFormat,
    _slot: MutexGuard<'a, ()>,
}

enum UploadFormat {
    /// The upload id.
    Chunks(u64),
    /// Legacy format, used while any voter's release lacks chunked uploads.
    Pieces(StagedPieces),
}

impl UploadedContent<'_> {
    /// Returns the operation that publishes the content.
    pub(crate) fn publish_op(
        &self,
        md5: Md5,
        metadata: Box<PublishMetadata>,
        gray: Option<GrayRule>,
        cas_md5: Option<String>,
    ) -> ConfigOp {
        match &self.format {
            UploadFormat::Chunks(upload) => {
                ConfigOp::CommitUpload { upload: *upload, md5, metadata, gray, expected_md5: cas_md5 }
            }
            UploadFormat::Pieces(pieces) => {
                ConfigOp::PublishPieces { pieces: pieces.clone(), md5, metadata, gray, expected_md5: cas_md5 }
            }
        }
    }
}

impl ChunkUploader {
    /// Uploads `content` in chunks. Returns `None` for small content, and while any voter's release supports
    /// neither chunks nor pieces. The store garbage-collects the chunks of a failed upload.
    pub(crate) async fn upload(
        &self,
        store: &Store,
        content: &str,
    ) -> Result<Option<UploadedContent<'_>>, ProposeError> {
        if content.len() <= MAX_INLINE {
            return Ok(None);
        }
        let id: u64 = rand::random();
        let index = usize::try_from(id % UPLOAD_SLOTS as u64).unwrap_or_default();
        let slot = self.0[index].lock().await;
        let chunks = split(content);
        let count = u32::try_from(chunks.len()).unwrap_or(u32::MAX);
        // The leader refuses this unless all chunks fit.
        let begin = Command::Upload(UploadOp::Begin { id, chunks: count, bytes: content.len() as u64 });
        let (format, commands) = match store.execute::<UploadOutcome>(begin).await {
            Ok(_) => {
                let chunk = |(number, content): (u32, &str)| {
                    Command::Upload(UploadOp::Chunk { id, number, text: content.to_owned() })
                };
                (UploadFormat::Chunks(id), (0..).zip(chunks).map(chunk).collect())
            }
            Err(ProposeError::Unstorable { .. }) => {
                let (pieces, commands) =
                    StagedPieces::stage(format!("{}-{index}", store.node_id()), id, &chunks);
                (UploadFormat::Pieces(pieces), commands)
            }
            Err(error) => return Err(error),
        };
        let proposals = stream::iter(commands)
            .map(|command| store.execute::<UploadOutcome>(command))
            .buffered(MAX_INFLIGHT_CHUNKS);
        // A chunk that was refused makes the commit fail, which reports it.
        match proposals.try_for_each(|_| std::future::ready(Ok(()))).await {
            Ok(()) => Ok(Some(UploadedContent { format, _slot: slot })),
            Err(ProposeError::Unstorable { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
