//! Cache of TLS client configurations, keyed by certificate and key content. Frequent probes avoid parsing
//! them again, and a changed secret takes effect on the next probe.

use super::{Wishes, held, pem, verifier};
use muster_core::plugin::{SettingProblem, Settings};
use rustls::{ClientConfig, Error, crypto::ring};
use std::{
    borrow::Cow,
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::Instant;

/// Maximum number of cached configurations. The oldest is evicted first.
const MOST: usize = 256;
/// Lifetime of a configuration. It stores sessions, and a resumed session presents no certificate, so this
/// limits how long an expired or replaced certificate goes unnoticed.
const OLD: Duration = Duration::from_secs(60);
/// Maximum number of ALPN protocols, and maximum length of a name in bytes.
const PROTOCOLS: usize = 16;
const PROTOCOL: usize = 255;

/// The process-wide cache.
pub(super) static CONFIGS: Configs = Configs(Mutex::new(VecDeque::new()));

/// Entries ordered from oldest to newest.
pub(super) struct Configs(Mutex<VecDeque<Made>>);

struct Made {
    recipe: Recipe<'static>,
    config: Arc<ClientConfig>,
    at: Instant,
}

/// All inputs that affect a configuration.
#[derive(Clone, PartialEq, Eq)]
struct Recipe<'a> {
    any_name: bool,
    any_certificate: bool,
    authorities: Cow<'a, str>,
    certificate: Cow<'a, str>,
    key: Cow<'a, str>,
    protocols: Cow<'a, [String]>,
}

impl<'a> Recipe<'a> {
    fn new(wishes: &'a Wishes, settings: &'a Settings) -> Self {
        let text = |key: Option<&String>| Cow::Borrowed(key.map_or("", |key| held(settings, key)));
        let identity = wishes.identity.as_ref();
        Self {
            any_name: wishes.any_name,
            any_certificate: wishes.any_certificate,
            authorities: text(wishes.authorities.as_ref()),
            certificate: text(identity.map(|(certificate, _)| certificate)),
            key: text(identity.map(|(_, key)| key)),
            protocols: Cow::Borrowed(&wishes.protocols),
        }
    }

    fn owned(self) -> Recipe<'static> {
        Recipe {
            authorities: self.authorities.into_owned().into(),
            certificate: self.certificate.into_owned().into(),
            key: self.key.into_owned().into(),
            protocols: self.protocols.into_owned().into(),
            any_name: self.any_name,
            any_certificate: self.any_certificate,
        }
    }
}

impl Configs {
    /// Returns the cached configuration, building it if needed.
    ///
    /// # Errors
    /// Returns the setting whose value is invalid.
    pub(super) fn get(
        &self,
        wishes: &Wishes,
        settings: &Settings,
    ) -> Result<Arc<ClientConfig>, SettingProblem> {
        self.get_at(Instant::now(), wishes, settings)
    }

    fn get_at(
        &self,
        now: Instant,
        wishes: &Wishes,
        settings: &Settings,
    ) -> Result<Arc<ClientConfig>, SettingProblem> {
        let recipe = Recipe::new(wishes, settings);
        let is_old = |made: &Made| now.saturating_duration_since(made.at) >= OLD;
        if let Some(made) = self.all().iter().rfind(|made| made.recipe == recipe)
            && !is_old(made)
        {
            return Ok(Arc::clone(&made.config));
        }
        let config = Arc::new(config(&recipe, wishes)?);
        let made = Made { recipe: recipe.owned(), config: Arc::clone(&config), at: now };
        let mut all = self.all();
        all.retain(|made| !is_old(made));
        if all.len() >= MOST {
            all.pop_front();
        }
        all.push_back(made);
        Ok(config)
    }

    fn all(&self) -> MutexGuard<'_, VecDeque<Made>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn config(recipe: &Recipe<'_>, wishes: &Wishes) -> Result<ClientConfig, SettingProblem> {
    let problem = |key: &str, message: String| SettingProblem { key: key.to_owned(), message };
    let of_trust = |message| problem(wishes.authorities.as_deref().unwrap_or_default(), message);
    let verifier = if recipe.any_certificate {
        verifier::any()
    } else if recipe.authorities.is_empty() {
        verifier::public(recipe.any_name).map_err(of_trust)?
    } else {
        let named = pem::certificates(&recipe.authorities).map_err(of_trust)?;
        verifier::private(named, recipe.any_name).map_err(of_trust)?
    };
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| of_trust(error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let mut config = match &wishes.identity {
        Some((certificate, key)) if !recipe.certificate.is_empty() => {
            let chain = pem::certificates(&recipe.certificate).map_err(|why| problem(certificate, why))?;
            // The certificate and key may be in the same file.
            let text = if recipe.key.is_empty() { &recipe.certificate } else { &recipe.key };
            let private = pem::key(text).map_err(|why| problem(key, why))?;
            builder.with_client_auth_cert(chain, private).map_err(|error| match error {
                Error::InconsistentKeys(_) => {
                    problem(key, format!("does not match the certificate in the setting {certificate:?}"))
                }
                Error::InvalidCertificate(_) => problem(certificate, "contains a certificate that cannot be parsed".into()),
                _ => problem(
                    key,
                    "has an unsupported key type; use RSA, P-256, P-384 or Ed25519".into(),
                ),
            })?
        }
        _ => builder.with_no_client_auth(),
    };
    let sendable = |name: &&String| (1..=PROTOCOL).contains(&name.len());
    let protocols = recipe.protocols.iter().filter(sendable).take(PROTOCOLS);
    config.alpn_protocols = protocols.map(|name| name.as_bytes().to_vec()).collect();
    Ok(config)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_the_same_is_made_once_and_no_more_than_so_many_are_kept() {
        let configs = Configs(Mutex::default());
        let of = |name: &str| {
            let wishes = Wishes { protocols: vec![name.to_owned()], ..Wishes::default() };
            configs.get(&wishes, &Settings::new()).unwrap()
        };
        let first = of("h2");
        assert!(Arc::ptr_eq(&first, &of("h2")) && !Arc::ptr_eq(&first, &of("http/1.1")));
        for n in 0..MOST {
            of(&n.to_string());
        }
        assert!(!Arc::ptr_eq(&first, &of("h2")));
        assert_eq!(configs.all().len(), MOST);
    }

    #[test]
    fn sessions_are_forgotten_after_a_while() {
        let (configs, began) = (Configs(Mutex::default()), Instant::now());
        let get = |after| configs.get_at(began + after, &Wishes::default(), &Settings::new()).unwrap();
        let first = get(Duration::ZERO);
        assert!(Arc::ptr_eq(&first, &get(OLD / 2)));
        assert!(!Arc::ptr_eq(&first, &get(OLD)));
        assert_eq!(configs.all().len(), 1);
    }

    #[test]
    fn names_that_cannot_be_sent_are_left_out() {
        let protocols = [String::new(), "x".repeat(256), "h2".to_owned()].to_vec();
        let wishes = Wishes { protocols, ..Wishes::default() };
        assert_eq!(CONFIGS.get(&wishes, &Settings::new()).unwrap().alpn_protocols, [b"h2"]);
    }
}
