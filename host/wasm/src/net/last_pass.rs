//! The address at which each host name last passed a check over TCP.
//!
//! A resolver that fails says nothing about the target: Docker with systemd-resolved returns SERVFAIL for the
//! name of a stopped container, as does a broken name server for a running one. The last address tells them
//! apart. Another server may have it by now, so only its port is probed, and it can only fail.

use super::connection::{ConnectMode, is_local_shortage, reach};
use muster_core::base::network::parse_ip_literal;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// Maximum number of pairs of name and port. When it is reached, all are forgotten until they pass again.
const MAX_TARGETS: usize = 65_536;

/// Process-wide, like the resolver.
static LAST_PASSES: Mutex<BTreeMap<(String, u16), SocketAddr>> = Mutex::new(BTreeMap::new());

/// Remembers that a check of `host` has passed on a connection to `peer`, unless `host` is an IP address.
pub(crate) fn record(host: &str, peer: SocketAddr) {
    if parse_ip_literal(host).is_some() {
        return;
    }
    let key = (host.to_owned(), peer.port());
    let mut passes = LAST_PASSES.lock();
    if passes.len() >= MAX_TARGETS && !passes.contains_key(&key) {
        passes.clear();
    }
    passes.insert(key, peer);
}

pub(super) fn address(name: &str, port: u16) -> Option<SocketAddr> {
    LAST_PASSES.lock().get(&(name.to_owned(), port)).copied()
}

/// Returns why `peer` accepts no connection, unless it does or the node cannot try. Sends nothing.
pub(super) async fn connect_failure(peer: SocketAddr, timeout: Duration) -> Option<io::Error> {
    let connected = tokio::time::timeout(timeout, reach(&[peer], timeout, ConnectMode::ProbePort)).await;
    let error = connected.unwrap_or_else(|elapsed| Err(elapsed.into())).err()?;
    (!is_local_shortage(&error)).then_some(error)
}
