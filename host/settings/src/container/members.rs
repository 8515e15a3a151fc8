//! The Nacos image's variables that name the members and this node's own address.

use super::Translation;
use crate::node::parse_member;
use crate::plugins::STANDALONE;
use crate::tree;
use ipnet::IpNet;
use std::net::IpAddr;
use std::num::NonZeroUsize;

pub(super) fn apply(image: &mut Translation<'_>, port: u16, interfaces: &dyn Fn() -> Vec<IpAddr>) {
    let by_name = image.choice("PREFER_HOST_MODE", "hostname", "ip") == Some(true);
    let known_as = lookup(image, port, by_name);
    if let Some(address) = image.get("NACOS_SERVER_IP") {
        image.set("NACOS_SERVER_IP", "node.address", address);
    } else if by_name {
        match known_as.as_deref().or(image.get("HOSTNAME")) {
            Some(name) => image.set("PREFER_HOST_MODE", "node.address", name),
            None if tree::get(image.table, "node.address").is_some() => {}
            None => image.refuse("PREFER_HOST_MODE", "HOSTNAME is not set; set it, or NACOS_SERVER_IP"),
        }
    } else if let Some(networks) = image.get("PREFERRED_NETWORKS") {
        preferred_address(image, networks, &interfaces());
    }
}

/// Selects the member lookup. Returns the host name under which it lists this node, if any.
fn lookup(image: &mut Translation<'_>, port: u16, by_name: bool) -> Option<String> {
    let is_cluster = image.choice("MODE", "cluster", "standalone");
    // SERVICE_NAME alone is too common to mean a cluster.
    let has_peer_finder = is_cluster == Some(true) && image.get("SERVICE_NAME").is_some();
    let listed = ["NACOS_SERVERS", "MEMBER_LIST"].into_iter().find(|name| image.get(name).is_some());
    let source = listed.or(has_peer_finder.then_some("SERVICE_NAME"));
    if let Some(own) = tree::get(image.table, "lookup.type") {
        let is_contradicted = is_cluster == Some(own.text() == Some(STANDALONE));
        if let Some(name) = source.or(is_contradicted.then_some("MODE")) {
            image.ignore(name, "the setting lookup.type takes precedence");
        }
        return None;
    }
    let name = match (is_cluster, source) {
        (Some(true), None) => {
            let fix = "a cluster needs its members: set NACOS_SERVERS=\"HOST:PORT HOST:PORT …\", or \
                       MODE=standalone";
            image.refuse("MODE", fix);
            return None;
        }
        (_, None) => return None,
        (Some(false), Some(name)) => {
            image.ignore(name, "MODE is standalone");
            return None;
        }
        (_, Some(name)) => name,
    };
    if tree::get(image.table, "cluster.secret").is_none() {
        image.refuse(
            name,
            "a cluster needs a secret: set MUSTER_CLUSTER__SECRET to the same random value on all members, \
             for example from `openssl rand -hex 32`",
        );
    }
    if listed.is_some() { fixed_list(image, name) } else { headless_service(image, port, by_name) }
}

fn fixed_list(image: &mut Translation<'_>, name: &str) -> Option<String> {
    let entries = image.get(name)?.split(|c: char| c == ',' || c.is_whitespace());
    // Drop `?raft_port=…`.
    let entries: Vec<&str> =
        entries.filter_map(|entry| entry.split('?').next()).filter(|entry| !entry.is_empty()).collect();
    if let Some(invalid) = entries.iter().find(|entry| parse_member(entry).is_none()) {
        image.refuse(name, &format!("must list members as HOST:PORT, but contains {invalid:?}"));
    } else if entries.is_empty() {
        image.refuse(name, "must list members as HOST:PORT");
    }
    image.set(name, "lookup.type", "file");
    image.set(name, "lookup.settings.members", &entries.join(","));
    let own = image.get("HOSTNAME")?;
    let mut hosts = entries.iter().filter_map(|entry| Some(parse_member(entry)?.0));
    hosts.find(|host| *host == own || host.split('.').next() == Some(own)).map(str::to_owned)
}

/// Replaces the peer finder of the Nacos chart with the `dns` lookup.
fn headless_service(image: &mut Translation<'_>, port: u16, by_name: bool) -> Option<String> {
    const NAME: &str = "SERVICE_NAME";
    let Some(namespace) = image.get("POD_NAMESPACE") else {
        image.refuse(NAME, "needs POD_NAMESPACE to find the members; set it, or list them in NACOS_SERVERS");
        return None;
    };
    let domain = image.get("DOMAIN_NAME").unwrap_or("cluster.local").trim_end_matches('.');
    let service = format!("{}.{namespace}.svc.{domain}", image.get(NAME)?);
    image.set(NAME, "lookup.type", "dns");
    image.set(NAME, "lookup.settings.name", &service);
    // The SRV records list every port of the Service.
    image.set_default(NAME, "lookup.settings.port", &port.to_string());
    let (key, value) = if by_name { ("members", "targets") } else { ("records", "address") };
    image.set_default(NAME, &format!("lookup.settings.{key}"), value);
    let replicas = |text: &str| text.parse::<NonZeroUsize>().ok();
    if let Some(replicas) = image.parse("NACOS_REPLICAS", "the number of members", replicas) {
        image.set("NACOS_REPLICAS", "cluster.bootstrap-expect", &replicas.to_string());
    }
    Some(format!("{}.{service}", image.get("HOSTNAME")?))
}

/// Advertises the first address that is in one of `networks`: prefixes or regular expressions, as in Nacos,
/// or CIDR blocks.
fn preferred_address(image: &mut Translation<'_>, networks: &str, addresses: &[IpAddr]) {
    let matches = |network: &str, address: &IpAddr| {
        let text = address.to_string();
        text.starts_with(network)
            || network.parse::<IpNet>().is_ok_and(|network| network.contains(address))
            || regex_lite::Regex::new(&format!("^(?:{network})$")).is_ok_and(|regex| regex.is_match(&text))
    };
    let mut networks = networks.split(',').map(str::trim).filter(|network| !network.is_empty());
    match networks.find_map(|network| addresses.iter().find(|address| matches(network, address))) {
        Some(address) => image.set("PREFERRED_NETWORKS", "node.address", &address.to_string()),
        None if tree::get(image.table, "node.address").is_some() => {}
        None => {
            let all: Vec<String> = addresses.iter().map(ToString::to_string).collect();
            let message = format!("matches none of {}; correct it, or set NACOS_SERVER_IP", all.join(", "));
            image.refuse("PREFERRED_NETWORKS", &message);
        }
    }
}
