//! The target of health checks, and the same checks in native code.

mod endpoint;
mod grpc;
mod scripted;

pub(crate) use endpoint::Endpoint;

use crate::process::{announce, stdin_closed};
use anyhow::Context;
use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper_util::rt::TokioIo;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;

/// The target listens on 127.0.0.1 and the following addresses, one for each check in flight.
pub(crate) const ADDRESSES: u8 = 64;

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
#[value(rename_all = "UPPER")]
pub(crate) enum Protocol {
    Tcp,
    Http,
    Grpc,
    Redis,
    Postgres,
    Dns,
}

impl Protocol {
    /// Returns the name of the bundled plugin, which is also the command-line value.
    pub(crate) const fn plugin(self) -> &'static str {
        match self {
            Self::Tcp => "TCP",
            Self::Http => "HTTP",
            Self::Grpc => "GRPC",
            Self::Redis => "REDIS",
            Self::Postgres => "POSTGRES",
            Self::Dns => "DNS",
        }
    }

    /// Checks `address` in native code, on a new connection.
    pub(crate) async fn check(self, address: SocketAddr) -> anyhow::Result<()> {
        let stream = TcpStream::connect(address).await?;
        match self {
            Self::Tcp => Ok(()),
            Self::Http => check_http(stream, &address.to_string()).await,
            Self::Grpc => grpc::check(stream, &address.to_string()).await,
            Self::Redis | Self::Postgres | Self::Dns => anyhow::bail!("{self:?} has no native check"),
        }
    }

    async fn respond(self, stream: TcpStream) -> std::io::Result<()> {
        match self {
            Self::Tcp | Self::Dns => Ok(()),
            Self::Redis => scripted::redis(stream).await,
            Self::Postgres => scripted::postgres(stream).await,
            Self::Http => respond_http(stream).await,
            Self::Grpc => grpc::serve(stream).await,
        }
    }
}

/// Returns the addresses of the target that listens on `port`.
pub(crate) fn addresses(port: u16) -> impl Iterator<Item = SocketAddr> {
    (1..=ADDRESSES).map(move |last| SocketAddr::from(([127, 0, 0, last], port)))
}

/// Passes every check until standard input closes.
///
/// The target busy-polls. Otherwise the checking process would pay for waking it, more often the slower it
/// runs; a target on another machine has no such cost.
pub(crate) fn serve(protocol: Protocol) -> anyhow::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut tasks = JoinSet::new();
        let address = listen(protocol, &mut tasks).await?.address;
        tasks.spawn(async {
            loop {
                tokio::task::yield_now().await;
            }
        });
        announce(address)?;
        tokio::select! {
            result = tasks.join_next() => result.context("no listener")??,
            () = stdin_closed() => Ok(()),
        }
    })
}

/// A target that listens on all addresses.
pub(crate) struct Listener {
    /// The first address.
    pub(crate) address: SocketAddr,
    accepted: Arc<AtomicUsize>,
}

impl Listener {
    /// Returns the number of connections so far.
    pub(crate) fn accepted(&self) -> usize {
        self.accepted.load(Ordering::Relaxed)
    }
}

/// Serves all addresses on a free port, in `tasks`.
pub(crate) async fn listen(
    protocol: Protocol,
    tasks: &mut JoinSet<anyhow::Result<()>>,
) -> anyhow::Result<Listener> {
    let (mut port, accepted) = (0, Arc::default());
    for mut address in addresses(0) {
        address.set_port(port);
        if matches!(protocol, Protocol::Dns) {
            let socket = UdpSocket::bind(address).await?;
            port = socket.local_addr()?.port();
            tasks.spawn(scripted::dns(socket));
        } else {
            let listener = TcpListener::bind(address).await?;
            port = listener.local_addr()?.port();
            tasks.spawn(accept(listener, protocol, Arc::clone(&accepted)));
        }
    }
    Ok(Listener { address: ([127, 0, 0, 1], port).into(), accepted })
}

async fn accept(listener: TcpListener, protocol: Protocol, accepted: Arc<AtomicUsize>) -> anyhow::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        connections.spawn(protocol.respond(listener.accept().await?.0));
        accepted.fetch_add(1, Ordering::Relaxed);
        // A client may disconnect at any time, so errors are ignored.
        while connections.try_join_next().is_some() {}
    }
}

pub(crate) async fn respond_http(stream: TcpStream) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    while stream.read_line(&mut line).await? > 2 {
        line.clear();
    }
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nok").await?;
    stream.shutdown().await
}

async fn check_http(stream: TcpStream, host: &str) -> anyhow::Result<()> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let request = http::Request::get("/")
        .header(http::header::HOST, host)
        .header(http::header::CONNECTION, "close")
        .body(Empty::<Bytes>::new())?;
    let exchange = async {
        let response = sender.send_request(request).await?;
        anyhow::ensure!(response.status() == http::StatusCode::OK, "status {}", response.status());
        response.into_body().collect().await?;
        Ok(())
    };
    // Once the response is complete, it does not matter how the connection ends.
    tokio::join!(exchange, connection).0
}
