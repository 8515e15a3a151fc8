//! The configuration centre: configurations, their contents and their listeners.
//!
//! An in-memory index holds the metadata of each configuration, including the MD5 that clients compare.
//! Contents are read from the store on demand, into a bounded cache. Changes reach the index before the
//! writer gets its response, so a client reads its own writes on the same node.

mod admission;
pub mod archive;
mod cache;
mod catch_up;
mod change;
pub mod encoding;
mod error;
mod gauge;
pub mod grpc;
mod guards;
mod history;
mod history_limit;
pub mod http;
mod index;
mod integrity;
mod key_path;
mod keyring;
mod line_search;
mod listener_limit;
pub mod listening;
pub mod migration;
mod migration_index;
mod name_index;
mod options;
mod poll;
mod proposal_index;
mod proposals;
mod read;
mod repetition;
mod reseal;
mod rotation;
mod rules;
mod secrets;
mod stored_errors;
pub mod syntax;
pub mod transfer;
mod upload;
mod validation;
mod write;

pub use admission::PublishWarnings;
pub use change::{Author, Publication};
pub use error::{PublishError, ReadError, SecretError};
pub use gauge::ListenerCounts;
pub use index::{ConfigIndex, ConfigListener, ListenerClient, ListenerInfo};
pub use keyring::{EncryptionKey, InvalidKey, Keyring};
pub use migration_index::MigrationIndex;
pub use options::ConfigOptions;
pub use poll::{PollClient, WatchedConfig};
pub use proposal_index::ProposalIndex;
pub use read::LoadedVersion;
pub use rules::ConfigRules;
pub use secrets::KEY_QUERY;
pub use validation::ValidatorPlugins;

use cache::ContentCache;
use catch_up::CatchUpBarrier;
use history_limit::HistoryLimit;
use listener_limit::ListenerLimit;
use md5::{Digest, Md5 as Hasher};
use muster_base::clock::Clock;
use muster_core::config::{Config, ConfigReader, ConfigVersion, Md5, Namespace};
use muster_raft::Store;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Returns the name and MD5 of the version visible to `reader`.
fn visible(config: &Config, reader: ConfigReader<'_>) -> Option<(String, Md5)> {
    config.visible(reader).map(|visible| (visible.name().to_owned(), visible.version().md5))
}

/// Returns the named gray version, or the formal one if `gray` is empty.
fn version_of<'c>(config: &'c Config, gray: &str) -> Option<&'c ConfigVersion> {
    match gray {
        "" => config.formal.as_ref(),
        name => config.gray.get(name).map(|gray| &gray.version),
    }
}

/// Shared handle to the configuration centre.
#[derive(Clone)]
pub struct ConfigService {
    index: Arc<ConfigIndex>,
    cache: Arc<ContentCache>,
    catch_up: Arc<CatchUpBarrier>,
    store: Store,
    uploads: Arc<Semaphore>,
    history_limit: Arc<HistoryLimit>,
    listener_limit: Arc<ListenerLimit>,
    syntax_checks: Arc<Semaphore>,
    validators: Arc<validation::Validators>,
    peer_keys: Arc<secrets::PeerKeys>,
    clock: Clock,
    options: ConfigOptions,
    rules: Arc<parking_lot::RwLock<Arc<ConfigRules>>>,
}

impl std::fmt::Debug for ConfigService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConfigService").finish_non_exhaustive()
    }
}

/// Maximum number of concurrent syntax checks on blocking threads, which bounds their memory.
const MAX_SYNTAX_CHECKS: usize = 4;

impl ConfigService {
    /// Creates the service. `index` must observe `store`.
    pub fn new(index: Arc<ConfigIndex>, store: Store, clock: Clock, options: ConfigOptions) -> Self {
        Self {
            index,
            cache: Arc::new(ContentCache::new(options.cache_bytes)),
            catch_up: Arc::new(CatchUpBarrier::new(store.clone())),
            history_limit: Arc::new(HistoryLimit::new(store.clone(), options.history_bytes)),
            listener_limit: Arc::new(ListenerLimit::new(options.max_listeners_per_client)),
            syntax_checks: Arc::new(Semaphore::new(MAX_SYNTAX_CHECKS)),
            validators: Arc::default(),
            peer_keys: Arc::default(),
            rules: Arc::default(),
            store,
            uploads: Arc::new(Semaphore::new(upload::MAX_UPLOADS)),
            clock,
            options,
        }
    }

    /// Returns the index of configurations and listeners.
    pub fn index(&self) -> &Arc<ConfigIndex> {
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

/// Returns the MD5 that identifies a content.
pub fn md5_of(text: &str) -> Md5 {
    Md5(Hasher::digest(text.as_bytes()).into())
}

#[cfg(test)]
mod tests;
