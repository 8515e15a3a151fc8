//! UDP pushes to 1.x subscribers, with acknowledgements and one retransmission.
//!
//! Pushes are queued once per service and subscriber, so a slow node sends only the latest state. A lost push
//! only causes a delay, because clients also poll every 10 s.

mod ack;
mod packet;
mod pending;

use crate::encoded::EncodedHosts;
use crate::encoded::InstanceIndices;
use crate::filters::SubscriberInfo;
use crate::lists::ListBuilder;
use crate::naming::Pusher;
use crate::push_queue::{PushBatch, PushQueue};
use ack::Ack;
use arc_swap::ArcSwap;
use arcstr::ArcStr;
use muster_base::clock::Clock;
use muster_base::tasks::{TaskResult, Tasks};
use muster_core::model::switches::Switches;
use muster_core::naming::{ServiceSnapshot, Subscription};
use muster_core::{Millis, ServiceKey};
use muster_protocols::access::Authenticator;
use packet::Packet;
use parking_lot::Mutex;
use pending::{PendingPackets, TimeoutAction};
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Fits the largest datagram; acknowledgements of `dump` packets carry data.
const RECEIVE_BUFFER_BYTES: usize = 65_536;

/// Options of [`UdpPush`].
#[derive(Clone)]
pub struct UdpOptions {
    /// Time after which an unacknowledged packet is resent, once.
    pub ack_timeout: Duration,
    /// Maximum number of unacknowledged packets.
    pub max_pending: NonZeroUsize,
    /// Builds the lists.
    pub lists: ListBuilder,
    /// The effective switches, for `cacheMillis`.
    pub switches: Arc<ArcSwap<Switches>>,
    /// Decides whether a subscriber may still be notified.
    pub authenticator: Arc<dyn Authenticator>,
    /// The clock.
    pub clock: Clock,
}

/// Statistics of UDP pushes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PushCounters {
    /// Packets sent for the first time.
    pub total: u64,
    /// Acknowledged.
    pub succeeded: u64,
    /// Never acknowledged, not sent, or evicted from the unacknowledged ones.
    pub failed: u64,
    /// Replaced by a newer state before they were acknowledged.
    pub replaced: u64,
    /// Sent a second time.
    pub resent: u64,
    /// Now waiting for an acknowledgement.
    pub pending: u64,
}

#[derive(Debug, Default)]
struct AtomicCounters {
    total: AtomicU64,
    succeeded: AtomicU64,
    failed: AtomicU64,
    replaced: AtomicU64,
    resent: AtomicU64,
}

/// Sends pushes by UDP. Cheap to clone.
#[derive(Clone)]
pub struct UdpPush(Arc<UdpPushInner>);

struct UdpPushInner {
    socket: UdpSocket,
    options: UdpOptions,
    queue: PushQueue,
    pending: Mutex<PendingPackets>,
    resend: Notify,
    keys: AtomicU64,
    counts: AtomicCounters,
}

impl Pusher for UdpPush {
    fn push(&self, since: Millis, snapshot: Arc<ServiceSnapshot>, to: Vec<Arc<Subscription>>) {
        self.0.queue.put(since, snapshot, to.into_iter().filter(|to| to.port > 0));
    }
}

impl UdpPush {
    /// Binds the socket.
    ///
    /// # Errors
    /// The address is taken or is not this machine's.
    pub async fn bind(address: SocketAddr, options: UdpOptions) -> io::Result<Self> {
        let socket = UdpSocket::bind(address).await?;
        // Unique for packets in flight, also across a restart, and below 2^53 until the year 2255.
        let keys = AtomicU64::new(options.clock.date().0 * 1_000);
        let pending = Mutex::new(PendingPackets::new(options.max_pending.get(), options.ack_timeout));
        Ok(Self(Arc::new(UdpPushInner {
            socket,
            options,
            queue: PushQueue::default(),
            pending,
            resend: Notify::new(),
            keys,
            counts: AtomicCounters::default(),
        })))
    }

    /// Returns the socket's address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.socket.local_addr()
    }

    /// Returns the push statistics.
    pub fn counters(&self) -> PushCounters {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let counts = &self.0.counts;
        PushCounters {
            total: read(&counts.total),
            succeeded: read(&counts.succeeded),
            failed: read(&counts.failed),
            replaced: read(&counts.replaced),
            resent: read(&counts.resent),
            pending: lock(&self.0.pending).len() as u64,
        }
    }

    /// Spawns the tasks that send, receive acknowledgements and resend. Queued pushes are still sent at
    /// shutdown.
    pub fn start(&self, tasks: &Tasks) {
        let shared = self.0.clone();
        tasks.spawn("udp-send", |stop| shared.send_all(stop));
        let shared = self.0.clone();
        tasks.spawn("udp-acks", |stop| shared.listen(stop));
        let shared = self.0.clone();
        tasks.spawn("udp-resend", |stop| shared.resend_all(stop));
    }
}

impl UdpPushInner {
    async fn send_all(self: Arc<Self>, stop: CancellationToken) -> TaskResult {
        self.queue.run(stop, |batch| self.push_service(batch)).await;
        Ok(())
    }

    /// Encodes once for all subscribers that get the same list.
    async fn push_service(&self, batch: Arc<PushBatch>) {
        let lists = &self.options.lists;
        let snapshot = lists.newest(batch.snapshot.clone());
        let mut packets: HashMap<(ArcStr, InstanceIndices), Arc<Packet>> = HashMap::new();
        let mut turns = batch.turns();
        while let Some(mut chunk) = turns.next().await {
            chunk.retain(|to| self.may_receive(to));
            let subscribers = chunk.iter().map(|to| {
                let Subscription { ip, app, agent, clusters, .. } = &***to;
                (&**clusters, SubscriberInfo { ip, app, agent, labels: None })
            });
            let subscribers: Vec<_> = subscribers.collect();
            for (to, selection) in chunk.iter().zip(lists.select_for(&snapshot, &subscribers).await) {
                let key = (to.clusters.clone(), selection);
                let packet = match packets.get(&key) {
                    Some(packet) => packet.clone(),
                    None => {
                        let hosts = lists.encode(&snapshot, &key.0, &key.1);
                        let packet = self.packet(&snapshot.key, &key.0, &hosts);
                        packets.entry(key).or_insert(packet).clone()
                    }
                };
                self.send(&snapshot.key, to, packet).await;
            }
        }
    }

    fn may_receive(&self, to: &Subscription) -> bool {
        // An address that does not parse fails later, when the packet is sent.
        let address = || to.ip.parse().unwrap_or(IpAddr::from([0, 0, 0, 0]));
        to.login.is_none()
            || self.options.authenticator.may_receive(to.login.as_deref(), address(), &(&to.service).into())
    }

    fn packet(&self, service: &ServiceKey, clusters: &str, (hosts, protected): &EncodedHosts) -> Arc<Packet> {
        let head = crate::wire::ServiceInfoHead {
            service,
            clusters,
            cache_millis: self.options.switches.load().default_push_cache_millis,
            last_ref_time: self.options.clock.list_time(),
            protected: *protected,
        };
        let mut data = Vec::with_capacity(hosts.len() + 512);
        head.write(false, &mut data);
        data.extend_from_slice(hosts);
        Arc::new(Packet::new(self.keys.fetch_add(1, Ordering::Relaxed), &data))
    }

    async fn send(&self, service: &ServiceKey, to: &Arc<Subscription>, packet: Arc<Packet>) {
        self.counts.total.fetch_add(1, Ordering::Relaxed);
        let Ok(ip) = to.ip.parse::<IpAddr>() else {
            tracing::debug!(client = %to.client, "subscriber address is not an IP address");
            self.counts.failed.fetch_add(1, Ordering::Relaxed);
            return;
        };
        let address = SocketAddr::new(ip.to_canonical(), to.port);
        // Track the packet first, since the acknowledgement may arrive before `send_to` returns.
        let evictions = lock(&self.pending).packets(Instant::now(), address, to, packet.clone());
        self.counts.replaced.fetch_add(evictions.replaced, Ordering::Relaxed);
        self.counts.failed.fetch_add(evictions.dropped, Ordering::Relaxed);
        self.resend.notify_one();
        if let Err(error) = self.transmit(&packet, address).await {
            tracing::debug!(client = %to.client, %service, %error, "failed to send a push");
            if lock(&self.pending).remove(address, packet.key) {
                self.counts.failed.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    async fn transmit(&self, packet: &Packet, to: SocketAddr) -> io::Result<()> {
        let to = match (self.socket.local_addr()?, to) {
            (SocketAddr::V6(_), SocketAddr::V4(v4)) => (v4.ip().to_ipv6_mapped(), v4.port()).into(),
            _ => to,
        };
        self.socket.send_to(&packet.bytes, to).await.map(drop)
    }

    async fn listen(self: Arc<Self>, stop: CancellationToken) -> TaskResult {
        let mut buffer = vec![0; RECEIVE_BUFFER_BYTES];
        loop {
            let received = tokio::select! {
                received = self.socket.recv_from(&mut buffer) => received,
                () = stop.cancelled() => return Ok(()),
            };
            match received {
                Ok((length, from)) => self.acknowledged(&buffer[..length], from),
                // For example an ICMP error for a closed port, which does not affect this socket.
                Err(error) => {
                    tracing::debug!(%error, "failed to receive a datagram");
                    tokio::task::yield_now().await;
                }
            }
        }
    }

    fn acknowledged(&self, datagram: &[u8], from: SocketAddr) {
        let from = SocketAddr::new(from.ip().to_canonical(), from.port());
        let was_pending = Ack::parse(datagram).is_some_and(|ack| lock(&self.pending).remove(from, ack.key));
        if was_pending {
            self.counts.succeeded.fetch_add(1, Ordering::Relaxed);
        } else {
            tracing::trace!(%from, "ignoring a datagram that matches no pending push");
        }
    }

    async fn resend_all(self: Arc<Self>, stop: CancellationToken) -> TaskResult {
        loop {
            let due = lock(&self.pending).next_due();
            let wait = async {
                match due {
                    Some(due) => tokio::time::sleep_until(due).await,
                    None => self.resend.notified().await,
                }
            };
            tokio::select! {
                () = wait => {}
                () = stop.cancelled() => return Ok(()),
            }
            loop {
                let due = lock(&self.pending).due(Instant::now());
                match due {
                    None => break,
                    Some(TimeoutAction::Expired) => {
                        self.counts.failed.fetch_add(1, Ordering::Relaxed);
                    }
                    Some(TimeoutAction::Resend(_, _, to)) if !self.may_receive(&to) => {}
                    Some(TimeoutAction::Resend(address, packet, _)) => {
                        self.counts.resent.fetch_add(1, Ordering::Relaxed);
                        if let Err(error) = self.transmit(&packet, address).await {
                            tracing::debug!(%address, %error, "failed to resend a push");
                        }
                    }
                }
            }
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> parking_lot::MutexGuard<'_, T> {
    mutex.lock()
}

#[cfg(test)]
pub(crate) mod tests;
