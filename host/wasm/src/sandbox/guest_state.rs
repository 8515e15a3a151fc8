//! Store data: the guest's inert WASI context, its memory limiter and the state of the current call.

use crate::clock_random::Noticed;
use crate::input::requests::Question;
use crate::input::sealed_secrets::Unsealed;
use crate::net::egress::Lacking;
use crate::policy::call_scope::{Reach, Reaching};
use crate::policy::denial::Refusal;
use crate::policy::manifest::Manifest;
use crate::policy::operator_limits::Limit;
use crate::sandbox::connection_pool::Kept;
use crate::sandbox::probe_replay::{Learnt, Opening};
use crate::sandbox::resource_limiter::Memory;
use crate::sandbox::stderr::Stderr;
use crate::sandbox::wasi::{self, SocketTarget};
use crate::sanitize;
use crate::trace::json::Word;
use crate::trace::{Pending, Sent, Tape, Turn};
use muster_core::plugin::Settings;
use serde_json::Value;
use std::{collections::BTreeSet, future::poll_fn, net::SocketAddr, pin::pin, sync::Arc, time::Duration};
use tokio::time::Instant;
use wasmtime::component::ResourceTable;
use wasmtime_wasi::{WasiCtx, WasiCtxView, WasiView};

/// Maximum number of resource handles per instance.
const MAX_HANDLES: usize = 64;
/// Maximum number of log lines per call.
const LOG_LINES: u8 = 16;
/// Maximum number of distinct denials logged per instance.
const TOLD: usize = 16;
/// After an I/O wait at least this long, the elapsed epoch is not charged to the guest.
const REAL_WAIT: Duration = Duration::from_millis(1);

/// The data of a store.
pub(crate) struct GuestState {
    pub(crate) plugin: Arc<str>,
    pub(crate) table: ResourceTable,
    wasi: WasiCtx,
    pub(crate) memory: Memory,
    pub(crate) stderr: Stderr,
    pub(crate) call: CallState,
    /// Policy for WASI sockets, if granted.
    pub(crate) sockets: Option<SocketTarget>,
    /// Hosts that it may reach besides a check's target.
    pub(crate) reaching: Reaching,
    /// Denial hints already logged.
    told: BTreeSet<String>,
    /// Identifies the settings that the guest last saw.
    pub(crate) stamp: Stamp,
    /// Whether the guest read a clock or a random source.
    noticed: Noticed,
}

impl GuestState {
    pub(crate) fn new(
        plugin: Arc<str>,
        manifest: &Manifest,
        reaching: Reaching,
        tape: Option<&Tape>,
    ) -> Self {
        let mut table = ResourceTable::new();
        table.set_max_capacity(MAX_HANDLES);
        let (stderr, noticed) = (Stderr::default(), Noticed::default());
        let (wasi, sockets) = wasi::wasi(manifest, &reaching.beyond, stderr.clone(), tape, &noticed);
        let memory = Memory::new(manifest.limits.memory);
        Self {
            plugin,
            table,
            wasi,
            memory,
            stderr,
            call: CallState::between_calls(),
            sockets,
            reaching,
            told: BTreeSet::new(),
            stamp: Stamp::default(),
            noticed,
        }
    }

    /// Installs the state of a new call.
    pub(crate) fn begin(&mut self, call: CallState) {
        if let Some(sockets) = &self.sockets {
            // A new call has no denials yet.
            let _ = sockets.reach(call.target(), call.connections);
        }
        self.stderr.clear();
        self.call = call;
    }

    /// Clears the call state and returns what the call produced.
    pub(crate) fn end(&mut self) -> Scene {
        let refused = self.sockets.as_ref().and_then(|sockets| sockets.reach(None, 0));
        if let Some((address, lacking)) = refused {
            self.refuse_place(lacking, None, address);
        }
        let call = &mut self.call;
        (call.settings, call.unsealed, call.question) = (None, None, None);
        (call.connections, call.traffic, call.log_lines, call.ticks) = (0, 0, 0, 0);
        call.tape = None;
        let mut trace = call.trace.take();
        let refusal = call
            .refusal
            .take()
            .map(|refusal| refusal.of_whose_limit_it_is(&self.plugin, self.reaching.narrowed));
        if let Some(refusal) = &refusal {
            if let Some(trace) = &mut trace {
                let detail = refusal.to_string();
                trace.push(HostCall { call: "refused", detail, took: Duration::ZERO });
            }
            let Refusal { section, file, line, .. } = refusal;
            // Log once per instance, which serves many calls. The caller reports its own hints.
            if !section.is_empty() && self.told.len() < TOLD && self.told.insert(line.clone()) {
                let plugin = &*self.plugin;
                tracing::warn!(
                    plugin,
                    file,
                    section,
                    line,
                    "plugin access denied; add this line to allow it"
                );
            }
        }
        let trace = trace.unwrap_or_default();
        let opening = std::mem::take(&mut call.opening);
        // A call that depended on time or randomness is not cacheable.
        let learnt = if self.noticed.take() { None } else { opening.learnt() };
        let kept = call.kept.take();
        Scene { reach: std::mem::replace(&mut call.reach, Reach::Nothing), trace, refusal, learnt, kept }
    }

    /// Records a denied host, with the line that would allow it.
    pub(crate) fn refuse_place(&mut self, lacking: Lacking, name: Option<&str>, address: SocketAddr) {
        let line = self.reaching.beyond.line(lacking, name, address.ip(), address.port());
        let refusal = match lacking {
            Lacking::Request => Refusal::of_manifest(None, line),
            Lacking::Grant => Refusal::of_settings(&self.plugin, line),
        };
        self.call.refusal.get_or_insert(refusal);
    }
}

impl WasiView for GuestState {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        WasiCtxView { ctx: &mut self.wasi, table: &mut self.table }
    }
}

/// Tracks the settings that an instance was last called with.
#[derive(Default)]
pub(crate) struct Stamp {
    settings: Option<Arc<Settings>>,
    number: u32,
}

impl Stamp {
    /// Returns a number that changes whenever the settings do.
    pub(crate) fn of(&mut self, settings: Arc<Settings>) -> u32 {
        if !self.settings.as_ref().is_some_and(|known| Arc::ptr_eq(known, &settings)) {
            // Hold the `Arc` so that its address cannot be reused.
            *self = Self { settings: Some(settings), number: self.number.wrapping_add(1) };
        }
        self.number
    }
}

/// Data produced by a call.
pub(crate) struct Scene {
    pub(crate) reach: Reach,
    pub(crate) trace: Vec<HostCall>,
    /// The first denied access.
    pub(crate) refusal: Option<Refusal>,
    /// Update for the probe replay cache.
    pub(crate) learnt: Option<Learnt>,
    /// Connection to pool for the next probe.
    pub(crate) kept: Option<Kept>,
}

/// State of the current call.
pub(crate) struct CallState {
    pub(crate) reach: Reach,
    pub(crate) ends: Instant,
    /// Remaining connection budget.
    pub(crate) connections: u32,
    /// Number of open connections.
    pub(crate) open: u32,
    /// Remaining traffic budget, in bytes.
    pub(crate) traffic: u64,
    pub(crate) log_lines: u8,
    /// Remaining CPU budget, in ticks.
    pub(crate) ticks: u32,
    /// Whether the call is currently waiting for I/O.
    pub(crate) waiting: bool,
    /// Whether the I/O is with an endpoint other than a check's target.
    pub(crate) elsewhere: bool,
    /// Whether the next tick elapsed during a wait and is not charged.
    pub(crate) credit: bool,
    /// Log of host calls, if requested.
    pub(crate) trace: Option<Vec<HostCall>>,
    /// Set if the call is recorded or replayed.
    pub(crate) tape: Option<Tape>,
    /// The first denied access.
    refusal: Option<Refusal>,
    /// Settings including secrets, for TLS.
    pub(crate) settings: Option<Arc<Settings>>,
    /// Secrets hidden from the guest.
    pub(crate) unsealed: Option<Box<Unsealed>>,
    /// Input of a health check.
    pub(crate) question: Option<Question>,
    /// Initial connection and traffic budgets.
    allowed: (u32, u64),
    /// State of the probe replay cache.
    pub(crate) opening: Opening,
    /// The pooled connection offered to the call, and later the one that it returns.
    pub(crate) kept: Option<Kept>,
    /// An AAAA query failed, so IPv6 addresses may be missing.
    pub(crate) lacks_ipv6: bool,
}

impl CallState {
    pub(crate) fn new(
        manifest: &Manifest,
        reach: Reach,
        ends: Instant,
        trace: bool,
        tape: Option<Tape>,
    ) -> Self {
        Self {
            reach,
            ends,
            connections: manifest.limits.connections,
            open: 0,
            traffic: manifest.limits.traffic,
            log_lines: LOG_LINES,
            ticks: u32::try_from(manifest.cpu().as_millis()).unwrap_or(u32::MAX),
            waiting: false,
            elsewhere: false,
            credit: false,
            trace: trace.then(Vec::new),
            tape,
            refusal: None,
            settings: None,
            unsealed: None,
            question: None,
            allowed: (manifest.limits.connections, manifest.limits.traffic),
            opening: Opening::None,
            kept: None,
            lacks_ipv6: false,
        }
    }

    fn between_calls() -> Self {
        Self {
            reach: Reach::Nothing,
            ends: Instant::now(),
            connections: 0,
            open: 0,
            traffic: 0,
            log_lines: 0,
            ticks: 0,
            waiting: false,
            elsewhere: false,
            credit: false,
            trace: None,
            tape: None,
            refusal: None,
            settings: None,
            unsealed: None,
            question: None,
            allowed: (0, 0),
            opening: Opening::None,
            kept: None,
            lacks_ipv6: false,
        }
    }

    /// Starts a host call. Returns its recorded result if a trace is being replayed.
    ///
    /// # Errors
    /// Fails if the call differs from the trace, or the recorded call ended during it.
    pub(crate) fn turn<T: Word>(
        &self,
        call: &'static str,
        input: impl FnOnce(&Sent<'_>) -> Value,
    ) -> wasmtime::Result<Turn<T>> {
        match &self.tape {
            None => Ok(Turn::Live(Pending::unrecorded())),
            Some(tape) => tape.turn(call, input),
        }
    }

    /// Records the result of the host call started as `pending`.
    pub(crate) fn done<T: Word>(&self, pending: &Pending, began: Instant, answer: impl FnOnce() -> T) {
        if let Some(tape) = self.tape.as_ref().filter(|_| pending.is_recorded()) {
            tape.done(pending, &answer(), began.elapsed());
        }
    }

    /// Charges one connection. Returns `None` if the limit is reached.
    pub(crate) fn take_connection(&mut self) -> Option<()> {
        let left = self.connections.checked_sub(1);
        if left.is_none() {
            let more = self.allowed.0.saturating_mul(2);
            self.refuse(Some(Limit::Connections), || format!("connections = {more}"));
        }
        self.connections = left?;
        Some(())
    }

    /// Charges bytes about to be sent or received. Returns `None` if they exceed the remaining budget.
    pub(crate) fn take_traffic(&mut self, bytes: u64) -> Option<()> {
        let left = self.traffic.checked_sub(bytes);
        if left.is_none() {
            let more = self.allowed.1.saturating_mul(2).div_ceil(1 << 20);
            self.refuse(Some(Limit::Traffic), || format!("traffic = \"{more}MiB\""));
        }
        self.traffic = left?;
        Some(())
    }

    /// Records that a requested name is not in `granted`. `grant` is the manifest key.
    pub(crate) fn refuse_name(&mut self, grant: &str, granted: Vec<String>, asked: &str) {
        self.refuse(None, || {
            let all = granted.into_iter().chain([sanitize::one_line(asked, 64)]);
            format!("{grant} = [{}]", all.map(|name| format!("{name:?}")).collect::<Vec<_>>().join(", "))
        });
    }

    /// Records that a lookup requested a resource that only the plugin names, using the caller's hint if
    /// there is one.
    pub(crate) fn refuse_withheld(&mut self) {
        let Reach::Lookup(folder, ..) = &self.reach else { return };
        if let Some(lacking) = &folder.lacking {
            self.refusal.get_or_insert(Refusal::of_caller(lacking.clone()));
        }
    }

    /// Records the manifest line that would allow a denied access. Only a call's first denial is kept.
    fn refuse(&mut self, limit: Option<Limit>, line: impl FnOnce() -> String) {
        self.refusal.get_or_insert_with(|| Refusal::of_manifest(limit, line()));
    }

    /// Returns the target of a health check.
    pub(crate) fn target(&self) -> Option<SocketAddr> {
        match self.reach {
            Reach::Target(address, _) => Some(address),
            Reach::Nothing | Reach::Lookup(..) | Reach::Filter(_) => None,
        }
    }

    /// Returns the address or host name under which the target is registered.
    pub(crate) fn target_name(&self) -> Option<String> {
        self.question.as_ref().map(|question| question.target.address.clone())
    }

    /// Awaits I/O. A timeout in here is attributed to the peer.
    pub(crate) async fn wait<F: Future>(&mut self, outside: F) -> F::Output {
        let mut outside = pin!(outside);
        // Most I/O is ready immediately; avoid reading the clock then.
        let mut began = None;
        let answer = poll_fn(|context| {
            let polled = outside.as_mut().poll(context);
            if polled.is_pending() {
                self.waiting = true;
                began.get_or_insert_with(Instant::now);
            }
            polled
        })
        .await;
        self.waiting = false;
        self.credit |= began.is_some_and(|began| began.elapsed() >= REAL_WAIT);
        answer
    }

    /// Returns the time until the call's deadline.
    pub(crate) fn remaining(&self) -> Duration {
        self.ends.saturating_duration_since(Instant::now())
    }

    /// Logs a host call if tracing was requested.
    pub(crate) fn note(&mut self, call: &'static str, began: Instant, detail: impl FnOnce() -> String) {
        const MOST: usize = 1000;
        if let Some(trace) = &mut self.trace
            && trace.len() < MOST
        {
            trace.push(HostCall { call, detail: detail(), took: began.elapsed() });
        }
    }
}

/// Human-readable record of a host call. Never contains settings or written data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostCall {
    /// Interface and function.
    pub call: &'static str,
    /// Summary of input and output, without content that could be secret.
    pub detail: String,
    /// Time that the guest waited.
    pub took: Duration,
}
