//! A connection to the target of a check, as it goes from hand to hand: from a guest to the next check, and on to another guest.

use crate::net::tls::Plan;
use muster_base::self_connections;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use tokio::{net::TcpStream, time::Instant};
use tokio_rustls::client::TlsStream;

/// Connects to the first of `addresses` that accepts, on behalf of a plugin. See [`self_connections`].
pub(crate) async fn connect_tcp(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut last_error = io::Error::from(io::ErrorKind::InvalidInput);
    for address in addresses {
        match TcpStream::connect(address).await {
            Ok(stream) => return self_connections::record(&stream, *address).map(|()| stream),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

/// A connection to the target of a check.
#[allow(unreachable_pub, reason = "the generated traits that name it are `pub`")]
pub struct Connection {
    pub(crate) stream: Stream,
    /// when a check left it to another one for the first time
    pub(crate) kept_since: Option<Instant>,
}

/// How far it has come.
pub(crate) enum Stream {
    /// as it was opened
    Plain(TcpStream),
    /// after `start-tls` or `secure`, with what explains its errors
    Tls(Box<TlsStream<TcpStream>>, Plan),
    /// a handshake failed or was broken off
    Broken,
    /// there is none: a trace answers
    Taped,
}

impl Connection {
    pub(crate) const fn new(stream: Stream) -> Self {
        Self { stream, kept_since: None }
    }

    /// One of a call that a trace answers.
    pub(crate) const fn taped() -> Self {
        Self::new(Stream::Taped)
    }

    /// Whether the other end has neither closed it nor said anything that was not read.
    pub(crate) fn is_quiet(&self) -> bool {
        let (tcp, is_read) = match &self.stream {
            Stream::Plain(tcp) => (tcp, true),
            Stream::Tls(tls, _) => (tls.get_ref().0, tls.get_ref().1.wants_read()),
            Stream::Broken | Stream::Taped => return false,
        };
        is_read && matches!(tcp.try_read(&mut [0]), Err(error) if error.kind() == io::ErrorKind::WouldBlock)
    }

    /// Sends a last word, as far as it can be sent at once.
    pub(crate) fn say(&mut self, last: &[u8]) {
        // whoever is gone already misses nothing
        let _ = match &mut self.stream {
            Stream::Plain(tcp) => tcp.try_write(last).map(drop),
            Stream::Tls(tls, _) => {
                let (tcp, session) = tls.get_mut();
                let written = session.writer().write_all(last);
                session.send_close_notify();
                let mut sent = written;
                while sent.is_ok() && session.wants_write() {
                    sent = session.write_tls(&mut AtOnce(tcp)).map(drop);
                }
                sent
            }
            Stream::Broken | Stream::Taped => Ok(()),
        };
    }
}

#[cfg(test)]
impl From<TcpStream> for Connection {
    fn from(stream: TcpStream) -> Self {
        Self::new(Stream::Plain(stream))
    }
}

/// Writes what can be written without waiting.
struct AtOnce<'a>(&'a TcpStream);

impl io::Write for AtOnce<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
