//! The configuration centre: configurations, their contents and their listeners.
//!
//! An in-memory index holds the metadata of each configuration, including the MD5 that clients compare.
//! Contents are read from the store on demand, into a bounded cache. Changes reach the index before the
//! writer gets its response, so a client reads its own writes on the same node.

mod ahead;
pub mod archive;
pub mod encoding;
mod error;
pub mod grpc;
mod guards;
mod history;
mod history_limit;
pub mod http;
mod index;
mod integrity;
mod listener_limit;
pub mod listening;
mod options;
mod poll;
mod read;
pub mod syntax;
mod texts;
pub mod transfer;
mod write;

pub use error::{PublishError, ReadError};
pub use index::{Heard, Index, Listener};
pub use options::Options;
pub use poll::{Asker, Watched};
pub use read::Found;
pub use write::{Author, Publication};

use ahead::Ahead;
use history_limit::HistoryLimit;
use listener_limit::ListenerLimit;
use md5::{Digest, Md5 as Hasher};
use muster_base::clock::Clock;
use muster_core::config::{Config, Md5, Namespace, Reader, Version};
use muster_raft::Store;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use texts::Texts;
use tokio::sync::Semaphore;

/// Returns the name and MD5 of the version visible to `reader`.
fn visible(config: &Config, reader: Reader<'_>) -> Option<(String, Md5)> {
    config.visible(reader).map(|visible| (visible.name().to_owned(), visible.version().md5))
}

/// Returns the named gray version, or the formal one if `gray` is empty.
fn version_of<'c>(config: &'c Config, gray: &str) -> Option<&'c Version> {
    match gray {
        "" => config.formal.as_ref(),
        name => config.gray.get(name).map(|gray| &gray.version),
    }
}

/// Shared handle to the configuration centre.
#[derive(Clone)]
pub struct Configs {
    index: Arc<Index>,
    texts: Arc<Texts>,
    store: Store,
    ahead: Arc<Ahead>,
    /// Whether the store is known to append history records.
    appends: Arc<AtomicBool>,
    history_limit: Arc<HistoryLimit>,
    listener_limit: Arc<ListenerLimit>,
    syntax_checks: Arc<Semaphore>,
    clock: Clock,
    options: Options,
}

impl std::fmt::Debug for Configs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConfigService").finish_non_exhaustive()
    }
}

/// Syntax checks on blocking threads at a time, which bounds their memory.
const MAX_SYNTAX_CHECKS: usize = 4;

impl Configs {
    /// Creates the service. `index` must observe `store`.
    pub fn new(index: Arc<Index>, store: Store, clock: Clock, options: Options) -> Self {
        Self {
            index,
            texts: Arc::new(Texts::new(options.cache)),
            history_limit: Arc::new(HistoryLimit::new(store.clone(), options.past_bytes)),
            listener_limit: Arc::new(ListenerLimit::new(options.max_listeners_per_client)),
            syntax_checks: Arc::new(Semaphore::new(MAX_SYNTAX_CHECKS)),
            store,
            ahead: Arc::default(),
            appends: Arc::default(),
            clock,
            options,
        }
    }

    /// Returns the index of configurations and listeners.
    pub fn index(&self) -> &Arc<Index> {
        &self.index
    }

    /// Returns the declared namespaces.
    pub fn namespaces(&self) -> Vec<(String, Namespace)> {
        self.index.namespaces()
    }
}

/// Runs `work` on a blocking thread if it `is_heavy`, so that it does not delay other clients.
pub(crate) async fn offload_if<T: Send + 'static>(
    is_heavy: bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, tokio::task::JoinError> {
    if is_heavy { tokio::task::spawn_blocking(work).await } else { Ok(work()) }
}

pub(crate) fn md5_of(text: &str) -> Md5 {
    Md5(Hasher::digest(text.as_bytes()).into())
}

#[cfg(test)]
mod tests;
