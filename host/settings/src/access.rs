//! `[access]`: authentication.

use super::reader::Section;
use super::values::words;
use muster_base::secret::Secret;
use std::time::Duration;

/// `[access]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access {
    /// Whether clients must authenticate.
    pub clients: Entry,
    /// Whether remote administration requires authentication while no administrator exists yet.
    pub administration: Entry,
    /// Lifetime of a login token. Source: Nacos `nacos.core.auth.plugin.nacos.token.expire.seconds`.
    pub token_life: Duration,
    /// Password of the initial administrator, `nacos`: a literal or `secret:NAME`.
    pub first_password: Option<Secret>,
}

/// Whether authentication is required.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry {
    /// No authentication.
    Open,
    /// A login or an access key is required.
    Login,
}

words!(Entry { "open" => Entry::Open, "login" => Entry::Login });

impl Default for Access {
    fn default() -> Self {
        Self {
            clients: Entry::Open,
            administration: Entry::Login,
            token_life: Duration::from_secs(5 * 3600),
            first_password: None,
        }
    }
}

impl Access {
    pub(super) fn read(section: &mut Section<'_>) -> Self {
        let default = Self::default();
        let first_password: Option<String> = section.optional("bootstrap-password");
        Self {
            clients: section.get("clients", default.clients),
            administration: section.get("administration", default.administration),
            token_life: section.within(
                "token-ttl",
                default.token_life,
                &(Duration::from_secs(60)..=Duration::from_secs(30 * 24 * 3600)),
            ),
            first_password: first_password.as_deref().map(Secret::new),
        }
    }
}
