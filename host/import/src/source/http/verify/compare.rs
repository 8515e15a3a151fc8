//! Describes how two answers differ, without quoting contents or metadata values.

use super::side::Host;
use std::collections::{BTreeMap, BTreeSet};

/// The metadata key that marks an exported instance, whose provider is registered with the other side.
const EXPORT_MARK: &str = "muster.copy";
/// Nacos's own metadata keys. An exported instance has other heartbeat timeouts than its original.
const RESERVED_PREFIX: &str = "preserved.";
/// Data IDs with this prefix are passed to an encryption plugin.
const ENCRYPTED_PREFIX: &str = "cipher-";

/// Compares Muster's content with the source's, and with the one under the source's tenant `public`.
pub(super) fn contents(
    data_id: &str,
    source: Option<&[u8]>,
    literal: Option<&[u8]>,
    target: Option<&[u8]>,
) -> Vec<String> {
    if source.or(literal).is_none() {
        return target.map(|_| "only on Muster".to_owned()).into_iter().collect();
    }
    let describe = |(content, place): (Option<&[u8]>, &str)| match (content?, target) {
        (_, None) => Some(format!("only on {place}")),
        (content, Some(target)) if content == target => None,
        _ if data_id.starts_with(ENCRYPTED_PREFIX) => Some(format!(
            "the content differs from that of {place}; Nacos can decrypt it for HTTP clients, and \
             Muster cannot"
        )),
        _ => Some(format!("the content differs from that of {place}")),
    };
    [(source, "the source"), (literal, "the source's tenant `public`")]
        .into_iter()
        .filter_map(describe)
        .collect()
}

/// Compares two instance lists, in any order.
pub(super) fn instances(source: Vec<Host>, target: Vec<Host>) -> Vec<String> {
    let mut by_address: BTreeMap<String, [Vec<Host>; 2]> = BTreeMap::new();
    for (side, mut hosts) in [source, target].into_iter().enumerate() {
        hosts.sort_by(|one, other| one.cluster.cmp(&other.cluster).then(one.weight.total_cmp(&other.weight)));
        for host in hosts {
            by_address.entry(host.address.clone()).or_default()[side].push(host);
        }
    }
    let mut reasons = Vec::new();
    for (address, [source, target]) in by_address {
        let found = match (source.len(), target.len()) {
            (_, 0) => vec!["listed only by the source".to_owned()],
            (0, _) => vec!["listed only by Muster".to_owned()],
            (theirs, ours) if theirs != ours => vec![values("number of entries", theirs, ours)],
            _ => source.iter().zip(&target).flat_map(|(theirs, ours)| fields(theirs, ours)).collect(),
        };
        reasons.extend(found.into_iter().map(|reason| format!("{address}: {reason}")));
    }
    reasons
}

fn values<T: std::fmt::Display>(field: &str, source: T, target: T) -> String {
    format!("{field} is {source} on the source and {target} on Muster")
}

fn field<T: std::fmt::Display + PartialEq>(field: &str, source: T, target: T) -> Option<String> {
    (source != target).then(|| values(field, source, target))
}

fn fields(source: &Host, target: &Host) -> impl Iterator<Item = String> {
    let theirs = &source.metadata;
    let ours = &target.metadata;
    let is_exported = theirs.contains_key(EXPORT_MARK) || ours.contains_key(EXPORT_MARK);
    let is_ignored = |key: &str| is_exported && (key == EXPORT_MARK || key.starts_with(RESERVED_PREFIX));
    let keys = theirs.keys().chain(ours.keys()).map(String::as_str);
    let keys: BTreeSet<_> =
        keys.filter(|key| !is_ignored(key) && theirs.get(*key) != ours.get(*key)).collect();
    [
        field("cluster", &source.cluster, &target.cluster),
        field("weight", source.weight, target.weight),
        field("healthy", source.healthy, target.healthy),
        field("enabled", source.enabled, target.enabled),
        (!keys.is_empty()).then(|| format!("metadata differs in {}", Vec::from_iter(keys).join(", "))),
    ]
    .into_iter()
    .flatten()
}
