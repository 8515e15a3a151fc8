//! A gRPC connection: one HTTP/2 transport, its client and its outgoing messages.
//!
//! The outbox is bounded: it holds the newest message per key, and a short queue for everything else. A slow
//! receiver costs memory per key, never per change.

mod outbox;
mod session;

pub(super) use outbox::{InflightRequest, OutgoingMessage, QueuedMessage};
pub use outbox::{PushKey, PushProgress, ServerRequest};
pub(super) use session::LoginState;

use super::proxy::RelayedConnection;
use arcstr::ArcStr;
use muster_core::Millis;
use muster_core::access::{self, Lockout};
use muster_core::base::text::truncate_chars;
use muster_core::naming::ListTimes;
use outbox::Outbox;
use parking_lot::{Mutex, MutexGuard};
use session::ConnectionSession;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Waker;
use tokio::sync::SetOnce;
use tokio_util::sync::CancellationToken;

/// Maximum time for which a client may read none of its pending messages. Source: Nacos
/// `NacosRuntimeConnectionEjector` (pushes blocked for more than 300 s).
pub(super) const STALL_TIMEOUT: Millis = Millis::from_secs(300);
/// Maximum stored length of each string in a client's setup.
const MAX_LABEL_CHARS: usize = 256;
/// Maximum number of stored labels per client.
pub(super) const MAX_LABELS: usize = 16;

/// The port that accepted a connection, which determines the allowed requests. Source: Nacos
/// `RemoteConstants`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionSource {
    /// The client port.
    Sdk,
    /// The member port.
    Cluster,
}

impl ConnectionSource {
    /// Returns the name that Nacos uses.
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Sdk => "sdk",
            Self::Cluster => "cluster",
        }
    }
}

/// Client details from the setup request.
#[derive(Clone, Debug, Default)]
pub struct ClientInfo {
    /// Client name and version, such as `Nacos-Java-Client:v2.4.2`.
    pub agent: ArcStr,
    /// Application name.
    pub app: ArcStr,
    /// The client's namespace, for display only.
    pub tenant: ArcStr,
    /// The `module` label.
    pub module: ArcStr,
    /// The first few other labels.
    pub labels: BTreeMap<ArcStr, ArcStr>,
}

/// Truncates a client-supplied string.
pub(super) fn truncate_label(text: &str) -> ArcStr {
    truncate_chars(text, MAX_LABEL_CHARS).into()
}

/// State of one HTTP/2 connection.
#[derive(Debug)]
pub struct Connection {
    /// `<accept time ms>_<ip>_<port>`
    pub id: ArcStr,
    /// The peer's socket address.
    pub remote: SocketAddr,
    /// The peer's IP address as a string, for limits, the audit log and the history.
    /// See also [`Connection::client_ip`].
    pub ip: ArcStr,
    /// The port that accepted it.
    pub source: ConnectionSource,
    /// Time of acceptance.
    pub since: Millis,
    /// Whether it uses TLS.
    pub tls: AtomicBool,
    /// Whether a trusted proxy opened it for another program.
    pub(super) is_from_proxy: AtomicBool,
    /// Whether a request has had a header that names a client on another machine.
    pub(super) is_forwarded: AtomicBool,
    /// Whether messages on its stream may be compressed.
    pub(super) uses_gzip: AtomicBool,
    list_times: Mutex<ListTimes>,
    /// The address that a client behind a trusted proxy states.
    stated_ip: OnceLock<ArcStr>,
    relayed: Mutex<Option<RelayedConnection>>,
    /// Whether it ended although neither the client ended its stream nor this node closed it.
    is_cut: AtomicBool,
    setup: SetOnce<ClientInfo>,
    streaming: AtomicBool,
    last_active: AtomicU64,
    detecting: AtomicBool,
    moving: AtomicBool,
    /// Time of the first reset request that the client did not acknowledge, or `u64::MAX`.
    ignored_reset: AtomicU64,
    push_failures: AtomicU32,
    outbox: Mutex<Outbox>,
    /// The login of its latest authenticated request.
    pub(super) session: ConnectionSession,
    /// Cancel to close the connection.
    pub close: CancellationToken,
}

impl Connection {
    /// Creates a connection accepted at `now`.
    pub(super) fn new(now: Millis, remote: SocketAddr, source: ConnectionSource) -> Self {
        let ip = remote.ip().to_canonical();
        Self {
            id: format!("{}_{ip}_{}", now.0, remote.port()).into(),
            remote,
            ip: ip.to_string().into(),
            source,
            since: now,
            tls: AtomicBool::new(false),
            is_from_proxy: AtomicBool::new(false),
            is_forwarded: AtomicBool::new(false),
            uses_gzip: AtomicBool::new(false),
            list_times: Mutex::default(),
            stated_ip: OnceLock::new(),
            relayed: Mutex::new(None),
            is_cut: AtomicBool::new(false),
            setup: SetOnce::new(),
            streaming: AtomicBool::new(false),
            push_failures: AtomicU32::new(0),
            last_active: AtomicU64::new(now.0),
            detecting: AtomicBool::new(false),
            moving: AtomicBool::new(false),
            ignored_reset: AtomicU64::new(u64::MAX),
            outbox: Mutex::default(),
            session: ConnectionSession::new(ip),
            close: CancellationToken::new(),
        }
    }

    /// Returns the address by which beta releases, filters and lists know the client: behind a trusted proxy
    /// the one that it states, otherwise the peer's. A client can state any address, so never base a limit or
    /// a permission on this.
    pub fn client_ip(&self) -> &ArcStr {
        self.stated_ip.get().unwrap_or(&self.ip)
    }

    /// Returns the client's port, unless a proxy hides it.
    pub fn client_port(&self) -> Option<u16> {
        self.stated_ip.get().is_none().then(|| self.remote.port())
    }

    /// Records that a trusted proxy relays this connection. A client may state a host name, or nothing.
    pub(super) fn set_relayed(&self, relayed: RelayedConnection, stated_ip: Option<IpAddr>) {
        if let Some(stated_ip) = stated_ip {
            self.stated_ip.get_or_init(|| stated_ip.to_string().into());
            self.session.set_stated_address(stated_ip);
        }
        *self.relayed.lock() = Some(relayed);
    }

    /// Closes the connection because its transport or stream has broken, unless it is closed already.
    pub(super) fn cut(&self) {
        self.is_cut.fetch_or(!self.is_closed(), Ordering::Relaxed);
        self.close.cancel();
    }

    /// Returns whether a trusted proxy, rather than the client, seems to have ended this closed connection.
    /// That takes a moment to tell, so it is false at once for a connection whose instances do not depend on
    /// it.
    pub(super) async fn ended_with_proxy(&self) -> bool {
        let Some(relayed) = self.relayed.lock().take() else { return false };
        let is_undecided =
            self.is_cut.load(Ordering::Relaxed) && !self.is_moving() && !self.is_config_client();
        is_undecided && relayed.ended_with_proxy().await
    }

    /// Returns the client's details, or `None` before setup.
    pub fn setup(&self) -> Option<&ClientInfo> {
        self.setup.get()
    }

    /// Returns whether the client uses this connection for configurations. SDKs open another one for naming.
    pub(super) fn is_config_client(&self) -> bool {
        self.setup().is_some_and(|setup| setup.module == "config")
    }

    /// Stores the setup and returns `true`, unless there already is one (N218).
    pub(super) fn register(&self, setup: ClientInfo) -> bool {
        self.setup.set(setup).is_ok()
    }

    pub(super) async fn wait_for_setup(&self) {
        self.setup.wait().await;
    }

    /// Marks the stream as open. Returns `false` if it already was.
    pub(super) fn open_stream(&self) -> bool {
        !self.streaming.swap(true, Ordering::AcqRel)
    }

    /// Returns whether a stream is open, on which a setup may be in flight.
    pub(super) fn has_stream(&self) -> bool {
        self.streaming.load(Ordering::Acquire)
    }

    /// Returns whether messages on its stream may be compressed.
    pub fn uses_gzip(&self) -> bool {
        self.uses_gzip.load(Ordering::Relaxed)
    }

    /// Locks the times of the instance lists that it has been sent.
    pub fn list_times(&self) -> MutexGuard<'_, ListTimes> {
        self.list_times.lock()
    }

    /// Records a failed push and returns the number of consecutive failures.
    pub fn record_push_failure(&self) -> u32 {
        self.push_failures.fetch_add(1, Ordering::Relaxed).saturating_add(1)
    }

    /// Resets the number of consecutive failures.
    pub fn reset_push_failures(&self) {
        self.push_failures.store(0, Ordering::Relaxed);
    }

    /// Records activity at `now`.
    pub(super) fn touch(&self, now: Millis) {
        self.last_active.fetch_max(now.0, Ordering::Relaxed);
    }

    /// Returns the time of the last activity.
    pub fn last_active(&self) -> Millis {
        Millis(self.last_active.load(Ordering::Relaxed))
    }

    /// Returns the time since the last activity.
    pub(super) fn idle(&self, now: Millis) -> Millis {
        now.since(self.last_active())
    }

    /// Records why the client would be refused if logins were required; `None` if its credentials would
    /// suffice.
    pub(super) fn preview_lockout(&self, lockout: Option<Lockout>) {
        let is_changed = match lockout {
            Some(missing @ Lockout::Forbidden(_)) => {
                self.session.set_lockout(None);
                self.session.keep_missing(&missing);
                true
            }
            lockout => self.session.set_lockout(lockout),
        };
        if is_changed {
            self.report_lockout();
        }
    }

    pub(super) fn agent(&self) -> &str {
        self.setup().map_or("", |setup| &setup.agent)
    }

    /// Lists the client for one request.
    pub(super) fn report(&self, lockout: &Lockout) {
        self.session.report(self.agent(), lockout);
    }

    /// Keeps the client listed while it is connected, even if it sends no further request.
    pub(super) fn report_lockout(&self) {
        self.session.report_lockout(self.agent());
    }

    /// Returns whether the client may still be notified about `resource`. Its login may have ended, or its
    /// permission been revoked.
    pub fn may_read<'p>(&self, resource: impl Into<access::ResourceRef<'p>>) -> bool {
        self.session.may_receive(&resource.into())
    }

    /// Returns the user, or `key:NAME`, of the latest authenticated request.
    pub fn user(&self) -> Option<Arc<str>> {
        self.session.user()
    }

    /// Returns why that login has ended, if it has and clients must log in.
    pub fn login_ended(&self) -> Option<access::LoginEnded> {
        self.session.login_ended()
    }

    /// Queues a message, or closes the connection if the queue is full.
    pub(super) fn send(&self, now: Millis, message: QueuedMessage) {
        if !self.outbox.lock().send(now, message) {
            tracing::warn!(
                connection = &*self.id,
                "closing connection: the client is not reading its messages"
            );
            self.close.cancel();
        }
    }

    /// Queues a request that the client must acknowledge.
    pub fn send_request(&self, now: Millis, request: Arc<dyn ServerRequest>) {
        self.send(now, QueuedMessage::Request(request));
    }

    /// Starts a liveness detection. Returns `false` if one is already in progress.
    pub(super) fn start_detection(&self) -> bool {
        !self.detecting.swap(true, Ordering::Relaxed)
    }

    /// Queues a push, replacing any pending one with the same key. `since` is the time of the change that it
    /// reports.
    pub fn push(&self, now: Millis, key: PushKey, request: Arc<dyn ServerRequest>, since: Millis) {
        self.outbox.lock().push(now, key, request, since);
    }

    /// Returns the next message, `Some(None)` once closed, or `None` after registering `waker`.
    pub(super) fn next(&self, now: impl Fn() -> Millis, waker: &Waker) -> Option<Option<OutgoingMessage>> {
        let mut outbox = self.outbox.lock();
        loop {
            let next = outbox.next(&now, waker);
            let Some(Some(OutgoingMessage::Request(id, request))) = &next else { return next };
            // Queued before the login ended, or a retry.
            let is_withheld = request.needs_login() && self.session.should_withhold();
            if !is_withheld {
                return next;
            }
            outbox.acknowledge(*id);
        }
    }

    /// Returns whether the client has acknowledged the pushes with `key`.
    pub fn push_progress(&self, key: &str) -> PushProgress {
        self.outbox.lock().push_progress(key)
    }

    /// Allows the next liveness detection.
    pub(super) fn finish_detection(&self) {
        self.detecting.store(false, Ordering::Relaxed);
    }

    /// Completes the request `id`. Returns `None` if it is not pending (N229).
    pub(super) fn acknowledge(&self, id: u64) -> Option<InflightRequest> {
        self.outbox.lock().acknowledge(id)
    }

    /// Removes and returns the requests that were not acknowledged within `timeout`.
    pub(super) fn take_overdue(&self, now: Millis, timeout: Millis) -> Vec<InflightRequest> {
        self.outbox.lock().take_overdue(now, timeout)
    }

    /// Returns whether any message is waiting to be sent.
    pub(super) fn has_pending(&self) -> bool {
        self.outbox.lock().blocked_since().is_some()
    }

    /// Returns whether the client has read none of its pending messages for too long.
    pub(super) fn is_stalled(&self, now: Millis) -> bool {
        self.outbox.lock().blocked_since().is_some_and(|since| now.since(since) > STALL_TIMEOUT)
    }

    /// Records that this node or a proxy has caused the client to reconnect.
    pub(super) fn mark_moving(&self) {
        self.moving.store(true, Ordering::Relaxed);
    }

    /// Returns whether the client is expected to reconnect, so that the end of this connection is no sign
    /// of its death.
    pub fn is_moving(&self) -> bool {
        self.moving.load(Ordering::Relaxed)
    }

    /// Records that the client did not acknowledge the reset request queued at `time`.
    pub(super) fn record_ignored_reset(&self, time: Millis) {
        self.ignored_reset.fetch_min(time.0, Ordering::Relaxed);
    }

    /// Returns how long the client has ignored a reset request, or zero.
    pub(super) fn reset_ignored_for(&self, now: Millis) -> Millis {
        now.since(Millis(self.ignored_reset.load(Ordering::Relaxed)))
    }

    /// Returns whether the connection is closed or closing.
    pub fn is_closed(&self) -> bool {
        self.close.is_cancelled()
    }

    /// Ends the stream and discards pending messages.
    pub(super) fn close_outbox(&self) {
        self.outbox.lock().close();
    }
}

#[cfg(test)]
mod tests;
