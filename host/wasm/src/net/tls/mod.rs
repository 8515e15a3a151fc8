//! TLS for `dial` and `fetch`. A guest chooses options and names the settings that hold certificates and
//! keys. The host parses them, caches the configuration and performs the handshake.

mod config_cache;
mod errors;
pub(crate) mod identity;
mod pem;

use super::task::on_task;
use config_cache::CONFIGS;
use identity::{ClientIdentity, observe_request};
use muster_core::verdicts::plugin::{SettingError, Settings};
use rustls::{ClientConfig, pki_types::ServerName};
use serde_json::{Value, json};
use std::{io, sync::Arc};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

/// A guest's options for a handshake. Certificates and keys are referenced by setting key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(unreachable_pub, reason = "the generated traits that name it are `pub`")]
pub struct GuestTlsOptions {
    /// Overrides the name of the target or URL.
    pub(crate) server_name: Option<String>,
    /// Skips host name verification.
    pub(crate) any_name: bool,
    /// Skips certificate verification.
    pub(crate) any_certificate: bool,
    /// Setting that holds the trusted CA certificates.
    pub(crate) authorities: Option<String>,
    /// Settings that hold the client certificate and its key.
    pub(crate) identity: Option<(String, String)>,
    /// ALPN protocols, in order of preference.
    pub(crate) protocols: Vec<String>,
}

impl GuestTlsOptions {
    /// Encodes the options for a trace.
    pub(crate) fn to_json(&self) -> Value {
        let Self { server_name, any_name, any_certificate, authorities, identity, protocols } = self;
        json!({
            "server-name": server_name, "any-name": any_name, "any-certificate": any_certificate,
            "authorities": authorities, "identity": identity, "protocols": protocols,
        })
    }
}

/// A prepared handshake with all settings resolved. Deliberately not `Debug`.
#[derive(Clone)]
pub(crate) struct TlsHandshake {
    config: Arc<ClientConfig>,
    options: Arc<GuestTlsOptions>,
    name: String,
    /// Set if there is a client certificate.
    pub(crate) identity: Option<Arc<ClientIdentity>>,
    /// Whether the CA setting is non-empty.
    has_custom_ca: bool,
    /// Whether data was received after the handshake.
    has_received: bool,
}

impl TlsHandshake {
    /// Prepares a handshake. `name` is the server name unless the options override it.
    ///
    /// # Errors
    /// Returns the setting whose value is invalid.
    pub(crate) fn new(
        options: Arc<GuestTlsOptions>,
        settings: &Settings,
        name: &str,
    ) -> Result<Self, SettingError> {
        let config = CONFIGS.get(&options, settings)?;
        let is_set = |key: &String| !setting_value(settings, key).is_empty();
        let identity = options.identity.as_ref().filter(|(certificate, _)| is_set(certificate));
        Ok(Self {
            config: Arc::clone(&config.client),
            name: options.server_name.as_deref().unwrap_or(name).to_owned(),
            identity: identity.map(|(setting, _)| ClientIdentity::new(setting.clone(), config.validity)),
            has_custom_ca: options.authorities.as_ref().is_some_and(is_set),
            has_received: false,
            options,
        })
    }

    /// Like [`Self::new`], but offers only HTTP/1.1.
    pub(crate) fn for_http(
        options: &GuestTlsOptions,
        settings: &Settings,
        name: &str,
    ) -> Result<Self, SettingError> {
        let protocols = vec!["http/1.1".to_owned()];
        Self::new(Arc::new(GuestTlsOptions { protocols, ..options.clone() }), settings, name)
    }

    /// Performs the handshake. Needs more stack than a guest's fiber has (pitfall 9 in
    /// `host/wasm/README.md`).
    ///
    /// # Errors
    /// Returns an explanation for the operator.
    pub(crate) async fn connect(&self, stream: TcpStream) -> Result<TlsStream<TcpStream>, String> {
        let name = ServerName::try_from(self.name.clone())
            .map_err(|_| format!("{:?} is not a valid server name", self.name))?;
        let connecting = Box::pin(TlsConnector::from(Arc::clone(&self.config)).connect(name, stream));
        let (connected, wants_certificate) = match &self.identity {
            Some(identity) => observe_request(identity.observe_handshake(connecting)).await,
            None => observe_request(connecting).await,
        };
        connected.map_err(|error| self.explain_handshake(&error, wants_certificate))
    }

    /// Performs the handshake in a separate task, which is aborted when the future is dropped.
    ///
    /// # Errors
    /// See [`TlsHandshake::connect`].
    pub(crate) async fn connect_on_task(&self, stream: TcpStream) -> Result<TlsStream<TcpStream>, String> {
        let handshake = self.clone();
        on_task(async move { handshake.connect(stream).await })
            .await
            .unwrap_or_else(|| Err("the handshake was aborted".to_owned()))
    }
}

/// Returns the server's own certificate. For a resumed session, it is that of the original handshake.
pub(crate) fn peer_certificate(
    stream: &TlsStream<TcpStream>,
) -> Option<&rustls::pki_types::CertificateDer<'static>> {
    stream.get_ref().1.peer_certificates()?.first()
}

/// Returns the trimmed value of the setting `key`.
fn setting_value<'a>(settings: &'a Settings, key: &str) -> &'a str {
    settings.get(key).map_or("", |text| text.trim())
}

/// Returns whether the error comes from TLS rather than the transport.
pub(crate) fn is_tls_error(error: &io::Error) -> bool {
    errors::cause(error).is_some()
}
