//! The health endpoint of one provider, which passes until it is told to fail.

use std::convert::Infallible;
use std::io;
use std::net::Ipv4Addr;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug)]
enum Health {
    Passing,
    /// The next probe fails.
    Failing,
    /// The time at which the first failing response was sent.
    FailedAt(Instant),
}

/// It listens until it is dropped.
#[derive(Debug)]
pub(crate) struct Endpoint {
    pub(crate) port: u16,
    health: watch::Sender<Health>,
    _server: JoinSet<io::Result<Infallible>>,
}

impl Endpoint {
    pub(crate) async fn start(ip: Ipv4Addr) -> io::Result<Self> {
        let listener = TcpListener::bind((ip, 0)).await?;
        let port = listener.local_addr()?.port();
        let health = watch::Sender::new(Health::Passing);
        let mut server = JoinSet::new();
        server.spawn(serve(listener, health.clone()));
        Ok(Self { port, health, _server: server })
    }

    /// Responds with status 503 from now on.
    pub(crate) fn fail(&self) {
        self.health.send_replace(Health::Failing);
    }

    /// Returns the time of the first failing response.
    pub(crate) fn failed_at(&self) -> Option<Instant> {
        match *self.health.borrow() {
            Health::FailedAt(time) => Some(time),
            Health::Passing | Health::Failing => None,
        }
    }
}

async fn serve(listener: TcpListener, health: watch::Sender<Health>) -> io::Result<Infallible> {
    // Concurrently, so that a stalled member does not delay the probes of the others.
    let mut probes = JoinSet::new();
    loop {
        probes.spawn(respond(listener.accept().await?.0, health.clone()));
        // A node may disconnect at any time, so errors are ignored.
        while probes.try_join_next().is_some() {}
    }
}

async fn respond(stream: TcpStream, health: watch::Sender<Health>) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    while stream.read_line(&mut String::new()).await? > 2 {}
    let current = *health.borrow();
    if matches!(current, Health::Failing) {
        health.send_replace(Health::FailedAt(Instant::now()));
    }
    let status = if matches!(current, Health::Passing) { "200 OK" } else { "503 Service Unavailable" };
    let response = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    stream.write_all(response.as_bytes()).await
}
