//! Allocation of ports that stay free while unbound.

use socket2::{Domain, SockRef, Socket, Type};
use std::fs::File;
use std::net::{Shutdown, SocketAddr, TcpListener};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};

/// First ports of the blocks. Each has 4,000 ports, below the ephemeral range and apart from the console's tests.
const BLOCKS: [u32; 4] = [10_000, 14_000, 22_000, 26_000];
/// Number of main ports in a block: the even ports of its first and third thousand. The others are for gRPC.
const PORTS_PER_BLOCK: u32 = 1_000;

/// This process's block, and the lock that keeps other test programs out of it. They would take the port of a
/// node that is restarting. If all blocks are locked, one is shared.
static BLOCK: LazyLock<(u32, Option<File>)> = LazyLock::new(|| {
    let claim = |first: u32| {
        let lock = File::create(crate::process::cache_dir().join(format!("ports-{first}.lock"))).ok()?;
        lock.try_lock().ok().map(|()| (first, Some(lock)))
    };
    BLOCKS.into_iter().find_map(claim).unwrap_or((BLOCKS[std::process::id() as usize % BLOCKS.len()], None))
});
static NEXT: AtomicU32 = AtomicU32::new(0);

/// Returns a new free port whose gRPC ports (+1000, +1001) are free as well.
///
/// The port is below the ephemeral range, so the OS does not reassign it while a node restarts.
///
/// # Panics
/// If there is none.
pub fn free_port() -> u16 {
    // Programs of other checkouts start at other offsets.
    let start = std::process::id() * 97;
    let indices =
        (0..PORTS_PER_BLOCK).map(|_| (start + NEXT.fetch_add(1, Ordering::Relaxed)) % PORTS_PER_BLOCK);
    let ports = indices.map(|index| BLOCK.0 + index / 500 * 2000 + index % 500 * 2);
    let mut ports = ports.filter_map(|port| u16::try_from(port).ok());
    ports.find(|port| [0, 1000, 1001].iter().all(|offset| is_free(port + offset))).expect("a free port")
}

/// Binds without listening. A child spawned by another test inherits this process's sockets until its `exec`,
/// and a listening copy would keep the port in use.
fn is_free(port: u16) -> bool {
    let bind = |socket: Socket| {
        socket.set_reuse_address(true)?; // As all test listeners do; binding still fails if the port has a listener.
        socket.bind(&SocketAddr::from(([127, 0, 0, 1], port)).into())
    };
    Socket::new(Domain::IPV4, Type::STREAM, None).and_then(bind).is_ok()
}

/// Shuts the listener down, including copies inherited by other processes, and wakes any blocked `accept`.
pub(crate) fn stop_listening(listener: &TcpListener) {
    // Fails if it is already shut down.
    let _ = SockRef::from(listener).shutdown(Shutdown::Both);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;
    use std::sync::atomic::AtomicBool;

    #[test]
    fn port_can_be_rebound_while_processes_are_spawned() {
        let done = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !done.load(Ordering::Relaxed) {
                    Command::new("true").status().expect("a program starts");
                }
            });
            let listen = |port| TcpListener::bind(("127.0.0.1", port));
            let failed = (0..1_000).find_map(|_| {
                let port = free_port();
                listen(port).map(|first| stop_listening(&first)).and_then(|()| listen(port)).err()
            });
            done.store(true, Ordering::Relaxed);
            assert!(failed.is_none(), "{failed:?}");
        });
    }
}
