//! Recognises connections that this process opens to its own HTTP port.
//!
//! Anyone who may register an instance can point its health check at the node. Such a connection comes from
//! loopback, but must not get the privileges of a local caller. The connecting side [`record`]s it before
//! sending anything, and the accepting side [`take`]s the record once the first byte has arrived.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use tokio::net::TcpStream;

/// Value of the `Via` header that marks a request as sent on behalf of a plugin.
pub const VIA: &str = "1.1 muster";

static STATE: Mutex<State> = Mutex::new(State { listeners: Vec::new(), sources: BTreeSet::new() });

struct State {
    listeners: Vec<SocketAddr>,
    /// Source addresses of connections that were not taken yet. The number of ports bounds it.
    sources: BTreeSet<SocketAddr>,
}

fn state() -> MutexGuard<'static, State> {
    STATE.lock()
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// Declares that this process serves HTTP on `listener`.
pub fn watch(listener: SocketAddr) {
    state().listeners.push(canonical(listener));
}

/// Returns whether a connection to `destination` would reach a watched listener over loopback.
pub fn is_own_listener(destination: SocketAddr) -> bool {
    let ip = destination.ip().to_canonical();
    (ip.is_loopback() || ip.is_unspecified()) && matches_listener(destination)
}

fn matches_listener(destination: SocketAddr) -> bool {
    let ip = destination.ip().to_canonical();
    state().listeners.iter().any(|listener| {
        let is_wildcard = listener.ip().is_unspecified() || ip.is_unspecified();
        listener.port() == destination.port() && (is_wildcard || listener.ip() == ip)
    })
}

/// Records `stream`, which was just connected to `destination`, if it leads to a watched listener.
///
/// # Errors
/// Fails if the source address is unknown. Nothing may be sent then.
pub fn record(stream: &TcpStream, destination: SocketAddr) -> std::io::Result<()> {
    if matches_listener(destination) {
        let source = canonical(stream.local_addr()?);
        if source.ip().is_loopback() || source.ip() == destination.ip().to_canonical() {
            state().sources.insert(source);
        }
    }
    Ok(())
}

/// Returns whether this process opened the connection that was accepted from `peer`, and forgets it.
pub fn take(peer: SocketAddr) -> bool {
    state().sources.remove(&canonical(peer))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn only_connections_to_a_watched_listener_are_recorded() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        for is_watched in [false, true] {
            if is_watched {
                watch(address);
            }
            record(&TcpStream::connect(address).await.unwrap(), address).unwrap();
            let (_, peer) = listener.accept().await.unwrap();
            assert_eq!((take(peer), take(peer)), (is_watched, false));
            for ip in ["127.0.0.1", "::ffff:127.0.0.1", "0.0.0.0"] {
                assert_eq!(is_own_listener(SocketAddr::new(ip.parse().unwrap(), address.port())), is_watched);
            }
        }
        assert!(!is_own_listener(SocketAddr::from(([127, 0, 0, 2], address.port()))));
    }
}
