//! The bare servers: the node's libraries, runtime and allocator, but no router, state or limits.

mod grpc;
mod http;
pub(crate) mod probes;

use crate::cores::Cores;
use crate::process::{Server, announce, stdin_closed};
use bytes::Bytes;
use muster_protocols::yielding::YieldingSocket;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

type Socket = YieldingSocket<TcpStream>;

#[derive(Debug, clap::Args)]
pub(crate) struct BareOptions {
    #[arg(long, requires = "file")]
    grpc: bool,
    /// The constant response.
    file: Option<PathBuf>,
}

/// Starts an HTTP server that responds with `body`. Without one, it parses a registration and responds with `ok`.
pub(crate) fn start_http(cores: Cores, body: Option<&[u8]>) -> anyhow::Result<Server> {
    start(cores, &[], body)
}

/// Starts a gRPC server that responds to every call with `message`.
pub(crate) fn start_grpc(cores: Cores, message: &[u8]) -> anyhow::Result<Server> {
    let prefix = u32::try_from(message.len())?.to_be_bytes();
    start(cores, &["--grpc"], Some(&[&[0], &prefix[..], message].concat()))
}

fn start(cores: Cores, flags: &[&str], response: Option<&[u8]>) -> anyhow::Result<Server> {
    let file = tempfile::NamedTempFile::new()?;
    let mut command = cores.command(&std::env::current_exe()?);
    command.arg("bare").args(flags);
    if let Some(response) = response {
        std::fs::write(&file, response)?;
        command.arg(file.path());
    }
    Server::start("bare server", &mut command)
}

/// Serves until standard input closes.
pub(crate) async fn serve(options: BareOptions) -> anyhow::Result<()> {
    let response = options.file.map(std::fs::read).transpose()?.map(Bytes::from);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    announce(listener.local_addr()?)?;
    tokio::select! {
        result = accept(listener, options.grpc, response) => result,
        () = stdin_closed() => Ok(()),
    }
}

async fn accept(listener: TcpListener, is_grpc: bool, response: Option<Bytes>) -> anyhow::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let stream = Socket::new(stream);
        match response.clone() {
            Some(message) if is_grpc => connections.spawn(grpc::serve(stream, message)),
            body => connections.spawn(http::serve(stream, body)),
        };
        while connections.try_join_next().is_some() {}
    }
}
