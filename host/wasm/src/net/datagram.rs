//! A UDP socket connected to a health check's target.

use super::connection::decisive_error;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use rustix::io::Errno;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Exchanges datagrams with a target. UDP has no handshake, so each of its addresses gets them until one has
/// responded. Without any address, results come from a trace.
#[allow(unreachable_pub, reason = "the generated traits that name it are `pub`")]
pub struct TargetSocket(Vec<(SocketAddr, UdpSocket)>);

/// Returns whether `address` is that of a single host, as TCP would require.
pub(crate) fn is_unicast(address: IpAddr) -> bool {
    let address = address.to_canonical();
    !address.is_multicast() && address != Ipv4Addr::BROADCAST
}

impl TargetSocket {
    pub(crate) async fn connect(addresses: Vec<SocketAddr>) -> io::Result<Self> {
        let mut sockets = Vec::new();
        let mut failures = Vec::new();
        for peer in addresses {
            match connect(peer).await {
                Ok(socket) => sockets.push((peer, socket)),
                // This address may be the one that works.
                Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::MFILE | Errno::NFILE)) => {
                    return Err(error);
                }
                Err(error) => failures.push((peer, error)),
            }
        }
        if sockets.is_empty() { Err(decisive_error(failures)) } else { Ok(Self(sockets)) }
    }

    /// Creates a placeholder for a replayed call.
    pub(crate) const fn replayed() -> Self {
        Self(Vec::new())
    }

    /// Returns the number of addresses that a datagram is sent to.
    pub(crate) const fn peers(&self) -> u64 {
        self.0.len() as u64
    }

    pub(crate) async fn send(&self, datagram: &[u8]) -> io::Result<()> {
        let mut failures = Vec::new();
        for (peer, socket) in &self.0 {
            failures.extend(socket.send(datagram).await.err().map(|error| (*peer, error)));
        }
        if failures.len() < self.0.len() { Ok(()) } else { Err(decisive_error(failures)) }
    }

    /// Waits for a datagram, or until every address has reported an error by ICMP. Also returns the sender.
    pub(crate) async fn receive(&mut self) -> io::Result<(Vec<u8>, SocketAddr)> {
        let mut waiting = FuturesUnordered::new();
        for (peer, socket) in &self.0 {
            waiting.push(async move { (*peer, receive(socket).await) });
        }
        let mut failures = Vec::new();
        let (datagram, sender) = loop {
            match waiting.next().await {
                Some((peer, Ok(datagram))) => break (datagram, peer),
                Some((peer, Err(error))) => failures.push((peer, error)),
                None => return Err(decisive_error(failures)),
            }
        };
        drop(waiting);
        self.0.retain(|(peer, _)| *peer == sender);
        Ok((datagram, sender))
    }
}

async fn connect(peer: SocketAddr) -> io::Result<UdpSocket> {
    let any: IpAddr =
        if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(peer).await?;
    Ok(socket)
}

async fn receive(socket: &UdpSocket) -> io::Result<Vec<u8>> {
    // Allocate only once there is something to read: most of the time is spent waiting.
    let receive = || {
        let mut datagram = Vec::with_capacity(usize::from(u16::MAX));
        let buffer = rustix::buffer::spare_capacity(&mut datagram);
        rustix::io::read(socket, buffer)?;
        Ok(datagram)
    };
    socket.async_io(Interest::READABLE | Interest::ERROR, receive).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_addresses_are_not_unicast() {
        let unicast = |text: &str| is_unicast(text.parse().unwrap());
        assert!(unicast("127.0.0.1") && unicast("::1"));
        assert!(!["224.0.0.1", "::ffff:224.0.0.1", "ff02::1", "255.255.255.255"].into_iter().any(unicast));
    }
}
