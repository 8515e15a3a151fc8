//! `[access]`: authentication.

use super::reader::SectionReader;
use super::values::words;
use muster_base::secret::Secret;
use std::time::Duration;

/// `[access]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessSettings {
    /// Whether clients must authenticate.
    pub clients: AccessMode,
    /// Whether remote administration requires authentication while no administrator exists yet.
    pub administration: AccessMode,
    /// Lifetime of a login token. Source: Nacos `nacos.core.auth.plugin.nacos.token.expire.seconds`.
    pub token_ttl: Duration,
    /// Password of the initial administrator, `nacos`: a literal or `secret:NAME`.
    pub bootstrap_password: Option<Secret>,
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

impl Default for AccessSettings {
    fn default() -> Self {
        Self {
            clients: AccessMode::Open,
            administration: AccessMode::Login,
            token_ttl: Duration::from_secs(5 * 3600),
            bootstrap_password: None,
        }
    }
}

impl AccessSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let default = Self::default();
        let bootstrap_password: Option<String> = section.optional("bootstrap-password");
        Self {
            clients: section.get("clients", default.clients),
            administration: section.get("administration", default.administration),
            token_ttl: section.within(
                "token-ttl",
                default.token_ttl,
                &(Duration::from_secs(60)..=Duration::from_secs(30 * 24 * 3600)),
            ),
            bootstrap_password: bootstrap_password.as_deref().map(Secret::new),
        }
    }
}
