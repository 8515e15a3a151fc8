//! The intersection of requested and granted hosts, for display to operators.

use super::{HostPattern, HostRule, restricted_network};
use ipnet::IpNet;

/// Returns the hosts and ports that both sides allow.
///
/// A name intersected with a network applies only while it resolves to an address in that network.
pub fn effective_hosts(requested: &[HostRule], granted: &[HostRule]) -> Vec<String> {
    let pairs = requested.iter().flat_map(|left| granted.iter().map(move |right| (left, right)));
    let mut all: Vec<String> = pairs.filter_map(|(left, right)| intersect(left, right)).collect();
    all.sort_unstable();
    all.dedup();
    all
}

fn intersect(left: &HostRule, right: &HostRule) -> Option<String> {
    let low = left.low.max(right.low);
    let high = left.high.min(right.high);
    if low > high {
        return None;
    }
    let rule = |host: &HostPattern| HostRule { host: host.clone(), low, high }.to_string();
    match (&left.host, &right.host) {
        (HostPattern::Name(name), HostPattern::Name(other_name)) => {
            (name == other_name).then(|| rule(&left.host))
        }
        (HostPattern::Network(net), HostPattern::Network(right)) => {
            overlap(net, right).map(|net| rule(&HostPattern::Network(net)))
        }
        (HostPattern::Name(_), HostPattern::Network(net)) => {
            is_reachable_by_name(net).then(|| format!("{} within {net}", rule(&left.host)))
        }
        (HostPattern::Network(net), HostPattern::Name(_)) => {
            is_reachable_by_name(net).then(|| format!("{} within {net}", rule(&right.host)))
        }
    }
}

/// Returns the narrower network, unless it is restricted and the wider one does not list it explicitly.
fn overlap(left: &IpNet, right: &IpNet) -> Option<IpNet> {
    let narrow = if left.contains(right) {
        right
    } else if right.contains(left) {
        left
    } else {
        return None;
    };
    let is_explicit = enclosing_restricted(narrow)
        .is_none_or(|restricted| restricted.contains(left) && restricted.contains(right));
    is_explicit.then_some(*narrow)
}

fn is_reachable_by_name(net: &IpNet) -> bool {
    enclosing_restricted(net).is_none()
}

/// Returns the restricted network that contains all of `net`.
fn enclosing_restricted(net: &IpNet) -> Option<IpNet> {
    restricted_network(net.addr()).filter(|restricted| restricted.contains(net))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn effective(requested: &[&str], granted: &[&str]) -> Vec<String> {
        let rules = |texts: &[&str]| texts.iter().map(|text| text.parse().unwrap()).collect::<Vec<_>>();
        effective_hosts(&rules(requested), &rules(granted))
    }

    #[test]
    fn effective_rule_is_the_intersection() {
        assert_eq!(effective(&["10.0.0.0/8:443"], &["10.1.0.0/16:*", "10.2.3.4:80"]), ["10.1.0.0/16:443"]);
        assert_eq!(effective(&["auth.example:1-500"], &["auth.example:443-1000"]), ["auth.example:443-500"]);
        assert_eq!(
            effective(&["auth.example:443"], &["10.0.0.0/8:443"]),
            ["auth.example:443 within 10.0.0.0/8"]
        );
        assert!(
            effective(&["10.0.0.0/8:443"], &["11.0.0.0/8:443", "10.0.0.0/8:80", "[fd00::/8]:443"]).is_empty()
        );
        assert!(
            effective(&[], &["10.0.0.0/8:443"]).is_empty() && effective(&["10.0.0.0/8:443"], &[]).is_empty()
        );
    }

    #[test]
    fn restricted_address_must_be_explicit_on_both_sides() {
        assert_eq!(effective(&["127.0.0.0/8:80"], &["127.0.0.1:80"]), ["127.0.0.1:80"]);
        assert!(effective(&["0.0.0.0/0:80"], &["127.0.0.1:80"]).is_empty());
        assert!(effective(&["localhost:80"], &["127.0.0.1:80"]).is_empty());
    }
}
