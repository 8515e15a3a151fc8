//! Probe replay cache for pure health checks.
//!
//! If a manifest declares its checks pure (`instances.pure`: the same input and the same responses give the
//! same result), the host records the prefix of one probe, its host calls up to the target's first response,
//! and executes that prefix itself for later probes with the same settings. An instance is taken only once
//! there is a response to evaluate, so slow targets occupy none. Verdicts are cached by response, since most
//! targets respond identically every time.
//!
//! The host sees all inputs of a probe because the guest must request them. A verdict is not cached if the
//! guest read its target or the remaining time, or sent more to the target. A probe that still deviates from
//! the prefix is retried without the cache, and the cache is disabled for the plugin.

use crate::bindings::since_v0_1_4::dial::{self, DialError};
use crate::bindings::since_v0_1_4::fetch::{self, Request, Response};
use crate::net::connection::Connection;
use crate::net::tls::Wishes;
use crate::sandbox::connection_pool::Kept;
use muster_core::plugin::{Settings, Verdict};
use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

/// Maximum number of entries per plugin. When it is reached, the cache is cleared.
const MOST: usize = 1_024;
/// Maximum number of bytes that a prefix sends. The guest sends the rest itself.
const MOST_SENT: usize = 4 << 10;
/// Maximum number of verdicts per prefix. The oldest is evicted first.
const MOST_JUDGED: usize = 8;
/// Maximum size of a response whose verdict is cached, and of the verdict's strings.
const MOST_SAID: usize = 1 << 10;

/// Result of an HTTP request, with or without TLS.
pub(crate) type Answer = Result<Response, fetch::SecureError>;

/// The parts of an HTTP response to return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wanted {
    /// The whole response, up to the size limit.
    All,
    /// Only the status code.
    Status,
}

/// A host call in a prefix, with its arguments. May contain a secret, so it implements `Debug` only in tests.
#[cfg_attr(test, derive(Debug))]
pub(crate) enum Move {
    /// `dial.connect`
    Connect(Option<u32>),
    /// `dial.write`
    Write(Vec<u8>),
    /// `dial.read`
    Read(u32),
    /// `dial.secure`
    Secure(Arc<Wishes>),
    /// A `fetch` function called on the target; over TLS if options are given.
    Fetch(Box<Request>, Wanted, Option<Arc<Wishes>>),
}

/// Result of a prefix call.
pub(crate) enum Reply {
    /// The connection is stored separately from the replies.
    Connected(Result<(), DialError>),
    Written(Result<(), DialError>),
    Read(Result<Vec<u8>, DialError>),
    Secured(Result<Option<String>, dial::SecureError>),
    Fetched(Box<Answer>),
}

/// The target's response to a successful prefix.
#[derive(Clone, Default, PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub(crate) struct Said {
    read: Vec<u8>,
    protocol: Option<String>,
    status: Option<u16>,
}

/// The initial host calls of a probe.
#[derive(Default)]
#[cfg_attr(test, derive(Debug))]
pub(crate) struct Beginning {
    /// Whether the calls use a pooled connection, which the guest requests first.
    on_kept: bool,
    moves: Vec<Move>,
}

/// A prefix and the verdicts cached for its responses.
pub(crate) struct Known {
    beginning: Beginning,
    judged: Mutex<VecDeque<(Said, Judged)>>,
}

#[derive(Clone)]
struct Judged {
    verdict: Verdict,
    /// The goodbye message, if the guest pooled the connection.
    keeps: Option<Arc<[u8]>>,
}

/// Replay cache state of the current call.
#[derive(Default)]
pub(crate) enum Opening {
    /// The cache is not used.
    #[default]
    None,
    /// The prefix is being recorded.
    Heard(Heard),
    /// A cached prefix is waiting for the host to execute it.
    Known(Arc<Known>),
    /// The host has executed the prefix.
    Made(Made),
}

/// Records a guest's host calls up to the target's first response.
#[derive(Default)]
pub(crate) struct Heard {
    beginning: Beginning,
    sent: usize,
    is_over: bool,
}

/// A prefix executed by the host, with the replies that the guest has yet to consume.
pub(crate) struct Made {
    known: Arc<Known>,
    /// Number of calls that the guest has repeated.
    followed: usize,
    replies: VecDeque<Reply>,
    /// Held until the guest requests it.
    connection: Option<Connection>,
    /// Cache key of the verdict. `None` once the verdict depends on anything else.
    said: Option<Said>,
    keeps: Option<Arc<[u8]>>,
}

/// Data that a finished call adds to the cache.
pub(crate) enum Learnt {
    /// A recorded prefix.
    Opening(Beginning),
    /// The response behind the call's verdict, and the goodbye message if it pooled its connection.
    Answer(Arc<Known>, Said, Option<Arc<[u8]>>),
}

/// The guest made a different host call than the cached prefix.
#[derive(Debug, thiserror::Error)]
#[error("the probe deviated from the cached prefix")]
pub(crate) struct Otherwise;

impl Opening {
    /// Creates the state after the host has executed one prefix call per reply.
    pub(crate) fn made(known: Arc<Known>, replies: VecDeque<Reply>, connection: Option<Connection>) -> Self {
        let said = said(&known.beginning.moves, &replies);
        Self::Made(Made { known, followed: 0, replies, connection, said, keeps: None })
    }

    /// Returns the reply to the guest's next call if the host has already executed it.
    ///
    /// # Errors
    /// Returns [`PrefixMismatch`] if the host executed a different call.
    pub(crate) fn reply(&mut self, is_it: impl FnOnce(&Move) -> bool) -> Result<Option<Reply>, Otherwise> {
        let Self::Made(made) = self else { return Ok(None) };
        let Some(reply) = made.replies.pop_front() else {
            made.said = None;
            return Ok(None);
        };
        if !made.known.beginning.moves.get(made.followed).is_some_and(is_it) {
            return Err(Otherwise);
        }
        made.followed += 1;
        Ok(Some(reply))
    }

    /// Returns whether the next call may belong to a prefix being recorded.
    pub(crate) const fn listens(&self) -> bool {
        matches!(self, Self::Heard(heard) if !heard.is_over)
    }

    /// Records a host call made by the guest.
    pub(crate) fn hear(&mut self, made: impl FnOnce() -> Move, went_well: bool) {
        if let Self::Heard(heard) = self
            && !heard.is_over
        {
            heard.hear(made(), went_well);
        }
    }

    /// Excludes all further calls from the prefix.
    pub(crate) fn end(&mut self) {
        if let Self::Heard(heard) = self {
            heard.is_over = true;
        }
    }

    /// Marks the verdict as depending on more than the target's response, or the probe as having side
    /// effects.
    pub(crate) fn is_not_for_others(&mut self) {
        if let Self::Made(made) = self {
            made.said = None;
        }
    }

    /// Takes the connection that the host opened for the guest.
    pub(crate) fn connection(&mut self) -> Option<Connection> {
        if let Self::Made(made) = self { made.connection.take() } else { None }
    }

    /// Returns the pooled connection to the guest: `pooled`, unless the host has already used it for the
    /// prefix.
    ///
    /// # Errors
    /// Returns [`PrefixMismatch`] if the host should have used it and did not.
    pub(crate) fn kept(&mut self, kept: &mut Option<Kept>) -> Result<Option<Connection>, Otherwise> {
        if let Self::Made(made) = self
            && made.known.beginning.on_kept
            && made.followed == 0
        {
            return Ok(made.connection.take());
        }
        let Some(connection) = kept.take().and_then(Kept::take) else { return Ok(None) };
        match self {
            Self::Heard(heard) if heard.beginning.moves.is_empty() => heard.beginning.on_kept = true,
            Self::Made(made) if !made.replies.is_empty() => return Err(Otherwise),
            _ => {
                self.end();
                self.is_not_for_others();
            }
        }
        Ok(Some(connection))
    }

    /// Records that the guest pooled its connection.
    pub(crate) fn keeps(&mut self, farewell: &Arc<[u8]>) {
        if let Self::Made(made) = self {
            made.keeps = Some(Arc::clone(farewell));
        }
    }

    /// Returns the verdict cached for this response, and the connection to pool if that probe pooled its own.
    pub(crate) fn judged(&mut self) -> Option<(Verdict, Option<Kept>)> {
        let Self::Made(Made { known, said: Some(said), connection, .. }) = self else { return None };
        let judged = known.judged();
        let (_, Judged { verdict, keeps }) = judged.iter().find(|(known, _)| known == said)?;
        let kept = keeps.clone().and_then(|farewell| Some(Kept::new(connection.take()?, farewell)));
        Some((verdict.clone(), kept))
    }

    /// Returns the data to add to the cache.
    pub(crate) fn learnt(self) -> Option<Learnt> {
        match self {
            Self::Heard(heard) if !heard.beginning.moves.is_empty() => Some(Learnt::Opening(heard.beginning)),
            Self::Made(Made { known, said: Some(said), keeps, .. }) => {
                Some(Learnt::Answer(known, said, keeps))
            }
            _ => None,
        }
    }
}

impl Heard {
    fn hear(&mut self, made: Move, went_well: bool) {
        let Beginning { on_kept, moves } = &mut self.beginning;
        let (is_first, is_connected) = (moves.is_empty(), *on_kept || !moves.is_empty());
        let belongs = match &made {
            Move::Connect(_) | Move::Fetch(..) => is_first && !is_connected,
            Move::Write(bytes) => {
                self.sent += bytes.len();
                is_connected && self.sent <= MOST_SENT
            }
            Move::Read(_) | Move::Secure(_) => is_connected,
        };
        // The prefix ends with the first response, and never includes a second connection.
        self.is_over = !belongs || matches!(made, Move::Read(_) | Move::Fetch(..));
        if !went_well {
            // Record nothing from an unavailable target.
            moves.clear();
            self.is_over = true;
        } else if belongs {
            moves.push(made);
        }
    }
}

impl Reply {
    pub(crate) fn has_failed(&self) -> bool {
        match self {
            Self::Connected(answer) => answer.is_err(),
            Self::Written(answer) => answer.is_err(),
            Self::Read(answer) => answer.is_err(),
            Self::Secured(answer) => answer.is_err(),
            Self::Fetched(answer) => answer.is_err(),
        }
    }
}

/// Returns the target's response if it is cacheable. Failures and long responses are not. For HTTP only the
/// status is, because headers keep changing.
fn said(moves: &[Move], replies: &VecDeque<Reply>) -> Option<Said> {
    let mut said = Said::default();
    for (one, reply) in moves.iter().zip(replies) {
        match (one, reply) {
            (_, Reply::Connected(Ok(())) | Reply::Written(Ok(()))) => {}
            (_, Reply::Read(Ok(bytes))) if bytes.len() <= MOST_SAID => said.read.clone_from(bytes),
            (_, Reply::Secured(Ok(protocol))) => said.protocol.clone_from(protocol),
            (Move::Fetch(_, Wanted::Status, _), Reply::Fetched(answer)) => {
                said.status = Some(answer.as_ref().as_ref().ok()?.status);
            }
            _ => return None,
        }
    }
    Some(said)
}

pub(crate) fn is_same(one: &Request, other: &Request) -> bool {
    let Request { method, path, headers, body, timeout_ms } = one;
    (method, path, headers, body, timeout_ms)
        == (&other.method, &other.path, &other.headers, &other.body, &other.timeout_ms)
}

impl Known {
    /// Returns whether the prefix uses a pooled connection, and its calls.
    pub(crate) fn beginning(&self) -> (bool, &[Move]) {
        (self.beginning.on_kept, &self.beginning.moves)
    }

    fn judged(&self) -> MutexGuard<'_, VecDeque<(Said, Judged)>> {
        self.judged.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Cached prefixes and verdicts of one plugin version, keyed by settings.
pub(crate) struct Openings {
    known: Mutex<HashMap<Arc<Settings>, Both>>,
    /// Whether the plugin is declared pure and has never deviated.
    is_pure: AtomicBool,
}

/// Entries for probes without and with a pooled connection.
type Both = [Option<Arc<Known>>; 2];

impl Openings {
    /// Creates an empty cache.
    pub(crate) fn new(is_pure: bool) -> Self {
        Self { known: Mutex::default(), is_pure: is_pure.into() }
    }

    /// Returns the initial replay state for a call with these settings.
    pub(crate) fn of(&self, settings: &Arc<Settings>, has_kept: bool) -> Opening {
        if !self.is_pure.load(Ordering::Relaxed) {
            return Opening::None;
        }
        match self.known().get(settings).and_then(|both| both[usize::from(has_kept)].as_ref()) {
            Some(known) => Opening::Known(Arc::clone(known)),
            None => Opening::Heard(Heard::default()),
        }
    }

    /// Adds the data from a call that ended with `verdict`.
    pub(crate) fn learn(&self, settings: &Arc<Settings>, has_kept: bool, learnt: Learnt, verdict: &Verdict) {
        match learnt {
            Learnt::Opening(beginning) => {
                let mut all = self.known();
                if all.len() >= MOST && !all.contains_key(settings) {
                    all.clear();
                }
                let both = all.entry(Arc::clone(settings)).or_default();
                let new = || Arc::new(Known { beginning, judged: Mutex::default() });
                both[usize::from(has_kept)].get_or_insert_with(new);
            }
            Learnt::Answer(known, said, keeps) => {
                let mut judged = known.judged();
                // A concurrent probe may have added the same response.
                if length(verdict) > MOST_SAID || judged.iter().any(|(known, _)| *known == said) {
                    return;
                }
                if judged.len() >= MOST_JUDGED {
                    judged.pop_front();
                }
                judged.push_back((said, Judged { verdict: verdict.clone(), keeps }));
            }
        }
    }

    /// Clears the cache, because the plugin is quarantined and must prove that it works, or is retired.
    pub(crate) fn forget(&self) {
        self.known().clear();
    }

    /// Disables the cache after a mismatch. Returns whether it was enabled.
    pub(crate) fn give_up(&self) -> bool {
        self.forget();
        self.is_pure.swap(false, Ordering::Relaxed)
    }

    fn known(&self) -> MutexGuard<'_, HashMap<Arc<Settings>, Both>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the total length of the verdict's strings, in bytes.
fn length(verdict: &Verdict) -> usize {
    let facts = verdict.facts.iter().map(|(key, value)| key.len() + value.len());
    verdict.code.len() + verdict.message.len() + facts.sum::<usize>()
}

#[cfg(test)]
mod tests;
