//! What a store holds: the guest's inert WASI, its memory bounds and the state of the running call.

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

/// Handles that one instance may hold.
const MAX_HANDLES: usize = 64;
/// Lines a guest may log in one call.
const LOG_LINES: u8 = 16;
/// Refusals that one instance tells the operator.
const TOLD: usize = 16;
/// A wait at least this long is the outside's doing, so the epoch that it used up is not the guest's.
const REAL_WAIT: Duration = Duration::from_millis(1);

/// The data of a store.
pub(crate) struct GuestState {
    pub(crate) plugin: Arc<str>,
    pub(crate) table: ResourceTable,
    wasi: WasiCtx,
    pub(crate) memory: Memory,
    pub(crate) stderr: Stderr,
    pub(crate) call: CallState,
    /// what the guest's own sockets may reach, when they are granted
    pub(crate) sockets: Option<SocketTarget>,
    /// what it may reach beyond the target of a check
    pub(crate) reaching: Reaching,
    /// lines that the operator has been told
    told: BTreeSet<String>,
    /// the settings that it knows
    pub(crate) stamp: Stamp,
    /// whether it looked at the time or asked for chance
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

    /// Sets the scene for a call.
    pub(crate) fn begin(&mut self, call: CallState) {
        if let Some(sockets) = &self.sockets {
            // nothing was refused to a call that begins
            let _ = sockets.reach(call.target(), call.connections);
        }
        self.stderr.clear();
        self.call = call;
    }

    /// Takes the scene away again, and gives back what was noted in it.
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
            // once for each instance, of which each serves many calls; the caller says its own words itself
            if !section.is_empty() && self.told.len() < TOLD && self.told.insert(line.clone()) {
                let plugin = &*self.plugin;
                tracing::warn!(
                    plugin,
                    file,
                    section,
                    line,
                    "a plugin asked for what it is not allowed; the line would"
                );
            }
        }
        let trace = trace.unwrap_or_default();
        let opening = std::mem::take(&mut call.opening);
        // what time or chance made of the call is nothing that others can go by
        let learnt = if self.noticed.take() { None } else { opening.learnt() };
        let kept = call.kept.take();
        Scene { reach: std::mem::replace(&mut call.reach, Reach::Nothing), trace, refusal, learnt, kept }
    }

    /// Notes the line that would have allowed a place beyond the target.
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

/// Which settings an instance was asked with.
#[derive(Default)]
pub(crate) struct Stamp {
    settings: Option<Arc<Settings>>,
    number: u32,
}

impl Stamp {
    /// Another one whenever these are others.
    pub(crate) fn of(&mut self, settings: Arc<Settings>) -> u32 {
        if !self.settings.as_ref().is_some_and(|known| Arc::ptr_eq(known, &settings)) {
            // kept, so that no others come to be in their place
            *self = Self { settings: Some(settings), number: self.number.wrapping_add(1) };
        }
        self.number
    }
}

/// What a call leaves.
pub(crate) struct Scene {
    pub(crate) reach: Reach,
    pub(crate) trace: Vec<HostCall>,
    /// the first thing that was asked for in vain
    pub(crate) refusal: Option<Refusal>,
    /// what it leaves for the calls after it
    pub(crate) learnt: Option<Learnt>,
    /// a connection for the next check
    pub(crate) kept: Option<Kept>,
}

/// The running call.
pub(crate) struct CallState {
    pub(crate) reach: Reach,
    pub(crate) ends: Instant,
    /// connections that it may still open
    pub(crate) connections: u32,
    /// connections that it holds
    pub(crate) open: u32,
    /// bytes that it may still send and receive
    pub(crate) traffic: u64,
    pub(crate) log_lines: u8,
    /// CPU ticks that it may still use
    pub(crate) ticks: u32,
    /// the outside is being waited for, right now
    pub(crate) waiting: bool,
    /// what is being waited for is not the target of a check
    pub(crate) elsewhere: bool,
    /// the next tick was used up by a wait
    pub(crate) credit: bool,
    /// filled when somebody wants to see it
    pub(crate) trace: Option<Vec<HostCall>>,
    /// there when the call is recorded or replayed
    pub(crate) tape: Option<Tape>,
    /// the first thing that was not allowed
    refusal: Option<Refusal>,
    /// with their secrets, for TLS
    pub(crate) settings: Option<Arc<Settings>>,
    /// secrets that the guest is not told
    pub(crate) unsealed: Option<Box<Unsealed>>,
    /// what a check is asked
    pub(crate) question: Option<Question>,
    /// connections and bytes that a call may have
    allowed: (u32, u64),
    /// how it begins, and whether what it says is good for others
    pub(crate) opening: Opening,
    /// the connection that was left to it, then the one that it leaves
    pub(crate) kept: Option<Kept>,
    /// a name server told it only IPv4 addresses and would not say whether there are others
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

    /// Who answers this host call: the host, unless a trace is replayed.
    ///
    /// # Errors
    /// The call is not the one that the trace has here, or the recorded call ended in it.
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

    /// The host call that began as `pending` is answered.
    pub(crate) fn done<T: Word>(&self, pending: &Pending, began: Instant, answer: impl FnOnce() -> T) {
        if let Some(tape) = self.tape.as_ref().filter(|_| pending.is_recorded()) {
            tape.done(pending, &answer(), began.elapsed());
        }
    }

    /// Counts a connection that is about to be opened; none when the call has had all that it may open.
    pub(crate) fn take_connection(&mut self) -> Option<()> {
        let left = self.connections.checked_sub(1);
        if left.is_none() {
            let more = self.allowed.0.saturating_mul(2);
            self.refuse(Some(Limit::Connections), || format!("connections = {more}"));
        }
        self.connections = left?;
        Some(())
    }

    /// Counts bytes that are about to be sent or received; none when they are more than the call may still have.
    pub(crate) fn take_traffic(&mut self, bytes: u64) -> Option<()> {
        let left = self.traffic.checked_sub(bytes);
        if left.is_none() {
            let more = self.allowed.1.saturating_mul(2).div_ceil(1 << 20);
            self.refuse(Some(Limit::Traffic), || format!("traffic = \"{more}MiB\""));
        }
        self.traffic = left?;
        Some(())
    }

    /// Something that was asked for by its name is not among `granted`; `grant` is the key of the manifest.
    pub(crate) fn refuse_name(&mut self, grant: &str, granted: Vec<String>, asked: &str) {
        self.refuse(None, || {
            let all = granted.into_iter().chain([sanitize::one_line(asked, 64)]);
            format!("{grant} = [{}]", all.map(|name| format!("{name:?}")).collect::<Vec<_>>().join(", "))
        });
    }

    /// A lookup asked for a place that only it names. What the caller has to say to that counts, if it has.
    pub(crate) fn refuse_withheld(&mut self) {
        let Reach::Lookup(folder, ..) = &self.reach else { return };
        if let Some(lacking) = &folder.lacking {
            self.refusal.get_or_insert(Refusal::of_caller(lacking.clone()));
        }
    }

    /// Notes the line of the manifest that would have allowed what was asked; the first one of a call counts.
    fn refuse(&mut self, limit: Option<Limit>, line: impl FnOnce() -> String) {
        self.refusal.get_or_insert_with(|| Refusal::of_manifest(limit, line()));
    }

    /// The target of a health check.
    pub(crate) fn target(&self) -> Option<SocketAddr> {
        match self.reach {
            Reach::Target(address, _) => Some(address),
            Reach::Nothing | Reach::Lookup(..) | Reach::Filter(_) => None,
        }
    }

    /// What its target is registered as: an address, or a name.
    pub(crate) fn target_name(&self) -> Option<String> {
        self.question.as_ref().map(|question| question.target.address.clone())
    }

    /// Waits for the outside: a call that ends in here ends because of the outside.
    pub(crate) async fn wait<F: Future>(&mut self, outside: F) -> F::Output {
        let mut outside = pin!(outside);
        // most of it is there already: then nobody looks at the clock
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

    /// Milliseconds until the call is ended.
    pub(crate) fn remaining(&self) -> Duration {
        self.ends.saturating_duration_since(Instant::now())
    }

    /// Notes a host call, when somebody wants to see it.
    pub(crate) fn note(&mut self, call: &'static str, began: Instant, detail: impl FnOnce() -> String) {
        /// A record of more is of no use to anyone.
        const MOST: usize = 1000;
        if let Some(trace) = &mut self.trace
            && trace.len() < MOST
        {
            trace.push(HostCall { call, detail: detail(), took: began.elapsed() });
        }
    }
}

/// One call from a guest to the host, for people. Never holds settings or what was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostCall {
    /// interface and function
    pub call: &'static str,
    /// what went in and came out, without contents that could be secret
    pub detail: String,
    /// how long the guest waited
    pub took: Duration,
}
