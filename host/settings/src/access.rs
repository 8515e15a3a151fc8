//! `[access]`: authentication.

use super::Settings;
use super::providers::{LdapSettings, OidcSettings};
use super::reader::SectionReader;
use super::values::words;
use muster_base::secret::Secret;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// The highest value of `access.token-ttl`.
pub const MAX_TOKEN_TTL: Duration = Duration::from_secs(30 * 24 * 3600);

/// `[access]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessSettings {
    /// Whether clients must authenticate.
    pub clients: AccessMode,
    /// Whether the file or a variable sets `clients`.
    pub is_clients_set: bool,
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
        let clients = section.optional("clients");
        Self {
            clients: clients.unwrap_or(AccessMode::Open),
            is_clients_set: clients.is_some(),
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

/// Error for a node that other machines can reach, and whose settings do not say who may use it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{key} is {address}, which other machines can reach, so access.clients is required. Put one of these \
     lines into the section [access], or set its variable:\n  \
     clients = \"login\"    # MUSTER_ACCESS__CLIENTS=login: clients need a user\n  \
     clients = \"open\"     # MUSTER_ACCESS__CLIENTS=open: anyone can read and change services and \
     configurations\n\
     If the node has run without this setting, it was open; keep that until its applications have users"
)]
pub struct AccessNotChosen {
    key: &'static str,
    address: SocketAddr,
}

/// Returns whether only this machine can reach `address`.
pub const fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

impl Settings {
    /// Checks that a node may serve with these settings. Commands that open no port do not need this.
    ///
    /// Neither value can be the default beyond loopback: "open" would expose a new node, and "login" would
    /// lock out the applications of an upgraded one.
    ///
    /// # Errors
    /// The node would listen beyond loopback, and `access.clients` is not set.
    pub fn require_access_choice(&self) -> Result<(), AccessNotChosen> {
        // A port without an address of its own has that of `http.bind`.
        let ports = [
            ("http.bind", Some(self.http.bind)),
            ("grpc.bind", self.grpc.bind.filter(|_| self.grpc.enabled)),
            ("grpc.cluster-bind", self.grpc.cluster_bind.filter(|_| self.grpc.enabled)),
            ("udp.bind", self.udp.bind),
            ("dns.bind", self.dns.bind),
            ("cluster.bind", self.cluster.bind.filter(|_| self.is_clustered())),
        ];
        let exposed = ports.into_iter().find_map(|(key, address)| {
            address.filter(|address| !is_loopback(*address)).map(|address| AccessNotChosen { key, address })
        });
        exposed.filter(|_| !self.access.is_clients_set).map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the key that needs the choice.
    fn refused_key(file: &str, variables: &[(&str, &str)]) -> Option<&'static str> {
        let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Settings::parse("f", file, variables).unwrap().require_access_choice().err().map(|error| error.key)
    }

    #[test]
    fn any_port_beyond_loopback_needs_a_choice() {
        for key in ["http.bind", "grpc.bind", "grpc.cluster-bind", "udp.bind", "dns.bind", "cluster.bind"] {
            let file = |address: &str| {
                format!(
                    "{key} = '{address}:1'\nlookup.type = 'file'\ncluster.secret = 'that of the members'\n\
                     dns.namespaces = ['public']\n"
                )
            };
            for address in ["127.0.0.1", "127.9.9.9", "[::1]", "[::ffff:127.0.0.1]"] {
                assert_eq!(refused_key(&file(address), &[]), None, "{key} {address}");
            }
            for address in ["0.0.0.0", "[::]", "10.0.0.1"] {
                assert_eq!(refused_key(&file(address), &[]), Some(key), "{address}");
                for mode in ["open", "login"] {
                    assert_eq!(
                        refused_key(&format!("{}access.clients = '{mode}'", file(address)), &[]),
                        None
                    );
                    assert_eq!(refused_key(&file(address), &[("MUSTER_ACCESS__CLIENTS", mode)]), None);
                }
            }
        }
    }

    #[test]
    fn image_needs_a_choice_and_takes_that_of_nacos() {
        let image = ("MUSTER_CONTAINER", "true");
        assert_eq!(refused_key("", &[image]), Some("http.bind"));
        assert_eq!(refused_key("", &[image, ("NACOS_AUTH_ENABLE", "")]), Some("http.bind"));
        for value in ["true", "false"] {
            assert_eq!(refused_key("", &[image, ("NACOS_AUTH_ENABLE", value)]), None);
        }
    }
}
