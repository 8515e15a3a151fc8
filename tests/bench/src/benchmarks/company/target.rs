//! The health endpoint of all processes. It has its own thread, so that a probe never waits behind pushes.

use super::layout::PORT;
use crate::network::PrivateNetwork;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep, timeout};

/// The kernel's default maximum. A full backlog would look like an outage.
const BACKLOG: u32 = 4_096;
/// Time from a connection until its response beyond which a probe counts as slow: a third of its timeout.
const SLOW_PROBE: Duration = Duration::from_secs(1);
/// Time after which the target gives up a connection, such as one of a zone that went dark.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Period of the timer that detects stalls.
const TICK: Duration = Duration::from_millis(20);

/// Statistics of the target's probes during one step.
#[derive(Debug)]
pub(super) struct Probes {
    pub(super) total: usize,
    /// Probes that were slow, or ended without a response. The cause may be on either side.
    pub(super) slow_or_failed: usize,
    /// The longest time for which the target's thread was late. Only this is the load generator's fault.
    pub(super) longest_stall_ms: usize,
}

#[derive(Debug, Default)]
struct Counters {
    total: AtomicUsize,
    slow_or_failed: AtomicUsize,
    longest_stall_ms: AtomicUsize,
}

/// A target that serves until it is dropped, which must happen outside of a runtime.
pub(super) struct Target {
    counters: Arc<Counters>,
    _runtime: Runtime,
}

impl Target {
    /// Listens on all addresses of the private network.
    pub(super) fn start(_: PrivateNetwork) -> anyhow::Result<Self> {
        let runtime =
            Builder::new_multi_thread().worker_threads(1).thread_name("target").enable_all().build()?;
        let counters = Arc::<Counters>::default();
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::UNSPECIFIED, PORT).into())?;
        let listener = runtime.block_on(async { socket.listen(BACKLOG) })?;
        runtime.spawn(accept(listener, counters.clone()));
        runtime.spawn(detect_stalls(counters.clone()));
        Ok(Self { counters, _runtime: runtime })
    }

    /// Returns the counts since the last call.
    pub(super) fn take_probes(&self) -> Probes {
        Probes {
            total: self.counters.total.swap(0, Relaxed),
            slow_or_failed: self.counters.slow_or_failed.swap(0, Relaxed),
            longest_stall_ms: self.counters.longest_stall_ms.swap(0, Relaxed),
        }
    }
}

async fn accept(listener: TcpListener, counters: Arc<Counters>) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = listener.accept().await;
        let (start, counters) = (Instant::now(), counters.clone());
        connections.spawn(async move {
            let result = timeout(PROBE_TIMEOUT, async { respond(accepted?.0).await }).await;
            let is_prompt = matches!(result, Ok(Ok(()))) && start.elapsed() <= SLOW_PROBE;
            counters.total.fetch_add(1, Relaxed);
            counters.slow_or_failed.fetch_add(usize::from(!is_prompt), Relaxed);
        });
        while connections.try_join_next().is_some() {}
    }
}

/// Fails if the node closes the connection before the end of its request.
async fn respond(stream: TcpStream) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") {
        if stream.read_until(b'\n', &mut request).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nok").await
}

async fn detect_stalls(counters: Arc<Counters>) {
    loop {
        let start = Instant::now();
        sleep(TICK).await;
        let stall = start.elapsed().saturating_sub(TICK).as_millis();
        counters.longest_stall_ms.fetch_max(usize::try_from(stall).unwrap_or(usize::MAX), Relaxed);
    }
}
