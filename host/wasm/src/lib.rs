//! The WebAssembly plugin host: loads, sandboxes and calls plugins. The only crate that uses wasmtime.
//!
//! [`PluginHost::load`] takes a component and its [`PluginManifest`]; [`PluginVersion`], [`HealthCheck`]
//! and [`PushFilter`] call it, using the types of `muster_core::verdicts::plugin`. Plugins are untrusted:
//! they can access only what is granted, and their memory, CPU, time, traffic and output are limited. Any
//! failure becomes a [`PluginError`], which says nothing about the target of the call.
//!
//! Callers schedule the calls, act on the results and resolve secrets. The interfaces are in `wit/`, the
//! bundled plugins in `plugins/`.
//!
//! Each module depends only on those above it:
//!
//! - `call_clock/`: the time that a check waits for its target
//! - `error`, `sanitize`, `clock_random`: errors; sanitising of guest text; clocks and random sources of
//!   guests
//! - `own_trouble`: failures on the node's side, which are never a verdict
//! - `net/`: connections, TLS, DNS and egress rules
//! - `input/`: the request of a call, the instance list of a filter, secrets
//! - `policy/`: manifests, the operator's limits, the scope of one call
//! - `bindings`: code generated from `wit/`
//! - `trace/`: recording and replay of host calls
//! - `sandbox/`: a guest's store, WASI, resource limits, linker, connection pool and probe replay cache
//! - `imports/`: host functions, one file per WIT interface
//! - `runtime/`: engine, code cache, loading, calls, circuit breaker, metrics
//! - `kinds/`: health checks, member lookups, push filters and event hooks
//! - `version`, `host`: handles to specific versions; the public entry point
//! - `recording`: the responses that one version got, given to another in a rollout
//! - `test_call`: a single recorded or replayed call, for plugin authors
//! - `fault_table`: the verdicts of a check for simulated faults of its target

mod bindings;
mod call_clock;
mod clock_random;
mod error;
mod fault_table;
mod host;
mod imports;
mod input;
mod kinds;
mod net;
mod own_trouble;
mod policy;
mod recording;
mod runtime;
mod sandbox;
mod sanitize;
mod test_call;
mod trace;
mod version;

pub use error::{FaultKind, HostError, LoadError, PluginError, QuarantineExtent};
pub use fault_table::FaultVerdict;
pub use host::{PluginHost, PluginHostOptions};
pub use input::candidates::{Candidate, CandidateColumn, Candidates, FilterSubscriber, SubscriberReads};
pub use input::instance_list::SnapshotCandidates;
pub use input::requests::{
    CheckCall, FilterCall, HookCall, HookEvent, LookupCall, LookupFiles, LookupNames, MAX_STATE_BYTES,
    ThisNode,
};
pub use input::settings_change::SettingsChange;
pub use kinds::event_hook::Delivery;
pub use kinds::health_check::{CheckRun, HealthCheck};
pub use kinds::push_filter::PushFilter;
pub use kinds::simulated_receiver::{SimulatedDelivery, SimulatedReceiver};
pub use muster_client::resolver::{ResolveError, resolve};
pub use muster_core::base::host_rule::{HostRule, InvalidHostRule, effective_hosts};
pub use muster_core::verdicts::plugin::{
    Descriptor, FoundMember, LookupResponse, Outcome, PluginKind, PluginLimitCaps, Selection, SettingError,
    Settings, Target, Verdict,
};
pub use net::proxy::{HttpProxy, InvalidProxy};
pub use net::target::{TargetAddresses, resolve_target};
pub use policy::manifest::{
    FaultPolicy, InstanceMode, InstancePolicy, MAX_MEMORY_BYTES, ManifestGrants, ManifestLimits, OnFault,
    PluginManifest, PluginSection,
};
pub use recording::{RecordedCall, Recording};
pub use runtime::backtrace::StackFrame;
pub use runtime::call::CallCost;
pub use runtime::client_certificates::CheckCertificate;
pub use runtime::engine::MAX_POOL;
pub use runtime::inspect::{ComponentInfo, MAX_COMPONENT_BYTES, custom_section, inspect};
pub use runtime::metrics::{PluginCounters, PluginMeter};
pub use runtime::registry::{PluginInfo, PluginState};
pub use runtime::validation::SettingsReport;
pub use sandbox::guest_state::HostCall;
pub use test_call::{LiveCall, TestCallError, TestCallReport, call_from_trace};
pub use trace::{
    CallTrace, CheckTraceInput, DeliverTraceInput, FaultCase, FindTraceInput, MAX_TRACE_BYTES, ProbeStep,
    ReplayDivergence, SelectTraceInput, TRACE_VERSION, TargetFault, TraceEnd, TraceError, TraceHeader,
    TraceInput, TraceStep,
};
pub use version::PluginVersion;
