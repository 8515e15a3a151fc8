//! Everything that knows wasmtime: loading, granting, calling and limiting plugins.
//!
//! [`PluginHost::load`] takes a component and the operator's [`PluginManifest`]; [`HealthCheck`], [`MemberLookup`] and
//! [`PushFilter`] call it, in the words of `muster_core::plugin`. A plugin is untrusted and may be broken: it reaches
//! what it was given and nothing else, its memory, CPU, time, traffic and output are bounded, and whatever it does
//! ends as a [`PluginError`], which says nothing about the target of the call.
//!
//! What is left to others: which plugin is called when and what follows from its answer (`muster`), the names and
//! values of secrets (`muster`), the interfaces themselves (`wit/`), the bundled plugins (`plugins/`).
//!
//! Each module depends only on those above it:
//!
//! | module | contents |
//! |---|---|
//! | `error`, `sanitize`, `clock_random` | errors; cleaning of guest text; the clocks and random bytes of guests |
//! | `net/` | connections, TLS, DNS and egress rules |
//! | `input/` | the request of a call, the instance list of a filter, secrets |
//! | `policy/` | manifests, the operator's limits, the scope of one call |
//! | `bindings` | code generated from `wit/` |
//! | `trace/` | recording and replay of host calls |
//! | `sandbox/` | the store of a guest: WASI, resource limits, linker, connection pool, probe replay cache |
//! | `imports/` | the host functions, one file per WIT interface |
//! | `runtime/` | engine, code cache, loading, calls, circuit breaker, metrics |
//! | `kinds/` | health checks, member lookups and push filters |
//! | `version`, `host` | a version beside the active one; the public entry point |
//! | `test_call` | a single recorded or replayed call, for plugin authors |

mod bindings;
mod clock_random;
mod error;
mod host;
mod imports;
mod input;
mod kinds;
mod net;
mod policy;
mod runtime;
mod sandbox;
mod sanitize;
mod test_call;
mod trace;
mod version;

pub use error::{FaultKind, HostError, LoadError, PluginError};
pub use host::{PluginHost, PluginHostOptions};
pub use input::candidates::{Candidate, CandidateColumn, Candidates, FilterSubscriber, SubscriberReads};
pub use input::requests::{CheckCall, FilterCall, LookupCall, LookupFiles, LookupNames, ThisNode};
pub use kinds::health_check::{CheckRun, FaultInjectionError, HealthCheck};
pub use kinds::member_lookup::MemberLookup;
pub use kinds::push_filter::PushFilter;
pub use muster_core::host_rule::{HostRule, InvalidHostRule, effective_hosts};
pub use muster_core::plugin::{
    Descriptor, FoundMember, LookupResponse, Outcome, PluginKind, PluginLimitCaps, Selection, SettingError,
    Settings, Target, Verdict,
};
pub use net::resolver::{ResolveError, resolve};
pub use policy::manifest::{
    FaultPolicy, InstanceMode, InstancePolicy, MAX_MEMORY, ManifestGrants, ManifestLimits, OnFault,
    PluginManifest, PluginSection,
};
pub use runtime::call::CallCost;
pub use runtime::engine::MAX_POOL;
pub use runtime::inspect::{ComponentInfo, MAX_COMPONENT_BYTES, inspect};
pub use runtime::metrics::{PluginCounters, PluginMeter};
pub use runtime::registry::{PluginInfo, PluginState};
pub use sandbox::guest_state::HostCall;
pub use test_call::{LiveCall, TestCallError, TestCallReport};
pub use trace::{
    CallTrace, CheckTraceInput, FindTraceInput, MAX_TRACE_BYTES, ReplayDivergence, SelectTraceInput,
    TRACE_VERSION, TargetFault, TraceEnd, TraceError, TraceHeader, TraceInput, TraceStep,
};
pub use version::PluginVersion;
