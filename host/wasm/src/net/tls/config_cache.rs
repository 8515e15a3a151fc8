//! Cache of TLS client configurations, keyed by certificate and key content. Frequent probes avoid parsing
//! them again, and a changed secret takes effect on the next probe.

use super::identity::{ObservedResolver, Validity};
use super::{GuestTlsOptions, pem, setting_value};
use muster_client::verifier;
use muster_core::verdicts::plugin::{SettingError, Settings};
use parking_lot::Mutex;
use rustls::{ClientConfig, Error, client::Resumption};
use std::{borrow::Cow, collections::VecDeque, sync::Arc, time::Duration};
use tokio::time::Instant;

/// Maximum number of cached configurations. The oldest is evicted first.
const MAX_CONFIGS: usize = 256;
/// Lifetime of a configuration. It stores sessions, and a resumed session presents no certificate, so this
/// limits how long an expired or replaced certificate goes unnoticed.
const CONFIG_TTL: Duration = Duration::from_secs(60);
/// Maximum number of ALPN protocols, and maximum length of a name in bytes.
const MAX_PROTOCOLS: usize = 16;
const MAX_PROTOCOL_LEN: usize = 255;

/// The process-wide cache.
pub(super) static CONFIGS: TlsConfigCache = TlsConfigCache(Mutex::new(VecDeque::new()));

/// Entries ordered from oldest to newest.
pub(super) struct TlsConfigCache(Mutex<VecDeque<CachedTlsConfig>>);

pub(super) struct TlsConfig {
    pub(super) client: Arc<ClientConfig>,
    /// Of the client certificate.
    pub(super) validity: Option<Validity>,
}

struct CachedTlsConfig {
    key: TlsConfigKey<'static>,
    config: Arc<TlsConfig>,
    created: Instant,
}

/// All inputs that affect a configuration.
#[derive(Clone, PartialEq, Eq)]
struct TlsConfigKey<'a> {
    any_name: bool,
    any_certificate: bool,
    authorities: Cow<'a, str>,
    certificate: Cow<'a, str>,
    key: Cow<'a, str>,
    protocols: Cow<'a, [String]>,
}

impl<'a> TlsConfigKey<'a> {
    fn new(options: &'a GuestTlsOptions, settings: &'a Settings) -> Self {
        let text = |key: Option<&String>| Cow::Borrowed(key.map_or("", |key| setting_value(settings, key)));
        let identity = options.identity.as_ref();
        Self {
            any_name: options.any_name,
            any_certificate: options.any_certificate,
            authorities: text(options.authorities.as_ref()),
            certificate: text(identity.map(|(certificate, _)| certificate)),
            key: text(identity.map(|(_, key)| key)),
            protocols: Cow::Borrowed(&options.protocols),
        }
    }

    fn into_owned(self) -> TlsConfigKey<'static> {
        TlsConfigKey {
            authorities: self.authorities.into_owned().into(),
            certificate: self.certificate.into_owned().into(),
            key: self.key.into_owned().into(),
            protocols: self.protocols.into_owned().into(),
            any_name: self.any_name,
            any_certificate: self.any_certificate,
        }
    }
}

impl TlsConfigCache {
    /// Returns the cached configuration, building it if needed.
    ///
    /// # Errors
    /// Returns the setting whose value is invalid.
    pub(super) fn get(
        &self,
        options: &GuestTlsOptions,
        settings: &Settings,
    ) -> Result<Arc<TlsConfig>, SettingError> {
        self.get_at(Instant::now(), options, settings)
    }

    fn get_at(
        &self,
        now: Instant,
        options: &GuestTlsOptions,
        settings: &Settings,
    ) -> Result<Arc<TlsConfig>, SettingError> {
        let cache_key = TlsConfigKey::new(options, settings);
        let is_expired = |entry: &CachedTlsConfig| now.saturating_duration_since(entry.created) >= CONFIG_TTL;
        if let Some(entry) = self.0.lock().iter().rfind(|entry| entry.key == cache_key)
            && !is_expired(entry)
        {
            return Ok(Arc::clone(&entry.config));
        }
        let config = Arc::new(config(&cache_key, options)?);
        let entry =
            CachedTlsConfig { key: cache_key.into_owned(), config: Arc::clone(&config), created: now };
        let mut all = self.0.lock();
        all.retain(|entry| !is_expired(entry));
        if all.len() >= MAX_CONFIGS {
            all.pop_front();
        }
        all.push_back(entry);
        Ok(config)
    }
}

fn config(cache_key: &TlsConfigKey<'_>, options: &GuestTlsOptions) -> Result<TlsConfig, SettingError> {
    let problem = |key: &str, message: String| SettingError { key: key.to_owned(), message };
    let ca_problem = |message| problem(options.authorities.as_deref().unwrap_or_default(), message);
    let verifier = if cache_key.any_certificate {
        verifier::any()
    } else if cache_key.authorities.is_empty() {
        verifier::public(Vec::new(), cache_key.any_name).map_err(ca_problem)?
    } else {
        let trusted = pem::certificates(&cache_key.authorities).map_err(ca_problem)?;
        verifier::private(trusted, cache_key.any_name).map_err(ca_problem)?
    };
    let builder = ClientConfig::builder_with_provider(muster_client::verifier::crypto_provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| ca_problem(error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let mut validity = None;
    let mut config = match &options.identity {
        Some((certificate, key)) if !cache_key.certificate.is_empty() => {
            let chain =
                pem::certificates(&cache_key.certificate).map_err(|reason| problem(certificate, reason))?;
            validity = Validity::of(&chain);
            // The certificate and key may be in the same file.
            let text = if cache_key.key.is_empty() { &cache_key.certificate } else { &cache_key.key };
            let private_key = pem::key(text).map_err(|reason| problem(key, reason))?;
            builder.with_client_auth_cert(chain, private_key).map_err(|error| match error {
                Error::InconsistentKeys(_) => {
                    problem(key, format!("does not match the certificate in the setting {certificate:?}"))
                }
                Error::InvalidCertificate(_) => {
                    problem(certificate, "contains a certificate that cannot be parsed".into())
                }
                _ => problem(key, "has an unsupported key type; use RSA, P-256, P-384 or Ed25519".into()),
            })?
        }
        _ => builder.with_no_client_auth(),
    };
    let sendable = |name: &&String| (1..=MAX_PROTOCOL_LEN).contains(&name.len());
    let protocols = cache_key.protocols.iter().filter(sendable).take(MAX_PROTOCOLS);
    config.alpn_protocols = protocols.map(|name| name.as_bytes().to_vec()).collect();
    config.client_auth_cert_resolver = Arc::new(ObservedResolver(config.client_auth_cert_resolver));
    if !cache_key.certificate.is_empty() {
        // Only a full handshake shows whether the server asks for the certificate and accepts it. Some
        // servers that ask for one also abort a handshake that offers their own session ticket.
        config.resumption = Resumption::disabled();
    }
    Ok(TlsConfig { client: Arc::new(config), validity })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configs_are_cached_up_to_a_limit() {
        let configs = TlsConfigCache(Mutex::default());
        let config_for = |name: &str| {
            let options = GuestTlsOptions { protocols: vec![name.to_owned()], ..GuestTlsOptions::default() };
            configs.get(&options, &Settings::new()).unwrap()
        };
        let first = config_for("h2");
        assert!(Arc::ptr_eq(&first, &config_for("h2")) && !Arc::ptr_eq(&first, &config_for("http/1.1")));
        for n in 0..MAX_CONFIGS {
            config_for(&n.to_string());
        }
        assert!(!Arc::ptr_eq(&first, &config_for("h2")));
        assert_eq!(configs.0.lock().len(), MAX_CONFIGS);
    }

    #[test]
    fn configs_expire_after_their_ttl() {
        let (configs, started) = (TlsConfigCache(Mutex::default()), Instant::now());
        let get =
            |after| configs.get_at(started + after, &GuestTlsOptions::default(), &Settings::new()).unwrap();
        let first = get(Duration::ZERO);
        assert!(Arc::ptr_eq(&first, &get(CONFIG_TTL / 2)));
        assert!(!Arc::ptr_eq(&first, &get(CONFIG_TTL)));
        assert_eq!(configs.0.lock().len(), 1);
    }

    #[test]
    fn invalid_alpn_names_are_skipped() {
        let protocols = [String::new(), "x".repeat(256), "h2".to_owned()].to_vec();
        let options = GuestTlsOptions { protocols, ..GuestTlsOptions::default() };
        assert_eq!(CONFIGS.get(&options, &Settings::new()).unwrap().client.alpn_protocols, [b"h2"]);
    }
}
