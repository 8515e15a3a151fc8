use super::*;
use ipnet::IpNet;
use muster_core::base::network::{RESTRICTED_NETWORKS, restricted_network};
use proptest::prelude::*;
use serde::Deserialize;
use std::net::Ipv4Addr;

fn rules(texts: &[&str]) -> Vec<HostRule> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

/// Returns a policy with the same rules in the manifest and the settings.
fn policy(texts: &[&str]) -> EgressPolicy {
    EgressPolicy { requested: rules(texts), granted: rules(texts).into() }
}

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn reaches(rule: &str, address: &str) -> bool {
    policy(&[rule]).allows(None, ip(address), 443).is_ok()
}

#[test]
fn manifest_and_operator_must_both_allow_a_host() {
    let egress = |requested: &[&str], granted: &[&str]| {
        let egress = EgressPolicy { requested: rules(requested), granted: rules(granted).into() };
        egress.allows(Some("auth.example"), ip("10.1.2.3"), 443)
    };
    assert_eq!(egress(&[], &[]), Err(MissingRule::Manifest));
    assert_eq!(egress(&[], &["10.0.0.0/8:443"]), Err(MissingRule::Manifest));
    assert_eq!(egress(&["10.0.0.0/8:443"], &[]), Err(MissingRule::Operator));
    assert_eq!(egress(&["10.0.0.0/8:443"], &["10.2.0.0/16:443"]), Err(MissingRule::Operator));
    assert_eq!(egress(&["10.0.0.0/8:443"], &["10.1.0.0/16:*"]), Ok(()));
    assert_eq!(
        egress(&["auth.example:443"], &["10.0.0.0/8:443"]),
        Ok(()),
        "by name on one side and by address on the other"
    );
    assert_eq!(
        egress(&["auth.example:80"], &["auth.example:443"]),
        Err(MissingRule::Manifest),
        "another port"
    );
    assert_eq!(egress(&["other.example:443"], &["auth.example:443"]), Err(MissingRule::Manifest));
    assert_eq!(egress(&["AUTH.example.:443"], &["auth.example:1-1000"]), Ok(()));
}

#[test]
fn special_addresses_require_an_exact_rule() {
    for (special, exact, wider) in [
        ("127.0.0.1", "127.0.0.1:443", "126.0.0.0/7:443"),
        ("127.9.9.9", "127.0.0.0/8:443", "0.0.0.0/0:443"),
        ("::1", "[::1]:443", "[::/0]:443"),
        ("169.254.1.1", "169.254.0.0/16:443", "169.254.0.0/15:443"),
        ("fe80::1", "[fe80::/10]:443", "[fe00::/8]:443"),
        ("169.254.169.254", "169.254.169.254:443", "169.254.0.0/16:443"),
        ("fd00:ec2::254", "[fd00:ec2::254]:443", "[fd00::/8]:443"),
        ("100.100.100.200", "100.100.100.200:443", "100.64.0.0/10:443"),
        ("0.0.0.0", "0.0.0.0:443", "0.0.0.0/0:443"),
        ("::", "[::]:443", "[::/0]:443"),
    ] {
        assert!(reaches(exact, special), "{exact} names {special}");
        assert!(!reaches(wider, special), "{wider} is too wide for {special}");
        let named =
            EgressPolicy { requested: rules(&["x.example:443"]), granted: rules(&["x.example:443"]).into() };
        assert!(
            named.allows(Some("x.example"), ip(special), 443).is_err(),
            "a name that resolves to {special}"
        );
    }
}

#[test]
fn special_addresses_embedded_in_ipv6_require_an_exact_rule() {
    for (encoded, exact) in [
        ("::ffff:127.0.0.1", "127.0.0.1:443"),
        ("::ffff:169.254.169.254", "169.254.169.254:443"),
        ("64:ff9b::7f00:1", "[64:ff9b::7f00:1]:443"),
        ("64:ff9b::a9fe:a9fe", "[64:ff9b::a9fe:a9fe]:443"),
        ("2002:7f00:1::1", "[2002:7f00:1::1]:443"),
        ("::7f00:1", "[::7f00:1]:443"),
    ] {
        for wider in ["[::/0]:443", "0.0.0.0/0:443", "[64:ff9b::/96]:443", "[2002::/16]:443", "[::/96]:443"] {
            assert!(!reaches(wider, encoded), "{wider} is too wide for {encoded}");
        }
        assert!(reaches(exact, encoded), "{exact} names {encoded}");
    }
    assert!(reaches("[64:ff9b::/96]:443", "64:ff9b::a00:1"), "10.0.0.1 is not a special address");
}

#[test]
fn hint_adds_the_missing_rule_to_existing_ones() {
    let egress = policy(&["10.1.2.3:80"]);
    let line = |name, address| egress.hint_line(MissingRule::Manifest, name, ip(address), 443);
    assert_eq!(line(None, "10.2.0.1"), r#"hosts = ["10.1.2.3:80", "10.2.0.1:443"]"#);
    assert_eq!(line(Some("Auth.example."), "10.2.0.1"), r#"hosts = ["10.1.2.3:80", "auth.example:443"]"#);
    assert_eq!(line(Some("localhost"), "127.0.0.1"), r#"hosts = ["10.1.2.3:80", "127.0.0.1:443"]"#);
    assert_eq!(line(None, "::ffff:127.0.0.1"), r#"hosts = ["10.1.2.3:80", "127.0.0.1:443"]"#);
}

fn address() -> impl Strategy<Value = IpAddr> {
    let special = prop::sample::select(RESTRICTED_NETWORKS.to_vec()).prop_map(|net| net.addr());
    let v4 = any::<u32>().prop_map(|bits| IpAddr::V4(bits.into()));
    let mapped = any::<u32>().prop_map(|bits| IpAddr::V6(Ipv4Addr::from(bits).to_ipv6_mapped()));
    prop_oneof![special, v4, mapped, any::<u128>().prop_map(|bits| IpAddr::V6(bits.into()))]
}

fn network_around(address: IpAddr, length: u8) -> (IpNet, HostRule) {
    let address = address.to_canonical();
    let max = if address.is_ipv4() { 32 } else { 128 };
    let net = IpNet::new(address, length.min(max)).unwrap().trunc();
    let text = if address.is_ipv4() { format!("{net}:*") } else { format!("[{net}]:*") };
    (net, text.parse().unwrap())
}

proptest! {
    #[test]
    fn hint_allows_the_denied_address(ip_address in address(), port in 1_u16.., name: bool) {
        let name = name.then_some("x.example");
        let mut egress = EgressPolicy::default();
        while let Err(missing) = egress.allows(name, ip_address, port) {
            let line = egress.hint_line(missing, name, ip_address, port);
            let list: HostsLine = toml::from_str(&line).unwrap();
            match missing {
                MissingRule::Manifest => egress.requested = list.hosts,
                MissingRule::Operator => egress.granted = list.hosts.into(),
            }
        }
        prop_assert_eq!((egress.requested.len(), egress.granted.current().len()), (1, 1));
    }

    #[test]
    fn rule_wider_than_a_special_range_never_allows_it(ip_address in address(), length in 0_u8..=128) {
        let (net, rule) = network_around(ip_address, length);
        let allowed = EgressPolicy { requested: vec![rule.clone()], granted: vec![rule.clone()].into() }.allows(None, ip_address, 1).is_ok();
        let expected = restricted_network(ip_address.to_canonical()).is_none_or(|special| special.contains(&net));
        prop_assert_eq!(allowed, expected);
        prop_assert_eq!(rule.to_string().parse::<HostRule>().unwrap(), rule);
    }

    #[test]
    fn rule_on_only_one_side_allows_nothing(ip_address in address(), port in 1_u16.., length in 0_u8..=128) {
        let single_rule = vec![network_around(ip_address, length).1];
        let denied = EgressPolicy { requested: single_rule.clone(), granted: Vec::new().into() }.allows(None, ip_address, port);
        prop_assert!(denied.is_err());
        let denied = EgressPolicy { requested: Vec::new(), granted: single_rule.into() }.allows(None, ip_address, port);
        prop_assert!(denied.is_err());
    }

    #[test]
    fn parser_never_panics_and_round_trips(text in "\\PC{0,40}") {
        if let Ok(rule) = text.parse::<HostRule>() {
            prop_assert_eq!(rule.to_string().parse::<HostRule>().unwrap(), rule);
        }
    }
}

#[derive(Deserialize)]
struct HostsLine {
    hosts: Vec<HostRule>,
}
