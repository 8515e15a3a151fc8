//! A connection to a health check's target, which can be pooled and reused by another guest instance.

use crate::net::tls::TlsHandshake;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use muster_base::self_connections;
use rustix::io::Errno;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::Instant;
use tokio_rustls::client::TlsStream;

/// Maximum head start of one address before the next is tried too. Source: RFC 8305, section 5.
const MAX_ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// The purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectMode {
    /// Data is exchanged on it.
    Open,
    /// It only shows that the port is open, and is reset before the server accepts it.
    ProbePort,
}

/// An address that has responded, and the connection to it unless the mode was [`ConnectMode::ProbePort`].
pub(crate) type Reached = (SocketAddr, Option<TcpStream>);

/// Connects to the first of `addresses` that accepts, on behalf of a plugin. See [`self_connections`].
///
/// All attempts start within half of `time_left`, so that silent addresses leave time for the exchange.
pub(crate) async fn reach(
    addresses: &[SocketAddr],
    time_left: Duration,
    mode: ConnectMode,
) -> io::Result<Reached> {
    let (peer, stream) = match addresses {
        [only] => (*only, attempt(*only, mode).await?),
        several => Box::pin(race(several, time_left, mode)).await?,
    };
    if let Some(stream) = &stream {
        self_connections::record(stream, peer)?;
    }
    Ok((peer, stream))
}

/// Opens a connection with [`reach`].
pub(crate) async fn connect_tcp(addresses: &[SocketAddr], time_left: Duration) -> io::Result<TcpStream> {
    let (_, stream) = reach(addresses, time_left, ConnectMode::Open).await?;
    stream.ok_or_else(|| io::ErrorKind::NotConnected.into())
}

async fn attempt(peer: SocketAddr, mode: ConnectMode) -> io::Result<Option<TcpStream>> {
    match mode {
        ConnectMode::Open => TcpStream::connect(peer).await.map(Some),
        ConnectMode::ProbePort => probe_port(peer).await.map(|()| None),
    }
}

/// Waits for the SYN-ACK of `peer`, and answers it with a reset.
///
/// A server may hold a connection against its client. For example, MySQL blocks a host after 100 connections
/// without a login, and its connection control keeps each one open for up to 30 minutes. Without quick ACKs,
/// Linux delays the last packet of the handshake by 200 ms. The reset comes first, so the server accepts
/// nothing. Source: HAProxy's TCP checks do the same.
async fn probe_port(peer: SocketAddr) -> io::Result<()> {
    let socket = if peer.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    #[cfg(target_os = "linux")]
    rustix::net::sockopt::set_tcp_quickack(&socket, false)?;
    rustix::net::sockopt::set_socket_linger(&socket, Some(Duration::ZERO))?;
    socket.connect(peer).await.map(drop)
}

async fn race(addresses: &[SocketAddr], time_left: Duration, mode: ConnectMode) -> io::Result<Reached> {
    let count = u32::try_from(addresses.len()).unwrap_or(u32::MAX).max(1);
    let delay = MAX_ATTEMPT_DELAY.min(time_left / 2 / count);
    let mut untried = addresses.iter().copied();
    let mut attempts = FuturesUnordered::new();
    let mut failures = Vec::new();
    loop {
        attempts.extend(untried.next().map(|peer| async move { (peer, attempt(peer, mode).await) }));
        tokio::select! {
            biased;
            finished = attempts.next() => match finished {
                Some((peer, Ok(stream))) => return Ok((peer, stream)),
                Some((peer, Err(error))) => failures.push((peer, error)),
                None => return Err(decisive_error(failures)),
            },
            () = tokio::time::sleep(delay), if untried.len() > 0 => {}
        }
    }
}

/// Returns whether the node is out of file descriptors, local ports, socket memory or epoll watches.
pub(crate) fn is_local_shortage(error: &io::Error) -> bool {
    const SHORTAGES: [Errno; 7] = [
        Errno::MFILE,
        Errno::NFILE,
        Errno::ADDRNOTAVAIL,
        Errno::ADDRINUSE,
        Errno::NOBUFS,
        Errno::NOMEM,
        Errno::NOSPC,
    ];
    Errno::from_io_error(error).is_some_and(|errno| SHORTAGES.contains(&errno))
}

/// Returns the error that stands for a target whose addresses have all failed.
pub(crate) fn decisive_error(failures: Vec<(SocketAddr, io::Error)>) -> io::Error {
    let decisive = failures.into_iter().max_by_key(|(peer, error)| {
        let node_lacks_ipv6 = peer.is_ipv6()
            && matches!(Errno::from_io_error(error), Some(Errno::ADDRNOTAVAIL | Errno::AFNOSUPPORT));
        // An address that the node could not try may be the one that works.
        (!node_lacks_ipv6, is_local_shortage(error), error.kind() == io::ErrorKind::ConnectionRefused)
    });
    decisive.map_or_else(|| io::ErrorKind::NotConnected.into(), |(_, error)| error)
}

/// A connection to the target of a check.
#[allow(unreachable_pub, reason = "the generated traits that name it are `pub`")]
pub struct TargetConnection {
    pub(crate) stream: TargetStream,
    /// When the connection was first pooled.
    pub(crate) pooled_since: Option<Instant>,
}

/// Transport state of a connection.
pub(crate) enum TargetStream {
    /// Plain TCP.
    Plain(TcpStream),
    /// After `start-tls` or `secure`, with the context needed to explain errors.
    Tls(Box<TlsStream<TcpStream>>, TlsHandshake),
    /// A handshake failed or was aborted.
    Broken,
    /// No real connection: responses come from a trace.
    Replayed,
}

impl TargetConnection {
    pub(crate) const fn new(stream: TargetStream) -> Self {
        Self { stream, pooled_since: None }
    }

    /// Creates a placeholder for a replayed call.
    pub(crate) const fn replayed() -> Self {
        Self::new(TargetStream::Replayed)
    }

    /// Returns whether the connection is still open and has no unread data.
    pub(crate) fn is_idle(&self) -> bool {
        let (tcp, is_drained) = match &self.stream {
            TargetStream::Plain(tcp) => (tcp, true),
            TargetStream::Tls(tls, _) => (tls.get_ref().0, tls.get_ref().1.wants_read()),
            TargetStream::Broken | TargetStream::Replayed => return false,
        };
        is_drained
            && matches!(tcp.try_read(&mut [0]), Err(error) if error.kind() == io::ErrorKind::WouldBlock)
    }

    /// Sends a final message, as far as possible without blocking.
    pub(crate) fn send_goodbye(&mut self, message: &[u8]) {
        // Best effort: the peer may already be gone.
        let _ = match &mut self.stream {
            TargetStream::Plain(tcp) => tcp.try_write(message).map(drop),
            TargetStream::Tls(tls, _) => {
                let (tcp, session) = tls.get_mut();
                let written = session.writer().write_all(message);
                session.send_close_notify();
                let mut sent = written;
                while sent.is_ok() && session.wants_write() {
                    sent = session.write_tls(&mut NonBlockingWriter(tcp)).map(drop);
                }
                sent
            }
            TargetStream::Broken | TargetStream::Replayed => Ok(()),
        };
    }
}

#[cfg(test)]
impl From<TcpStream> for TargetConnection {
    fn from(stream: TcpStream) -> Self {
        Self::new(TargetStream::Plain(stream))
    }
}

struct NonBlockingWriter<'a>(&'a TcpStream);

impl io::Write for NonBlockingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_port_is_probed_without_a_connection() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let peer = listener.local_addr().unwrap();
        let time_left = Duration::from_secs(60);
        for addresses in [&[peer][..], &[peer, peer]] {
            let reached = reach(addresses, time_left, ConnectMode::ProbePort).await.unwrap();
            assert!(matches!(reached, (address, None) if address == peer));
        }
        let opened = connect_tcp(&[peer], time_left).await.unwrap();
        let (_, first_client) = listener.accept().await.unwrap();
        assert_eq!(first_client, opened.local_addr().unwrap());

        drop(listener);
        let error = reach(&[peer], time_left, ConnectMode::ProbePort).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }

    #[test]
    fn a_refusal_decides_unless_an_address_could_not_be_tried() {
        for (ipv6, ipv4, expected) in [
            (Errno::ADDRNOTAVAIL, Errno::HOSTUNREACH, Errno::HOSTUNREACH),
            (Errno::NETUNREACH, Errno::CONNREFUSED, Errno::CONNREFUSED),
            (Errno::CONNREFUSED, Errno::ADDRNOTAVAIL, Errno::ADDRNOTAVAIL),
            (Errno::MFILE, Errno::CONNREFUSED, Errno::MFILE),
        ] {
            let failures = [("127.0.0.1:1", ipv4), ("[::1]:1", ipv6)];
            let failures = failures.map(|(peer, errno)| (peer.parse().unwrap(), errno.into()));
            assert_eq!(Errno::from_io_error(&decisive_error(failures.into())), Some(expected));
        }
    }
}
