//! Why a node does not start, and why it ends.

use super::data_dir::DataDirError;
use muster_access::PasswordError;
use muster_base::tasks::{Failed, Unfinished};
use muster_cluster::HubError;
use muster_cluster::WeakSecret;
use muster_protocols::tls::TlsError;
use muster_raft::{OpenError, ShutdownError};
use muster_registry::filters::FilterError;
use muster_registry::lookup::LookupError;
use muster_registry::plugins::PluginsError;
use muster_registry::secrets::SecretError;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory is not ours to use.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// A secret is not there.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// A plugin is not as it should be.
    #[error(transparent)]
    Plugins(#[from] PluginsError),
    /// The durable rows cannot be opened.
    #[error("store: {0}")]
    Store(#[from] OpenError),
    /// A node alone on the data of a member.
    #[error(
        "node.data-dir {}: these are the data of a member of a cluster, and this node is alone: give it cluster.secret and the lookup of that cluster, or a directory of its own. Where the other members are gone for good, `muster raft          recover` makes it a node alone",
        path.display()
    )]
    OfMember {
        /// the directory
        path: PathBuf,
    },
    /// A push filter cannot be used.
    #[error(transparent)]
    Filter(#[from] FilterError),
    /// The files for TLS cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The shared secret protects nothing.
    #[error(transparent)]
    ClusterSecret(#[from] WeakSecret),
    /// The password of the first administrator cannot be one.
    #[error("access.bootstrap-password: {0}")]
    FirstPassword(#[from] PasswordError),
    /// A limit for something that nobody can ask.
    #[error("limits.apis.{api:?}: there is no such API{}; `muster access rights` lists them", .near.as_ref().map_or_else(String::new, |near| format!("; did you mean {near:?}?")))]
    UnknownApi {
        /// what the settings name
        api: String,
        /// what may have been meant
        near: Option<String>,
    },
    /// Several members, and nothing by which they could trust each other.
    #[error(
        "lookup.type {lookup:?} names other members, but there is no cluster.secret: give all members the same one, or \
         write lookup.type = \"standalone\""
    )]
    NoClusterSecret {
        /// the lookup
        lookup: String,
    },
    /// The other members' part did not start.
    #[error("cluster: {0}")]
    Cluster(HubError),
    /// Nobody says who the members are.
    #[error(transparent)]
    Lookup(#[from] LookupError),
    /// A port cannot be had.
    #[error("{key} {address}: {source}{}", hint(source))]
    Bind {
        /// the setting
        key: &'static str,
        /// its value
        address: SocketAddr,
        /// why
        #[source]
        source: io::Error,
    },
    /// A file of the data directory cannot be written.
    #[error("{}: {source}", path.display())]
    File {
        /// the file
        path: PathBuf,
        /// why
        #[source]
        source: io::Error,
    },
}

impl StartError {
    pub(super) fn bind(key: &'static str, address: SocketAddr, source: io::Error) -> Self {
        Self::Bind { key, address, source }
    }

    /// Whether the settings have to be changed; otherwise the same settings may do at another time.
    pub fn is_of_settings(&self) -> bool {
        match self {
            Self::Secret(_)
            | Self::Filter(_)
            | Self::Plugins(_)
            | Self::Tls(_)
            | Self::ClusterSecret(_)
            | Self::FirstPassword(_)
            | Self::UnknownApi { .. }
            | Self::NoClusterSecret { .. }
            | Self::OfMember { .. } => true,
            Self::Lookup(error) => !matches!(error, LookupError::NoMembers(_)),
            Self::DataDir(_) | Self::Cluster(_) | Self::Store(_) | Self::Bind { .. } | Self::File { .. } => {
                false
            }
        }
    }
}

fn hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse => {
            "; another process has this port: choose another one, or stop that process"
        }
        io::ErrorKind::AddrNotAvailable => "; this machine has no such address",
        io::ErrorKind::PermissionDenied => "; ports below 1024 need a privilege",
        _ => "",
    }
}

/// Why a node ended that nobody told to, or how its end went wrong.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// A task failed.
    #[error(transparent)]
    Task(#[from] Failed),
    /// Something was still going on when the grace was over.
    #[error(transparent)]
    Unfinished(#[from] Unfinished),
    /// The store did not close well. What was acknowledged is safe.
    #[error("store: {0}")]
    Store(#[from] ShutdownError),
}
