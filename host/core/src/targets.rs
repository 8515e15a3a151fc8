//! Allow-list for health check targets.
//!
//! Any client that can register an instance chooses an address that this node connects to repeatedly. For a
//! host name, the resolved address is checked before each connection.

use crate::network::{self, leads_to, translated, v4, v6};
use core::fmt;
use core::net::IpAddr;
use core::str::FromStr;
use ipnet::IpNet;

/// The networks that health checks may connect to. An address must be allowed by one rule and excluded by
/// none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Targets(Vec<TargetRule>);

impl Default for Targets {
    /// All but link-local and metadata addresses.
    fn default() -> Self {
        Self([Whom::Any, Whom::Loopback].map(|whom| TargetRule { excludes: false, whom }).to_vec())
    }
}

/// Error for an address that health checks may not connect to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this node may not dial {address} for health checks: {}",
    if *excluded { "the setting health.targets excludes it" } else { "the setting health.targets does not name it" }
)]
pub struct OffLimits {
    /// The address.
    pub address: IpAddr,
    /// True if a rule excludes it, false if no rule allows it.
    pub excluded: bool,
}

impl Targets {
    /// This machine only.
    pub fn loopback() -> Self {
        Self(vec![TargetRule { excludes: false, whom: Whom::Loopback }])
    }

    /// The private networks of RFC 1918 and RFC 4193.
    pub fn private() -> Self {
        Self(vec![TargetRule { excludes: false, whom: Whom::Private }])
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

    /// The rules, as they were given.
    pub fn rules(&self) -> &[TargetRule] {
        &self.0
    }

    /// Checks whether `address` is allowed.
    ///
    /// # Errors
    /// Returns [`TargetDenied`] if it is not.
    pub fn judge(&self, address: IpAddr) -> Result<(), OffLimits> {
        let address = address.to_canonical();
        let excluded = self.0.iter().any(|rule| rule.excludes && rule.whom.holds(address));
        let named = self.0.iter().any(|rule| !rule.excludes && rule.whom.allows(address));
        if named && !excluded { Ok(()) } else { Err(OffLimits { address, excluded }) }
    }

    /// Checks the host of an instance. Names pass; they are checked after resolution.
    ///
    /// # Errors
    /// Returns [`TargetDenied`] for an address that is not allowed.
    pub fn judge_host(&self, host: &str) -> Result<(), OffLimits> {
        network::literal(host).map_or(Ok(()), |address| self.judge(address))
    }
}

/// One entry of the list: `any`, `private`, `loopback`, `link-local`, an address or a network. A leading `!`
/// excludes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetRule {
    excludes: bool,
    whom: Whom,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Whom {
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
/// With the unspecified addresses, which Linux connects to itself.
const LOOPBACK: [IpNet; 4] =
    [v4(127, 0, 0, 0, 8), v6([0, 0, 0, 0, 0, 0, 0, 1], 128), v4(0, 0, 0, 0, 32), v6([0; 8], 128)];
const LINK_LOCAL: [IpNet; 2] = [v4(169, 254, 0, 0, 16), v6([0xfe80, 0, 0, 0, 0, 0, 0, 0], 10)];

const WORDS: [(&str, Whom); 4] = [
    ("any", Whom::Any),
    ("private", Whom::Private),
    ("loopback", Whom::Loopback),
    ("link-local", Whom::LinkLocal),
];

impl Whom {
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
        self.networks().iter().any(|net| leads_to(net, address))
    }

    /// Also matches restricted addresses and embedded IPv4 addresses.
    fn holds(&self, address: IpAddr) -> bool {
        let both = [Some(address), translated(address).map(IpAddr::V4)];
        both.iter().flatten().any(|address| self.networks().iter().any(|net| net.contains(address)))
    }
}

/// Error for a malformed [`TargetRule`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotATarget {
    /// The address has bits set beyond the prefix length.
    #[error("{0:?} has bits set beyond the prefix length; write \"{1}\"")]
    TooLong(String, TargetRule),
    /// Not a keyword, address or network.
    #[error(
        "{0:?} is none of \"any\", \"private\", \"loopback\", \"link-local\", an address such as \"10.1.2.3\" and a network such \
         as \"10.1.0.0/16\""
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
    type Err = NotATarget;

    fn from_str(text: &str) -> Result<Self, NotATarget> {
        let bare = text.strip_prefix('!');
        let (excludes, name) = (bare.is_some(), bare.unwrap_or(text));
        if let Some((_, whom)) = WORDS.into_iter().find(|(word, _)| *word == name) {
            return Ok(Self { excludes, whom });
        }
        let net = network::network(name).ok_or_else(|| NotATarget::Unknown(text.to_owned()))?;
        let rule = |net| Self { excludes, whom: Whom::Network(net) };
        net.map(rule).map_err(|meant| NotATarget::TooLong(text.to_owned(), rule(meant)))
    }
}

impl fmt::Display for TargetRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.excludes { "!" } else { "" })?;
        match &self.whom {
            Whom::Network(net) if net.prefix_len() == net.max_prefix_len() => write!(f, "{}", net.addr()),
            Whom::Network(net) => write!(f, "{net}"),
            word => {
                let known = WORDS.iter().find(|(_, whom)| whom == word);
                f.write_str(known.map_or("", |(word, _)| word))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn targets(rules: &[&str]) -> Targets {
        Targets::new(rules.iter().map(|rule| rule.parse().unwrap()).collect()).unwrap()
    }

    fn allowed(targets: &Targets, address: &str) -> bool {
        targets.judge_host(address).is_ok()
    }

    /// Link-local and cloud metadata addresses, in various notations.
    const NAMED_ONLY: [&str; 22] = [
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
    fn by_default_all_are_dialled_but_link_local_and_metadata_addresses() {
        let default = Targets::default();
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
        for bad in NAMED_ONLY {
            assert!(!allowed(&default, bad), "{bad}");
        }
    }

    #[test]
    fn what_has_to_be_named_is_allowed_when_it_is() {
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
    fn an_exclusion_counts_wherever_it_stands_and_whatever_the_address_wears() {
        for rules in [["any", "!10.1.0.0/16"], ["!10.1.0.0/16", "any"], ["10.1.2.3", "!10.1.0.0/16"]] {
            let targets = targets(&rules);
            for address in ["10.1.2.3", "::ffff:10.1.2.3", "64:ff9b::a01:203", "2002:a01:203::1"] {
                let refused = targets.judge_host(address).unwrap_err();
                assert!(refused.excluded, "{rules:?} and {address}");
            }
        }
        assert!(allowed(&targets(&["any", "!10.1.0.0/16"]), "10.2.0.1"));
        assert!(!allowed(&targets(&["any", "loopback", "!loopback"]), "127.0.0.1"));
    }

    #[test]
    fn nobody_is_dialled_without_a_rule_and_a_name_is_judged_later() {
        assert!(!allowed(&targets(&[]), "127.0.0.1") && !allowed(&targets(&[]), "10.0.0.1"));
        assert!(allowed(&targets(&[]), "db.example"));
        assert_eq!(Targets::new(vec!["!10.0.0.1".parse().unwrap()]), Err(OnlyExclusions));
    }

    #[test]
    fn a_refusal_says_which_setting_it_comes_from() {
        let says = |rules: &[&str]| targets(rules).judge_host("10.0.0.1").unwrap_err().to_string();
        let refused = "this node may not dial 10.0.0.1 for health checks: the setting health.targets ";
        assert_eq!(says(&["loopback"]), format!("{refused}does not name it"));
        assert_eq!(says(&["any", "!private"]), format!("{refused}excludes it"));
    }

    #[test]
    fn a_rule_reads_as_it_is_written_and_a_wrong_one_names_the_fix() {
        for text in ["any", "!private", "loopback", "link-local", "10.1.2.3", "!10.1.0.0/16", "fd00::/8"] {
            assert_eq!(text.parse::<TargetRule>().unwrap().to_string(), text);
        }
        let says = |text: &str| text.parse::<TargetRule>().unwrap_err().to_string();
        assert!(says("!10.1.2.3/16").ends_with("write \"!10.1.0.0/16\""), "{}", says("!10.1.2.3/16"));
        for wrong in ["", "!", "all", "localhost", "10.0.0.1:80", "[::1]", "10.0.0.0/33", "! any", "!!any"] {
            assert!(says(wrong).contains("none of \"any\""), "{wrong}");
        }
    }

    proptest! {
        #[test]
        fn no_special_place_is_dialled_that_is_not_named(bits: u128, v4: bool) {
            let address = if v4 { IpAddr::V4((bits as u32).into()) } else { IpAddr::V6(bits.into()) };
            let is_special = network::special(address.to_canonical()).is_some();
            prop_assert_eq!(targets(&["any"]).judge(address).is_err(), is_special);
        }
    }
}
