//! Clients of the identity providers.
//! They find out who a person is; the rest of the crate decides what that allows.

mod gate;
pub mod id_token;
mod ldap;
mod ldap_syntax;
mod oidc;
mod outcome;

pub(crate) use ldap::{LdapClient, Presence};
pub use ldap_syntax::normalize_dn;
pub use oidc::s256;
pub(crate) use oidc::{AuthorizationSecrets, OidcClient, RefreshToken, TokenError};
pub(crate) use outcome::{Person, ProviderError, Steps, quote};

use muster_api::access::ProviderStatus;
use muster_base::tasks::TaskResult;
use muster_client::{Client, Tls};
use muster_core::access::Provider;
use muster_settings::AccessSettings;
use muster_settings::plugin_secrets::SecretStore;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Interval at which the providers are probed.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);

/// A provider's setting cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("access.{key}: {reason}")]
pub struct InvalidProvider {
    key: &'static str,
    reason: String,
}

fn invalid<E: ToString>(key: &'static str) -> impl Fn(E) -> InvalidProvider {
    move |error| InvalidProvider { key, reason: error.to_string() }
}

/// The configured identity providers.
#[derive(Clone, Default)]
pub struct Providers {
    pub(crate) oidc: Option<Arc<OidcClient>>,
    pub(crate) ldap: Option<Arc<LdapClient>>,
}

impl std::fmt::Debug for Providers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Providers").finish_non_exhaustive()
    }
}

impl Providers {
    /// Prepares the clients without contacting a provider. Secrets are read again for each login.
    ///
    /// # Errors
    /// Fails if a secret is missing, or a CA file or a filter is invalid.
    pub fn load(settings: &AccessSettings, secrets: &SecretStore) -> Result<Self, InvalidProvider> {
        let mut providers = Self::default();
        if let Some(oidc) = &settings.oidc {
            if let Some(secret) = &oidc.client_secret {
                secrets.resolve_reference(secret).map_err(invalid("oidc.client-secret"))?;
            }
            let tls = Tls::load(oidc.ca.as_deref(), None).map_err(invalid("oidc.ca"))?;
            providers.oidc = Some(Arc::new(OidcClient::new(oidc.clone(), tls, secrets.clone())));
        }
        if let Some(ldap) = &settings.ldap {
            if let Some((_, password)) = &ldap.bind {
                secrets.resolve_reference(password).map_err(invalid("ldap.bind-password"))?;
            }
            for (key, filter) in
                [("ldap.user-filter", &ldap.user_filter), ("ldap.group-filter", &ldap.group_filter)]
            {
                ldap3::parse_filter(filter).map_err(|()| invalid(key)("is not a valid LDAP filter"))?;
            }
            let tls = Tls::load(ldap.ca.as_deref(), None).map_err(invalid("ldap.ca"))?;
            providers.ldap = Some(Arc::new(LdapClient::new(ldap.clone(), tls, secrets.clone())));
        }
        Ok(providers)
    }

    /// Reads the providers' CA files again, for new connections.
    ///
    /// # Errors
    /// Fails if a file is invalid. Its provider keeps the previous CAs.
    pub fn reload_certificates(&self) -> Result<(), InvalidProvider> {
        let oidc = self.oidc.iter().try_for_each(|oidc| {
            let tls = Tls::load(oidc.settings.ca.as_deref(), None).map_err(invalid("oidc.ca"))?;
            oidc.http.store(Arc::new(Client::new(Some(tls))));
            Ok(())
        });
        let ldap = self.ldap.iter().try_for_each(|ldap| {
            let tls = Tls::load(ldap.settings.ca.as_deref(), None).map_err(invalid("ldap.ca"))?;
            ldap.tls.store(Arc::new(tls));
            Ok(())
        });
        oidc.and(ldap)
    }

    pub(crate) const fn has(&self, provider: Provider) -> bool {
        match provider {
            Provider::Oidc => self.oidc.is_some(),
            Provider::Ldap => self.ldap.is_some(),
        }
    }

    /// `failed_checks` counts as an error of the directory, even if its probe passes.
    pub(crate) fn status(&self, failed_checks: Option<String>) -> Vec<ProviderStatus> {
        let ldap = self.ldap.as_ref().and_then(|ldap| ldap.gate.status());
        let ldap = ldap.map(|status| ProviderStatus { error: status.error.or(failed_checks), ..status });
        ldap.into_iter().chain(self.oidc.as_ref().and_then(|oidc| oidc.gate.status())).collect()
    }

    /// Probes the providers periodically. Their gates record the results.
    pub(crate) async fn watch(
        self,
        short_names: impl Fn() -> Vec<String>,
        stop: CancellationToken,
    ) -> TaskResult {
        let probe = async move {
            loop {
                if let Some(ldap) = &self.ldap {
                    let names = short_names();
                    let _ = ldap.probe(&names, &mut Steps::default()).await;
                }
                if let Some(oidc) = &self.oidc {
                    let _ = oidc.probe(&mut Steps::default()).await;
                }
                tokio::time::sleep(PROBE_INTERVAL).await;
            }
        };
        stop.run_until_cancelled(probe).await;
        Ok(())
    }
}
