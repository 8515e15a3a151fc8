//! `[access]`: authentication.

use super::providers::{LdapSettings, OidcSettings};
use super::reader::SectionReader;
use super::values::words;
use muster_base::secret::Secret;
use std::path::PathBuf;
use std::time::Duration;

/// The highest value of `access.token-ttl`.
pub const MAX_TOKEN_TTL: Duration = Duration::from_secs(30 * 24 * 3600);

/// `[access]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessSettings {
    /// Whether clients must authenticate.
    pub clients: AccessMode,
    /// Whether remote administration requires authentication while no administrator exists yet.
    pub administration: AccessMode,
    /// Whether the metrics can be scraped without credentials even if clients must authenticate.
    pub anonymous_metrics: bool,
    /// Lifetime of a login token. Source: Nacos `nacos.core.auth.plugin.nacos.token.expire.seconds`.
    pub token_ttl: Duration,
    /// Password of the initial administrator, `nacos`: a literal or `secret:NAME`.
    pub bootstrap_password: Option<Secret>,
    /// The token secret of the Nacos that clients move from: a literal or `secret:NAME`.
    pub nacos_token_secret: Option<Secret>,
    /// The time for which Nacos's tokens are accepted, from the first start with that secret.
    pub nacos_token_window: Duration,
    /// Logins at an OpenID Connect provider.
    pub oidc: Option<OidcSettings>,
    /// Logins with the passwords of an LDAP directory.
    pub ldap: Option<LdapSettings>,
}

/// Whether authentication is required.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessMode {
    /// No authentication.
    Open,
    /// A login or an access key is required.
    Login,
}

words!(AccessMode { "open" => AccessMode::Open, "login" => AccessMode::Login });

impl AccessSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        Self {
            clients: section.get("clients", AccessMode::Open),
            administration: section.get("administration", AccessMode::Login),
            anonymous_metrics: section.get("anonymous-metrics", false),
            token_ttl: section.within(
                "token-ttl",
                Duration::from_secs(5 * 3600),
                &(Duration::from_secs(60)..=MAX_TOKEN_TTL),
            ),
            bootstrap_password: section.optional("bootstrap-password"),
            nacos_token_secret: section.optional("nacos-token-secret"),
            nacos_token_window: section.within(
                "nacos-token-window",
                Duration::from_secs(72 * 3600),
                &(Duration::from_secs(1)..=Duration::from_secs(30 * 24 * 3600)),
            ),
            oidc: section.optional_section("oidc", OidcSettings::read),
            ldap: section.optional_section("ldap", LdapSettings::read),
        }
    }

    /// Returns the paths, for resolving relative ones.
    pub(super) fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let oidc = self.oidc.iter_mut().flat_map(|oidc| &mut oidc.ca);
        oidc.chain(self.ldap.iter_mut().flat_map(|ldap| &mut ldap.ca))
    }
}
