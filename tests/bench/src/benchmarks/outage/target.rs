//! One HTTP server that answers the checks of all instances.

use super::layout::Fate;
use crate::check_target::respond_http;
use crate::network::PrivateNetwork;
use anyhow::Context;
use std::collections::HashSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinSet;

/// The port of every instance.
pub(super) const PORT: u16 = 8080;
/// The kernel's default maximum. A full backlog would look like an outage.
const BACKLOG: u32 = 4_096;

#[derive(Debug, Default)]
pub(super) struct Target {
    checks: AtomicUsize,
    checked_hosts: AtomicUsize,
    hangs: AtomicBool,
}

impl Target {
    /// Listens on all addresses of the private network.
    pub(super) fn listen(_: PrivateNetwork) -> anyhow::Result<TcpListener> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::UNSPECIFIED, PORT).into())?;
        Ok(socket.listen(BACKLOG)?)
    }

    /// Ends only with an error.
    pub(super) async fn serve(self: Arc<Self>, listener: TcpListener) -> anyhow::Result<()> {
        let mut connections = JoinSet::new();
        let mut checked = HashSet::new();
        loop {
            let (mut stream, _) = listener.accept().await.context("the check target cannot accept")?;
            let IpAddr::V4(address) = stream.local_addr()?.ip() else { continue };
            checked.insert(address);
            self.checked_hosts.store(checked.len(), Ordering::Relaxed);
            self.checks.fetch_add(1, Ordering::Relaxed);
            if self.hangs.load(Ordering::Relaxed) && Fate::of(address) == Some(Fate::GoesDark) {
                connections.spawn(async move {
                    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop)
                });
            } else {
                connections.spawn(respond_http(stream));
            }
            // A client may disconnect at any time, so errors are ignored.
            while connections.try_join_next().is_some() {}
        }
    }

    pub(super) fn checks(&self) -> usize {
        self.checks.load(Ordering::Relaxed)
    }

    pub(super) fn checked_hosts(&self) -> usize {
        self.checked_hosts.load(Ordering::Relaxed)
    }

    /// Sets whether the dark half accepts connections without ever responding.
    pub(super) fn set_hanging(&self, hangs: bool) {
        self.hangs.store(hangs, Ordering::Relaxed);
    }
}
