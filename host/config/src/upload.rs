//! Chunked upload of large content, ahead of the command that publishes it.

use crate::ConfigService;
use futures_util::{StreamExt, TryStreamExt, stream};
use muster_core::config::{ConfigOp, GrayRule, Md5, PublishMetadata};
use muster_core::persist::outcome::UploadOutcome;
use muster_core::persist::{Command, MAX_INLINE, UploadOp, split};
use muster_raft::ProposeError;

/// Maximum number of concurrent uploads per node.
pub(crate) const MAX_UPLOADS: usize = 4;
/// Kept low so that other writes interleave with the chunks.
const MAX_INFLIGHT_CHUNKS: usize = 2;

impl ConfigService {
    /// Returns the operation that publishes `content`, after uploading it in chunks if it is large. The store
    /// garbage-collects the chunks of a failed upload.
    pub(crate) async fn publish_op(
        &self,
        content: String,
        md5: Md5,
        metadata: Box<PublishMetadata>,
        gray: Option<GrayRule>,
        expected_md5: Option<String>,
    ) -> Result<ConfigOp, ProposeError> {
        if content.len() <= MAX_INLINE {
            return Ok(ConfigOp::Publish { content, md5, metadata, gray, expected_md5 });
        }
        let _permit = self.uploads.acquire().await;
        let id = rand::random();
        let chunks = split(&content);
        let count = u32::try_from(chunks.len()).unwrap_or(u32::MAX);
        // A step that was refused makes the commit fail, which reports it.
        let execute = |op| self.store.execute::<UploadOutcome>(Command::Upload(op));
        // The leader refuses this unless all chunks fit.
        execute(UploadOp::Begin { id, chunks: count, bytes: content.len() as u64 }).await?;
        let steps: Vec<_> = (0..)
            .zip(chunks)
            .map(|(number, text)| UploadOp::Chunk { id, number, text: text.into() })
            .collect();
        let outcomes = stream::iter(steps).map(execute).buffered(MAX_INFLIGHT_CHUNKS);
        outcomes.try_for_each(|_| std::future::ready(Ok(()))).await?;
        Ok(ConfigOp::CommitUpload { upload: id, md5, metadata, gray, expected_md5 })
    }
}
