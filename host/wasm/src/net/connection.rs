//! A connection to a health check's target, which can be pooled and reused by another guest instance.

use crate::net::tls::TlsHandshake;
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
