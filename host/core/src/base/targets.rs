//! Allow-list for health check targets.
//!
//! Any client that can register an instance chooses an address that this node connects to repeatedly. For a
//! host name, the resolved address is checked before each connection.

use crate::base::network::{self, embedded_ipv4, network_allows, v4, v6};
use core::fmt;
use core::net::IpAddr;
use core::str::FromStr;
use ipnet::IpNet;

/// The networks that health checks may connect to. An address must be allowed by one rule and excluded by
/// none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetAllowList(Vec<TargetRule>);

impl Default for TargetAllowList {
    /// All but link-local and metadata addresses.
    fn default() -> Self {
        Self(
            [AddressSet::Any, AddressSet::Loopback]
                .map(|addresses| TargetRule { excludes: false, addresses })
                .to_vec(),
        )
    }
}

/// Error for an address that health checks may not connect to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this node may not dial {address} for health checks: {}",
    if *excluded { "the setting health.targets excludes it" } else {
        "the setting health.targets does not name it"
    }
)]
pub struct TargetDenied {
    /// The address.
    pub address: IpAddr,
    /// True if a rule excludes it, false if no rule allows it.
    pub excluded: bool,
}

impl TargetAllowList {
    /// Returns a list that allows only this machine.
    pub fn loopback() -> Self {
        Self(vec![TargetRule { excludes: false, addresses: AddressSet::Loopback }])
    }

    /// Returns a list that allows the private networks of RFC 1918 and RFC 4193.
    pub fn private() -> Self {
        Self(vec![TargetRule { excludes: false, addresses: AddressSet::Private }])
    }

    /// Creates a list from `rules`, in any order. An empty list allows nothing.
    ///
    /// # Errors
    /// Returns [`OnlyExclusions`] if all rules are exclusions.
    pub fn new(rules: Vec<TargetRule>) -> Result<Self, OnlyExclusions> {
        if !rules.is_empty() && rules.iter().all(|rule| rule.excludes) {
            return Err(OnlyExclusions);
        }
        Ok(Self(rules))
    }

    /// Returns the rules in their original order.
    pub fn rules(&self) -> &[TargetRule] {
        &self.0
    }

    /// Checks whether `address` is allowed.
    ///
    /// # Errors
    /// Returns [`TargetDenied`] if it is not.
    pub fn check(&self, address: IpAddr) -> Result<(), TargetDenied> {
        let address = address.to_canonical();
        let excluded = self.0.iter().any(|rule| rule.excludes && rule.addresses.contains(address));
        let listed = self.0.iter().any(|rule| !rule.excludes && rule.addresses.allows(address));
        if listed && !excluded { Ok(()) } else { Err(TargetDenied { address, excluded }) }
    }

    /// Checks the host of an instance. Names pass; they are checked after resolution.
    ///
    /// # Errors
    /// Returns [`TargetDenied`] for an address that is not allowed.
    pub fn check_host(&self, host: &str) -> Result<(), TargetDenied> {
        network::parse_ip_literal(host).map_or(Ok(()), |address| self.check(address))
    }
}

/// One entry of the list: `any`, `private`, `loopback`, `link-local`, an address or a network. A leading `!`
/// excludes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetRule {
    excludes: bool,
    addresses: AddressSet,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum AddressSet {
    Any,
    Private,
    Loopback,
    LinkLocal,
    Network(IpNet),
}

const ANY: [IpNet; 2] = [v4(0, 0, 0, 0, 0), v6([0; 8], 0)];
/// Source: RFC 1918, RFC 4193.
const PRIVATE: [IpNet; 4] =
    [v4(10, 0, 0, 0, 8), v4(172, 16, 0, 0, 12), v4(192, 168, 0, 0, 16), v6([0xfc00, 0, 0, 0, 0, 0, 0, 0], 7)];
/// Includes the unspecified addresses, which Linux treats as loopback.
const LOOPBACK: [IpNet; 4] =
    [v4(127, 0, 0, 0, 8), v6([0, 0, 0, 0, 0, 0, 0, 1], 128), v4(0, 0, 0, 0, 32), v6([0; 8], 128)];
const LINK_LOCAL: [IpNet; 2] = [v4(169, 254, 0, 0, 16), v6([0xfe80, 0, 0, 0, 0, 0, 0, 0], 10)];

const KEYWORDS: [(&str, AddressSet); 4] = [
    ("any", AddressSet::Any),
    ("private", AddressSet::Private),
    ("loopback", AddressSet::Loopback),
    ("link-local", AddressSet::LinkLocal),
];

impl AddressSet {
    fn networks(&self) -> &[IpNet] {
        match self {
            Self::Any => &ANY,
            Self::Private => &PRIVATE,
            Self::Loopback => &LOOPBACK,
            Self::LinkLocal => &LINK_LOCAL,
            Self::Network(net) => std::slice::from_ref(net),
        }
    }

    /// Matches restricted addresses only if they are listed explicitly.
    fn allows(&self, address: IpAddr) -> bool {
        self.networks().iter().any(|net| network_allows(net, address))
    }

    /// Also matches restricted addresses and embedded IPv4 addresses.
    fn contains(&self, address: IpAddr) -> bool {
        let both = [Some(address), embedded_ipv4(address).map(IpAddr::V4)];
        both.iter().flatten().any(|address| self.networks().iter().any(|net| net.contains(address)))
    }
}

/// Error for a malformed [`TargetRule`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTargetRule {
    /// The address has bits set beyond the prefix length.
    #[error("{0:?} has bits set beyond the prefix length; write \"{1}\"")]
    HostBitsSet(String, TargetRule),
    /// Not a keyword, address or network.
    #[error(
        "{0:?} is none of \"any\", \"private\", \"loopback\", \"link-local\", an address such as \
         \"10.1.2.3\" and a network such as \"10.1.0.0/16\""
    )]
    Unknown(String),
}

/// Error for a list that has only exclusions and so allows nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "it has only exclusions and allows nothing; add \"any\" and \"loopback\", or write [] to deny all targets"
)]
pub struct OnlyExclusions;

impl FromStr for TargetRule {
    type Err = InvalidTargetRule;

    fn from_str(text: &str) -> Result<Self, InvalidTargetRule> {
        let bare = text.strip_prefix('!');
        let excludes = bare.is_some();
        let name = bare.unwrap_or(text);
        if let Some((_, addresses)) = KEYWORDS.into_iter().find(|(keyword, _)| *keyword == name) {
            return Ok(Self { excludes, addresses });
        }
        let net = network::parse_network(name).ok_or_else(|| InvalidTargetRule::Unknown(text.to_owned()))?;
        let rule = |net| Self { excludes, addresses: AddressSet::Network(net) };
        net.map(rule).map_err(|truncated| InvalidTargetRule::HostBitsSet(text.to_owned(), rule(truncated)))
    }
}

impl fmt::Display for TargetRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.excludes { "!" } else { "" })?;
        match &self.addresses {
            AddressSet::Network(net) if net.prefix_len() == net.max_prefix_len() => {
                write!(f, "{}", net.addr())
            }
            AddressSet::Network(net) => write!(f, "{net}"),
            keyword => {
                let known = KEYWORDS.iter().find(|(_, addresses)| addresses == keyword);
                f.write_str(known.map_or("", |(keyword, _)| keyword))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn targets(rules: &[&str]) -> TargetAllowList {
        TargetAllowList::new(rules.iter().map(|rule| rule.parse().unwrap()).collect()).unwrap()
    }

    fn allowed(targets: &TargetAllowList, address: &str) -> bool {
        targets.check_host(address).is_ok()
    }

    /// Link-local and cloud metadata addresses, in various notations.
    const RESTRICTED_ADDRESSES: [&str; 22] = [
        "169.254.0.1",
        "169.254.169.254",
        "169.254.170.2",
        "fe80::1",
        "fe80::1%eth0",
        "[fe80::a9fe:a9fe]",
        "100.100.100.200",
        "100.96.0.96",
        "168.63.129.16",
        "192.0.0.192",
        "fd00:ec2::254",
        "fd00:ec2::23",
        "fd20:ce::254",
        "fd00:c1::a9fe:a9fe",
        "fd00:42::42",
        "fd00:a9fe:a9fe::1",
        "fd00:100::100:200",
        "::ffff:169.254.169.254",
        "::ffff:100.100.100.200",
        "64:ff9b::a9fe:a9fe",
        "64:ff9b:1::a9fe:a9fe",
        "2002:a9fe:a9fe::1",
    ];

    #[test]
    fn default_allows_all_but_link_local_and_metadata_addresses() {
        let default = TargetAllowList::default();
        for good in [
            "10.0.0.5",
            "192.168.1.1",
            "100.64.0.1",
            "8.8.8.8",
            "2001:db8::1",
            "fd12::1",
            "127.0.0.1",
            "::1",
            "0.0.0.0",
            "::ffff:127.0.0.1",
            "::ffff:10.0.0.1",
            "64:ff9b::a00:1",
        ] {
            assert!(allowed(&default, good), "{good}");
        }
        for bad in RESTRICTED_ADDRESSES {
            assert!(!allowed(&default, bad), "{bad}");
        }
    }

    #[test]
    fn restricted_addresses_are_allowed_when_listed() {
        for (rule, address, is_allowed) in [
            ("169.254.169.254", "169.254.169.254", true),
            ("169.254.169.254", "::ffff:169.254.169.254", true),
            ("::ffff:169.254.169.254", "169.254.169.254", true),
            ("link-local", "169.254.1.1", true),
            ("link-local", "fe80::1%eth0", true),
            ("link-local", "169.254.169.254", false),
            ("169.254.0.0/16", "169.254.1.1", true),
            ("169.254.0.0/16", "169.254.169.254", false),
            ("169.254.0.0/15", "169.254.1.1", false),
            ("fd00:ec2::254", "fd00:ec2::254", true),
            ("private", "fd00:ec2::254", false),
            ("private", "fd12::1", true),
            ("private", "172.31.0.1", true),
            ("private", "172.32.0.1", false),
            ("private", "8.8.8.8", false),
            ("any", "127.0.0.1", false),
            ("loopback", "127.9.9.9", true),
            ("loopback", "0.0.0.0", true),
            ("loopback", "0.1.2.3", false),
            ("loopback", "10.0.0.1", false),
            ("10.1.0.0/16", "10.1.255.255", true),
            ("10.1.0.0/16", "10.2.0.0", false),
        ] {
            assert_eq!(allowed(&targets(&[rule]), address), is_allowed, "{rule} and {address}");
        }
    }

    #[test]
    fn exclusions_apply_in_any_order_and_address_form() {
        for rules in [["any", "!10.1.0.0/16"], ["!10.1.0.0/16", "any"], ["10.1.2.3", "!10.1.0.0/16"]] {
            let targets = targets(&rules);
            for address in ["10.1.2.3", "::ffff:10.1.2.3", "64:ff9b::a01:203", "2002:a01:203::1"] {
                let denied = targets.check_host(address).unwrap_err();
                assert!(denied.excluded, "{rules:?} and {address}");
            }
        }
        assert!(allowed(&targets(&["any", "!10.1.0.0/16"]), "10.2.0.1"));
        assert!(!allowed(&targets(&["any", "loopback", "!loopback"]), "127.0.0.1"));
    }

    #[test]
    fn empty_list_denies_all_addresses_and_names_are_checked_later() {
        assert!(!allowed(&targets(&[]), "127.0.0.1") && !allowed(&targets(&[]), "10.0.0.1"));
        assert!(allowed(&targets(&[]), "db.example"));
        assert_eq!(TargetAllowList::new(vec!["!10.0.0.1".parse().unwrap()]), Err(OnlyExclusions));
    }

    #[test]
    fn denial_names_the_setting() {
        let message = |rules: &[&str]| targets(rules).check_host("10.0.0.1").unwrap_err().to_string();
        let prefix = "this node may not dial 10.0.0.1 for health checks: the setting health.targets ";
        assert_eq!(message(&["loopback"]), format!("{prefix}does not name it"));
        assert_eq!(message(&["any", "!private"]), format!("{prefix}excludes it"));
    }

    #[test]
    fn rules_round_trip_and_errors_suggest_a_fix() {
        for text in ["any", "!private", "loopback", "link-local", "10.1.2.3", "!10.1.0.0/16", "fd00::/8"] {
            assert_eq!(text.parse::<TargetRule>().unwrap().to_string(), text);
        }
        let message = |text: &str| text.parse::<TargetRule>().unwrap_err().to_string();
        assert!(message("!10.1.2.3/16").ends_with("write \"!10.1.0.0/16\""), "{}", message("!10.1.2.3/16"));
        for invalid in ["", "!", "all", "localhost", "10.0.0.1:80", "[::1]", "10.0.0.0/33", "! any", "!!any"]
        {
            assert!(message(invalid).contains("none of \"any\""), "{invalid}");
        }
    }

    proptest! {
        #[test]
        fn any_never_allows_a_restricted_address(bits: u128, v4: bool) {
            let address = if v4 { IpAddr::V4((bits as u32).into()) } else { IpAddr::V6(bits.into()) };
            let is_restricted = network::restricted_network(address.to_canonical()).is_some();
            prop_assert_eq!(targets(&["any"]).check(address).is_err(), is_restricted);
        }
    }
}
