//! TLS options and peer certificates.

use crate::bindings::about::muster::plugin::types::{Descriptor, Problem, Setting};
use crate::bindings::prober::muster::plugin::tls;
use crate::settings::Settings;

pub use tls::Certificate;

/// Options for a TLS handshake.
///
/// By default, the server needs a certificate from a public CA for the name or address that the instance is
/// registered with.
///
/// Certificates and keys are referenced by the key of the setting that holds them. The host reads them
/// itself, so the manifest can hide them from the plugin with `sealed-secrets`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    server_name: Option<String>,
    any_name: bool,
    any_certificate: bool,
    authorities: Option<String>,
    identity: Option<(String, String)>,
    protocols: Vec<String>,
}

impl Tls {
    /// Creates the default options.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the name to send with SNI and to verify the certificate against.
    #[must_use]
    pub fn server_name(self, name: &str) -> Self {
        Self { server_name: Some(name.to_owned()), ..self }
    }

    /// Disables host name verification. The certificate chain is still verified.
    #[must_use]
    pub fn any_name(self) -> Self {
        Self { any_name: true, ..self }
    }

    /// Disables certificate verification. The connection is encrypted, but the server is not authenticated.
    #[must_use]
    pub fn any_certificate(self) -> Self {
        Self { any_certificate: true, ..self }
    }

    /// Trusts the CA certificates in `setting` instead of the public CAs, unless that setting is empty.
    #[must_use]
    pub fn authorities(self, setting: &str) -> Self {
        Self { authorities: Some(setting.to_owned()), ..self }
    }

    /// Presents the client certificate in the setting `certificate` if the server requests one (mutual TLS).
    ///
    /// The private key is in the setting `key`, or in the same setting as the certificate. If `certificate`
    /// is empty, none is presented.
    #[must_use]
    pub fn identity(self, certificate: &str, key: &str) -> Self {
        Self { identity: Some((certificate.to_owned(), key.to_owned())), ..self }
    }

    /// Sets the ALPN protocols to offer, in order of preference. The host's HTTP requests always use
    /// HTTP/1.1.
    #[must_use]
    pub fn protocols(self, names: &[&str]) -> Self {
        Self { protocols: names.iter().map(|&name| name.to_owned()).collect(), ..self }
    }

    /// Returns the name set with [`server_name`](Self::server_name).
    pub fn name(&self) -> Option<&str> {
        self.server_name.as_deref()
    }

    /// Returns the most preferred ALPN protocol.
    pub(crate) fn first_protocol(&self) -> Option<String> {
        self.protocols.first().cloned()
    }

    /// Reads the settings declared by [`Descriptor::with_tls`]. Returns `None` if TLS is disabled.
    ///
    /// # Errors
    /// Fails if one of these settings is invalid.
    pub fn of(settings: &Settings) -> Result<Option<Self>, Problem> {
        if !settings.flag("tls")? {
            return Ok(None);
        }
        let tls_options = Self::new().authorities("tls-ca").identity("tls-certificate", "tls-key");
        let tls_options = match settings.text("tls-server-name") {
            "" => tls_options,
            name if name.bytes().all(is_server_name_byte) => tls_options.server_name(name),
            _ => {
                let reason =
                    "must be a host name such as api.example.com or an IP address, without a scheme or port";
                return Err(Problem::new("tls-server-name", reason));
            }
        };
        Ok(Some(match settings.get("tls-verify") {
            None | Some("true") => tls_options,
            Some("chain") => tls_options.any_name(),
            Some("false") => tls_options.any_certificate(),
            Some(_) => return Err(Problem::new("tls-verify", "must be true, chain or false")),
        }))
    }

    /// Converts the options to the host's resource type.
    pub(crate) fn to_host_options(&self) -> tls::Wishes {
        let tls_options = tls::Wishes::new();
        if let Some(name) = &self.server_name {
            tls_options.server_name(name);
        }
        if self.any_name {
            tls_options.any_name();
        }
        if self.any_certificate {
            tls_options.any_certificate();
        }
        if let Some(setting) = &self.authorities {
            tls_options.authorities(setting);
        }
        if let Some((certificate, key)) = &self.identity {
            tls_options.identity(certificate, key);
        }
        if !self.protocols.is_empty() {
            tls_options.protocols(&self.protocols);
        }
        tls_options
    }
}

/// Returns whether `byte` may occur in a host name or IP address.
fn is_server_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b".-_:".contains(&byte)
}

impl Descriptor {
    /// Adds the standard TLS settings, which [`Tls::of`] reads.
    ///
    /// The plugin never needs the secrets itself, so the manifest should have `sealed-secrets = ["tls-ca",
    /// "tls-certificate", "tls-key"]`.
    #[must_use]
    pub fn with_tls(self) -> Self {
        self.setting(Setting::boolean("tls", "whether to use TLS").default("false"))
            .setting(Setting::secret("tls-ca", "CA certificates to trust instead of the public ones"))
            .setting(
                Setting::choice(
                    "tls-verify",
                    &["true", "chain", "false"],
                    "whether to verify the server's certificate; `chain` skips only the host name",
                )
                .default("true"),
            )
            .setting(Setting::text(
                "tls-server-name",
                "name to verify the certificate against; defaults to the instance's address",
            ))
            .setting(Setting::secret("tls-certificate", "client certificate for mutual TLS"))
            .setting(Setting::secret(
                "tls-key",
                "private key of the client certificate, unless tls-certificate includes it",
            ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(pairs: &[(&str, &str)]) -> Result<Option<Tls>, Problem> {
        Tls::of(&Settings::with_defaults(&Descriptor::new("X", "1.0.0", "").with_tls(), pairs))
    }

    #[test]
    fn options_are_read_from_settings() {
        let tls_options = Tls::new().authorities("tls-ca").identity("tls-certificate", "tls-key");
        assert_eq!(of(&[]), Ok(None));
        assert_eq!(of(&[("tls", "true")]), Ok(Some(tls_options.clone())));
        assert_eq!(of(&[("tls", "true"), ("tls-verify", "chain")]), Ok(Some(tls_options.clone().any_name())));
        let with_server_name = [("tls", "true"), ("tls-verify", "false"), ("tls-server-name", "a.example")];
        assert_eq!(of(&with_server_name), Ok(Some(tls_options.server_name("a.example").any_certificate())));
        assert_eq!(of(&[("tls", "true"), ("tls-verify", "x")]).unwrap_err().key, "tls-verify");
        let url = [("tls", "true"), ("tls-server-name", "https://a.example/")];
        assert_eq!(of(&url).unwrap_err().key, "tls-server-name");
    }
}
