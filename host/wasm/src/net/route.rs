//! The addresses and the port at which one probe reaches its target.

use std::net::{IpAddr, SocketAddr};

/// Where the next connection of a probe goes, and where the latest one went.
pub(crate) struct TargetRoute {
    /// The address that is tried first, with the check's own port.
    preferred: SocketAddr,
    others: Vec<IpAddr>,
    /// The port that the guest has selected instead of the check's own.
    pub(crate) selected_port: Option<u16>,
    /// Whether a selected port leads to the check's own.
    is_mock: bool,
    latest: Option<Attempt>,
    /// The peer of the latest TCP connection to the check's own port.
    pub(crate) tcp_peer: Option<SocketAddr>,
}

#[derive(Clone, Copy)]
enum Attempt {
    /// No address has answered on this port.
    Tried(u16),
    Reached(SocketAddr),
}

impl TargetRoute {
    pub(crate) const fn new(preferred: SocketAddr, others: Vec<IpAddr>, is_mock: bool) -> Self {
        Self { preferred, others, selected_port: None, is_mock, latest: None, tcp_peer: None }
    }

    /// Returns the address that is tried first, with the selected port.
    pub(crate) fn address(&self) -> SocketAddr {
        let selected = self.selected_port.filter(|_| !self.is_mock);
        SocketAddr::new(self.preferred.ip(), selected.unwrap_or(self.preferred.port()))
    }

    /// Returns where a guest's own socket connects for `peer`. It differs only for a mock's selected port.
    pub(crate) fn redirect(&self, peer: SocketAddr) -> SocketAddr {
        let is_selected = peer.ip() == self.preferred.ip() && Some(peer.port()) == self.selected_port;
        if self.is_mock && is_selected { self.preferred } else { peer }
    }

    pub(crate) const fn has_several_addresses(&self) -> bool {
        !self.others.is_empty()
    }

    /// Notes an attempt to connect, and returns its addresses in order.
    pub(crate) fn begin_attempt(&mut self) -> Vec<SocketAddr> {
        let port = self.address().port();
        self.latest = Some(Attempt::Tried(port));
        self.addresses(port).collect()
    }

    /// Notes that `peer` has answered. It is tried first from now on, so that a probe stays with one server,
    /// and waits for a silent address only once.
    pub(crate) fn note_reached(&mut self, peer: SocketAddr) {
        if let Some(other) = self.others.iter_mut().find(|other| **other == peer.ip()) {
            *other = self.preferred.ip();
            self.preferred.set_ip(peer.ip());
        }
        self.latest = Some(Attempt::Reached(peer));
    }

    /// Like [`Self::note_reached`], for a TCP connection.
    pub(crate) fn note_connected(&mut self, peer: SocketAddr) {
        self.note_reached(peer);
        if peer.port() == self.preferred.port() {
            self.tcp_peer = Some(peer);
        }
    }

    /// Describes the latest attempt, unless the instance's own address says it all.
    pub(crate) fn describe(&self, is_named: bool) -> Option<String> {
        match self.latest? {
            Attempt::Reached(peer) => is_named.then(|| format!("at {peer}")),
            Attempt::Tried(port) => (is_named || port != self.preferred.port()).then(|| {
                let all: Vec<_> = self.addresses(port).map(|address| address.to_string()).collect();
                format!("tried {}", all.join(", "))
            }),
        }
    }

    fn addresses(&self, port: u16) -> impl Iterator<Item = SocketAddr> {
        let all = std::iter::once(self.preferred.ip()).chain(self.others.iter().copied());
        all.map(move |ip| SocketAddr::new(ip, port))
    }
}
