//! What a health check does before its target has said anything, and what it said of an answer before.
//!
//! Where a manifest promises that its checks are pure (`instances.pure`: the same question and the same answers of the target
//! make the same check), the host learns from one check how those with its settings begin, and makes that beginning by
//! itself from then on. An instance is taken when there is an answer to judge, so none is occupied by a target that is
//! slow. What was judged before is not judged again: most targets say what they said the last time.
//!
//! What a check depends on is seen by the host, since the guest has to ask for it: whoever looked at its target, at the time
//! that is left, or said something more to the target, is asked again. A check that begins otherwise all the same is made
//! again as if nothing were known, and nothing is expected of the plugin any more.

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

/// Openings that are known of a plugin at most. Past it all are forgotten and learnt again as needed.
const MOST: usize = 1_024;
/// Bytes that an opening sends at most; what a check sends beyond them it sends by itself.
const MOST_SENT: usize = 4 << 10;
/// Answers of targets whose verdict is kept for an opening; the oldest goes first.
const MOST_JUDGED: usize = 8;
/// Bytes of an answer whose verdict is kept, and of the verdict's texts.
const MOST_SAID: usize = 1 << 10;

/// How an exchange ended, whether it was to be over TLS or not.
pub(crate) type Answer = Result<Response, fetch::SecureError>;

/// What of an answer is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wanted {
    /// all of it, within bounds
    All,
    /// nothing else
    Status,
}

/// A host call of an opening, with what the guest gave. It may hold a secret, so only tests can print it.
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
    /// one of the functions of `fetch`, to the target; with wishes over TLS
    Fetch(Box<Request>, Wanted, Option<Arc<Wishes>>),
}

/// What the host got for a move.
pub(crate) enum Reply {
    /// the connection waits beside the replies
    Connected(Result<(), DialError>),
    Written(Result<(), DialError>),
    Read(Result<Vec<u8>, DialError>),
    Secured(Result<Option<String>, dial::SecureError>),
    Fetched(Box<Answer>),
}

/// What a target said to an opening, all of which went well.
#[derive(Clone, Default, PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub(crate) struct Said {
    read: Vec<u8>,
    protocol: Option<String>,
    status: Option<u16>,
}

/// How checks begin.
#[derive(Default)]
#[cfg_attr(test, derive(Debug))]
pub(crate) struct Beginning {
    /// on the connection that another check has left, which the guest asks for first
    on_kept: bool,
    moves: Vec<Move>,
}

/// An opening, and what was said of the answers to it.
pub(crate) struct Known {
    beginning: Beginning,
    judged: Mutex<VecDeque<(Said, Judged)>>,
}

/// What a guest said of an answer.
#[derive(Clone)]
struct Judged {
    verdict: Verdict,
    /// the farewell with which it left the connection to the next check
    keeps: Option<Arc<[u8]>>,
}

/// What the running call has to do with openings.
#[derive(Default)]
pub(crate) enum Opening {
    /// nothing
    #[default]
    None,
    /// it is being learnt
    Heard(Heard),
    /// the host is to make it
    Known(Arc<Known>),
    /// the host made it
    Made(Made),
}

/// The moves of a guest, until the target said something.
#[derive(Default)]
pub(crate) struct Heard {
    beginning: Beginning,
    sent: usize,
    is_over: bool,
}

/// Moves that the host made, with the answers that the guest has yet to ask for.
pub(crate) struct Made {
    known: Arc<Known>,
    /// moves that the guest has made as well
    followed: usize,
    replies: VecDeque<Reply>,
    /// until the guest asks for it
    connection: Option<Connection>,
    /// what the verdict depends on, as long as it depends on nothing else
    said: Option<Said>,
    keeps: Option<Arc<[u8]>>,
}

/// What a call leaves for those that come after it.
pub(crate) enum Learnt {
    /// how it began
    Opening(Beginning),
    /// what its verdict was made of, and the farewell if it left its connection to the next check
    Answer(Arc<Known>, Said, Option<Arc<[u8]>>),
}

/// The guest made another move than the host made for it.
#[derive(Debug, thiserror::Error)]
#[error("the check began otherwise than the one before it")]
pub(crate) struct Otherwise;

impl Opening {
    /// The host made these moves, as far as there are replies.
    pub(crate) fn made(known: Arc<Known>, replies: VecDeque<Reply>, connection: Option<Connection>) -> Self {
        let said = said(&known.beginning.moves, &replies);
        Self::Made(Made { known, followed: 0, replies, connection, said, keeps: None })
    }

    /// The answer to the guest's next move, when the host has made it already.
    ///
    /// # Errors
    /// [`Otherwise`]: the host made another one.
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

    /// Whether the next move may belong to an opening that is being learnt.
    pub(crate) const fn listens(&self) -> bool {
        matches!(self, Self::Heard(heard) if !heard.is_over)
    }

    /// The guest made a move by itself.
    pub(crate) fn hear(&mut self, made: impl FnOnce() -> Move, went_well: bool) {
        if let Self::Heard(heard) = self
            && !heard.is_over
        {
            heard.hear(made(), went_well);
        }
    }

    /// What the guest does from now on is no part of its opening.
    pub(crate) fn end(&mut self) {
        if let Self::Heard(heard) = self {
            heard.is_over = true;
        }
    }

    /// The verdict is made of more than what the target said, or the check left something beside it.
    pub(crate) fn is_not_for_others(&mut self) {
        if let Self::Made(made) = self {
            made.said = None;
        }
    }

    /// The connection that the host opened for the guest.
    pub(crate) fn connection(&mut self) -> Option<Connection> {
        if let Self::Made(made) = self { made.connection.take() } else { None }
    }

    /// The guest asks for the connection that was left to it, which is `kept` unless the host has begun with it.
    ///
    /// # Errors
    /// [`Otherwise`]: the host has not, and should have.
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

    /// The guest leaves its connection to the next check.
    pub(crate) fn keeps(&mut self, farewell: &Arc<[u8]>) {
        if let Self::Made(made) = self {
            made.keeps = Some(Arc::clone(farewell));
        }
    }

    /// The verdict of a check that got the same answer, and what it left to the next one.
    pub(crate) fn judged(&mut self) -> Option<(Verdict, Option<Kept>)> {
        let Self::Made(Made { known, said: Some(said), connection, .. }) = self else { return None };
        let judged = known.judged();
        let (_, Judged { verdict, keeps }) = judged.iter().find(|(known, _)| known == said)?;
        let kept = keeps.clone().and_then(|farewell| Some(Kept::new(connection.take()?, farewell)));
        Some((verdict.clone(), kept))
    }

    /// What the call leaves for others.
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
        // after these the target has said something, and a further connection is no beginning
        self.is_over = !belongs || matches!(made, Move::Read(_) | Move::Fetch(..));
        if !went_well {
            // of a target that is away nothing can be learnt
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

/// What the target said, if it can be said again: not what failed or is long, and of HTTP the status alone, since whole
/// answers have headers that are never the same for long.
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

/// Whether two requests are one and the same.
pub(crate) fn is_same(one: &Request, other: &Request) -> bool {
    let Request { method, path, headers, body, timeout_ms } = one;
    (method, path, headers, body, timeout_ms)
        == (&other.method, &other.path, &other.headers, &other.body, &other.timeout_ms)
}

impl Known {
    /// Whether it is on the connection that another check has left, and its moves.
    pub(crate) fn beginning(&self) -> (bool, &[Move]) {
        (self.beginning.on_kept, &self.beginning.moves)
    }

    fn judged(&self) -> MutexGuard<'_, VecDeque<(Said, Judged)>> {
        self.judged.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What is known of the openings of one version of a plugin, by the settings on which they depend.
pub(crate) struct Openings {
    known: Mutex<HashMap<Arc<Settings>, Both>>,
    /// its checks are pure, as far as anybody knows
    is_pure: AtomicBool,
}

/// How checks begin without and with a connection that another one left.
type Both = [Option<Arc<Known>>; 2];

impl Openings {
    /// Nothing is known yet.
    pub(crate) fn new(is_pure: bool) -> Self {
        Self { known: Mutex::default(), is_pure: is_pure.into() }
    }

    /// What a call with these settings has to do with it.
    pub(crate) fn of(&self, settings: &Arc<Settings>, has_kept: bool) -> Opening {
        if !self.is_pure.load(Ordering::Relaxed) {
            return Opening::None;
        }
        match self.known().get(settings).and_then(|both| both[usize::from(has_kept)].as_ref()) {
            Some(known) => Opening::Known(Arc::clone(known)),
            None => Opening::Heard(Heard::default()),
        }
    }

    /// A call with these settings left this and ended with `verdict`.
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
                // others may have asked at the same time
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

    /// Everything has to be learnt anew: the plugin is in quarantine and shall show that it works, or is not called any more.
    pub(crate) fn forget(&self) {
        self.known().clear();
    }

    /// A call began otherwise: nothing is expected any more. Whether that is new.
    pub(crate) fn give_up(&self) -> bool {
        self.forget();
        self.is_pure.swap(false, Ordering::Relaxed)
    }

    fn known(&self) -> MutexGuard<'_, HashMap<Arc<Settings>, Both>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Bytes of its texts.
fn length(verdict: &Verdict) -> usize {
    let facts = verdict.facts.iter().map(|(key, value)| key.len() + value.len());
    verdict.code.len() + verdict.message.len() + facts.sum::<usize>()
}

#[cfg(test)]
mod tests;
