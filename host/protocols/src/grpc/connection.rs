//! A connection: one HTTP/2 transport, who is at its other end, and what is waiting to be sent there.
//!
//! What waits is bounded by construction: one place per subject, holding the newest message, and a short queue for everything
//! else. A slow receiver costs memory per subject, never per change.

mod outbox;
mod session;

pub(super) use outbox::{Message, Outgoing, Sent};
pub use outbox::{Place, Question};

use arcstr::ArcStr;
use muster_core::Millis;
use muster_core::access::{self, Lockout};
use outbox::Outbox;
use session::Session;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use tokio::sync::SetOnce;
use tokio_util::sync::CancellationToken;

/// Time for which a client may take nothing of what waits for it, in milliseconds.
/// Source: Nacos `NacosRuntimeConnectionEjector` (pushes blocked for more than 300 s).
pub(super) const BLOCKED: Millis = Millis::from_secs(300);
/// Most characters that are kept of what a client says of itself.
const LONGEST_WORD: usize = 256;
/// Labels of a client that are kept.
pub(super) const MOST_LABELS: usize = 16;

/// Which port a transport came in by, which decides what it may ask for. Source: Nacos `RemoteConstants`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// the port of clients
    Sdk,
    /// the port of other members
    Cluster,
}

impl Source {
    /// Nacos's word for it.
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Sdk => "sdk",
            Self::Cluster => "cluster",
        }
    }
}

/// What a client said of itself in its setup.
#[derive(Clone, Debug, Default)]
pub struct Setup {
    /// client and version, such as `Nacos-Java-Client:v2.4.2`
    pub agent: ArcStr,
    /// application name
    pub app: ArcStr,
    /// its namespace, for people to read
    pub tenant: ArcStr,
    /// label `module`
    pub module: ArcStr,
    /// its other labels, of which the first few are kept
    pub labels: BTreeMap<ArcStr, ArcStr>,
}

/// A word of a client, of which only the beginning is kept.
pub(super) fn word(text: &str) -> ArcStr {
    let end = text.char_indices().nth(LONGEST_WORD).map_or(text.len(), |(at, _)| at);
    text[..end].into()
}

/// One transport.
#[derive(Debug)]
pub struct Connection {
    /// `<accept time ms>_<ip>_<port>`
    pub id: ArcStr,
    /// the other end
    pub remote: SocketAddr,
    /// its address as text
    pub ip: ArcStr,
    /// which port it came in by
    pub source: Source,
    /// when it was accepted
    pub since: Millis,
    /// whether it is encrypted
    pub tls: AtomicBool,
    setup: SetOnce<Setup>,
    streaming: AtomicBool,
    active: AtomicU64,
    detecting: AtomicBool,
    untaken: AtomicU32,
    outbox: Mutex<Outbox>,
    /// The login of its latest authenticated request.
    pub(super) session: Session,
    /// ends the transport
    pub close: CancellationToken,
}

impl Connection {
    /// A transport that was accepted at `now`.
    pub(super) fn new(now: Millis, remote: SocketAddr, source: Source) -> Self {
        let ip = remote.ip().to_canonical();
        Self {
            id: format!("{}_{ip}_{}", now.0, remote.port()).into(),
            remote,
            ip: ip.to_string().into(),
            source,
            since: now,
            tls: AtomicBool::new(false),
            setup: SetOnce::new(),
            streaming: AtomicBool::new(false),
            untaken: AtomicU32::new(0),
            active: AtomicU64::new(now.0),
            detecting: AtomicBool::new(false),
            outbox: Mutex::default(),
            session: Session::new(ip),
            close: CancellationToken::new(),
        }
    }

    /// What the client said of itself; none before its setup.
    pub fn setup(&self) -> Option<&Setup> {
        self.setup.get()
    }

    /// Whether the client uses this connection for configurations. SDKs open another one for naming.
    pub(super) fn is_config_client(&self) -> bool {
        self.setup().is_some_and(|setup| setup.module == "config")
    }

    /// Takes the setup; a second one changes nothing (N218). Answers whether it was the first.
    pub(super) fn register(&self, setup: Setup) -> bool {
        self.setup.set(setup).is_ok()
    }

    /// Waits for the setup.
    pub(super) async fn set_up(&self) {
        self.setup.wait().await;
    }

    /// Opens the stream; false when there is one already.
    pub(super) fn open_stream(&self) -> bool {
        !self.streaming.swap(true, Ordering::AcqRel)
    }

    /// Whether there is a stream, on which a setup may be on its way.
    pub(super) fn has_stream(&self) -> bool {
        self.streaming.load(Ordering::Acquire)
    }

    /// Counts a message that was not taken, and answers how many in a row that makes.
    pub fn not_taken(&self) -> u32 {
        self.untaken.fetch_add(1, Ordering::Relaxed).saturating_add(1)
    }

    /// Ends the row.
    pub fn taken(&self) {
        self.untaken.store(0, Ordering::Relaxed);
    }

    /// Notes a sign of life.
    pub(super) fn seen(&self, now: Millis) {
        self.active.fetch_max(now.0, Ordering::Relaxed);
    }

    /// When there was one.
    pub(super) fn last_active(&self) -> Millis {
        Millis(self.active.load(Ordering::Relaxed))
    }

    /// How long there was none.
    pub(super) fn idle(&self, now: Millis) -> Millis {
        now.since(self.last_active())
    }

    /// Records why the client would be refused if logins were required; `None` if its credentials would do.
    pub(super) fn preview_lockout(&self, lockout: Option<Lockout>) {
        if self.session.set_lockout(lockout) {
            self.report_lockout();
        }
    }

    /// Keeps the client listed while it is connected, even if it sends no further request.
    pub(super) fn report_lockout(&self) {
        self.session.report_lockout(self.setup().map_or("", |setup| &setup.agent));
    }

    /// Whether it may still be told of what is there: its login may have ended, or its permission been revoked.
    pub fn may_hear_of<'p>(&self, place: impl Into<access::Place<'p>>) -> bool {
        self.session.may_receive(&place.into())
    }

    fn outbox(&self) -> MutexGuard<'_, Outbox> {
        self.outbox.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a message; a client that lets thousands of them wait is disconnected.
    pub(super) fn send(&self, now: Millis, message: Message) {
        if !self.outbox().send(now, message) {
            tracing::warn!(connection = &*self.id, "closed: it does not take what it is sent");
            self.close.cancel();
        }
    }

    /// Sends something whose answer is awaited.
    pub fn ask(&self, now: Millis, question: Arc<dyn Question>) {
        self.send(now, Message::Asked(question));
    }

    /// Whether it is to be asked now if anybody is there: once for each silence.
    pub(super) fn detects(&self) -> bool {
        !self.detecting.swap(true, Ordering::Relaxed)
    }

    /// Sends something whose answer is awaited, in place of what still waits in the same place. `since`: when the change
    /// happened that it tells of.
    pub fn push(&self, now: Millis, place: Place, question: Arc<dyn Question>, since: Millis) {
        self.outbox().push(now, place, question, since);
    }

    /// The next thing to send; remembers whom to wake when there is none. None after a close.
    pub(super) fn next(&self, now: impl Fn() -> Millis, waker: &Waker) -> Option<Option<Outgoing>> {
        let mut outbox = self.outbox();
        loop {
            match outbox.next(&now, waker) {
                // Queued before the login ended, or a retry.
                Some(Some(Outgoing::Asked(id, question)))
                    if question.needs_login() && self.session.withholds() =>
                {
                    outbox.acknowledged(id);
                }
                next => return next,
            }
        }
    }

    /// Lets the next silence be asked about again.
    pub(super) fn detected(&self) {
        self.detecting.store(false, Ordering::Relaxed);
    }

    /// Completes the message `id`; none when nobody waits for it (N229).
    pub(super) fn acknowledged(&self, id: u64) -> Option<Sent> {
        self.outbox().acknowledged(id)
    }

    /// Takes out the pushes that nobody acknowledged within `patience`.
    pub(super) fn overdue(&self, now: Millis, patience: Millis) -> Vec<Sent> {
        self.outbox().overdue(now, patience)
    }

    /// Whether something waits to be sent.
    pub(super) fn has_news(&self) -> bool {
        self.outbox().blocked().is_some()
    }

    /// Whether the client has taken nothing of what waits for it for too long.
    pub(super) fn is_stuck(&self, now: Millis) -> bool {
        self.outbox().blocked().is_some_and(|since| now.since(since) > BLOCKED)
    }

    /// Whether the transport is over, or about to be.
    pub fn is_over(&self) -> bool {
        self.close.is_cancelled()
    }

    /// Ends the stream and forgets what was waiting.
    pub(super) fn shut(&self) {
        self.outbox().shut();
    }
}

#[cfg(test)]
mod tests;
