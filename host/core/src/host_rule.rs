//! Rules that name hosts and ports, as plugin manifests request them and operators grant them.

mod in_force;

pub use in_force::in_force;

use crate::network::{self, leads_to, special};
use core::net::IpAddr;
use ipnet::IpNet;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use std::{fmt, ops::RangeInclusive, str::FromStr};

/// `NAME:PORTS`, `ADDRESS:PORTS` or `NETWORK:PORTS`, such as `auth.example:443`, `10.1.0.0/16:8000-8100`,
/// `[fd00::/8]:*`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostRule {
    place: Place,
    low: u16,
    high: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    /// Lower case, without a trailing dot.
    Name(String),
    Network(IpNet),
}

/// Error for a malformed [`HostRule`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{text:?} is not a host with ports, such as \"auth.example:443\", \"10.1.0.0/16:8000-8100\" or \"[fd00::/8]:*\"{why}"
)]
pub struct NotAHost {
    text: String,
    why: &'static str,
}

impl HostRule {
    /// Returns the narrowest rule that allows this destination: by name unless the address is restricted,
    /// otherwise by address.
    pub fn allowing(name: Option<&str>, address: IpAddr, port: u16) -> Self {
        let address = address.to_canonical();
        let place = match name {
            Some(name) if special(address).is_none() && is_name(name) => Place::Name(plain(name)),
            _ => Place::Network(IpNet::from(address)),
        };
        Self { place, low: port, high: port }
    }

    /// Returns whether the rule matches this destination. Names never match restricted addresses.
    pub fn matches(&self, name: Option<&str>, address: IpAddr, port: u16) -> bool {
        (self.low..=self.high).contains(&port)
            && match &self.place {
                Place::Network(net) => leads_to(net, address),
                Place::Name(known) => {
                    name.is_some_and(|name| plain(name) == *known) && special(address).is_none()
                }
            }
    }
}

impl FromStr for HostRule {
    type Err = NotAHost;

    fn from_str(text: &str) -> Result<Self, NotAHost> {
        let wrong = |why| NotAHost { text: text.chars().take(256).collect(), why };
        let (place, ports) = text.rsplit_once(':').ok_or_else(|| wrong(": the ports are missing"))?;
        let ports = ports_of(ports).ok_or_else(|| wrong(""))?;
        let place = place_of(place).map_err(wrong)?;
        Ok(Self { place, low: *ports.start(), high: *ports.end() })
    }
}

fn ports_of(text: &str) -> Option<RangeInclusive<u16>> {
    if text == "*" {
        return Some(1..=u16::MAX);
    }
    let (low, high) = text.split_once('-').unwrap_or((text, text));
    let number = |text: &str| text.parse::<u16>().ok().filter(|port| *port > 0);
    let (low, high) = (number(low)?, number(high)?);
    (low <= high).then_some(low..=high)
}

fn place_of(text: &str) -> Result<Place, &'static str> {
    if let Some(inner) = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        return network_of(inner).filter(|_| inner.contains(':')).ok_or("")?;
    }
    if text.contains(':') {
        return Err("; enclose IPv6 addresses in [ ]");
    }
    match network_of(text) {
        Some(place) => place,
        None if is_name(text) => Ok(Place::Name(plain(text))),
        None => Err(""),
    }
}

fn network_of(text: &str) -> Option<Result<Place, &'static str>> {
    let beyond = |_| ": the address has bits set beyond the prefix length";
    Some(network::network(text)?.map(Place::Network).map_err(beyond))
}

/// Returns whether `text` is a host name that no resolver could interpret as an address.
fn is_name(text: &str) -> bool {
    let name = text.strip_suffix('.').unwrap_or(text);
    let label = |label: &str| {
        let inside = label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'));
        (1..=63).contains(&label.len()) && inside
    };
    let last_is_a_word =
        name.rsplit('.').next().is_some_and(|last| last.starts_with(|c: char| c.is_ascii_alphabetic()));
    name.len() <= 253 && last_is_a_word && name.split('.').all(label)
}

fn plain(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

impl fmt::Display for HostRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Place::Name(name) => f.write_str(name)?,
            Place::Network(net) => {
                let whole = net.prefix_len() == net.max_prefix_len();
                let text = if whole { net.addr().to_string() } else { net.to_string() };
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
    fn a_rule_is_written_as_it_was_read() {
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
        let same = |text: &str| text.parse::<HostRule>().unwrap().to_string();
        assert_eq!(same("Auth.Example.:443"), "auth.example:443");
        assert_eq!(same("[::ffff:10.0.0.0/104]:443"), "10.0.0.0/8:443");
        assert_eq!(same("[::ffff:10.1.2.3]:443-443"), "10.1.2.3:443");
    }

    #[test]
    fn what_is_no_rule_is_refused_with_examples() {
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
        assert!("10.1.2.3/8:1".parse::<HostRule>().unwrap_err().to_string().contains("beyond the prefix length"));
        assert!("fd00::1:443".parse::<HostRule>().unwrap_err().to_string().ends_with("enclose IPv6 addresses in [ ]"));
    }
}
