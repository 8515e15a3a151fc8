//! A connection to a health check's target, which can be pooled and reused by another guest instance.

use crate::net::tls::TlsHandshake;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use muster_base::self_connections;
use rustix::io::Errno;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::{net::TcpStream, time::Instant};
use tokio_rustls::client::TlsStream;

/// Maximum head start of one address before the next is tried too. Source: RFC 8305, section 5.
const MAX_ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to the first of `addresses` that accepts, on behalf of a plugin. See [`self_connections`].
///
/// All attempts start within half of `time_left`, so that silent addresses leave time for the exchange.
pub(crate) async fn connect_tcp(
    addresses: &[SocketAddr],
    time_left: Duration,
) -> io::Result<(TcpStream, SocketAddr)> {
    let (stream, peer) = match addresses {
        [only] => (TcpStream::connect(only).await?, *only),
        several => Box::pin(race(several, time_left)).await?,
    };
    self_connections::record(&stream, peer)?;
    Ok((stream, peer))
}

async fn race(addresses: &[SocketAddr], time_left: Duration) -> io::Result<(TcpStream, SocketAddr)> {
    let count = u32::try_from(addresses.len()).unwrap_or(u32::MAX).max(1);
    let delay = MAX_ATTEMPT_DELAY.min(time_left / 2 / count);
    let mut untried = addresses.iter().copied();
    let mut attempts = FuturesUnordered::new();
    let mut failures = Vec::new();
    loop {
        attempts.extend(untried.next().map(|peer| async move { (peer, TcpStream::connect(peer).await) }));
        tokio::select! {
            biased;
            finished = attempts.next() => match finished {
                Some((peer, Ok(stream))) => return Ok((stream, peer)),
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
