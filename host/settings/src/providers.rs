//! `[access.oidc]` and `[access.ldap]`: identity providers.

use super::reader::SectionReader;
use ::http::Uri;
use muster_base::secret::Secret;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

/// `[access.oidc]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OidcSettings {
    /// The provider's issuer identifier.
    pub issuer: String,
    /// Muster's client id at the provider.
    pub client_id: String,
    /// A literal or `secret:NAME`; `None` for a public client.
    pub client_secret: Option<Secret>,
    /// The console's address in browsers, without a slash at its end.
    pub console_url: String,
    /// The scopes to request, including `openid`.
    pub scopes: Vec<String>,
    /// The claim with the person's name.
    pub name_claim: String,
    /// The claim with the person's groups.
    pub groups_claim: String,
    /// A PEM file with further trusted CAs.
    pub ca: Option<PathBuf>,
    /// Whether `http://` is allowed off loopback.
    pub insecure: bool,
}

/// `[access.ldap]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LdapSettings {
    /// The servers of one directory. At least one.
    pub urls: Vec<String>,
    /// Whether `ldap://` connections are upgraded to TLS.
    pub start_tls: bool,
    /// A PEM file with further trusted CAs.
    pub ca: Option<PathBuf>,
    /// The DN that searches, and its password: a literal or `secret:NAME`. `None` to search anonymously.
    pub bind: Option<(String, Secret)>,
    /// Where users are searched.
    pub base: String,
    /// Finds the user `{name}`.
    pub user_filter: String,
    /// The attribute with the user's name.
    pub name_attribute: String,
    /// Where groups are searched.
    pub group_base: String,
    /// Finds the groups of the user `{dn}` or `{name}`.
    pub group_filter: String,
    /// Time for a whole login. The default is below the 3 s that SDKs wait.
    pub timeout: Duration,
}

/// Returns a string that must not be blank. It is required if it has no default.
fn text(section: &mut SectionReader<'_>, key: &'static str, default: Option<&str>) -> String {
    let value: Option<String> = if default.is_some() { section.optional(key) } else { section.required(key) };
    if value.as_ref().is_some_and(|value| value.trim().is_empty()) {
        section.problem(key, "must not be blank");
    }
    value.unwrap_or_else(|| default.unwrap_or_default().into())
}

/// Checks that `url` has the scheme `plain`, or the one with TLS. The messages omit it, as it may
/// hold a password.
pub(super) fn check_url(section: &SectionReader<'_>, key: &str, url: &str, plain: &str, allows_plain: bool) {
    let parsed = url.parse::<Uri>().ok().filter(|_| !url.contains(['?', '#', '@', ';']));
    let parts = parsed.as_ref().and_then(|url| Some((url.scheme_str()?.strip_prefix(plain)?, url.host()?)));
    match parts.filter(|(_, host)| !host.is_empty()) {
        Some(("s", _)) => {}
        Some(("", host)) if allows_plain || is_loopback(host) => {}
        Some(("", _)) => {
            let or_upgrade = if plain == "ldap" { " or start-tls = true" } else { "" };
            let advice = format!("use {plain}s://{or_upgrade}, or set insecure = true");
            section.problem(key, format!("would send credentials unencrypted: {advice}"));
        }
        _ => section.problem(key, format!("must be a URL like {plain}s://HOST, without a user or a query")),
    }
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

impl OidcSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let insecure = section.get("insecure", false);
        let [issuer, console_url] = ["issuer", "console-url"].map(|key| {
            let url: Option<String> = section.required(key);
            url.inspect(|url| check_url(section, key, url, "http", insecure)).unwrap_or_default()
        });
        let mut scopes = section.get("scopes", vec!["profile".to_owned()]);
        scopes.retain(|scope| scope != "openid");
        scopes.insert(0, "openid".into());
        Self {
            issuer,
            client_id: text(section, "client-id", None),
            client_secret: section.optional("client-secret"),
            console_url: console_url.trim_end_matches('/').into(),
            scopes,
            name_claim: text(section, "name-claim", Some("preferred_username")),
            groups_claim: text(section, "groups-claim", Some("groups")),
            ca: section.optional("ca"),
            insecure,
        }
    }
}

impl LdapSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let start_tls = section.get("start-tls", false);
        let insecure = section.get("insecure", false);
        let urls: Option<Vec<String>> = section.required("urls");
        if urls.as_ref().is_some_and(Vec::is_empty) {
            section.problem("urls", "must name a server");
        }
        let urls = urls.unwrap_or_default();
        urls.iter().for_each(|url| check_url(section, "urls", url, "ldap", start_tls || insecure));
        let dn = section.optional::<String>("bind-dn");
        let password = section.optional::<Secret>("bind-password");
        if dn.is_some() != password.is_some() {
            section.problem("bind-password", "and bind-dn must be set together");
        }
        let base = text(section, "base", None);
        let settings = Self {
            urls,
            start_tls,
            ca: section.optional("ca"),
            bind: dn.zip(password),
            user_filter: text(section, "user-filter", Some("(uid={name})")),
            name_attribute: text(section, "name-attribute", Some("uid")),
            group_base: text(section, "group-base", Some(&base)),
            group_filter: text(section, "group-filter", Some("(member={dn})")),
            base,
            timeout: section.within(
                "timeout",
                Duration::from_secs(2),
                &(Duration::from_millis(100)..=Duration::from_secs(60)),
            ),
        };
        if !settings.user_filter.contains("{name}") {
            section.problem("user-filter", "must contain {name}, as in \"(uid={name})\"");
        }
        // Otherwise everyone would be in every group.
        if !["{dn}", "{name}"].iter().any(|part| settings.group_filter.contains(part)) {
            section.problem("group-filter", "must contain {dn} or {name}, as in \"(member={dn})\"");
        }
        settings
    }
}

#[cfg(test)]
mod tests {
    use crate::Settings;

    const OIDC: &str = "[access.oidc]\nclient-id = 'muster'\nconsole-url = 'http://127.0.0.1:8848/nacos/'\n";
    const LDAP: &str = "[access.ldap]\nbase = 'dc=example'\n";

    fn read(section: &str, rest: &str) -> Result<Settings, String> {
        Settings::parse("test", &format!("{section}{rest}"), []).map_err(|problems| problems.to_string())
    }

    #[test]
    fn defaults_complete_a_provider() {
        let oidc =
            read(OIDC, "issuer = 'https://id.example/'\nscopes = ['groups']").unwrap().access.oidc.unwrap();
        assert_eq!(
            (&*oidc.issuer, &*oidc.console_url),
            ("https://id.example/", "http://127.0.0.1:8848/nacos")
        );
        assert_eq!(oidc.scopes, ["openid", "groups"]);
        let urls = [("MUSTER_ACCESS__LDAP__URLS".to_owned(), "ldaps://a, ldaps://b:1636".to_owned())];
        let ldap = Settings::parse("test", LDAP, urls).unwrap().access.ldap.unwrap();
        assert_eq!(ldap.urls, ["ldaps://a", "ldaps://b:1636"]);
        assert_eq!((&*ldap.group_base, ldap.bind), ("dc=example", None));
    }

    #[test]
    fn unencrypted_connections_need_loopback_or_consent() {
        for (section, rest, is_valid) in [
            (OIDC, "issuer = 'http://id.example'", false),
            (OIDC, "issuer = 'http://localhost.example'", false),
            (OIDC, "issuer = 'http://id.example'\ninsecure = true", true),
            (OIDC, "issuer = 'http://[::1]:8080'", true),
            (LDAP, "urls = ['ldaps://a', 'ldap://b']", false),
            (LDAP, "urls = ['ldap://a']\nstart-tls = true", true),
            (LDAP, "urls = ['ldap://127.0.0.1']", true),
        ] {
            let error = read(section, rest).err();
            assert_eq!(
                error.map(|error| error.contains("unencrypted")),
                (!is_valid).then_some(true),
                "{rest}"
            );
        }
    }

    #[test]
    fn invalid_settings_are_named() {
        for (section, rest, expected) in [
            (OIDC, "", "access.oidc.issuer: is required"),
            (OIDC, "issuer = 'https://me:pw@id.example'", "access.oidc.issuer: must be a URL"),
            (LDAP, "urls = []", "must name a server"),
            (LDAP, "urls = ['ldapi://a']", "access.ldap.urls: must be a URL"),
            (LDAP, "urls = ['ldaps://a']\nbind-dn = 'cn=a'", "must be set together"),
            (LDAP, "urls = ['ldaps://a']\nuser-filter = '(uid={0})'", "must contain {name}"),
            (LDAP, "urls = ['ldaps://a']\ngroup-filter = '(cn=*)'", "must contain {dn} or {name}"),
        ] {
            let error = read(section, rest).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
