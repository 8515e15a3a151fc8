//! A fault-injecting TCP proxy in front of a node's ports.

use crate::ports::free_port;
use crate::wait::pause;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// Port offsets for clients: HTTP, and gRPC at the offset that all SDKs hard-code.
const CLIENT_OFFSETS: &[u16] = &[0, 1_000];
/// Port offset for other members.
const MEMBER_OFFSETS: &[u16] = &[1_001];

/// Changes data in place.
pub type Rewrite = fn(&mut [u8]);

#[derive(Debug, Default)]
struct ProxyState {
    /// The HTTP port of the node.
    node: AtomicU16,
    rewrite: Mutex<Option<Rewrite>>,
    closed: AtomicBool,
    silent: AtomicBool,
    lingers: AtomicBool,
    dropped: AtomicBool,
    /// Bytes per second per connection and direction; 0 is unlimited.
    rate: AtomicU64,
    open: Mutex<Vec<TcpStream>>,
}

/// A running proxy.
#[derive(Debug)]
pub struct Proxy {
    port: u16,
    offsets: &'static [u16],
    state: Arc<ProxyState>,
}

impl Proxy {
    /// Starts a proxy for the client ports of the node with HTTP port `node`.
    ///
    /// # Panics
    /// If no ports are free.
    pub fn for_clients(node: u16) -> Self {
        Self::start(Ipv4Addr::LOCALHOST, node, CLIENT_OFFSETS)
    }

    /// Starts a proxy for the member port of the node at `host`.
    ///
    /// # Panics
    /// If no ports are free.
    pub fn for_member_at(host: Ipv4Addr, node: u16) -> Self {
        Self::start(host, node, MEMBER_OFFSETS)
    }

    fn start(host: Ipv4Addr, node: u16, offsets: &'static [u16]) -> Self {
        let port = free_port();
        let state = Arc::new(ProxyState { node: node.into(), ..ProxyState::default() });
        for &offset in offsets {
            let listener = TcpListener::bind(("127.0.0.1", port + offset)).expect("free");
            let state = state.clone();
            thread::spawn(move || accept(&listener, host, offset, &state));
        }
        Self { port, offsets, state }
    }

    /// The port to use instead of the node's.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Forwards new connections to the node with HTTP port `node`, unchanged, like a name that was repointed.
    pub fn repoint(&self, node: u16) {
        self.rewrite_responses(None);
        self.state.node.store(node, Ordering::SeqCst);
    }

    /// Passes each piece of data that the node sends on new connections through `rewrite`.
    pub fn rewrite_responses(&self, rewrite: Option<Rewrite>) {
        *self.state.rewrite.lock().unwrap_or_else(PoisonError::into_inner) = rewrite;
    }

    /// Closes all connections, and new ones immediately, until [`Proxy::heal`]. Returns the number of sockets
    /// closed.
    pub fn cut(&self) -> usize {
        self.state.closed.store(true, Ordering::SeqCst);
        self.state.close_all()
    }

    /// Stops forwarding both data and connection closes until [`Proxy::heal`], like a network that drops
    /// every packet.
    pub fn silence(&self) {
        self.state.silent.store(true, Ordering::SeqCst);
    }

    /// Limits each connection to `bytes` per second in each direction. `None` removes the limit.
    pub fn throttle(&self, bytes: Option<u64>) {
        self.state.rate.store(bytes.unwrap_or(0), Ordering::SeqCst);
    }

    /// Forwards data but not connection closes, until [`Proxy::heal`].
    pub fn linger(&self) {
        self.state.lingers.store(true, Ordering::SeqCst);
    }

    /// Accepts connections again and forwards any stalled data.
    pub fn heal(&self) {
        self.state.lingers.store(false, Ordering::SeqCst);
        self.state.silent.store(false, Ordering::SeqCst);
        self.state.closed.store(false, Ordering::SeqCst);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.state.dropped.store(true, Ordering::SeqCst);
        self.heal();
        self.cut();
        for offset in self.offsets {
            // Wake the accept loop so that it exits.
            let _ = TcpStream::connect(("127.0.0.1", self.port + offset));
        }
    }
}

impl ProxyState {
    fn close_all(&self) -> usize {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let ended = open.drain(..).filter(|stream| stream.shutdown(Shutdown::Both).is_ok());
        ended.count()
    }

    /// Tracks a connection for a later cut. Returns `false` if it must be closed now.
    fn track(&self, streams: [&TcpStream; 2]) -> bool {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        // Members check their addresses with short connections, whose copies would exhaust the open files.
        open.retain(|stream| stream.peer_addr().is_ok());
        for stream in streams {
            open.extend(stream.try_clone());
        }
        // Checked under the lock, so that a concurrent cut also closes these.
        !self.closed.load(Ordering::SeqCst)
    }
}

fn accept(listener: &TcpListener, host: Ipv4Addr, offset: u16, state: &Arc<ProxyState>) {
    for client in listener.incoming().flatten() {
        if state.dropped.load(Ordering::SeqCst) {
            return;
        }
        let Ok(server) = TcpStream::connect((host, state.node.load(Ordering::SeqCst) + offset)) else {
            continue;
        };
        if !state.track([&client, &server]) {
            state.close_all();
            continue;
        }
        if let (Ok(client_clone), Ok(server_clone)) = (client.try_clone(), server.try_clone()) {
            let (upstream_state, downstream_state) = (state.clone(), state.clone());
            let rewrite = *state.rewrite.lock().unwrap_or_else(PoisonError::into_inner);
            thread::spawn(move || copy(client, server, None, &upstream_state));
            thread::spawn(move || copy(server_clone, client_clone, rewrite, &downstream_state));
        }
    }
}

fn copy(mut from: TcpStream, mut to: TcpStream, rewrite: Option<Rewrite>, state: &ProxyState) {
    let _ = to.set_nodelay(true);
    let mut buffer = vec![0; 16 * 1024];
    while let Ok(n) = from.read(&mut buffer) {
        while state.silent.load(Ordering::SeqCst) {
            pause(Duration::from_millis(10));
        }
        if let Some(rewrite) = rewrite {
            rewrite(&mut buffer[..n]);
        }
        if n == 0 || to.write_all(&buffer[..n]).is_err() {
            break;
        }
        let rate = state.rate.load(Ordering::SeqCst);
        if rate > 0 {
            pause(Duration::from_secs_f64(n as f64 / rate as f64));
        }
    }
    // Data that a peer sent before it died may still be in flight in the other direction.
    while state.lingers.load(Ordering::SeqCst) {
        pause(Duration::from_millis(10));
    }
    // The protocols here do not use half-closed connections.
    let _ = from.shutdown(Shutdown::Both);
    let _ = to.shutdown(Shutdown::Both);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Stopwatch;

    fn spawn_echo_server(listener: TcpListener) {
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let mut byte = [0];
                while matches!(stream.read(&mut byte), Ok(1)) && stream.write_all(&byte).is_ok() {}
            }
        });
    }

    #[test]
    fn cut_closes_and_silence_stalls_connections_until_healed() {
        let node = free_port();
        spawn_echo_server(TcpListener::bind(("127.0.0.1", node)).expect("free"));
        let proxy = Proxy::for_clients(node);
        let echoes = |stream: &mut TcpStream| {
            let mut byte = [7];
            stream.write_all(&byte).and_then(|()| stream.read_exact(&mut byte)).is_ok()
        };
        let mut first = TcpStream::connect(("127.0.0.1", proxy.port())).expect("listens");
        assert!(echoes(&mut first), "passes");
        // The second socket may already be closed when it is reached.
        assert!(proxy.cut() > 0, "one connection");
        assert!(!echoes(&mut first), "cut");
        let mut second = TcpStream::connect(("127.0.0.1", proxy.port())).expect("listens");
        assert!(!echoes(&mut second), "still cut");
        proxy.heal();
        let mut third = TcpStream::connect(("127.0.0.1", proxy.port())).expect("listens");
        assert!(echoes(&mut third), "passes again");
        proxy.silence();
        third.set_read_timeout(Some(Duration::from_millis(300))).expect("set");
        assert!(!echoes(&mut third), "silent");
        proxy.heal();
        third.set_read_timeout(None).expect("set");
        assert!(third.read_exact(&mut [0]).is_ok(), "the stalled byte is delivered");
        proxy.throttle(Some(10));
        let clock = Stopwatch::start();
        assert!(echoes(&mut third) && echoes(&mut third), "slowly");
        assert!(clock.elapsed() >= Duration::from_millis(100), "the first echo delays the second");
    }
}
