//! Startup and runtime errors of a node.

use super::data_dir::DataDirError;
use muster_access::PasswordError;
use muster_base::tasks::{TaskFailure, UnfinishedTasks};
use muster_cluster::HubError;
use muster_cluster::WeakSecret;
use muster_lookup::LookupError;
use muster_protocols::tls::TlsError;
use muster_raft::{OpenError, ShutdownError};
use muster_registry::filters::FilterError;
use muster_registry::named_checks::InvalidNamedChecks;
use muster_rollout::plugins::PluginsError;
use muster_settings::plugin_secrets::SecretError;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The naming state did not take the last-known instances.
    #[error("cannot restore the last-known instances: {0}")]
    LastKnown(muster_registry::naming::NamingError),
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The settings expose the node without saying who may use it.
    #[error(transparent)]
    AccessNotChosen(#[from] muster_settings::AccessNotChosen),
    /// A secret is missing.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// A key for encrypted configurations is invalid.
    #[error("config.encryption.keys, number {position}: {source}")]
    EncryptionKey {
        /// Its position in the list, from 1.
        position: usize,
        /// The cause.
        source: muster_config::InvalidKey,
    },
    /// A plugin cannot be loaded.
    #[error(transparent)]
    Plugins(#[from] PluginsError),
    /// The store cannot be opened.
    #[error("store: {0}")]
    Store(#[from] OpenError),
    /// A standalone node was started on the data of a cluster member.
    #[error(
        "node.data-dir {}: this is the data of a member of a cluster, but the node is standalone. \
         Set cluster.secret and the lookup of that cluster, or use another directory. If the other \
         members are permanently lost, run `muster raft recover`",
        path.display()
    )]
    MemberData {
        /// The directory.
        path: PathBuf,
    },
    /// A push filter cannot be used.
    #[error(transparent)]
    Filter(#[from] FilterError),
    /// A named health check cannot be used.
    #[error(transparent)]
    NamedChecks(#[from] InvalidNamedChecks),
    /// An event hook cannot be used.
    #[error(transparent)]
    Hook(#[from] muster_events::hooks::InvalidHook),
    /// A validator cannot be used.
    #[error(transparent)]
    Validator(#[from] super::validators::InvalidValidator),
    /// The files for TLS cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The cluster secret is too weak.
    #[error(transparent)]
    ClusterSecret(#[from] WeakSecret),
    /// The bootstrap password is not acceptable.
    #[error("access.bootstrap-password: {0}")]
    BootstrapPassword(#[from] PasswordError),
    /// Nacos's token secret is not acceptable.
    #[error("access.nacos-token-secret: {0}")]
    NacosTokens(#[from] muster_access::NacosTokenError),
    /// An identity provider's settings cannot be used.
    #[error(transparent)]
    Provider(#[from] muster_access::providers::InvalidProvider),
    /// A rate limit names an unknown API.
    #[error("limits.apis.{api:?}: there is no such API{}; `muster access permissions` \
             lists them", .suggestion.as_ref().map_or_else(
                 String::new,
                 |suggestion| format!("; did you mean {suggestion:?}?")
             ))]
    UnknownApi {
        /// The configured name.
        api: String,
        /// A similar valid name.
        suggestion: Option<String>,
    },
    /// There are several members but no cluster secret.
    #[error(
        "lookup.type {lookup:?} names other members, but there is no cluster.secret: set the same \
         secret on all members, or set lookup.type = \"standalone\""
    )]
    NoClusterSecret {
        /// The lookup.
        lookup: String,
    },
    /// Joining the cluster failed.
    #[error("cluster: {0}")]
    Cluster(HubError),
    /// The member lookup failed.
    #[error(transparent)]
    Lookup(#[from] LookupError),
    /// A port cannot be bound.
    #[error("{key} {address}: {source}{}", hint(source))]
    Bind {
        /// The setting.
        key: &'static str,
        /// Its value.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A file of the data directory cannot be written.
    #[error("{}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

impl StartError {
    pub(super) fn bind(key: &'static str, address: SocketAddr, source: io::Error) -> Self {
        Self::Bind { key, address, source }
    }

    /// Returns whether the settings must be changed; otherwise a retry may succeed.
    pub fn is_caused_by_settings(&self) -> bool {
        match self {
            Self::AccessNotChosen(_)
            | Self::Secret(_)
            | Self::EncryptionKey { .. }
            | Self::Filter(_)
            | Self::NamedChecks(_)
            | Self::Hook(_)
            | Self::Validator(_)
            | Self::Plugins(_)
            | Self::Tls(_)
            | Self::ClusterSecret(_)
            | Self::BootstrapPassword(_)
            | Self::NacosTokens(_)
            | Self::Provider(_)
            | Self::UnknownApi { .. }
            | Self::NoClusterSecret { .. }
            | Self::MemberData { .. } => true,
            Self::Lookup(error) => !matches!(error, LookupError::NoMembers(_)),
            Self::DataDir(_)
            | Self::Cluster(_)
            | Self::LastKnown(_)
            | Self::Store(_)
            | Self::Bind { .. }
            | Self::File { .. } => false,
        }
    }
}

fn hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse => {
            "; another process has this port: choose another one, or stop that process"
        }
        io::ErrorKind::AddrNotAvailable => "; this machine has no such address",
        io::ErrorKind::PermissionDenied => "; ports below 1024 require elevated privileges",
        _ => "",
    }
}

/// Why a node stopped unexpectedly, or why its shutdown failed.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// A task failed.
    #[error(transparent)]
    Task(#[from] TaskFailure),
    /// Tasks were still running when the shutdown timeout passed.
    #[error(transparent)]
    Unfinished(#[from] UnfinishedTasks),
    /// The store did not close cleanly. Acknowledged writes are safe.
    #[error("store: {0}")]
    Store(#[from] ShutdownError),
}
