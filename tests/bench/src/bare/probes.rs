//! The bare loop: the system calls of an `HTTP` or a `TCP` check on epoll, and nothing else.

use crate::check_target::{self, Protocol};
use crate::cores::Cores;
use crate::process::{Server, announce};
use anyhow::Context as _;
use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};
use rustix::fd::OwnedFd;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, connect, socket_with, sockopt};
use std::collections::HashMap;
use std::net::SocketAddr;
use tokio::time::{Duration, Instant};

/// The loop starts its checks in batches of this size.
const BATCH: usize = 20;
const REQUEST: &[u8] =
    b"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\nUser-Agent: Muster-Health-Check\r\n\r\n";

#[derive(Debug, clap::Args)]
pub(crate) struct BareProbes {
    /// `HTTP` or `TCP`.
    pub(crate) protocol: Protocol,
    /// The port of the check target.
    pub(crate) port: u16,
    /// Checks a second.
    pub(crate) rate: usize,
}

/// Starts the loop in a process of its own.
pub(crate) fn start(cores: Cores, options: &BareProbes) -> anyhow::Result<Server> {
    let BareProbes { protocol, port, rate } = options;
    let mut command = cores.command(&std::env::current_exe()?);
    command.args(["bare-probes", protocol.plugin(), &port.to_string(), &rate.to_string()]);
    Server::start("bare loop", &mut command)
}

/// Checks the addresses of the target in turn, until a check fails.
pub(crate) fn run(&BareProbes { protocol, port, rate }: &BareProbes) -> anyhow::Result<()> {
    let addresses: Vec<_> = check_target::addresses(port).collect();
    announce(*addresses.first().context("no address")?)?;
    let period = Duration::from_secs_f64(BATCH as f64 / rate as f64);
    let is_http = matches!(protocol, Protocol::Http);
    let poller = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    // Each socket, and whether its request has been sent.
    let mut sockets = HashMap::<u64, (OwnedFd, bool), foldhash::fast::RandomState>::default();
    let mut unchecked = (0..).zip(addresses.iter().cycle());
    let mut events = Vec::with_capacity(256);
    let mut due = Instant::now();
    loop {
        if Instant::now() >= due {
            due += period;
            for (key, address) in unchecked.by_ref().take(BATCH) {
                let socket = open(address, is_http)?;
                let flags = epoll::EventFlags::IN | epoll::EventFlags::OUT | epoll::EventFlags::ET;
                epoll::add(&poller, &socket, epoll::EventData::new_u64(key), flags)?;
                sockets.insert(key, (socket, false));
            }
        }
        let timeout = Timespec::try_from(due.saturating_duration_since(Instant::now()))?;
        epoll::wait(&poller, spare_capacity(&mut events), Some(&timeout))?;
        for epoll::Event { flags, data, .. } in events.drain(..) {
            anyhow::ensure!(!flags.contains(epoll::EventFlags::ERR), "a connection has failed");
            let (socket, is_sent) = sockets.get_mut(&data.u64()).context("unknown socket")?;
            if is_http && !std::mem::replace(is_sent, true) {
                rustix::io::write(&*socket, REQUEST)?;
            } else if !is_http || has_passed(socket)? {
                sockets.remove(&data.u64());
            }
        }
    }
}

/// Starts to connect. Without `is_http`, closing the socket resets the handshake, as in the `TCP` check.
fn open(address: &SocketAddr, is_http: bool) -> anyhow::Result<OwnedFd> {
    let socket = socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::NONBLOCK, None)?;
    if !is_http {
        sockopt::set_tcp_quickack(&socket, false)?;
        sockopt::set_socket_linger(&socket, Some(Duration::ZERO))?;
    }
    match connect(&socket, address) {
        Ok(()) | Err(Errno::INPROGRESS) => Ok(socket),
        Err(error) => Err(error.into()),
    }
}

/// Returns `false` if the response has not arrived yet, and fails if it is wrong.
fn has_passed(socket: &OwnedFd) -> anyhow::Result<bool> {
    let mut response = [0; 256];
    match rustix::io::read(socket, &mut response) {
        Err(Errno::AGAIN) => Ok(false),
        Ok(length) if response[..length].starts_with(b"HTTP/1.1 200") => Ok(true),
        other => anyhow::bail!("wrong response: {other:?}"),
    }
}
