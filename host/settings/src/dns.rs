//! `[dns]`: the DNS interface.

use super::access::AccessMode;
use super::reader::SectionReader;
use super::tree::SettingValue;
use super::values::{FromSetting, count};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Leaves room below the domain for the longest name that the node generates.
const MAX_DOMAIN_LENGTH: usize = 128;
/// From what every client accepts (RFC 1035) to what an IPv4 datagram holds.
const UDP_SIZES: RangeInclusive<u16> = 512..=65_507;

/// `[dns]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsSettings {
    /// Listen address for UDP and TCP. The interface is off without one.
    pub bind: Option<SocketAddr>,
    /// The zone, in lower case and without the final dot.
    pub domain: String,
    /// The namespaces to serve; `None` for all.
    pub namespaces: Option<BTreeSet<String>>,
    /// The time for which resolvers may cache an answer.
    pub ttl: Duration,
    /// Maximum size of a UDP response in bytes, whatever the client offers.
    pub max_udp_size: u16,
    /// Maximum number of TCP connections.
    pub max_connections: NonZeroUsize,
    /// Time for a TCP client to send a query and read the answer.
    pub idle_timeout: Duration,
}

impl DnsSettings {
    pub(super) fn read(section: &mut SectionReader<'_>, clients: AccessMode) -> Self {
        let hour = Duration::from_secs(3600);
        let timeouts = Duration::from_millis(10)..=hour;
        let settings = Self {
            bind: section.optional("bind"),
            domain: section.get("domain", "nacos".to_owned()).trim_end_matches('.').to_ascii_lowercase(),
            namespaces: section.optional("namespaces").map(|NamespaceIds(ids)| ids),
            ttl: section.within("ttl", Duration::from_secs(5), &(Duration::ZERO..=hour)),
            // The default is the most that HAProxy recommends for UDP.
            max_udp_size: section.within("max-udp-size", 8_192, &UDP_SIZES),
            max_connections: section.get("max-connections", count(512)),
            idle_timeout: section.within("idle-timeout", Duration::from_secs(10), &timeouts),
        };
        if settings.domain.len() > MAX_DOMAIN_LENGTH || !settings.domain.split('.').all(is_label) {
            section.problem("domain", "must be a domain name of at most 128 characters, such as \"nacos\"");
        }
        if settings.ttl.subsec_nanos() != 0 {
            section.problem("ttl", "must be whole seconds");
        }
        if settings.bind.is_some() && clients == AccessMode::Login && settings.namespaces.is_none() {
            section.problem(
                "namespaces",
                "is required while clients must log in, because DNS has no logins. List the namespaces whose \
                 addresses anyone may see, such as [\"public\"]",
            );
        }
        settings
    }
}

fn is_label(text: &str) -> bool {
    (1..64).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
}

struct NamespaceIds(BTreeSet<String>);

impl FromSetting for NamespaceIds {
    const IS_LIST: bool = true;

    fn read(node: &SettingValue) -> Result<Self, String> {
        let ids =
            node.strings::<BTreeSet<_>>().filter(|ids| !ids.is_empty() && ids.iter().all(|id| is_label(id)));
        ids.map(Self).ok_or_else(|| "a list of namespace ids, such as [\"public\", \"dev\"]".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use crate::Settings;

    #[test]
    fn namespaces_must_be_listed_while_clients_log_in() {
        let text = "[access]\nclients = \"login\"\n[dns]\nbind = \"127.0.0.1:8600\"\ndomain = \"Svc.Test.\"";
        let error = Settings::parse("f", text, []).unwrap_err().to_string();
        assert!(error.contains("dns.namespaces: is required"), "{error}");
        let listed = [("MUSTER_DNS__NAMESPACES".to_owned(), "public, dev".to_owned())];
        let dns = Settings::parse("f", text, listed).unwrap().dns;
        assert_eq!(dns.domain, "svc.test");
        assert_eq!(Vec::from_iter(dns.namespaces.unwrap()), ["dev", "public"]);
    }

    #[test]
    fn invalid_values_are_refused() {
        for line in [
            "domain = \".\"",
            "domain = \"a..b\"",
            "ttl = \"500ms\"",
            "max-udp-size = 511",
            "namespaces = [\"*\"]",
        ] {
            assert!(Settings::parse("f", &format!("[dns]\n{line}"), []).is_err(), "{line}");
        }
    }
}
