//! Connection pool for probes of the same target with the same settings. A login costs both sides more than
//! the query that follows it.

use crate::input::requests::CheckCall;
use crate::net::connection::Connection;
use muster_core::plugin::{Settings, Target};
use rustix::process::{Resource, getrlimit};
use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::time::Instant;

/// Maximum age and idle time of a pooled connection. Limits how long it can go unnoticed that a target
/// rejects new logins.
const OLD: Duration = Duration::from_secs(60);
/// Interval between sweeps for expired connections.
const SWEEP: Duration = Duration::from_secs(5);
/// Maximum number of pooled connections per plugin. Further ones are closed.
const MOST: usize = 4_096;
/// A pool may use the process's file descriptor limit divided by this.
const SHARE: u64 = 8;
/// Maximum size of the message sent before closing.
pub(crate) const FAREWELL: usize = 256;

/// An idle connection between two probes.
pub(crate) struct Kept {
    /// `None` once taken.
    connection: Option<Connection>,
    /// Sent before the connection is closed.
    farewell: Arc<[u8]>,
}

impl Kept {
    pub(crate) fn new(mut connection: Connection, farewell: Arc<[u8]>) -> Self {
        connection.kept_since.get_or_insert_with(Instant::now);
        Self { connection: Some(connection), farewell }
    }

    /// Takes the connection without sending the goodbye message.
    pub(crate) fn take(mut self) -> Option<Connection> {
        self.connection.take()
    }

    fn is_quiet(&self) -> bool {
        self.connection.as_ref().is_some_and(Connection::is_quiet)
    }

    fn is_old(&self, now: Instant) -> bool {
        let since = self.connection.as_ref().and_then(|connection| connection.kept_since);
        since.is_none_or(|since| now.saturating_duration_since(since) >= OLD)
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        if let Some(connection) = &mut self.connection {
            connection.say(&self.farewell);
        }
    }
}

/// A pooled connection with its target and settings.
struct Left {
    target: Arc<Target>,
    settings: Arc<Settings>,
    kept: Kept,
    at: Instant,
}

impl Left {
    /// Returns whether the connection can no longer be reused.
    fn is_over(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.at) >= OLD || !self.kept.is_quiet()
    }
}

/// Pooled connections of one plugin version.
pub(crate) struct Pool {
    /// Entries by address.
    all: Mutex<HashMap<SocketAddr, Vec<Left>>>,
    swept: Mutex<Instant>,
    count: AtomicUsize,
    most: usize,
}

impl Pool {
    /// Creates an empty pool.
    pub(crate) fn new() -> Self {
        let files = getrlimit(Resource::Nofile).current.map_or(u64::MAX, |files| files / SHARE);
        let most = usize::try_from(files).map_or(MOST, |files| files.min(MOST));
        Self { all: Mutex::default(), swept: Mutex::new(Instant::now()), count: AtomicUsize::new(0), most }
    }

    /// Removes and returns the pooled connection for this probe.
    pub(crate) fn take(&self, call: &CheckCall) -> Option<Kept> {
        if self.count.load(Ordering::Relaxed) == 0 {
            return None;
        }
        let mut all = self.all();
        let here = all.get_mut(&call.reach)?;
        let at = here.iter().position(|left| left.target == call.target && left.settings == call.settings)?;
        let left = here.swap_remove(at);
        drop(all);
        self.count.fetch_sub(1, Ordering::Relaxed);
        (!left.is_over(Instant::now())).then_some(left.kept)
    }

    /// Pools a connection for the next identical probe, unless it is too old.
    pub(crate) fn leave(&self, call: &CheckCall, kept: Kept) {
        let at = Instant::now();
        if kept.is_old(at) || self.count.load(Ordering::Relaxed) >= self.most {
            return;
        }
        let (target, settings) = (Arc::clone(&call.target), Arc::clone(&call.settings));
        self.count.fetch_add(1, Ordering::Relaxed);
        self.all().entry(call.reach).or_default().push(Left { target, settings, kept, at });
        self.sweep(at);
    }

    /// Closes expired connections if a sweep is due. Probes trigger this themselves, because the host's
    /// sweeper does not see candidate versions.
    pub(crate) fn sweep(&self, now: Instant) {
        let mut swept = self.swept.lock().unwrap_or_else(PoisonError::into_inner);
        if now.saturating_duration_since(*swept) < SWEEP {
            return;
        }
        *swept = now;
        drop(swept);
        let mut over = Vec::new();
        self.all().retain(|_, here| {
            over.extend(here.extract_if(.., |left| left.is_over(now)));
            !here.is_empty()
        });
        self.count.fetch_sub(over.len(), Ordering::Relaxed);
    }

    /// Empties the pool. Dropping the returned value closes the connections, which can be slow.
    #[must_use]
    pub(crate) fn clear(&self) -> impl Sized + use<> {
        let all = std::mem::take(&mut *self.all());
        self.count.fetch_sub(all.values().map(Vec::len).sum(), Ordering::Relaxed);
        all
    }

    fn all(&self) -> MutexGuard<'_, HashMap<SocketAddr, Vec<Left>>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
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
    async fn pair() -> (CheckCall, Kept, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let reach = listener.local_addr().unwrap();
        let (ours, theirs) = tokio::join!(TcpStream::connect(reach), listener.accept());
        let target = Target {
            address: "db".into(),
            port: reach.port(),
            namespace: "public".into(),
            group: "DEFAULT_GROUP".into(),
            service: "web".into(),
            cluster: "DEFAULT".into(),
            metadata: Vec::new(),
        };
        let (target, settings) = (Arc::new(target), Arc::default());
        let call = CheckCall { target, reach, settings, deadline: Duration::from_secs(1), trace: false };
        (call, Kept::new(ours.unwrap().into(), b"bye".as_slice().into()), theirs.unwrap().0)
    }

    async fn heard(mut stream: TcpStream) -> String {
        let mut text = String::new();
        stream.read_to_string(&mut text).await.unwrap();
        text
    }

    #[tokio::test]
    async fn it_is_for_one_check_of_the_same_target_and_settings() {
        let pool = Pool::new();
        let (call, kept, theirs) = pair().await;
        pool.leave(&call, kept);
        let target = Target { namespace: "other".into(), ..Target::clone(&call.target) };
        assert!(pool.take(&CheckCall { target: target.into(), ..call.clone() }).is_none());
        let settings: Settings = [("user".into(), "other".into())].into();
        assert!(pool.take(&CheckCall { settings: settings.into(), ..call.clone() }).is_none());
        let equal = CheckCall { settings: Arc::default(), ..call };
        let kept = pool.take(&equal).unwrap();
        assert!(pool.take(&equal).is_none());
        drop(kept);
        assert_eq!((heard(theirs).await.as_str(), pool.count.into_inner()), ("bye", 0));
    }

    #[tokio::test]
    async fn it_is_closed_with_a_farewell_when_nobody_asks_for_it() {
        let pool = Pool::new();
        let (call, kept, theirs) = pair().await;
        pool.leave(&call, kept);
        pool.sweep(Instant::now() + SWEEP);
        assert_eq!(pool.all().len(), 1);
        pool.sweep(Instant::now() + OLD);
        assert_eq!(heard(theirs).await, "bye");
        assert!(pool.all().is_empty());
    }

    #[tokio::test]
    async fn the_check_that_finds_it_old_closes_it_when_it_is_done() {
        let pool = Pool::new();
        let (call, mut kept, theirs) = pair().await;
        kept.connection.as_mut().unwrap().kept_since = Instant::now().checked_sub(OLD);
        pool.leave(&call, kept);
        assert!(pool.take(&call).is_none());
        assert_eq!(heard(theirs).await, "bye");
    }

    #[tokio::test]
    async fn there_are_so_many_at_most() {
        let pool = Pool { most: 1, ..Pool::new() };
        let (one, first, _theirs) = pair().await;
        let (other, second, theirs) = pair().await;
        pool.leave(&one, first);
        pool.leave(&other, second);
        assert_eq!(heard(theirs).await, "bye");
        drop(pool.clear());
        assert_eq!(pool.count.load(Ordering::Relaxed), 0);
    }

    #[tokio::test]
    async fn one_on_which_the_target_spoke_is_given_to_nobody() {
        let pool = Pool::new();
        let (call, kept, mut theirs) = pair().await;
        theirs.write_all(b"I am going").await.unwrap();
        while kept.is_quiet() {
            tokio::task::yield_now().await;
        }
        pool.leave(&call, kept);
        assert!(pool.take(&call).is_none());
    }
}
