//! Connection pool for probes of the same target with the same settings. A login costs both sides more than
//! the query that follows it.

use crate::input::requests::CheckCall;
use crate::net::connection::TargetConnection;
use muster_core::verdicts::plugin::{Settings, Target};
use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// Age from which a connection is not pooled again. Until then it hides a target that rejects new logins, and
/// delays one that waits for its sessions to end. This is the longest default interval between probes.
const MAX_AGE: Duration = Duration::from_secs(5);
/// Maximum time that a connection waits for the next probe.
const MAX_IDLE: Duration = Duration::from_secs(60);
/// Interval between sweeps for expired connections.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of pooled connections per plugin. Further ones are closed.
const MAX_POOLED: usize = 4_096;
/// All pools together may use the process's file descriptor limit divided by this.
const FD_LIMIT_DIVISOR: u64 = 16;
/// One permit for each connection that the pools may still take.
static FD_BUDGET: LazyLock<Semaphore> = LazyLock::new(|| {
    let budget = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / FD_LIMIT_DIVISOR;
    Semaphore::new(usize::try_from(budget).unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS))
});
/// Maximum size of the message sent before closing.
pub(crate) const MAX_GOODBYE_BYTES: usize = 256;

/// An idle connection between two probes.
pub(crate) struct PooledConnection {
    /// `None` once taken.
    connection: Option<TargetConnection>,
    /// Sent before the connection is closed.
    goodbye: Arc<[u8]>,
}

impl PooledConnection {
    pub(crate) fn new(mut connection: TargetConnection, goodbye: Arc<[u8]>) -> Self {
        connection.pooled_since.get_or_insert_with(Instant::now);
        Self { connection: Some(connection), goodbye }
    }

    /// Takes the connection without sending the goodbye message.
    pub(crate) fn take(mut self) -> Option<TargetConnection> {
        self.connection.take()
    }

    fn is_idle(&self) -> bool {
        self.connection.as_ref().is_some_and(TargetConnection::is_idle)
    }

    fn exceeds_max_age(&self, now: Instant) -> bool {
        let since = self.connection.as_ref().and_then(|connection| connection.pooled_since);
        since.is_none_or(|since| now.saturating_duration_since(since) >= MAX_AGE)
    }
}

impl Drop for PooledConnection {
    fn drop(&mut self) {
        if let Some(connection) = &mut self.connection {
            connection.send_goodbye(&self.goodbye);
        }
    }
}

/// A pooled connection with its target and settings.
struct PoolEntry {
    target: Arc<Target>,
    settings: Arc<Settings>,
    connection: PooledConnection,
    pooled_at: Instant,
    _permit: SemaphorePermit<'static>,
}

impl PoolEntry {
    /// Returns whether the connection can no longer be reused.
    fn is_expired(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.pooled_at) >= MAX_IDLE || !self.connection.is_idle()
    }
}

/// Pooled connections of one plugin version.
pub(crate) struct ProbeConnectionPool {
    /// Entries by address.
    entries: Mutex<HashMap<SocketAddr, Vec<PoolEntry>>>,
    last_sweep: Mutex<Instant>,
    count: AtomicUsize,
    capacity: usize,
}

impl ProbeConnectionPool {
    /// Creates an empty pool.
    pub(crate) fn new() -> Self {
        Self {
            entries: Mutex::default(),
            last_sweep: Mutex::new(Instant::now()),
            count: AtomicUsize::new(0),
            capacity: MAX_POOLED,
        }
    }

    /// Removes and returns the pooled connection for this probe.
    pub(crate) fn take(&self, call: &CheckCall) -> Option<PooledConnection> {
        if self.count.load(Ordering::Relaxed) == 0 {
            return None;
        }
        let mut all = self.entries.lock();
        let bucket = all.get_mut(&call.address)?;
        let index =
            bucket.iter().position(|entry| entry.target == call.target && entry.settings == call.settings)?;
        let entry = bucket.swap_remove(index);
        drop(all);
        self.count.fetch_sub(1, Ordering::Relaxed);
        (!entry.is_expired(Instant::now())).then_some(entry.connection)
    }

    /// Pools a connection for the next identical probe, unless it is too old.
    pub(crate) fn put(&self, call: &CheckCall, pooled: PooledConnection) {
        let now = Instant::now();
        if pooled.exceeds_max_age(now) || self.count.load(Ordering::Relaxed) >= self.capacity {
            return;
        }
        let Ok(permit) = FD_BUDGET.try_acquire() else { return };
        let target = Arc::clone(&call.target);
        let settings = Arc::clone(&call.settings);
        self.count.fetch_add(1, Ordering::Relaxed);
        self.entries.lock().entry(call.address).or_default().push(PoolEntry {
            target,
            settings,
            connection: pooled,
            pooled_at: now,
            _permit: permit,
        });
        self.sweep(now);
    }

    /// Closes expired connections if a sweep is due. Probes trigger this themselves, because the host's
    /// sweeper does not see candidate versions.
    pub(crate) fn sweep(&self, now: Instant) {
        let mut last_sweep = self.last_sweep.lock();
        if now.saturating_duration_since(*last_sweep) < SWEEP_INTERVAL {
            return;
        }
        *last_sweep = now;
        drop(last_sweep);
        let mut expired = Vec::new();
        self.entries.lock().retain(|_, bucket| {
            expired.extend(bucket.extract_if(.., |entry| entry.is_expired(now)));
            !bucket.is_empty()
        });
        self.count.fetch_sub(expired.len(), Ordering::Relaxed);
    }

    /// Empties the pool. Dropping the returned value closes the connections, which can be slow.
    #[must_use]
    pub(crate) fn clear(&self) -> impl Sized + use<> {
        let all = std::mem::take(&mut *self.entries.lock());
        self.count.fetch_sub(all.values().map(Vec::len).sum(), Ordering::Relaxed);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::{TcpListener, TcpStream},
    };

    /// Returns a check call, a connection to its target, and the server's end of that connection.
    async fn pair() -> (CheckCall, PooledConnection, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (client, server) = tokio::join!(TcpStream::connect(address), listener.accept());
        let target = Target {
            address: "db".into(),
            port: address.port(),
            namespace: "public".into(),
            group: "DEFAULT_GROUP".into(),
            service: "web".into(),
            cluster: "DEFAULT".into(),
            metadata: Vec::new(),
        };
        let (target, settings) = (Arc::new(target), Arc::default());
        let call = CheckCall::new(target, address, settings, Duration::from_secs(1));
        (call, PooledConnection::new(client.unwrap().into(), b"bye".as_slice().into()), server.unwrap().0)
    }

    async fn read_all(mut stream: TcpStream) -> String {
        let mut text = String::new();
        stream.read_to_string(&mut text).await.unwrap();
        text
    }

    #[tokio::test]
    async fn connection_is_reused_once_for_the_same_target_and_settings() {
        let pool = ProbeConnectionPool::new();
        let (call, pooled, server) = pair().await;
        pool.put(&call, pooled);
        let target = Target { namespace: "other".into(), ..Target::clone(&call.target) };
        assert!(pool.take(&CheckCall { target: target.into(), ..call.clone() }).is_none());
        let settings: Settings = [("user".into(), "other".into())].into();
        assert!(pool.take(&CheckCall { settings: settings.into(), ..call.clone() }).is_none());
        let equal = CheckCall { settings: Arc::default(), ..call };
        let pooled = pool.take(&equal).unwrap();
        assert!(pool.take(&equal).is_none());
        drop(pooled);
        assert_eq!((read_all(server).await.as_str(), pool.count.into_inner()), ("bye", 0));
    }

    #[tokio::test]
    async fn unused_connection_is_closed_with_a_goodbye() {
        let pool = ProbeConnectionPool::new();
        let (call, pooled, server) = pair().await;
        pool.put(&call, pooled);
        pool.sweep(Instant::now() + SWEEP_INTERVAL);
        assert_eq!(pool.entries.lock().len(), 1);
        pool.sweep(Instant::now() + MAX_IDLE);
        assert_eq!(read_all(server).await, "bye");
        assert!(pool.entries.lock().is_empty());
    }

    #[tokio::test]
    async fn expired_connection_is_closed_instead_of_pooled() {
        let pool = ProbeConnectionPool::new();
        let (call, mut pooled, server) = pair().await;
        pooled.connection.as_mut().unwrap().pooled_since = Instant::now().checked_sub(MAX_AGE);
        pool.put(&call, pooled);
        assert!(pool.take(&call).is_none());
        assert_eq!(read_all(server).await, "bye");
    }

    #[tokio::test]
    async fn pool_size_is_limited() {
        let pool = ProbeConnectionPool { capacity: 1, ..ProbeConnectionPool::new() };
        let (first_call, first, _theirs) = pair().await;
        let (second_call, second, server) = pair().await;
        pool.put(&first_call, first);
        pool.put(&second_call, second);
        assert_eq!(read_all(server).await, "bye");
        drop(pool.clear());
        assert_eq!(pool.count.load(Ordering::Relaxed), 0);
    }

    #[tokio::test]
    async fn connection_with_unread_data_is_not_reused() {
        let pool = ProbeConnectionPool::new();
        let (call, pooled, mut server) = pair().await;
        server.write_all(b"I am going").await.unwrap();
        while pooled.is_idle() {
            tokio::task::yield_now().await;
        }
        pool.put(&call, pooled);
        assert!(pool.take(&call).is_none());
    }
}
