//! The members of a new cluster.

use crate::Failure;
use muster_core::cluster::PORT_OFFSET;
use muster_settings::GRPC_OFFSET;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

const DEFAULT_PORT: u16 = 8848;

#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) host: String,
    port: u16,
}

impl Member {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (host, port) = muster_settings::parse_member(text.trim())
            .filter(|(host, _)| !host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()))
            .ok_or("expected the member's address, such as 10.0.0.1, node-1:8848 or [fd00::1]:8848")?;
        Ok(Self { host: host.to_ascii_lowercase(), port: port.unwrap_or(DEFAULT_PORT) })
    }

    /// Returns the listen address: all interfaces, so that local commands reach the node too, unless the
    /// cluster is confined to this machine.
    pub(super) fn bind(&self) -> SocketAddr {
        let ip = match self.host.parse::<IpAddr>() {
            Ok(ip) if ip.is_loopback() => ip,
            Ok(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
            _ if self.host == "localhost" => Ipv4Addr::LOCALHOST.into(),
            _ => Ipv4Addr::UNSPECIFIED.into(),
        };
        SocketAddr::new(ip, self.port)
    }

    fn is_local(&self) -> bool {
        self.bind().ip().is_loopback()
    }

    pub(super) fn directory(&self) -> String {
        format!("{}-{}", self.host.replace(':', "_"), self.port)
    }
}

impl std::fmt::Display for Member {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

pub(super) fn validate(members: &[Member]) -> Result<(), Failure> {
    if members.len() < 2 {
        return Err(Failure::usage(
            "a cluster needs at least two members; for a single node, leave out --member",
        ));
    }
    if members.iter().any(Member::is_local) && !members.iter().all(Member::is_local) {
        return Err(Failure::usage(
            "other machines cannot reach a loopback address; use it for all members or for none",
        ));
    }
    let mut used = BTreeMap::new();
    for member in members {
        let host = if member.host == "localhost" { "127.0.0.1" } else { &member.host };
        for offset in [0, GRPC_OFFSET, PORT_OFFSET] {
            let port = member.port.checked_add(offset);
            let port = port.ok_or_else(|| {
                Failure::usage(format!("{member}: there is no port {offset} above it; choose a lower one"))
            })?;
            if let Some(other) = used.insert((host, port), member) {
                return Err(Failure::usage(format!(
                    "{other} and {member} both need port {port}. A member also uses its port plus 1000 and \
                     plus 1001, so on one machine choose ports such as 8848, 8858 and 8868"
                )));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_that_cannot_form_a_cluster_are_refused() {
        for (list, expected) in [
            ("a", "at least two"),
            ("a,A:8848", "both need port 8848"),
            ("localhost:8848,127.0.0.1:8849", "both need port 9849"),
            ("a,b:65000", "choose a lower one"),
            ("127.0.0.1,10.0.0.2", "loopback"),
            ("a,0.0.0.0", "expected"),
            ("a,http://b", "expected"),
            ("a,b\"", "expected"),
        ] {
            let members: Result<Vec<_>, _> = list.split(',').map(Member::parse).collect();
            let error =
                members.map_or_else(|error| error, |members| validate(&members).unwrap_err().to_string());
            assert!(error.contains(expected), "{list}: {error}");
        }
    }
}
