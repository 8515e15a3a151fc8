//! Connections that a trusted proxy relays as TCP.
//!
//! Such a connection has the proxy's address, and may end because the proxy stops while its client runs on.
//! Both ends look alike, so the proxy's other connections decide: they outlive a client, but not the proxy.

use crate::http::parse_address;
use http::uri::Authority;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Time within which a stopping proxy closes all its connections.
const OUTAGE_WINDOW: Duration = Duration::from_secs(1);

/// Returns whether a client that dialled `authority` and arrived at `local` passed through no proxy.
/// Loopback is a trusted proxy by default, and also the address of every client on this machine.
pub(super) fn is_direct(authority: Option<&Authority>, local: SocketAddr) -> bool {
    authority.is_some_and(|authority| {
        let is_local = |ip: IpAddr| ip == local.ip().to_canonical() || ip.is_unspecified();
        authority.port_u16() == Some(local.port())
            && (authority.host() == "localhost"
                || parse_address(authority.host().as_bytes()).is_some_and(is_local))
    })
}

/// Running totals of one proxy's connections.
#[derive(Clone, Copy, Debug, Default)]
struct ProxyTotals {
    opened: u64,
    closed: u64,
    /// Closed connections for which [`RelayedConnection::ended_with_proxy`] was called.
    cut: u64,
    /// Cut connections whose window has passed.
    decided: u64,
}

/// The proxies that have connections to this node.
#[derive(Debug, Default)]
pub(super) struct Proxies(Mutex<HashMap<IpAddr, Weak<Mutex<ProxyTotals>>>>);

impl Proxies {
    /// Counts a new connection of the proxy at `address`.
    pub(super) fn add(&self, address: IpAddr) -> RelayedConnection {
        let mut all = self.0.lock();
        let totals = all.get(&address).and_then(Weak::upgrade).unwrap_or_else(|| {
            all.retain(|_, totals| totals.strong_count() > 0);
            let totals = Arc::default();
            all.insert(address, Arc::downgrade(&totals));
            totals
        });
        totals.lock().opened += 1;
        RelayedConnection(totals)
    }
}

/// Counts as an open connection of its proxy until it is dropped.
#[derive(Debug)]
pub(super) struct RelayedConnection(Arc<Mutex<ProxyTotals>>);

impl Drop for RelayedConnection {
    fn drop(&mut self) {
        self.0.lock().closed += 1;
    }
}

impl RelayedConnection {
    /// Ends a connection that was cut. After [`OUTAGE_WINDOW`], returns whether more of the proxy's
    /// connections were cut around that time than survived. That also holds for its only one, since nothing
    /// shows that the proxy still runs.
    pub(super) async fn ended_with_proxy(self) -> bool {
        let totals = self.0.clone();
        drop(self);
        let before = {
            let mut totals = totals.lock();
            totals.cut += 1;
            *totals
        };
        tokio::time::sleep(OUTAGE_WINDOW).await;
        let mut after = totals.lock();
        after.decided += 1;
        after.cut - before.decided > before.opened.saturating_sub(after.closed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_direct_if_it_dialled_the_address_that_accepted_it() {
        let is_direct =
            |dialled: &str, local: &str| is_direct(Some(&dialled.parse().unwrap()), local.parse().unwrap());
        for dialled in ["127.0.0.1:9848", "localhost:9848", "0.0.0.0:9848"] {
            assert!(is_direct(dialled, "[::ffff:127.0.0.1]:9848"), "{dialled}");
        }
        assert!(is_direct("[::1]:9848", "[::1]:9848"));
        for dialled in ["127.0.0.1:9000", "localhost:9000", "127.0.0.2:9848", "registry.example:9848"] {
            assert!(!is_direct(dialled, "127.0.0.1:9848"), "{dialled}");
        }
    }
}
