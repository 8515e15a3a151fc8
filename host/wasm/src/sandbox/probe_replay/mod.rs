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

use crate::bindings::since_v0_1_8::dial::{self, DialError};
use crate::bindings::since_v0_1_8::fetch::{self, Request, Response};
use crate::net::connection::{ConnectMode, TargetConnection};
use crate::net::tls::GuestTlsOptions;
use crate::sandbox::connection_pool::PooledConnection;
use muster_core::verdicts::plugin::{Settings, Verdict};
use parking_lot::Mutex;
use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// Maximum number of entries per plugin. When it is reached, the cache is cleared.
const MAX_ENTRIES: usize = 1_024;
/// Maximum number of bytes that a prefix sends. The guest sends the rest itself.
const MAX_PREFIX_SEND_BYTES: usize = 4 << 10;
/// Maximum number of verdicts per prefix. The oldest is evicted first.
const MAX_CACHED_VERDICTS: usize = 8;
/// Maximum size of a response whose verdict is cached, and of the verdict's strings.
const MAX_CACHED_RESPONSE_BYTES: usize = 1 << 10;

/// Result of an HTTP request, with or without TLS.
pub(crate) type FetchResult = Result<Response, fetch::SecureError>;

/// The parts of an HTTP response to return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResponseDetail {
    /// The whole response, up to the size limit.
    All,
    /// Only the status code.
    Status,
}

/// A host call in a prefix, with its arguments. May contain a secret, so it implements `Debug` only in tests.
#[cfg_attr(test, derive(Debug))]
pub(crate) enum PrefixCall {
    /// `dial.connect` or `dial.probe-port`
    Connect(Option<u32>, ConnectMode),
    /// `dial.write`
    Write(Vec<u8>),
    /// `dial.read`
    Read(u32),
    /// `dial.secure`
    Secure(Arc<GuestTlsOptions>),
    /// A `fetch` function called on the target; over TLS if options are given.
    Fetch(Box<Request>, ResponseDetail, Option<Arc<GuestTlsOptions>>),
}

/// Result of a prefix call.
pub(crate) enum PrefixReply {
    /// The connection is stored separately from the replies.
    Connected(Result<(), DialError>),
    Written(Result<(), DialError>),
    Read(Result<Vec<u8>, DialError>),
    Secured(Result<Option<String>, dial::SecureError>),
    Fetched(Box<FetchResult>),
}

/// The target's response to a successful prefix.
#[derive(Clone, Default, PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub(crate) struct TargetResponse {
    read: Vec<u8>,
    protocol: Option<String>,
    status: Option<u16>,
}

/// The initial host calls of a probe.
#[derive(Default)]
#[cfg_attr(test, derive(Debug))]
pub(crate) struct ProbePrefix {
    /// Whether the calls use a pooled connection, which the guest requests first.
    on_pooled: bool,
    calls: Vec<PrefixCall>,
}

/// A prefix and the verdicts cached for its responses.
pub(crate) struct ReplayEntry {
    prefix: ProbePrefix,
    verdicts: Mutex<VecDeque<(TargetResponse, CachedVerdict)>>,
}

#[derive(Clone)]
struct CachedVerdict {
    verdict: Verdict,
    /// The goodbye message, if the guest pooled the connection.
    goodbye: Option<Arc<[u8]>>,
}

/// Replay cache state of the current call.
#[derive(Default)]
pub(crate) enum ProbeReplay {
    /// The cache is not used.
    #[default]
    Disabled,
    /// The prefix is being recorded.
    Recording(PrefixRecorder),
    /// A cached prefix is waiting for the host to execute it.
    Cached(Arc<ReplayEntry>),
    /// The host has executed the prefix.
    Executed(ExecutedPrefix),
}

/// Records a guest's host calls up to the target's first response.
#[derive(Default)]
pub(crate) struct PrefixRecorder {
    prefix: ProbePrefix,
    sent: usize,
    is_complete: bool,
}

/// A prefix executed by the host, with the replies that the guest has yet to consume.
pub(crate) struct ExecutedPrefix {
    entry: Arc<ReplayEntry>,
    /// Number of calls that the guest has repeated.
    consumed: usize,
    replies: VecDeque<PrefixReply>,
    /// Held until the guest requests it.
    connection: Option<TargetConnection>,
    /// Cache key of the verdict. `None` once the verdict depends on anything else.
    response: Option<TargetResponse>,
    goodbye: Option<Arc<[u8]>>,
}

/// Data that a finished call adds to the cache.
pub(crate) enum ReplayCacheUpdate {
    /// A recorded prefix.
    Prefix(ProbePrefix),
    /// The response behind the call's verdict, and the goodbye message if it pooled its connection.
    Verdict(Arc<ReplayEntry>, TargetResponse, Option<Arc<[u8]>>),
}

/// The guest made a different host call than the cached prefix.
#[derive(Debug, thiserror::Error)]
#[error("the probe deviated from the cached prefix")]
pub(crate) struct PrefixMismatch;

impl ProbeReplay {
    /// Creates the state after the host has executed one prefix call per reply.
    pub(crate) fn executed(
        entry: Arc<ReplayEntry>,
        replies: VecDeque<PrefixReply>,
        connection: Option<TargetConnection>,
    ) -> Self {
        let response = target_response(&entry.prefix.calls, &replies);
        Self::Executed(ExecutedPrefix { entry, consumed: 0, replies, connection, response, goodbye: None })
    }

    /// Returns the reply to the guest's next call if the host has already executed it.
    ///
    /// # Errors
    /// Returns [`PrefixMismatch`] if the host executed a different call.
    pub(crate) fn next_reply(
        &mut self,
        is_match: impl FnOnce(&PrefixCall) -> bool,
    ) -> Result<Option<PrefixReply>, PrefixMismatch> {
        let Self::Executed(executed) = self else { return Ok(None) };
        let Some(reply) = executed.replies.pop_front() else {
            executed.response = None;
            return Ok(None);
        };
        if !executed.entry.prefix.calls.get(executed.consumed).is_some_and(is_match) {
            return Err(PrefixMismatch);
        }
        executed.consumed += 1;
        Ok(Some(reply))
    }

    /// Returns whether the next call may belong to a prefix being recorded.
    pub(crate) const fn is_recording(&self) -> bool {
        matches!(self, Self::Recording(recorder) if !recorder.is_complete)
    }

    /// Records a host call made by the guest.
    pub(crate) fn record(&mut self, call: impl FnOnce() -> PrefixCall, succeeded: bool) {
        if let Self::Recording(recorder) = self
            && !recorder.is_complete
        {
            recorder.record(call(), succeeded);
        }
    }

    /// Excludes all further calls from the prefix.
    pub(crate) fn stop_recording(&mut self) {
        if let Self::Recording(recorder) = self {
            recorder.is_complete = true;
        }
    }

    /// Marks the verdict as depending on more than the target's response, or the probe as having side
    /// effects.
    pub(crate) fn mark_uncacheable(&mut self) {
        if let Self::Executed(executed) = self {
            executed.response = None;
        }
    }

    /// Takes the connection that the host opened for the guest.
    pub(crate) fn take_connection(&mut self) -> Option<TargetConnection> {
        if let Self::Executed(executed) = self { executed.connection.take() } else { None }
    }

    /// Returns the pooled connection to the guest: `pooled`, unless the host has already used it for the
    /// prefix.
    ///
    /// # Errors
    /// Returns [`PrefixMismatch`] if the host should have used it and did not.
    pub(crate) fn take_pooled(
        &mut self,
        pooled: &mut Option<PooledConnection>,
    ) -> Result<Option<TargetConnection>, PrefixMismatch> {
        if let Self::Executed(executed) = self
            && executed.entry.prefix.on_pooled
            && executed.consumed == 0
        {
            return Ok(executed.connection.take());
        }
        let Some(connection) = pooled.take().and_then(PooledConnection::take) else { return Ok(None) };
        match self {
            Self::Recording(recorder) if recorder.prefix.calls.is_empty() => recorder.prefix.on_pooled = true,
            Self::Executed(executed) if !executed.replies.is_empty() => return Err(PrefixMismatch),
            _ => {
                self.stop_recording();
                self.mark_uncacheable();
            }
        }
        Ok(Some(connection))
    }

    /// Records that the guest pooled its connection.
    pub(crate) fn record_keep(&mut self, goodbye: &Arc<[u8]>) {
        if let Self::Executed(executed) = self {
            executed.goodbye = Some(Arc::clone(goodbye));
        }
    }

    /// Returns the verdict cached for this response, and the connection to pool if that probe pooled its own.
    pub(crate) fn cached_verdict(&mut self) -> Option<(Verdict, Option<PooledConnection>)> {
        let Self::Executed(ExecutedPrefix { entry, response: Some(target_response), connection, .. }) = self
        else {
            return None;
        };
        let verdicts = entry.verdicts.lock();
        let (_, CachedVerdict { verdict, goodbye }) =
            verdicts.iter().find(|(entry, _)| entry == target_response)?;
        let pooled =
            goodbye.clone().and_then(|goodbye| Some(PooledConnection::new(connection.take()?, goodbye)));
        Some((verdict.clone(), pooled))
    }

    /// Returns the data to add to the cache.
    pub(crate) fn into_update(self) -> Option<ReplayCacheUpdate> {
        match self {
            Self::Recording(recorder) if !recorder.prefix.calls.is_empty() => {
                Some(ReplayCacheUpdate::Prefix(recorder.prefix))
            }
            Self::Executed(ExecutedPrefix { entry, response: Some(target_response), goodbye, .. }) => {
                Some(ReplayCacheUpdate::Verdict(entry, target_response, goodbye))
            }
            _ => None,
        }
    }
}

impl PrefixRecorder {
    fn record(&mut self, call: PrefixCall, succeeded: bool) {
        let ProbePrefix { on_pooled, calls } = &mut self.prefix;
        let is_first = calls.is_empty();
        let is_connected = *on_pooled || !calls.is_empty();
        let belongs = match &call {
            PrefixCall::Connect(..) | PrefixCall::Fetch(..) => is_first && !is_connected,
            PrefixCall::Write(bytes) => {
                self.sent += bytes.len();
                is_connected && self.sent <= MAX_PREFIX_SEND_BYTES
            }
            PrefixCall::Read(_) | PrefixCall::Secure(_) => is_connected,
        };
        // The prefix ends with the first response, and never includes a second connection.
        self.is_complete = !belongs || matches!(call, PrefixCall::Read(_) | PrefixCall::Fetch(..));
        if !succeeded {
            // Record nothing from an unavailable target.
            calls.clear();
            self.is_complete = true;
        } else if belongs {
            calls.push(call);
        }
    }
}

impl PrefixReply {
    pub(crate) fn has_failed(&self) -> bool {
        match self {
            Self::Connected(result) => result.is_err(),
            Self::Written(result) => result.is_err(),
            Self::Read(result) => result.is_err(),
            Self::Secured(result) => result.is_err(),
            Self::Fetched(result) => result.is_err(),
        }
    }
}

/// Returns the target's response if it is cacheable. Failures and long responses are not. For HTTP only the
/// status is, because headers keep changing.
fn target_response(calls: &[PrefixCall], replies: &VecDeque<PrefixReply>) -> Option<TargetResponse> {
    let mut target_response = TargetResponse::default();
    for (call, reply) in calls.iter().zip(replies) {
        match (call, reply) {
            (_, PrefixReply::Connected(Ok(())) | PrefixReply::Written(Ok(()))) => {}
            (_, PrefixReply::Read(Ok(bytes))) if bytes.len() <= MAX_CACHED_RESPONSE_BYTES => {
                target_response.read.clone_from(bytes)
            }
            (_, PrefixReply::Secured(Ok(protocol))) => target_response.protocol.clone_from(protocol),
            (PrefixCall::Fetch(_, ResponseDetail::Status, _), PrefixReply::Fetched(result)) => {
                target_response.status = Some(result.as_ref().as_ref().ok()?.status);
            }
            _ => return None,
        }
    }
    Some(target_response)
}

pub(crate) fn is_same_request(request: &Request, other: &Request) -> bool {
    let Request { method, path, headers, body, timeout_ms } = request;
    (method, path, headers, body, timeout_ms)
        == (&other.method, &other.path, &other.headers, &other.body, &other.timeout_ms)
}

impl ReplayEntry {
    /// Returns whether the prefix uses a pooled connection, and its calls.
    pub(crate) fn prefix(&self) -> (bool, &[PrefixCall]) {
        (self.prefix.on_pooled, &self.prefix.calls)
    }
}

/// Cached prefixes and verdicts of one plugin version, keyed by settings.
pub(crate) struct ProbeReplayCache {
    entries: Mutex<HashMap<Arc<Settings>, ReplayEntryPair>>,
    /// Whether the plugin is declared pure and has never deviated.
    is_pure: AtomicBool,
}

/// Entries for probes without and with a pooled connection.
type ReplayEntryPair = [Option<Arc<ReplayEntry>>; 2];

impl ProbeReplayCache {
    /// Creates an empty cache.
    pub(crate) fn new(is_pure: bool) -> Self {
        Self { entries: Mutex::default(), is_pure: is_pure.into() }
    }

    pub(crate) fn is_pure(&self) -> bool {
        self.is_pure.load(Ordering::Relaxed)
    }

    /// Returns the initial replay state for a call with these settings.
    pub(crate) fn lookup(&self, settings: &Arc<Settings>, has_pooled: bool) -> ProbeReplay {
        if !self.is_pure() {
            return ProbeReplay::Disabled;
        }
        match self.entries.lock().get(settings).and_then(|pair| pair[usize::from(has_pooled)].as_ref()) {
            Some(entry) => ProbeReplay::Cached(Arc::clone(entry)),
            None => ProbeReplay::Recording(PrefixRecorder::default()),
        }
    }

    /// Adds the data from a call that ended with `verdict`.
    pub(crate) fn update(
        &self,
        settings: &Arc<Settings>,
        has_pooled: bool,
        update: ReplayCacheUpdate,
        verdict: &Verdict,
    ) {
        match update {
            ReplayCacheUpdate::Prefix(prefix) => {
                let mut all = self.entries.lock();
                if all.len() >= MAX_ENTRIES && !all.contains_key(settings) {
                    all.clear();
                }
                let pair = all.entry(Arc::clone(settings)).or_default();
                let new = || Arc::new(ReplayEntry { prefix, verdicts: Mutex::default() });
                pair[usize::from(has_pooled)].get_or_insert_with(new);
            }
            ReplayCacheUpdate::Verdict(entry, target_response, goodbye) => {
                let mut verdicts = entry.verdicts.lock();
                // A concurrent probe may have added the same response.
                if text_len(verdict) > MAX_CACHED_RESPONSE_BYTES
                    || verdicts.iter().any(|(entry, _)| *entry == target_response)
                {
                    return;
                }
                if verdicts.len() >= MAX_CACHED_VERDICTS {
                    verdicts.pop_front();
                }
                verdicts.push_back((target_response, CachedVerdict { verdict: verdict.clone(), goodbye }));
            }
        }
    }

    /// Clears the cache, because the plugin is quarantined and must prove that it works, or is retired.
    pub(crate) fn clear(&self) {
        self.entries.lock().clear();
    }

    /// Disables the cache after a mismatch. Returns whether it was enabled.
    pub(crate) fn disable(&self) -> bool {
        self.clear();
        self.is_pure.swap(false, Ordering::Relaxed)
    }
}

/// Returns the total length of the verdict's strings, in bytes.
fn text_len(verdict: &Verdict) -> usize {
    let facts = verdict.facts.iter().map(|(key, value)| key.len() + value.len());
    verdict.code.len() + verdict.message.len() + facts.sum::<usize>()
}

#[cfg(test)]
mod tests;
