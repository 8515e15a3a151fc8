//! A UDP socket connected to a health check's target.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// A socket that exchanges datagrams with one address. Without a socket, results come from a trace.
#[allow(unreachable_pub, reason = "the generated traits that name it are `pub`")]
pub struct TargetSocket(Option<UdpSocket>);

/// Returns whether `address` is that of a single host, as TCP would require.
pub(crate) fn is_unicast(address: IpAddr) -> bool {
    let address = address.to_canonical();
    !address.is_multicast() && address != Ipv4Addr::BROADCAST
}

impl TargetSocket {
    pub(crate) async fn connect(target: SocketAddr) -> io::Result<Self> {
        let any: IpAddr =
            if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind((any, 0)).await?;
        socket.connect(target).await?;
        Ok(Self(Some(socket)))
    }

    /// Creates a placeholder for a replayed call.
    pub(crate) const fn replayed() -> Self {
        Self(None)
    }

    fn socket(&self) -> io::Result<&UdpSocket> {
        self.0.as_ref().ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    pub(crate) async fn send(&self, datagram: &[u8]) -> io::Result<()> {
        self.socket()?.send(datagram).await.map(drop)
    }

    /// Waits for a datagram, or for an error that the target has reported by ICMP.
    pub(crate) async fn receive(&self) -> io::Result<Vec<u8>> {
        let socket = self.socket()?;
        // Allocate only once there is something to read: most of the time is spent waiting.
        let receive = || {
            let mut datagram = Vec::with_capacity(usize::from(u16::MAX));
            let buffer = rustix::buffer::spare_capacity(&mut datagram);
            rustix::io::read(socket, buffer)?;
            Ok(datagram)
        };
        socket.async_io(Interest::READABLE | Interest::ERROR, receive).await
    }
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
