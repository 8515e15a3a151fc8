//! Store data: the guest's inert WASI context, its memory limiter and the state of the current call.

use crate::call_clock;
use crate::clock_random::NondeterminismFlag;
use crate::input::redaction::{self, SecretRedactor};
use crate::input::requests::CheckInput;
use crate::input::sealed_secrets::CallSecrets;
use crate::net::egress::MissingRule;
use crate::net::handover::Handover;
use crate::net::route::TargetRoute;
use crate::policy::call_scope::{CallScope, EgressContext};
use crate::policy::denial::AccessDenial;
use crate::policy::manifest::{DEFAULT_BODY_BYTES, PluginManifest};
use crate::policy::operator_limits::CallLimit;
use crate::sandbox::connection_pool::PooledConnection;
use crate::sandbox::http_queue::HttpQueue;
use crate::sandbox::probe_notes::ProbeNotes;
use crate::sandbox::probe_replay::{ProbeReplay, ReplayCacheUpdate};
use crate::sandbox::resource_limiter::MemoryLimiter;
use crate::sandbox::stderr::StderrCapture;
use crate::sandbox::wasi::{self, SocketDenial, SocketPolicy};
use crate::sanitize;
use crate::trace::json::TraceValue;
use crate::trace::{CurrentTape, HostCallSource, InputEncoder, PendingTraceStep, TraceTape};
use muster_core::verdicts::plugin::Settings;
use rustls::pki_types::CertificateDer;
use serde_json::Value;
use std::{collections::BTreeSet, future::poll_fn, net::SocketAddr, pin::pin, sync::Arc, time::Duration};
use tokio::time::Instant;
use wasmtime::component::ResourceTable;
use wasmtime_wasi::{WasiCtx, WasiCtxView, WasiView};
use wasmtime_wasi_http::WasiHttpCtx;

/// Maximum number of resource handles per instance.
const MAX_HANDLES: usize = 64;
/// Maximum number of log lines per call.
const MAX_LOG_LINES: u8 = 16;
/// Maximum number of distinct denials logged per instance.
const MAX_LOGGED_DENIALS: usize = 16;
/// After an I/O wait at least this long, the elapsed epoch is not charged to the guest.
const MIN_CREDITED_WAIT: Duration = Duration::from_millis(1);

/// The data of a store.
pub(crate) struct GuestState {
    pub(crate) plugin: Arc<str>,
    pub(crate) table: ResourceTable,
    wasi: WasiCtx,
    pub(crate) http: WasiHttpCtx,
    pub(crate) http_queue: HttpQueue,
    /// Keys of the settings that the manifest names in `grants.fetch`.
    pub(crate) endpoint_keys: Vec<String>,
    pub(crate) memory: MemoryLimiter,
    pub(crate) stderr: StderrCapture,
    pub(crate) call: CallState,
    /// Policy for WASI sockets, if granted.
    pub(crate) sockets: Option<SocketPolicy>,
    /// Hosts that it may reach besides a check's target.
    pub(crate) egress: EgressContext,
    /// Denial hints already logged.
    logged_denials: BTreeSet<String>,
    /// Identifies the settings that the guest last saw.
    pub(crate) stamp: SettingsStamp,
    /// Whether the guest read a clock or a random source.
    nondeterminism: NondeterminismFlag,
    /// Set if the instance serves recorded or replayed calls.
    tape: Option<CurrentTape>,
    is_built_in: bool,
}

impl GuestState {
    pub(crate) fn new(
        plugin: Arc<str>,
        manifest: &PluginManifest,
        egress: EgressContext,
        tape: Option<&TraceTape>,
    ) -> Self {
        let mut table = ResourceTable::new();
        table.set_max_capacity(MAX_HANDLES);
        let stderr = StderrCapture::default();
        let nondeterminism = NondeterminismFlag::default();
        let tape = tape.map(CurrentTape::new);
        let (wasi, sockets) =
            wasi::wasi(manifest, &egress.policy, stderr.clone(), tape.as_ref(), &nondeterminism);
        let memory = MemoryLimiter::new(manifest.limits.memory);
        Self {
            plugin,
            table,
            wasi,
            http: WasiHttpCtx::new(),
            http_queue: HttpQueue::default(),
            endpoint_keys: manifest.grants.fetch.clone(),
            memory,
            stderr,
            call: CallState::without_budget(Instant::now()),
            sockets,
            egress,
            logged_denials: BTreeSet::new(),
            stamp: SettingsStamp::default(),
            nondeterminism,
            tape,
            is_built_in: manifest.plugin.is_built_in,
        }
    }

    /// Installs the state of a new call.
    pub(crate) fn begin_call(&mut self, call: CallState) {
        if let Some(sockets) = &self.sockets {
            // A new call has no denials yet.
            let _ = sockets.reset(call.target(), call.connections);
        }
        if let Some((current, tape)) = self.tape.as_ref().zip(call.tape.as_ref()) {
            current.set(tape);
        }
        self.stderr.clear();
        self.call = call;
    }

    /// Clears the call state and returns what the call produced.
    pub(crate) fn end_call(&mut self) -> FinishedCall {
        let denied = self.sockets.as_ref().and_then(|sockets| sockets.reset(None, 0));
        match denied {
            Some(SocketDenial::Host(address, missing)) => self.deny_host(missing, None, address),
            Some(SocketDenial::Connections) => self.call.deny_connection(),
            Some(SocketDenial::Forbidden(reason)) => self.call.forbid(reason.to_owned()),
            None => {}
        }
        self.http_queue.clear();
        let call = &mut self.call;
        call.settings = None;
        call.secrets = None;
        call.check_input = None;
        call.connections = 0;
        call.traffic = 0;
        call.log_lines = 0;
        call.ticks = 0;
        call.tape = None;
        call.peer_certificate = None;
        call.handover = None;
        let mut trace = call.trace.take();
        let denial =
            call.denial.take().map(|denial| denial.attribute_limit(&self.plugin, self.egress.capped));
        let denial = denial
            .map(|denial| if self.is_built_in { denial.with_fixed_limits(call.limits) } else { denial });
        if let Some(denial) = &denial {
            if let Some(trace) = &mut trace {
                let detail = denial.to_string();
                trace.push(HostCall { call: "refused", detail, ..HostCall::default() });
            }
            let AccessDenial { section, file, line, .. } = denial;
            // Log once per instance, which serves many calls. The caller reports its own hints.
            if !denial.is_from_caller
                && self.logged_denials.len() < MAX_LOGGED_DENIALS
                && self.logged_denials.insert(line.clone())
            {
                let plugin = &*self.plugin;
                if section.is_empty() {
                    tracing::warn!(plugin, reason = line, "plugin access denied");
                } else {
                    tracing::warn!(
                        plugin,
                        file,
                        section,
                        line,
                        "plugin access denied; add this line to allow it"
                    );
                }
            }
        }
        let trace = trace.unwrap_or_default();
        let replay = std::mem::take(&mut call.replay);
        // A call that depended on time or randomness is not cacheable.
        let cache_update = if self.nondeterminism.take() { None } else { replay.into_update() };
        let pooled = call.pooled.take();
        FinishedCall {
            scope: std::mem::replace(&mut call.scope, CallScope::Nothing),
            trace,
            denial,
            cache_update,
            pooled,
            saved_state: call.saved_state.take(),
            notes: std::mem::take(&mut call.notes),
        }
    }

    /// Records a denial unless the manifest grants WASI sockets. The WASI context then refuses them.
    pub(crate) fn deny_ungranted_sockets(&mut self) {
        match (&self.sockets, self.call.target()) {
            (Some(_), _) => {}
            (None, Some(_)) => self.call.deny(None, || "wasi-sockets = true".to_owned()),
            (None, None) => self.call.forbid("only a health check can use sockets; use `fetch`".into()),
        }
    }

    /// Records a denied host, with the line that would allow it.
    pub(crate) fn deny_host(&mut self, missing: MissingRule, name: Option<&str>, address: SocketAddr) {
        let line = self.egress.policy.hint_line(missing, name, address.ip(), address.port());
        let denial = match missing {
            MissingRule::Manifest => AccessDenial::in_manifest(None, line),
            MissingRule::Operator => AccessDenial::in_settings(&self.plugin, line),
        };
        self.call.denial.get_or_insert(denial);
    }
}

impl WasiView for GuestState {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        WasiCtxView { ctx: &mut self.wasi, table: &mut self.table }
    }
}

/// Tracks the settings that an instance was last called with.
#[derive(Default)]
pub(crate) struct SettingsStamp {
    settings: Option<Arc<Settings>>,
    number: u32,
}

impl SettingsStamp {
    /// Returns a number that changes whenever the settings do.
    pub(crate) fn for_settings(&mut self, settings: Arc<Settings>) -> u32 {
        if !self.settings.as_ref().is_some_and(|previous| Arc::ptr_eq(previous, &settings)) {
            // Hold the `Arc` so that its address cannot be reused.
            *self = Self { settings: Some(settings), number: self.number.wrapping_add(1) };
        }
        self.number
    }
}

/// Data produced by a call.
pub(crate) struct FinishedCall {
    pub(crate) scope: CallScope,
    pub(crate) trace: Vec<HostCall>,
    /// The first denied access.
    pub(crate) denial: Option<AccessDenial>,
    /// Update for the probe replay cache.
    pub(crate) cache_update: Option<ReplayCacheUpdate>,
    /// Connection to pool for the next probe.
    pub(crate) pooled: Option<PooledConnection>,
    pub(crate) saved_state: Option<Vec<u8>>,
    pub(crate) notes: ProbeNotes,
}

/// State of the current call.
pub(crate) struct CallState {
    pub(crate) scope: CallScope,
    /// On the call's clock.
    pub(crate) deadline: Instant,
    pub(crate) notes: ProbeNotes,
    /// Remaining connection budget.
    pub(crate) connections: u32,
    /// Number of open connections.
    pub(crate) open_connections: u32,
    /// Remaining traffic budget, in bytes.
    pub(crate) traffic: u64,
    pub(crate) log_lines: u8,
    /// Remaining CPU budget, in ticks.
    pub(crate) ticks: u32,
    pub(crate) used_ticks: u32,
    /// The manifest's limit of a response body, in bytes.
    body_limit: u64,
    /// The state that a check has saved for its next probe.
    pub(crate) saved_state: Option<Vec<u8>>,
    /// Whether the call is currently waiting for I/O.
    pub(crate) waiting: bool,
    /// Whether the I/O is with an endpoint other than a check's target.
    pub(crate) on_endpoint: bool,
    /// Whether the next tick elapsed during a wait and is not charged.
    pub(crate) skip_next_tick: bool,
    /// When the guest was last interrupted while it was computing.
    pub(crate) yielded_at: Option<Instant>,
    /// Log of host calls, if requested.
    pub(crate) trace: Option<Vec<HostCall>>,
    /// Set if the call is recorded or replayed.
    pub(crate) tape: Option<TraceTape>,
    /// The first denied access.
    denial: Option<AccessDenial>,
    /// Settings including secrets, for TLS.
    pub(crate) settings: Option<Arc<Settings>>,
    /// Secrets hidden from the guest.
    pub(crate) secrets: Option<Box<CallSecrets>>,
    /// Input of a health check.
    pub(crate) check_input: Option<CheckInput>,
    /// Initial connection and traffic budgets.
    limits: (u32, u64),
    /// State of the probe replay cache.
    pub(crate) replay: ProbeReplay,
    /// The pooled connection offered to the call, and later the one that it returns.
    pub(crate) pooled: Option<PooledConnection>,
    /// Applies to the first connection, if nothing precedes it.
    pub(crate) handover: Option<Box<Handover>>,
    /// An AAAA query failed, so IPv6 addresses may be missing.
    pub(crate) lacks_ipv6: bool,
    /// Certificate of the server that answered the latest HTTP request.
    pub(crate) peer_certificate: Option<CertificateDer<'static>>,
}

impl CallState {
    pub(crate) fn new(
        manifest: &PluginManifest,
        scope: CallScope,
        deadline: Instant,
        trace: bool,
        tape: Option<TraceTape>,
    ) -> Self {
        let limits = &manifest.limits;
        Self {
            scope,
            connections: limits.connections,
            traffic: limits.traffic,
            body_limit: limits.max_body(),
            log_lines: MAX_LOG_LINES,
            ticks: u32::try_from(manifest.cpu().as_millis()).unwrap_or(u32::MAX),
            trace: trace.then(Vec::new),
            tape,
            limits: (limits.connections, limits.traffic),
            ..Self::without_budget(deadline)
        }
    }

    /// Returns the state between calls.
    pub(crate) fn without_budget(deadline: Instant) -> Self {
        Self {
            scope: CallScope::Nothing,
            deadline,
            notes: ProbeNotes::default(),
            connections: 0,
            open_connections: 0,
            traffic: 0,
            log_lines: 0,
            ticks: 0,
            used_ticks: 0,
            body_limit: 0,
            saved_state: None,
            waiting: false,
            on_endpoint: false,
            skip_next_tick: false,
            yielded_at: None,
            trace: None,
            tape: None,
            denial: None,
            settings: None,
            secrets: None,
            check_input: None,
            limits: (0, 0),
            replay: ProbeReplay::Disabled,
            pooled: None,
            handover: None,
            lacks_ipv6: false,
            peer_certificate: None,
        }
    }

    /// Starts a host call. Returns its recorded result if a trace is being replayed.
    ///
    /// # Errors
    /// Fails if the call differs from the trace, or the recorded call ended during it.
    pub(crate) fn begin_host_call<T: TraceValue>(
        &self,
        call: &'static str,
        input: impl FnOnce(&InputEncoder<'_>) -> Value,
    ) -> wasmtime::Result<HostCallSource<T>> {
        match &self.tape {
            None => Ok(HostCallSource::Live(PendingTraceStep::unrecorded())),
            Some(tape) => tape.begin_step(call, input),
        }
    }

    /// Records the result of the host call started as `pending`.
    pub(crate) fn end_host_call<T: TraceValue>(
        &self,
        pending: &PendingTraceStep,
        started: Instant,
        output: impl FnOnce() -> T,
    ) {
        if let Some(tape) = self.tape.as_ref().filter(|_| pending.is_recorded()) {
            tape.end_step(pending, &output(), started.elapsed());
        }
    }

    /// Charges one connection. Returns `None` if the limit is reached.
    pub(crate) fn charge_connection(&mut self) -> Option<()> {
        let remaining = self.connections.checked_sub(1);
        if remaining.is_none() {
            self.deny_connection();
        }
        self.connections = remaining?;
        Some(())
    }

    /// Takes the handover, unless the call has used the network before the connection that was just charged.
    pub(crate) fn take_handover(&mut self) -> Option<Box<Handover>> {
        self.handover.take().filter(|_| self.connections.saturating_add(1) == self.limits.0)
    }

    fn deny_connection(&mut self) {
        let suggested = self.limits.0.saturating_mul(2).max(1);
        self.deny(Some(CallLimit::Connections), || format!("connections = {suggested}"));
    }

    /// Records a denied access that no single line would allow.
    pub(crate) fn forbid(&mut self, reason: String) {
        self.denial.get_or_insert_with(|| AccessDenial::forbidden(reason));
    }

    /// Charges bytes about to be sent or received. Returns `None` if they exceed the remaining budget.
    pub(crate) fn charge_traffic(&mut self, bytes: u64) -> Option<()> {
        let remaining = self.traffic.checked_sub(bytes);
        if remaining.is_none() {
            let suggested = self.limits.1.saturating_mul(2).div_ceil(1 << 20);
            self.deny(Some(CallLimit::Traffic), || format!("traffic = \"{suggested}MiB\""));
        }
        self.traffic = remaining?;
        Some(())
    }

    /// Records that a requested name is not in `granted`. `grant` is the manifest key.
    pub(crate) fn deny_name(&mut self, grant: &str, granted: Vec<String>, requested: &str) {
        self.deny(None, || {
            let all = granted.into_iter().chain([sanitize::one_line(requested, 64)]);
            format!("{grant} = [{}]", all.map(|name| format!("{name:?}")).collect::<Vec<_>>().join(", "))
        });
    }

    /// Records that a lookup requested a resource that the caller withholds, using the caller's hint if there
    /// is one.
    pub(crate) fn deny_withheld(&mut self) {
        let CallScope::Lookup(files, ..) = &self.scope else { return };
        if let Some(hint) = &files.denial_hint {
            self.denial.get_or_insert(AccessDenial::from_caller(hint.clone()));
        }
    }

    /// Records the manifest line that would allow a denied access. Only a call's first denial is kept.
    fn deny(&mut self, limit: Option<CallLimit>, line: impl FnOnce() -> String) {
        self.denial.get_or_insert_with(|| AccessDenial::in_manifest(limit, line()));
    }

    /// Returns the target of a health check.
    pub(crate) fn target(&self) -> Option<SocketAddr> {
        self.scope.route().map(TargetRoute::address)
    }

    /// Returns the size at which the next response body of a check is cut.
    /// Beyond the default size, a body must fit the remaining traffic, which the operator can cap.
    pub(crate) fn max_body(&self) -> usize {
        usize::try_from(self.body_limit.min(self.traffic.max(DEFAULT_BODY_BYTES))).unwrap_or(usize::MAX)
    }

    /// Returns the address or host name under which the target is registered.
    pub(crate) fn target_name(&self) -> Option<String> {
        self.check_input.as_ref().map(|input| input.target.address.clone())
    }

    /// Awaits I/O. A timeout in here is attributed to the peer.
    pub(crate) async fn wait<F: Future>(&mut self, io: F) -> F::Output {
        let mut io = pin!(io);
        // Most I/O is ready immediately; avoid reading the clock then.
        let mut started = None;
        let output = poll_fn(|context| {
            let polled = io.as_mut().poll(context);
            if polled.is_pending() {
                self.waiting = true;
                started.get_or_insert_with(Instant::now);
            }
            polled
        })
        .await;
        self.waiting = false;
        self.skip_next_tick |= started.is_some_and(|started| started.elapsed() >= MIN_CREDITED_WAIT);
        output
    }

    /// Returns the time until the call's deadline.
    pub(crate) fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(call_clock::now())
    }

    /// Logs a host call if tracing was requested.
    pub(crate) fn log_host_call(
        &mut self,
        call: &'static str,
        started: Instant,
        detail: impl FnOnce() -> String,
    ) {
        const MAX_LOGGED_CALLS: usize = 1000;
        if self.trace.as_ref().is_some_and(|trace| trace.len() < MAX_LOGGED_CALLS) {
            let took = started.elapsed();
            let detail = self.redactor().redact_text(&detail());
            self.trace.get_or_insert_default().push(HostCall { call, detail, took, ..HostCall::default() });
        }
    }

    /// Adds what was sent and received to the host call that was just logged.
    pub(crate) fn log_data(&mut self, sent: &[u8], received: &[u8]) {
        let redactor = self.trace.is_some().then(|| self.redactor());
        if let Some((redactor, call)) = redactor.zip(self.trace.as_mut().and_then(|trace| trace.last_mut())) {
            call.sent = redactor.redact(sent);
            call.received = redactor.redact(received);
        }
    }

    /// Redacts the secrets of a check in a message of the guest.
    pub(crate) fn redact_message(&self, message: &mut String) {
        if let Some(input) = &self.check_input {
            redaction::redact_message(&input.descriptor, &input.settings, message);
        }
    }

    /// Returns a redactor for the secrets of a check, also as they are escaped in JSON.
    fn redactor(&self) -> SecretRedactor {
        let inputs = self.check_input.iter();
        let secrets =
            inputs.flat_map(|input| input.descriptor.secrets().filter_map(|key| input.settings.get(key)));
        SecretRedactor::new(secrets.flat_map(|secret| {
            let quoted = Value::from(secret.as_str()).to_string();
            [secret.clone(), quoted[1..quoted.len() - 1].to_owned()]
        }))
    }
}

/// Human-readable record of a host call, with the secrets of a check redacted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostCall {
    /// Interface and function.
    pub call: &'static str,
    /// Summary of input and output, without content that could be secret.
    pub detail: String,
    /// Time that the guest waited.
    pub took: Duration,
    /// The data sent. It may hold what a plugin derived from a secret, such as a password's hash.
    pub sent: Vec<u8>,
    /// The data received.
    pub received: Vec<u8>,
}
