//! One call, from the permit to the verdict on how it ended.

use crate::bindings::since_v0_1_4::types;
use crate::error::FaultKind;
use crate::imports::first_step;
use crate::input::requests::Question;
use crate::input::sealed_secrets::Unsealed;
use crate::policy::call_scope::Reach;
use crate::policy::denial::Refusal;
use crate::runtime::circuit_breaker::{End, Party};
use crate::runtime::engine::TICK;
use crate::runtime::plugin::{Guest, OutOfCpu, Plugin};
use crate::sandbox::connection_pool::Kept;
use crate::sandbox::guest_state::{CallState, GuestState, Scene};
use crate::sandbox::probe_replay::{Learnt, Opening, Otherwise};
use crate::sandbox::wasi::Dialled;
use crate::sandbox::world::World;
use crate::trace::{HeldUp, Tape};
use crate::{HostCall, PluginError, sanitize};
use muster_core::plugin::Settings;
use std::{future::poll_fn, sync::Arc, time::Duration};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{Instant, timeout_at},
};
use wasmtime::{PoolConcurrencyLimitError, Store};

/// An exported function with its arguments.
pub(crate) trait Export<W: World>: Sync {
    type Answer: Send;
    fn call(
        &self,
        store: &mut Store<GuestState>,
        exports: &W::Exports,
    ) -> impl Future<Output = wasmtime::Result<Result<Self::Answer, Trouble>>> + Send;

    /// The answer of a call before that had the same to judge. Leaves to the next call what that one left.
    fn again(&self, _call: &mut CallState) -> Option<Self::Answer> {
        None
    }
}

/// A guest that returned, but not with an answer.
pub(crate) enum Trouble {
    /// it says so itself
    Fault(types::Fault),
    /// it answered more than fits
    TooLarge(String),
    /// it answered what cannot be right
    Wrong(String),
}

impl From<types::Fault> for Trouble {
    fn from(fault: types::Fault) -> Self {
        Self::Fault(fault)
    }
}

/// What a call may reach and how long it may take.
pub(crate) struct Request {
    pub(crate) realm: Option<Box<str>>,
    /// whose fault it may be when the plugin breaks
    pub(crate) party: Party,
    pub(crate) reach: Reach,
    pub(crate) deadline: Duration,
    /// instead of the manifest's CPU bound
    pub(crate) cpu: Option<Duration>,
    /// with their secrets, for TLS; none where nobody can be reached
    pub(crate) settings: Option<Arc<Settings>>,
    /// secrets that the guest is not told, for its HTTP headers
    pub(crate) unsealed: Option<Box<Unsealed>>,
    pub(crate) trace: bool,
    /// the call is recorded or replayed: it gets an instance of its own, is not counted, and quarantine lets it pass
    pub(crate) tape: Option<Tape>,
    /// with a tape: in an instance that serves more such calls
    pub(crate) reuse: bool,
    /// what is known of how it begins
    pub(crate) opening: Opening,
    /// a connection that a call before has left to it
    pub(crate) kept: Option<Kept>,
    /// what a check is asked
    pub(crate) question: Option<Question>,
}

/// Why there is no answer.
pub(crate) enum Failure {
    /// the time was up while the guest waited for the outside: the outside was slow
    OutsideTooSlow,
    /// the same, and it was not the target of the check
    EndpointTooSlow,
    /// the plugin, or the host on its behalf
    Plugin(PluginError),
}

/// What a call used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// time in which the guest computed, start of its instance included
    pub computing: Duration,
    /// bytes of linear memory of the instance when the call ended
    pub memory: u64,
    /// bytes that went to the target and came from it
    pub traffic: u64,
    /// connections and HTTP exchanges
    pub connections: u32,
}

/// How a call ended.
pub(crate) struct Report<A> {
    pub(crate) result: Result<A, Failure>,
    pub(crate) took: Duration,
    pub(crate) trace: Vec<HostCall>,
    /// given back for what was noted in it
    pub(crate) reach: Reach,
    /// measured when there is a tape
    pub(crate) cost: Cost,
    /// what would have allowed the first thing that the guest asked for in vain
    pub(crate) refused: Option<String>,
    /// what it leaves for the calls after it
    pub(crate) learnt: Option<Learnt>,
    /// a connection for the next one
    pub(crate) kept: Option<Kept>,
    /// it began otherwise than was known, and has to be made again
    pub(crate) otherwise: bool,
}

impl<A> Report<A> {
    /// Of a call for which there was no instance.
    fn without_guest(result: Result<A, Failure>, took: Duration) -> Self {
        Self {
            result,
            took,
            trace: Vec::new(),
            reach: Reach::Nothing,
            cost: Cost::default(),
            refused: None,
            learnt: None,
            kept: None,
            otherwise: false,
        }
    }

    fn not_begun(error: PluginError) -> Self {
        Self::without_guest(Err(Failure::Plugin(error)), Duration::ZERO)
    }
}

/// Makes the call and counts how it ended. Must run on the guests' runtime.
pub(crate) async fn call<W: World, E: Export<W>>(
    plugin: &Plugin<W>,
    request: Request,
    export: &E,
) -> Report<E::Answer> {
    let arrived = Instant::now();
    if request.tape.is_some() {
        return tried(plugin, request, arrived, export).await;
    }
    // what was left to it is there for the next one
    let refused = |error: PluginError, kept| {
        plugin.meter.failed(&error, Duration::ZERO);
        Report { kept, ..Report::not_begun(error) }
    };
    let admitted = match plugin.admit(arrived, request.party) {
        Ok(admitted) => admitted,
        Err(error) => return refused(error, request.kept),
    };
    let (_permits, began) = match permits(plugin, arrived, request.deadline).await {
        Ok(permits) => permits,
        Err(error) => return refused(error, request.kept),
    };
    let report = bounded(plugin, request, began, export).await;
    let ended = began + report.took;
    match &report.result {
        Ok(_) | Err(Failure::OutsideTooSlow) => {
            plugin.meter.answered(report.took);
            admitted.ended(End::Good, ended);
        }
        Err(Failure::EndpointTooSlow) => {
            plugin.meter.failed(&plugin.endpoint_timed_out(report.took), report.took);
            admitted.ended(End::Neither, ended);
        }
        Err(_) if report.otherwise => {
            admitted.ended(End::Neither, ended);
        }
        Err(Failure::Plugin(error)) => {
            plugin.meter.failed(error, report.took);
            let end = if error.counts_against(W::KIND) { End::Fault } else { End::Neither };
            if admitted.ended(end, ended) {
                drop(plugin.forget());
            }
            tracing::debug!(plugin = &*plugin.name, code = error.code(), %error, "plugin call failed");
        }
    }
    report
}

/// A call for the plugin's author: bounded like any other, but nothing follows from its end.
async fn tried<W: World, E: Export<W>>(
    plugin: &Plugin<W>,
    request: Request,
    arrived: Instant,
    export: &E,
) -> Report<E::Answer> {
    let (_permits, began) = match permits(plugin, arrived, request.deadline).await {
        Ok(permits) => permits,
        Err(error) => return Report::not_begun(error),
    };
    bounded(plugin, request, began, export).await
}

/// A place among the plugin's own calls and one among all calls, and when they were there.
async fn permits<W: World>(
    plugin: &Plugin<W>,
    arrived: Instant,
    within: Duration,
) -> Result<([SemaphorePermit<'_>; 2], Instant), PluginError> {
    let (own, any) = (&plugin.permits, &plugin.core.in_flight);
    if let Ok(own) = own.try_acquire()
        && let Ok(any) = any.try_acquire()
    {
        return Ok(([own, any], arrived));
    }
    let ends = arrived + within;
    let own = permit(own, ends).await;
    let own = own.ok_or_else(|| overloaded(plugin, "its calls in flight are at their bound"))?;
    let any = permit(any, ends).await;
    let any = any.ok_or_else(|| overloaded(plugin, "all plugins' calls in flight are at their bound"))?;
    Ok(([own, any], Instant::now()))
}

async fn permit(semaphore: &Semaphore, ends: Instant) -> Option<SemaphorePermit<'_>> {
    // the semaphores are never closed
    timeout_at(ends, semaphore.acquire()).await.ok()?.ok()
}

fn overloaded<W: World>(plugin: &Plugin<W>, text: &str) -> PluginError {
    PluginError::Overloaded { plugin: plugin.name.to_string(), text: text.to_owned() }
}

async fn bounded<W: World, E: Export<W>>(
    plugin: &Plugin<W>,
    request: Request,
    began: Instant,
    export: &E,
) -> Report<E::Answer> {
    let deadline =
        plugin.manifest.limits.deadline.map_or(request.deadline, |most| most.min(request.deadline));
    let ends = began + deadline;
    let (tape, reuse) = (request.tape, request.reuse);
    let mut call = CallState::new(&plugin.manifest, request.reach, ends, request.trace, tape.clone());
    (call.settings, call.unsealed, call.question) = (request.settings, request.unsealed, request.question);
    if let Some(cpu) = request.cpu {
        call.ticks = u32::try_from(cpu.as_millis()).unwrap_or(u32::MAX);
    }
    let may_share = tape.is_none() || reuse;
    let ticks = call.ticks;
    (call.opening, call.kept) = (request.opening, request.kept);
    // a target that answered late left the guest little time
    let mut was_late = false;
    if matches!(call.opening, Opening::Known(_)) {
        // no instance waits for the target
        let opened = timeout_at(ends, Box::pin(first_step::play(&mut call))).await;
        let judged = if opened.is_err() {
            Some(Err(Failure::OutsideTooSlow))
        } else {
            export.again(&mut call).map(Ok)
        };
        if let Some(result) = judged {
            let report = Report::without_guest(result, Instant::now() - began);
            return Report { kept: call.kept, ..report };
        }
        was_late = began.elapsed() > deadline / 2;
    }
    let _running = plugin.core.ticker.running();
    let mut guest = if may_share { plugin.take_idle(request.realm.as_deref()) } else { None };
    // boxed: the future is large, and would otherwise be copied once for each function around it
    let running = Box::pin(run(plugin, &mut guest, call, request.realm, export));
    let mut busy = Busy::default();
    let end = if tape.is_some() || plugin.manifest.grants.wasi_sockets {
        timeout_at(ends, measured(running, &mut busy)).await
    } else {
        timeout_at(ends, running).await
    };
    let now = Instant::now();
    let took = now - began;
    let Some(mut guest) = guest else {
        let error = match end {
            Err(_) if was_late => too_late(plugin),
            Ok(Err(error)) => cannot_begin(plugin, error),
            Ok(Ok(_)) | Err(_) => PluginError::Deadline { plugin: plugin.name.to_string(), after: deadline },
        };
        return Report::without_guest(Err(Failure::Plugin(error)), took);
    };
    let (waiting, elsewhere) = (guest.store.data().call.waiting, guest.store.data().call.elsewhere);
    // whose answer is missing says nothing of a check's target
    let too_slow = || if elsewhere { Failure::EndpointTooSlow } else { Failure::OutsideTooSlow };
    let said = |guest: &Guest<W>| guest.store.data().stderr.text();
    let otherwise = matches!(&end, Ok(Err(error)) if error.is::<Otherwise>());
    let result = match end {
        Ok(Ok(Ok(answer))) => Ok(answer),
        Ok(Ok(Err(trouble))) => Err(Failure::Plugin(troubled(plugin, trouble))),
        Ok(Err(error)) if error.is::<HeldUp>() => Err(too_slow()),
        Ok(Err(error)) => Err(Failure::Plugin(broke(plugin, error, said(&guest)))),
        Err(_) if waiting => Err(too_slow()),
        Err(_) if was_late => Err(Failure::Plugin(too_late(plugin))),
        Err(_) => Err(by_itself(&guest, busy, took).unwrap_or_else(|| {
            Failure::Plugin(PluginError::Deadline { plugin: plugin.name.to_string(), after: deadline })
        })),
    };
    if let Some(tape) = &tape {
        tape.logged(&guest.store.data().stderr.whole());
    }
    let cost = Cost { computing: busy.total, ..cost(plugin, &guest) };
    if tape.is_none() {
        let used = ticks.saturating_sub(guest.store.data().call.ticks);
        plugin.meter.used(used.into(), cost.memory);
    }
    let Scene { reach, trace, refusal, learnt, kept } = guest.store.data_mut().end();
    if result.is_ok() && may_share {
        plugin.give_back(guest, now);
    }
    // whoever broke may have left it in any state
    let kept = kept.filter(|_| result.is_ok());
    let refused = refusal.as_ref().map(ToString::to_string);
    // the end of a recorded call must not depend on what the host did: a replay asks it nothing
    let result = match refusal.filter(|refusal| refusal.is_grant() && tape.is_none()) {
        Some(refusal) => result.map_err(|failure| for_want_of(&refusal, failure)),
        None => result,
    };
    Report { result, took, trace, reach, cost, refused, learnt, kept, otherwise }
}

/// A guest that gave up after it was refused something did so for want of a grant: the operator's to mend, and no
/// fault of the plugin.
fn for_want_of(refusal: &Refusal, failure: Failure) -> Failure {
    match failure {
        Failure::Plugin(PluginError::Fault {
            plugin,
            kind: FaultKind::Internal | FaultKind::Unsupported,
            message,
        }) => Failure::Plugin(PluginError::Refused { plugin, message, grant: refusal.to_string() }),
        other => other,
    }
}

/// The time in which a call was not waiting.
#[derive(Clone, Copy, Default)]
struct Busy {
    total: Duration,
    /// of it, when the call was looked at last
    last: Duration,
}

impl Busy {
    /// Whether a guest whose time is up was waiting. A deadline looks at it once more: who waits is done with that at
    /// once, who computes or had no thread for it goes on until the next tick.
    fn was_waiting(self, took: Duration) -> bool {
        self.last < TICK / 8 && self.total < took / 2
    }
}

/// Measures the time in which `running` is not waiting.
async fn measured<F: Future>(mut running: std::pin::Pin<Box<F>>, busy: &mut Busy) -> F::Output {
    poll_fn(|context| {
        let began = Instant::now();
        let polled = running.as_mut().poll(context);
        busy.last = began.elapsed();
        busy.total += busy.last;
        polled
    })
    .await
}

/// Whose silence it was when the time of a guest was up that waited with sockets of its own. None: it waited for nobody
/// that the host knows of.
fn by_itself<W: World>(guest: &Guest<W>, busy: Busy, took: Duration) -> Option<Failure> {
    match guest.store.data().sockets.as_ref().filter(|_| busy.was_waiting(took))?.dialled() {
        Dialled::Nobody => None,
        Dialled::Target => Some(Failure::OutsideTooSlow),
        Dialled::Others => Some(Failure::EndpointTooSlow),
    }
}

/// The target did answer, and the guest had no time left to say what that means.
fn too_late<W: World>(plugin: &Plugin<W>) -> PluginError {
    overloaded(plugin, "too little time was left when the target had answered")
}

/// What the call used of its bounds.
fn cost<W: World>(plugin: &Plugin<W>, guest: &Guest<W>) -> Cost {
    let (state, limits) = (guest.store.data(), &plugin.manifest.limits);
    Cost {
        computing: Duration::ZERO,
        memory: state.memory.used(),
        traffic: limits.traffic.saturating_sub(state.call.traffic),
        connections: limits.connections.saturating_sub(state.call.connections),
    }
}

async fn run<W: World, E: Export<W>>(
    plugin: &Plugin<W>,
    slot: &mut Option<Box<Guest<W>>>,
    call: CallState,
    realm: Option<Box<str>>,
    export: &E,
) -> wasmtime::Result<Result<E::Answer, Trouble>> {
    let guest = match slot {
        Some(guest) => {
            guest.store.data_mut().begin(call);
            // the deadline of the last call lies in the past (trap 6)
            guest.store.set_epoch_deadline(1);
            guest
        }
        None => slot.insert(plugin.instantiate(call, realm).await?),
    };
    export.call(&mut guest.store, &guest.exports).await
}

/// The instance could not be made.
fn cannot_begin<W: World>(plugin: &Plugin<W>, error: wasmtime::Error) -> PluginError {
    if error.is::<PoolConcurrencyLimitError>() {
        return overloaded(plugin, "the instance pool is exhausted");
    }
    if error.is::<wasmtime::Trap>() || error.is::<OutOfCpu>() {
        return broke(plugin, error, String::new());
    }
    // mapping memory failed, or the like: the host's trouble
    overloaded(plugin, &sanitize::one_line(&format!("{error:#}"), 256))
}

/// The guest, or a host function on its behalf, ended the call.
fn broke<W: World>(plugin: &Plugin<W>, error: wasmtime::Error, said: String) -> PluginError {
    let name = plugin.name.to_string();
    if error.is::<OutOfCpu>() {
        return PluginError::Cpu { plugin: name, limit: plugin.manifest.cpu() };
    }
    let cause = error.root_cause().to_string();
    if cause.contains("fuel allocated for hostcalls") {
        return PluginError::OutputTooLarge { plugin: name, text: "more than 1 MiB in one host call".into() };
    }
    let text = if said.is_empty() { cause } else { format!("{cause}; {said}") };
    PluginError::Trap { plugin: name, text: sanitize::one_line(&text, 512) }
}

fn troubled<W: World>(plugin: &Plugin<W>, trouble: Trouble) -> PluginError {
    let plugin = plugin.name.to_string();
    let fault = |kind, message: String| PluginError::Fault {
        plugin: plugin.clone(),
        kind,
        message: sanitize::one_line(&message, 256),
    };
    match trouble {
        Trouble::Fault(types::Fault::BadSettings(problem)) => {
            fault(FaultKind::BadSettings, format!("setting '{}': {}", problem.key, problem.message))
        }
        Trouble::Fault(types::Fault::Unsupported(text)) => fault(FaultKind::Unsupported, text),
        Trouble::Fault(types::Fault::Internal(text)) => fault(FaultKind::Internal, text),
        Trouble::TooLarge(text) => PluginError::OutputTooLarge { plugin, text },
        Trouble::Wrong(text) => PluginError::WrongAnswer { plugin, text },
    }
}

/// `about.describe`
pub(crate) struct Describe;

impl<W: World> Export<W> for Describe {
    type Answer = types::Descriptor;
    async fn call(
        &self,
        store: &mut Store<GuestState>,
        exports: &W::Exports,
    ) -> wasmtime::Result<Result<types::Descriptor, Trouble>> {
        Ok(Ok(W::describe(exports, store).await?))
    }
}

/// `about.validate`
pub(crate) struct Validate<'a>(pub(crate) Vec<(&'a str, &'a str)>);

impl<W: World> Export<W> for Validate<'_> {
    type Answer = Vec<types::Problem>;
    async fn call(
        &self,
        store: &mut Store<GuestState>,
        exports: &W::Exports,
    ) -> wasmtime::Result<Result<Vec<types::Problem>, Trouble>> {
        Ok(Ok(W::validate(exports, store, &self.0).await?))
    }
}

impl Request {
    /// For `describe` and `validate`: nothing to reach, and more time than on the probing path, because the first
    /// call of an interpreted guest starts its interpreter.
    pub(crate) fn about() -> Self {
        Self {
            realm: None,
            party: Party::default(),
            reach: Reach::Nothing,
            deadline: Duration::from_secs(2),
            cpu: Some(Duration::from_millis(500)),
            settings: None,
            unsealed: None,
            trace: false,
            tape: None,
            reuse: false,
            opening: Opening::None,
            kept: None,
            question: None,
        }
    }
}
