//! Reads a running Nacos 1, 2 or 3, or Muster. A listing that fails is an error, never an empty list.

mod access;
mod api;
mod clients;
mod configs;
mod namespaces;
mod naming;
mod paging;
mod pass;
mod publications;
mod registrations;
mod servers;
mod service_cache;
mod session;
mod verify;

pub use clients::Connection;
pub use configs::Digest;
pub use publications::Publication;
pub use registrations::Publishers;
pub use service_cache::ServiceCache;
pub use verify::{Endpoint, ItemProblem, Verification};

use crate::source::error::Error;
use crate::source::normalize::undeclared_namespace;
use crate::source::notice::{Notice, Notices};
use crate::source::record::{Config, Gray, Namespace};
use crate::source::selection::Selection;
use api::Api;
use configs::Fetched;
use muster_base::secret::Secret;
use muster_core::base::ids::PUBLIC;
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
    /// Several are servers of one cluster, of which the next takes over when one fails.
    pub urls: Vec<String>,
    /// User name and password.
    pub login: Option<(String, Secret)>,
    /// PEM file with a private CA's certificate.
    pub ca: Option<PathBuf>,
    /// PEM file with a client certificate and its key.
    pub cert: Option<PathBuf>,
}

/// A client of a running server.
#[derive(Clone)]
pub struct Server(Arc<Api>, Arc<ServerOptions>);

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
        Self::connect_to_any(&options, false).await
    }

    /// Like [`Self::connect`], for a server that lists services.
    /// After a start, Nacos reports its version before it does.
    ///
    /// # Errors
    /// Also returns an error if the listing fails.
    pub async fn connect_when_ready(options: &ServerOptions) -> Result<Self, Error> {
        Self::connect_to_any(options, true).await
    }

    async fn connect_to_any(options: &ServerOptions, must_be_ready: bool) -> Result<Self, Error> {
        let mut outcome = Self::connect_to(options, 0, must_be_ready).await;
        for position in 1..options.urls.len() {
            if matches!(outcome, Ok(_) | Err(Error::Unavailable { .. })) {
                break;
            }
            let next = Self::connect_to(options, position, must_be_ready).await;
            // A link does not wait after `Error::Options`, so any other error takes precedence.
            if !matches!(next, Err(Error::Options(_))) {
                outcome = next;
            }
        }
        outcome
    }

    async fn connect_to(
        options: &ServerOptions,
        position: usize,
        must_be_ready: bool,
    ) -> Result<Self, Error> {
        let ServerOptions { urls, login, ca, cert } = options;
        let session = Session::new(urls, position, login.clone(), ca.as_deref(), cert.as_deref())?;
        let server = Self(Arc::new(Api::connect(session).await?), Arc::new(options.clone()));
        if must_be_ready {
            server.ensure_ready().await?;
        }
        Ok(server)
    }

    async fn ensure_ready(&self) -> Result<(), Error> {
        if !self.has_naming() {
            return Ok(());
        }
        match self.0.service_names(PUBLIC).await {
            // The user may be limited to other namespaces.
            Ok(_) | Err(Error::Forbidden { .. }) => Ok(()),
            Err(_) if self.0.lists_any_services().await => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns the options that it was connected with.
    pub fn options(&self) -> &ServerOptions {
        &self.1
    }

    /// Returns the position of the URL that gets the requests.
    pub fn current_url(&self) -> usize {
        self.0.session.servers.current()
    }

    /// Returns `SCHEME://HOST[:PORT]` of that URL.
    pub fn current_origin(&self) -> &str {
        self.0.session.servers.origin(self.current_url())
    }

    /// Moves on from the URL at `position`, unless `error` shows that the others would do no better.
    pub fn leave_url(&self, position: usize, error: &Error) {
        if !matches!(error, Error::Unavailable { .. } | Error::BadRequest { .. }) {
            self.0.session.servers.leave(position);
        }
    }

    /// Returns the version that the server reports.
    pub fn version(&self) -> &str {
        &self.0.version
    }

    /// Returns whether the server has configurations, which `functionMode=naming` turns off.
    pub fn has_configs(&self) -> bool {
        self.0.has_configs
    }

    /// Returns whether the server has services, which `functionMode=config` turns off.
    pub fn has_naming(&self) -> bool {
        self.0.has_naming
    }

    /// Returns the switch `healthCheckEnabled`, or `None` if the server does not reveal it.
    ///
    /// # Errors
    /// Returns an error if the server does not respond.
    pub async fn has_health_checks(&self) -> Result<Option<bool>, Error> {
        self.0.has_health_checks().await
    }

    /// Returns the namespaces other than the default one. In Nacos 1 and 2, that includes those that have
    /// configurations but were never created.
    ///
    /// # Errors
    /// Returns an error if the listing fails.
    pub async fn namespaces(&self) -> Result<Vec<Namespace>, Error> {
        let created = self.0.namespaces().await?;
        let mut used = self.0.config_namespaces(&created, false).await?.unwrap_or_default();
        used.retain(|id| id != PUBLIC && created.namespaces.iter().all(|namespace| namespace.id != *id));
        Ok(created.namespaces.into_iter().chain(used.iter().map(|id| undeclared_namespace(id))).collect())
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
