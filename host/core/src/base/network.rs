//! Parsing of addresses and networks, and the restricted ranges that guard against server-side request
//! forgery.
//!
//! Shared by health check targets ([`crate::base::targets`]) and the additional hosts that plugins may
//! connect to.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use ipnet::IpNet;

/// Loopback, link-local and cloud metadata ranges. Host names and wider networks never match them: a rule
/// must lie entirely within the narrowest range that contains the address.
pub const RESTRICTED_NETWORKS: [IpNet; 18] = [
    // "This host", which Linux treats as loopback. Source: RFC 1122, section 3.2.1.3.
    v4(0, 0, 0, 0, 8),
    v6([0; 8], 128),
    // loopback
    v4(127, 0, 0, 0, 8),
    v6([0, 0, 0, 0, 0, 0, 0, 1], 128),
    // link-local
    v4(169, 254, 0, 0, 16),
    v6([0xfe80, 0, 0, 0, 0, 0, 0, 0], 10),
    // metadata of AWS, GCP, Azure and others
    v4(169, 254, 169, 254, 32),
    // AWS instance services: metadata, EKS pod credentials, DNS
    v6([0xfd00, 0xec2, 0, 0, 0, 0, 0, 0], 32),
    v6([0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254], 128),
    // metadata of GCP, Oracle Cloud, Scaleway and Akamai over IPv6
    v6([0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254], 128),
    v6([0xfd00, 0xc1, 0, 0, 0, 0, 0xa9fe, 0xa9fe], 128),
    v6([0xfd00, 0x42, 0, 0, 0, 0, 0, 0x42], 128),
    v6([0xfd00, 0xa9fe, 0xa9fe, 0, 0, 0, 0, 1], 128),
    // metadata of Alibaba Cloud, Volcengine and older Oracle Cloud shapes; Azure's WireServer
    v4(100, 100, 100, 200, 32),
    v6([0xfd00, 0x100, 0, 0, 0, 0, 0x100, 0x200], 128),
    v4(100, 96, 0, 96, 32),
    v4(192, 0, 0, 192, 32),
    v4(168, 63, 129, 16, 32),
];

pub(crate) const fn v4(a: u8, b: u8, c: u8, d: u8, length: u8) -> IpNet {
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(a, b, c, d)), length)
}

pub(crate) const fn v6(s: [u16; 8], length: u8) -> IpNet {
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(s[0], s[1], s[2], s[3], s[4], s[5], s[6], s[7])), length)
}

/// Returns the narrowest restricted network that contains `address`.
pub fn restricted_network(address: IpAddr) -> Option<IpNet> {
    let direct =
        RESTRICTED_NETWORKS.into_iter().filter(|net| net.contains(&address)).max_by_key(IpNet::prefix_len);
    direct.or_else(|| {
        // Address translation would map it to a restricted address.
        restricted_network(IpAddr::V4(embedded_ipv4(address)?)).map(|_| IpNet::from(address))
    })
}

/// Returns the IPv4 address embedded in an IPv6 one: NAT64 (RFC 6052, RFC 8215), 6to4 (RFC 3056) or
/// IPv4-compatible (RFC 4291).
pub fn embedded_ipv4(address: IpAddr) -> Option<Ipv4Addr> {
    let IpAddr::V6(outer) = address else { return None };
    let to_ipv4 = |high: u16, low: u16| Ipv4Addr::from((u32::from(high) << 16) | u32::from(low));
    match outer.segments() {
        [0x64, 0xff9b, 0, 0, 0, 0, high, low]
        | [0x64, 0xff9b, 1, _, _, _, high, low]
        | [0, 0, 0, 0, 0, 0, high, low] => Some(to_ipv4(high, low)),
        [0x2002, high, low, ..] => Some(to_ipv4(high, low)),
        _ => None,
    }
}

/// Returns whether a rule for `net` allows `address`. A restricted address requires `net` to lie within its
/// range. `address` must be canonical ([`IpAddr::to_canonical`]), like the results of [`parse_network`].
pub fn network_allows(net: &IpNet, address: IpAddr) -> bool {
    net.contains(&address) && restricted_network(address).is_none_or(|restricted| restricted.contains(net))
}

/// Parses an IP literal, ignoring brackets and a zone as in `fe80::1%eth0`. Returns `None` for a name.
pub fn parse_ip_literal(host: &str) -> Option<IpAddr> {
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    let bare = bare.split_once('%').map_or(bare, |(address, _)| address);
    bare.parse().ok()
}

/// Parses an address or a network. Returns `None` if `text` is neither.
///
/// # Errors
/// Returns the truncated network if the address has bits set beyond the prefix length.
pub fn parse_network(text: &str) -> Option<Result<IpNet, IpNet>> {
    let net = match text.parse::<IpAddr>() {
        Ok(address) => IpNet::from(address),
        Err(_) => text.parse::<IpNet>().ok()?,
    };
    if net.trunc() != net {
        return Some(Err(net.trunc()));
    }
    // Convert an IPv4-mapped network to IPv4.
    Some(Ok(match net.addr().to_canonical() {
        canonical @ IpAddr::V4(_) if net.addr().is_ipv6() && net.prefix_len() >= 96 => {
            IpNet::new(canonical, net.prefix_len() - 96).unwrap_or(net)
        }
        _ => net,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ip_literals_are_distinguished_from_names() {
        for (host, address) in [
            ("10.0.0.1", "10.0.0.1"),
            ("::1", "::1"),
            ("[::1]", "::1"),
            ("fe80::1%eth0", "fe80::1"),
            ("::ffff:10.0.0.1", "::ffff:10.0.0.1"),
        ] {
            assert_eq!(parse_ip_literal(host), address.parse().ok(), "{host}");
        }
        for name in ["db-1.example", "localhost", "127.1", "2130706433", "0x7f.0.0.1", ""] {
            assert_eq!(parse_ip_literal(name), None, "{name} is left to the resolver");
        }
    }

    #[test]
    fn networks_with_host_bits_are_rejected() {
        let net = |text: &str| text.parse::<IpNet>().unwrap();
        assert_eq!(parse_network("10.1.2.3"), Some(Ok(net("10.1.2.3/32"))));
        assert_eq!(parse_network("::ffff:10.0.0.0/104"), Some(Ok(net("10.0.0.0/8"))));
        assert_eq!(parse_network("10.1.2.3/8"), Some(Err(net("10.0.0.0/8"))));
        assert_eq!((parse_network("10.0.0.0/33"), parse_network("a.example")), (None, None));
    }
}
