//! A TCP relay in front of a node, which counts requests and bytes.

use memchr::memmem;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

#[derive(Debug, Default)]
struct Counts {
    requests: AtomicUsize,
    bytes: AtomicUsize,
}

#[derive(Debug)]
pub(super) struct Relay {
    pub(super) address: SocketAddr,
    counts: Arc<Counts>,
}

impl Relay {
    pub(super) async fn start(
        node: SocketAddr,
        tasks: &mut JoinSet<anyhow::Result<()>>,
    ) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let relay = Self { address: listener.local_addr()?, counts: Arc::default() };
        let counts = relay.counts.clone();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                connections.spawn(connect(listener.accept().await?.0, node, counts.clone()));
                // The client reports a connection that fails.
                while connections.try_join_next().is_some() {}
            }
        });
        Ok(relay)
    }

    /// Returns the requests, and the bytes in both directions, since the last call.
    pub(super) fn take(&self) -> [usize; 2] {
        [&self.counts.requests, &self.counts.bytes].map(|count| count.swap(0, Ordering::Relaxed))
    }
}

async fn connect(mut client: TcpStream, node: SocketAddr, counts: Arc<Counts>) -> std::io::Result<()> {
    let mut node = TcpStream::connect(node).await?;
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;
    let ((from_client, to_client), (from_node, to_node)) = (client.split(), node.split());
    tokio::try_join!(copy(from_client, to_node, &counts), copy(from_node, to_client, &counts)).map(drop)
}

async fn copy(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, counts: &Counts) -> std::io::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    loop {
        let length = from.read(&mut buffer).await?;
        if length == 0 {
            return to.shutdown().await;
        }
        // Clients write the line of a request at once.
        let requests = memmem::find_iter(&buffer[..length], b" HTTP/1.1\r\n").count();
        counts.requests.fetch_add(requests, Ordering::Relaxed);
        counts.bytes.fetch_add(length, Ordering::Relaxed);
        to.write_all(&buffer[..length]).await?;
    }
}
