//! TLS for `dial` and `fetch`. A guest says what it wishes and names the settings that hold certificates and keys; the host
//! reads them, keeps what it made of them, and makes the handshake.

mod config_cache;
mod errors;
mod pem;
mod verifier;

use config_cache::CONFIGS;
use muster_core::plugin::{SettingProblem, Settings};
use rustls::{ClientConfig, pki_types::ServerName};
use serde_json::{Value, json};
use std::{io, sync::Arc};
use tokio::{net::TcpStream, task::JoinHandle};
use tokio_rustls::{TlsConnector, client::TlsStream};

/// What a guest wishes of a handshake. Certificates and keys are named by their settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(unreachable_pub, reason = "the generated traits that name it are `pub`")]
pub struct Wishes {
    /// instead of the name of the target or of the URL
    pub(crate) server_name: Option<String>,
    /// the certificate may be for another name
    pub(crate) any_name: bool,
    /// the certificate is not looked at
    pub(crate) any_certificate: bool,
    /// the setting with those who may have issued it
    pub(crate) authorities: Option<String>,
    /// the settings with the certificate that is shown, and with its key
    pub(crate) identity: Option<(String, String)>,
    /// for ALPN, the most wanted first
    pub(crate) protocols: Vec<String>,
}

impl Wishes {
    /// For a trace.
    pub(crate) fn words(&self) -> Value {
        let Self { server_name, any_name, any_certificate, authorities, identity, protocols } = self;
        json!({
            "server-name": server_name, "any-name": any_name, "any-certificate": any_certificate,
            "authorities": authorities, "identity": identity, "protocols": protocols,
        })
    }
}

/// A handshake that can be made: every setting that it needs was read. Shows nowhere: it has no `Debug`.
#[derive(Clone)]
pub(crate) struct Plan {
    config: Arc<ClientConfig>,
    wishes: Arc<Wishes>,
    name: String,
    /// there is a certificate to show
    shows: bool,
    /// the setting with authorities holds some
    trusts: bool,
    /// something came after the handshake
    has_heard: bool,
}

impl Plan {
    /// `name` is that of the server where none is wished.
    ///
    /// # Errors
    /// The setting that does not hold what it should.
    pub(crate) fn new(wishes: Arc<Wishes>, settings: &Settings, name: &str) -> Result<Self, SettingProblem> {
        let config = CONFIGS.get(&wishes, settings)?;
        let holds = |key: &String| !held(settings, key).is_empty();
        Ok(Self {
            config,
            name: wishes.server_name.as_deref().unwrap_or(name).to_owned(),
            shows: wishes.identity.as_ref().is_some_and(|(certificate, _)| holds(certificate)),
            trusts: wishes.authorities.as_ref().is_some_and(holds),
            has_heard: false,
            wishes,
        })
    }

    /// The same, speaking HTTP/1.1 and nothing else.
    pub(crate) fn for_http(wishes: &Wishes, settings: &Settings, name: &str) -> Result<Self, SettingProblem> {
        let protocols = vec!["http/1.1".to_owned()];
        Self::new(Arc::new(Wishes { protocols, ..wishes.clone() }), settings, name)
    }

    /// Makes the handshake. It wants more stack than a guest's fiber has (trap 9).
    ///
    /// # Errors
    /// Why there is no TLS, for an operator.
    pub(crate) async fn connect(&self, stream: TcpStream) -> Result<TlsStream<TcpStream>, String> {
        let name = ServerName::try_from(self.name.clone())
            .map_err(|_| format!("{:?} is no name that a server can have", self.name))?;
        let connecting = TlsConnector::from(Arc::clone(&self.config)).connect(name, stream);
        connecting.await.map_err(|error| self.explain(&error))
    }

    /// The same in a task of its own, which ends when the future is dropped.
    ///
    /// # Errors
    /// As [`Plan::connect`].
    pub(crate) async fn connect_aside(&self, stream: TcpStream) -> Result<TlsStream<TcpStream>, String> {
        let plan = self.clone();
        #[allow(clippy::disallowed_methods, reason = "ends with the guest's call, which has a deadline")]
        let task = AbortOnDrop(tokio::spawn(async move { plan.connect(stream).await }));
        task.finish().await.unwrap_or_else(|| Err("the handshake was broken off".to_owned()))
    }
}

/// What the setting `key` holds.
fn held<'a>(settings: &'a Settings, key: &str) -> &'a str {
    settings.get(key).map_or("", |text| text.trim())
}

/// Whether TLS itself failed, and not the connection below it.
pub(crate) fn is_of_tls(error: &io::Error) -> bool {
    errors::cause(error).is_some()
}

/// A task that ends with whoever waits for it.
pub(crate) struct AbortOnDrop<T>(pub(crate) JoinHandle<T>);

impl<T> AbortOnDrop<T> {
    /// What the task returns; none when it was broken off.
    pub(crate) async fn finish(mut self) -> Option<T> {
        (&mut self.0).await.ok()
    }
}

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
