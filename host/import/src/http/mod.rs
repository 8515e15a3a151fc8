//! Reads a running Nacos 1, 2 or 3, or Muster. A listing that fails is an error, never an empty list.

mod access;
mod api;
mod configs;
mod naming;
mod paging;
mod pass;
mod session;

pub use configs::Digest;

use crate::error::Error;
use crate::notice::{Notice, Notices};
use crate::record::{Config, Gray, Namespace};
use crate::selection::Selection;
use api::Api;
use configs::Fetched;
use muster_base::secret::Secret;
use muster_core::config::{ConfigKey, canonical_namespace};
use pass::{Pass, RecordSender};
use session::Session;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// Connection options for a server.
#[derive(Clone, Debug, Default)]
pub struct ServerOptions {
    /// `http(s)://HOST:PORT`, and the context path if it is neither `/nacos` nor empty.
    pub url: String,
    /// User name and password.
    pub login: Option<(String, Secret)>,
    /// PEM file with a private CA's certificate.
    pub ca: Option<PathBuf>,
    /// PEM file with a client certificate and its key.
    pub cert: Option<PathBuf>,
}

/// A read-only client of a running server.
#[derive(Clone)]
pub struct Server(Arc<Api>);

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Server").field(&self.0.version).finish()
    }
}

fn found<T>(key: &ConfigKey, fetched: Fetched<T>) -> Result<Option<T>, Error> {
    match fetched {
        Fetched::Found(version, _) => Ok(Some(version)),
        Fetched::Missing => Ok(None),
        Fetched::Unusable(kind) => Err(Error::Unusable(Notice::one(kind, key))),
    }
}

impl Server {
    /// Detects the server's version, and logs in.
    ///
    /// # Errors
    /// Returns an error if the server cannot be reached, is not a Nacos, or rejects the login.
    pub async fn connect(options: ServerOptions) -> Result<Self, Error> {
        let ServerOptions { url, login, ca, cert } = options;
        let session = Session::new(&url, login, ca.as_deref(), cert.as_deref())?;
        Ok(Self(Arc::new(Api::connect(session).await?)))
    }

    /// Returns the version that the server reports.
    pub fn version(&self) -> &str {
        &self.0.version
    }

    /// Returns the namespaces that were created, which excludes the default one.
    ///
    /// # Errors
    /// Returns an error if the listing fails.
    pub async fn namespaces(&self) -> Result<Vec<Namespace>, Error> {
        self.0.namespaces().await
    }

    /// Lists the configurations of a namespace. Confirm a deletion with [`Server::config`].
    ///
    /// # Errors
    /// Returns an error if the listing fails or is incomplete.
    pub async fn digests(&self, namespace: &str) -> Result<Vec<Digest>, Error> {
        self.0.digests(canonical_namespace(namespace)).await
    }

    /// Returns a configuration, or `None` if the server says that it does not exist.
    ///
    /// # Errors
    /// Returns [`Error::Unusable`] if it exists but cannot be imported.
    pub async fn config(&self, key: &ConfigKey) -> Result<Option<Config>, Error> {
        found(key, self.0.config(key).await?)
    }

    /// Returns a configuration's beta release, or `None` if the server says that it has none.
    ///
    /// # Errors
    /// See [`Server::config`].
    pub async fn beta(&self, key: &ConfigKey) -> Result<Option<Gray>, Error> {
        found(key, self.0.beta(key).await?)
    }

    pub(crate) async fn send_all(&self, selection: &Selection, sender: &RecordSender) -> Result<(), Error> {
        Pass { api: &self.0, selection, sender, notices: Notices::default() }.run().await
    }
}
