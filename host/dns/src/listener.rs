//! The UDP and TCP sockets of the DNS interface.

use crate::responder::DnsResponder;
use crate::zone::Transport;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use muster_base::tasks::Tasks;
use muster_settings::DnsSettings;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// Maximum size of a query. A question has at most 271 bytes; the rest is for EDNS options.
const MAX_QUERY_SIZE: usize = 4_096;
/// Maximum number of tasks that answer datagrams.
const MAX_UDP_TASKS: usize = 4;
/// Maximum number of datagrams per task that wait for host names. Further ones get what is known.
const MAX_WAITING_QUERIES: usize = 256;
/// Attempts to find a port that is free for both protocols, if the configured one is 0.
const MAX_BIND_ATTEMPTS: usize = 50;
/// Pause after a socket error, such as running out of file descriptors.
const ERROR_DELAY: Duration = Duration::from_millis(100);

/// A UDP socket and a TCP listener on the same port.
#[derive(Debug)]
pub struct DnsSockets {
    udp: UdpSocket,
    tcp: TcpListener,
    address: SocketAddr,
}

impl DnsSockets {
    /// Binds both sockets.
    ///
    /// # Errors
    /// The address is in use or not allowed.
    pub async fn bind(requested: SocketAddr) -> io::Result<Self> {
        let mut attempts = if requested.port() == 0 { MAX_BIND_ATTEMPTS } else { 1 };
        loop {
            attempts -= 1;
            let tcp = TcpListener::bind(requested).await?;
            let address = tcp.local_addr()?;
            match UdpSocket::bind(address).await {
                Ok(udp) => return Ok(Self { udp, tcp, address }),
                Err(error) if attempts == 0 => return Err(error),
                Err(_) => {}
            }
        }
    }

    /// Spawns the tasks that answer queries, and returns the bound address.
    pub fn serve(self, tasks: &Tasks, responder: &Arc<DnsResponder>, settings: &DnsSettings) -> SocketAddr {
        let udp = Arc::new(self.udp);
        for _ in 0..std::thread::available_parallelism().map_or(1, NonZeroUsize::get).min(MAX_UDP_TASKS) {
            let udp = Arc::clone(&udp);
            let responder = Arc::clone(responder);
            tasks.spawn_until_stopped("dns-udp", async move {
                serve_udp(&udp, &responder).await;
            });
        }
        let resolver = Arc::clone(responder);
        tasks.spawn_until_stopped("dns-hosts", async move {
            resolver.resolve_hosts().await;
        });
        let tcp = self.tcp;
        let responder = Arc::clone(responder);
        let settings = settings.clone();
        tasks.spawn_until_stopped("dns-tcp", async move {
            serve_tcp(&tcp, &responder, &settings).await;
        });
        self.address
    }
}

async fn serve_udp(socket: &UdpSocket, responder: &DnsResponder) {
    let mut query = vec![0; MAX_QUERY_SIZE];
    let mut waiting = FuturesUnordered::new();
    loop {
        let (response, client) = tokio::select! {
            biased;
            Some(finished) = waiting.next() => finished,
            received = socket.recv_from(&mut query) => match received {
                Ok((size, client)) => {
                    let may_wait = waiting.len() < MAX_WAITING_QUERIES;
                    match responder.respond(&query[..size], Transport::Udp, may_wait) {
                        Ok(response) => (response, client),
                        Err(lookups) => {
                            let query = query[..size].to_vec();
                            waiting.push(async move {
                                (responder.respond_after(lookups, &query, Transport::Udp).await, client)
                            });
                            continue;
                        }
                    }
                }
                Err(error) => {
                    pause_after(&error).await;
                    continue;
                }
            },
        };
        if let Some(response) = response {
            // The client repeats a query that gets no response.
            let _ = socket.send_to(&response, client).await;
        }
    }
}

/// At the limit, closes the oldest connection, so that idle clients cannot lock others out.
async fn serve_tcp(listener: &TcpListener, responder: &DnsResponder, settings: &DnsSettings) {
    let mut connections = FuturesUnordered::new();
    let mut by_age = BTreeMap::<u64, CancellationToken>::new();
    for id in 0.. {
        tokio::select! {
            biased;
            Some(closed) = connections.next() => drop(by_age.remove(&closed)),
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    if by_age.len() >= settings.max_connections.get()
                        && let Some((_, oldest)) = by_age.pop_first()
                    {
                        oldest.cancel();
                    }
                    let evicted = by_age.entry(id).or_default().clone();
                    connections.push(async move {
                        evicted.run_until_cancelled(
                            serve_connection(stream, responder, settings.idle_timeout)
                        ).await;
                        id
                    });
                }
                Err(error) => pause_after(&error).await,
            },
        }
        responder.connections.store(by_age.len(), Ordering::Relaxed);
    }
}

async fn serve_connection(mut stream: TcpStream, responder: &DnsResponder, idle_timeout: Duration) {
    // Only a matter of latency.
    let _ = stream.set_nodelay(true);
    while let Ok(Some(())) = timeout(idle_timeout, exchange(&mut stream, responder)).await {
        // A client that pipelines queries must not starve the others.
        tokio::task::yield_now().await;
    }
}

/// Answers one query. Returns `None` if the connection should be closed.
async fn exchange(stream: &mut TcpStream, responder: &DnsResponder) -> Option<()> {
    let size = stream.read_u16().await.ok().map(usize::from).filter(|size| *size <= MAX_QUERY_SIZE)?;
    let mut query = vec![0; size];
    stream.read_exact(&mut query).await.ok()?;
    let response = match responder.respond(&query, Transport::Tcp, true) {
        Ok(response) => response?,
        Err(lookups) => responder.respond_after(lookups, &query, Transport::Tcp).await?,
    };
    let size = u16::try_from(response.len()).ok()?;
    stream.write_all(&[&size.to_be_bytes()[..], &response].concat()).await.ok()
}

async fn pause_after(error: &io::Error) {
    tracing::debug!(%error, "a socket of the DNS interface failed");
    sleep(ERROR_DELAY).await;
}
