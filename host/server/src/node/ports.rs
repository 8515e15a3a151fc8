//! The ports of a node, bound early and opened once it is ready.

use super::LISTEN_BACKLOG;
use super::error::StartError;
use muster_core::cluster::PORT_OFFSET;
use muster_settings::{GRPC_OFFSET, Settings};
use std::io;
use std::net::SocketAddr;
use tokio::net::{TcpListener, TcpSocket};

/// Attempts to find a free set of ports when the HTTP port is 0.
const MAX_BIND_ATTEMPTS: usize = 50;

pub(super) type BoundPort = (TcpSocket, SocketAddr);

/// The gRPC ports for clients and, optionally, for Nacos's member check.
pub(super) struct GrpcPorts {
    pub(super) clients: BoundPort,
    pub(super) members: Option<BoundPort>,
}

pub(super) struct Ports {
    pub(super) http: BoundPort,
    pub(super) grpc: Option<GrpcPorts>,
    /// The port for other members.
    pub(super) cluster: Option<BoundPort>,
}

impl Ports {
    /// Binds the enabled ports without listening, so that early connections are refused rather than left
    /// waiting.
    pub(super) fn bind(settings: &Settings) -> Result<Self, StartError> {
        let mut attempts = if settings.http.bind.port() == 0 { MAX_BIND_ATTEMPTS } else { 1 };
        loop {
            attempts -= 1;
            let http = bind_port("http.bind", settings.http.bind)?;
            match bind_others(settings, http.1) {
                Ok((grpc, cluster)) => return Ok(Self { http, grpc, cluster }),
                Err(error) if attempts == 0 => return Err(error),
                Err(_) => {}
            }
        }
    }
}

fn bind_others(
    settings: &Settings,
    http: SocketAddr,
) -> Result<(Option<GrpcPorts>, Option<BoundPort>), StartError> {
    let grpc = || {
        let clients = bind_at_offset("grpc.bind", settings.grpc.bind, http, GRPC_OFFSET)?;
        let bind = settings.grpc.cluster_bind;
        let members = bind.map(|bind| bind_port("grpc.cluster-bind", bind)).transpose()?;
        Ok::<_, StartError>(GrpcPorts { clients, members })
    };
    let cluster = || bind_at_offset("cluster.bind", settings.cluster.bind, http, PORT_OFFSET);
    let grpc = settings.grpc.enabled.then(grpc).transpose()?;
    let cluster = settings.is_clustered().then(cluster).transpose()?;
    Ok((grpc, cluster))
}

fn bind_at_offset(
    key: &'static str,
    configured: Option<SocketAddr>,
    http: SocketAddr,
    offset: u16,
) -> Result<BoundPort, StartError> {
    let at_offset = || http.port().checked_add(offset).map(|port| SocketAddr::new(http.ip(), port));
    let address = configured.or_else(at_offset).ok_or_else(|| StartError::Bind {
        key,
        address: http,
        source: io::Error::other(format!(
            "there is no port {offset} above the HTTP port; set one explicitly"
        )),
    })?;
    bind_port(key, address)
}

fn bind_port(key: &'static str, address: SocketAddr) -> Result<BoundPort, StartError> {
    let try_bind = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.set_reuseaddr(true)?; // Do not wait for connections of the previous process.
        socket.bind(address)?;
        let bound = socket.local_addr()?;
        Ok((socket, bound))
    };
    try_bind().map_err(|source| StartError::Bind { key, address, source })
}

pub(super) fn listen(
    key: &'static str,
    socket: TcpSocket,
    address: SocketAddr,
) -> Result<TcpListener, StartError> {
    socket.listen(LISTEN_BACKLOG).map_err(|source| StartError::Bind { key, address, source })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    #[tokio::test]
    async fn bind_error_names_the_port_and_the_remedy() {
        let first = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = first.local_addr().unwrap();
        let error = bind_port("http.bind", address).unwrap_err().to_string();
        assert!(error.starts_with(&format!("http.bind {address}: ")), "{error}");
        assert!(
            error.ends_with("; another process has this port: choose another one, or stop that process"),
            "{error}"
        );
    }
}
