//! Lets members check a new node's advertised address, without opening a way around the cluster's proxies.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// The preamble of a member's response, and the length of the handshake message that follows it.
const HEAD_BYTES: usize = 8 + 2;

/// Forwards the handshake of each connection to a member port, and then closes the connection.
#[derive(Debug)]
pub(crate) struct HandshakeRelay {
    address: SocketAddr,
    dropped: Arc<AtomicBool>,
}

impl HandshakeRelay {
    pub(crate) fn start(address: SocketAddr, node: SocketAddr) -> Self {
        let listener = TcpListener::bind(address).expect("the advertised address is free");
        let relay = Self { address, dropped: Arc::default() };
        let dropped = relay.dropped.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten().take_while(|_| !dropped.load(Ordering::SeqCst)) {
                // The member sees a failure as a closed connection.
                thread::spawn(move || forward_handshake(&client, node).and(client.shutdown(Shutdown::Both)));
            }
        });
        relay
    }
}

impl Drop for HandshakeRelay {
    fn drop(&mut self) {
        self.dropped.store(true, Ordering::SeqCst);
        // Wake the accept loop so that it exits.
        let _ = TcpStream::connect(self.address);
    }
}

fn forward_handshake(mut client: &TcpStream, node: SocketAddr) -> io::Result<()> {
    let mut server = TcpStream::connect(node)?;
    let mut from = client.try_clone()?;
    let mut to = server.try_clone()?;
    thread::spawn(move || io::copy(&mut from, &mut to).and(to.shutdown(Shutdown::Both)));
    let mut head = [0; HEAD_BYTES];
    server.read_exact(&mut head)?;
    client.write_all(&head)?;
    let length = u16::from_be_bytes([head[HEAD_BYTES - 2], head[HEAD_BYTES - 1]]);
    io::copy(&mut server.take(length.into()), &mut client).map(drop)
}
