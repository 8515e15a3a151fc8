//! The load generator: a fixed number of connections, each with one request in flight.

use crate::grpc::{self, Transport};
use crate::http1;
use crate::process::{CpuTime, Server};
use crate::stats::Round;
use crate::wait::{TIMEOUT, with_timeout};
use anyhow::Context;
use bytes::Bytes;
use memchr::memmem;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// Number of bytes at the start of each response that are checked.
const CHECKED_BYTES: usize = 512;
/// Connections that were idle for longer are replaced before a round, because servers close them.
const MAX_IDLE: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Http,
    NacosGrpc,
    EtcdPut,
}

/// Requests for one server. Connection `i` of `n` sends requests `i`, `i + n`, ..., and wraps around.
#[derive(Debug)]
pub(crate) struct Load {
    pub(crate) server: &'static str,
    pid: u32,
    address: SocketAddr,
    protocol: Protocol,
    requests: Arc<[Bytes]>,
    expected: &'static str,
    /// The index of each connection's next request.
    positions: Vec<usize>,
    connections: Vec<Connection>,
    last_used: Instant,
}

impl Load {
    /// Prepares a load. The start of every response must contain `expected`.
    pub(crate) fn new(
        server: &Server,
        protocol: Protocol,
        connections: usize,
        requests: Arc<[Bytes]>,
        expected: &'static str,
    ) -> Self {
        Self {
            server: server.name,
            pid: server.process.id(),
            address: if protocol == Protocol::Http { server.http } else { server.grpc },
            protocol,
            requests,
            expected,
            positions: (0..connections).collect(),
            connections: Vec::new(),
            last_used: Instant::now(),
        }
    }

    /// Sends requests for `duration`, and at least one on every connection.
    pub(crate) async fn round(&mut self, duration: Duration) -> anyhow::Result<Round> {
        self.run(duration, usize::MAX).await
    }

    /// Sends the next `count` requests.
    pub(crate) async fn send_next(&mut self, count: usize) -> anyhow::Result<Round> {
        let first = self.positions.iter().copied().min().unwrap_or_default();
        self.run(Duration::MAX, first + count).await
    }

    /// Sends every request once.
    pub(crate) async fn send_all(mut self) -> anyhow::Result<Round> {
        self.run(Duration::MAX, self.requests.len()).await
    }

    async fn run(&mut self, duration: Duration, end: usize) -> anyhow::Result<Round> {
        let server = self.server;
        with_timeout("connections", self.connect())
            .await
            .with_context(|| format!("cannot connect to {server}"))?;
        let (cpu, start, step) = (CpuTime::now(self.pid)?, Instant::now(), self.positions.len());
        let mut workers = JoinSet::new();
        for (mut connection, mut position) in self.connections.drain(..).zip(self.positions.drain(..)) {
            let (requests, expected) = (self.requests.clone(), memmem::Finder::new(self.expected));
            workers.spawn(async move {
                let mut sent = 0;
                while position < end && (sent == 0 || start.elapsed() < duration) {
                    connection.send(&requests[position % requests.len()], &expected).await?;
                    position += step;
                    sent += 1;
                }
                anyhow::Ok((connection, position, sent))
            });
        }
        let mut total = 0;
        while let Some(worker) = timeout(TIMEOUT, workers.join_next())
            .await
            .with_context(|| format!("{server} does not respond"))?
        {
            let (connection, position, sent) =
                worker?.with_context(|| format!("a request to {server} failed"))?;
            self.connections.push(connection);
            self.positions.push(position);
            total += sent;
        }
        self.last_used = Instant::now();
        Ok(Round::new(total, start.elapsed(), cpu.elapsed()?))
    }

    async fn connect(&mut self) -> anyhow::Result<()> {
        if self.last_used.elapsed() > MAX_IDLE {
            self.connections.clear();
        }
        while self.connections.len() < self.positions.len() {
            self.connections.push(match self.protocol {
                Protocol::Http => Connection::Http(http1::Connection::open(self.address).await?),
                Protocol::NacosGrpc => Connection::Nacos(grpc::Client::connect(self.address).await?),
                Protocol::EtcdPut => Connection::Etcd(Transport::connect(self.address).await?),
            });
        }
        Ok(())
    }
}

#[derive(Debug)]
enum Connection {
    Http(http1::Connection),
    Nacos(grpc::Client),
    Etcd(Transport),
}

impl Connection {
    async fn send(&mut self, request: &[u8], expected: &memmem::Finder<'_>) -> anyhow::Result<()> {
        let check = |response: &[u8]| {
            let start = &response[..response.len().min(CHECKED_BYTES)];
            anyhow::ensure!(expected.find(start).is_some(), "unexpected response: {}", start.escape_ascii());
            Ok(())
        };
        match self {
            Self::Http(connection) => check(connection.send(request, CHECKED_BYTES).await?),
            Self::Nacos(client) => check(&client.call(request).await?),
            Self::Etcd(transport) => check(&transport.call(grpc::etcd::PUT, request, |_| ()).await?),
        }
    }
}
