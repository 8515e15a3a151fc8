//! Rules that name hosts and ports, as plugin manifests request them and operators grant them.

mod effective;

pub use effective::effective_hosts;

use crate::base::network::{self, network_allows, restricted_network};
use core::net::IpAddr;
use ipnet::IpNet;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use std::{fmt, ops::RangeInclusive, str::FromStr};

/// `NAME:PORTS`, `ADDRESS:PORTS` or `NETWORK:PORTS`, such as `auth.example:443`, `10.1.0.0/16:8000-8100`,
/// `[fd00::/8]:*`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostRule {
    host: HostPattern,
    low: u16,
    high: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum HostPattern {
    /// Lower case, without a trailing dot.
    Name(String),
    Network(IpNet),
}

/// Error for a malformed [`HostRule`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{text:?} is not a host with ports, such as \"auth.example:443\", \"10.1.0.0/16:8000-8100\" or \
     \"[fd00::/8]:*\"{hint}"
)]
pub struct InvalidHostRule {
    text: String,
    hint: &'static str,
}

impl HostRule {
    /// Returns the narrowest rule that allows this destination: by name unless the address is restricted,
    /// otherwise by address.
    pub fn allowing(name: Option<&str>, address: IpAddr, port: u16) -> Self {
        let address = address.to_canonical();
        let host = match name {
            Some(name) if restricted_network(address).is_none() && is_hostname(name) => {
                HostPattern::Name(normalize_name(name))
            }
            _ => HostPattern::Network(IpNet::from(address)),
        };
        Self { host, low: port, high: port }
    }

    /// Returns whether the rule matches this destination. Names never match restricted addresses.
    pub fn matches(&self, name: Option<&str>, address: IpAddr, port: u16) -> bool {
        (self.low..=self.high).contains(&port)
            && match &self.host {
                HostPattern::Network(net) => network_allows(net, address),
                HostPattern::Name(expected) => {
                    name.is_some_and(|name| normalize_name(name) == *expected)
                        && restricted_network(address).is_none()
                }
            }
    }
}

impl FromStr for HostRule {
    type Err = InvalidHostRule;

    fn from_str(text: &str) -> Result<Self, InvalidHostRule> {
        let error = |hint| InvalidHostRule { text: text.chars().take(256).collect(), hint };
        let (host, ports) = text.rsplit_once(':').ok_or_else(|| error(": the ports are missing"))?;
        let ports = parse_ports(ports).ok_or_else(|| error(""))?;
        let host = parse_host(host).map_err(error)?;
        Ok(Self { host, low: *ports.start(), high: *ports.end() })
    }
}

fn parse_ports(text: &str) -> Option<RangeInclusive<u16>> {
    if text == "*" {
        return Some(1..=u16::MAX);
    }
    let (low, high) = text.split_once('-').unwrap_or((text, text));
    let number = |text: &str| text.parse::<u16>().ok().filter(|port| *port > 0);
    let low = number(low)?;
    let high = number(high)?;
    (low <= high).then_some(low..=high)
}

fn parse_host(text: &str) -> Result<HostPattern, &'static str> {
    if let Some(inner) = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        return parse_network(inner).filter(|_| inner.contains(':')).ok_or("")?;
    }
    if text.contains(':') {
        return Err("; enclose IPv6 addresses in [ ]");
    }
    match parse_network(text) {
        Some(host) => host,
        None if is_hostname(text) => Ok(HostPattern::Name(normalize_name(text))),
        None => Err(""),
    }
}

fn parse_network(text: &str) -> Option<Result<HostPattern, &'static str>> {
    let host_bits_error = |_| ": the address has bits set beyond the prefix length";
    Some(network::parse_network(text)?.map(HostPattern::Network).map_err(host_bits_error))
}

/// Returns whether `text` is a host name that no resolver could interpret as an address.
fn is_hostname(text: &str) -> bool {
    let name = text.strip_suffix('.').unwrap_or(text);
    let label = |label: &str| {
        let has_valid_chars =
            label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'));
        (1..=63).contains(&label.len()) && has_valid_chars
    };
    let has_alphabetic_tld =
        name.rsplit('.').next().is_some_and(|last| last.starts_with(|c: char| c.is_ascii_alphabetic()));
    name.len() <= 253 && has_alphabetic_tld && name.split('.').all(label)
}

fn normalize_name(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

impl fmt::Display for HostRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            HostPattern::Name(name) => f.write_str(name)?,
            HostPattern::Network(net) => {
                let is_single_address = net.prefix_len() == net.max_prefix_len();
                let text = if is_single_address { net.addr().to_string() } else { net.to_string() };
                if net.addr().is_ipv6() { write!(f, "[{text}]")? } else { f.write_str(&text)? }
            }
        }
        match (self.low, self.high) {
            (1, u16::MAX) => f.write_str(":*"),
            (low, high) if low == high => write!(f, ":{low}"),
            (low, high) => write!(f, ":{low}-{high}"),
        }
    }
}

impl<'de> Deserialize<'de> for HostRule {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        String::deserialize(input)?.parse().map_err(D::Error::custom)
    }
}

impl Serialize for HostRule {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        output.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_round_trip() {
        for text in [
            "auth.example:443",
            "_x.auth-1.example:1-65534",
            "10.1.2.3:80",
            "10.1.0.0/16:8000-8100",
            "[fd00::1]:80",
            "[fd00::/8]:*",
            "0.0.0.0/0:443",
        ] {
            assert_eq!(text.parse::<HostRule>().unwrap().to_string(), text);
        }
        let normalized = |text: &str| text.parse::<HostRule>().unwrap().to_string();
        assert_eq!(normalized("Auth.Example.:443"), "auth.example:443");
        assert_eq!(normalized("[::ffff:10.0.0.0/104]:443"), "10.0.0.0/8:443");
        assert_eq!(normalized("[::ffff:10.1.2.3]:443-443"), "10.1.2.3:443");
    }

    #[test]
    fn invalid_rules_are_rejected_with_examples() {
        for text in [
            "",
            "auth.example",
            ":443",
            "auth.example:0",
            "auth.example:70000",
            "a:9-1",
            "*:443",
            "*.example:443",
            "a b:443",
            "http://a:443",
            "fd00::1:443",
            "[10.0.0.1]:443",
            "[a]:443",
            "10.1.2.3/8:443",
            "10.0.0.0/33:443",
            "127.1:443",
            "0x7f000001:443",
            "a.0x7f:443",
            "1234:443",
            ".:443",
            "a..b:443",
        ] {
            let error = text.parse::<HostRule>().unwrap_err().to_string();
            assert!(error.contains("\"auth.example:443\""), "{text}: {error}");
        }
        assert!(
            "10.1.2.3/8:1".parse::<HostRule>().unwrap_err().to_string().contains("beyond the prefix length")
        );
        assert!(
            "fd00::1:443"
                .parse::<HostRule>()
                .unwrap_err()
                .to_string()
                .ends_with("enclose IPv6 addresses in [ ]")
        );
    }
}
