//! Chunked upload of large content, ahead of the command that publishes it.

use futures_util::{StreamExt, TryStreamExt, stream};
use muster_core::config::{Act, Given, GrayRule, Md5, Pieces};
use muster_core::persist::outcome::UploadOutcome;
use muster_core::persist::{Command, MAX_INLINE, UploadAct, split};
use muster_raft::{ProposeError, Store};
use tokio::sync::{Mutex, MutexGuard};

/// Maximum number of concurrent uploads per node.
const PLACES: usize = 4;
/// Kept low so that other writes interleave with the chunks.
const AT_ONCE: usize = 2;

/// The upload slots of this node.
#[derive(Default)]
pub(crate) struct Ahead([Mutex<()>; PLACES]);

/// A completed upload. It holds its slot until dropped.
pub(crate) struct Sent<'a> {
    form: Form,
    _place: MutexGuard<'a, ()>,
}

enum Form {
    /// The upload id.
    Chunks(u64),
    /// Legacy format, used while any voter's release lacks chunked uploads.
    Pieces(Pieces),
}

impl Sent<'_> {
    /// Returns the operation that publishes the content.
    pub(crate) fn act(
        &self,
        md5: Md5,
        given: Box<Given>,
        gray: Option<GrayRule>,
        only_if: Option<String>,
    ) -> Act {
        match &self.form {
            Form::Chunks(upload) => Act::Commit { upload: *upload, md5, given, gray, only_if },
            Form::Pieces(pieces) => Act::Gather { pieces: pieces.clone(), md5, given, gray, only_if },
        }
    }
}

impl Ahead {
    /// Returns none for small content, and while a voter's release knows neither chunks nor pieces. The store collects what an
    /// upload leaves when it fails.
    pub(crate) async fn send(&self, store: &Store, text: &str) -> Result<Option<Sent<'_>>, ProposeError> {
        if text.len() <= MAX_INLINE {
            return Ok(None);
        }
        let id: u64 = rand::random();
        let at = usize::try_from(id % PLACES as u64).unwrap_or_default();
        let place = self.0[at].lock().await;
        let chunks = split(text);
        let count = u32::try_from(chunks.len()).unwrap_or(u32::MAX);
        // The leader refuses this unless all chunks fit.
        let begin = Command::Upload(UploadAct::Begin { id, chunks: count, bytes: text.len() as u64 });
        let (form, commands) = match store.execute::<UploadOutcome>(begin).await {
            Ok(_) => {
                let chunk = |(number, text): (u32, &str)| {
                    Command::Upload(UploadAct::Chunk { id, number, text: text.to_owned() })
                };
                (Form::Chunks(id), (0..).zip(chunks).map(chunk).collect())
            }
            Err(ProposeError::Unstorable { .. }) => {
                let (pieces, commands) = Pieces::of(format!("{}-{at}", store.node_id()), id, &chunks);
                (Form::Pieces(pieces), commands)
            }
            Err(error) => return Err(error),
        };
        let sent =
            stream::iter(commands).map(|command| store.execute::<UploadOutcome>(command)).buffered(AT_ONCE);
        // A chunk that was refused makes the commit fail, which reports it.
        match sent.try_for_each(|_| std::future::ready(Ok(()))).await {
            Ok(()) => Ok(Some(Sent { form, _place: place })),
            Err(ProposeError::Unstorable { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
