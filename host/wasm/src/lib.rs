//! Everything that knows wasmtime: loading, granting, calling and limiting plugins.
//!
//! [`PluginHost::load`] takes a component and the operator's [`Manifest`]; [`HealthCheck`], [`MemberLookup`] and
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
pub use host::{HostOptions, PluginHost};
pub use input::candidates::{Asked, Candidate, Candidates, Column, FilterSubscriber};
pub use input::requests::{CheckCall, FilterCall, LookupCall, LookupFiles, LookupNames, ThisNode};
pub use kinds::health_check::{CheckRun, Fooled, HealthCheck};
pub use kinds::member_lookup::MemberLookup;
pub use kinds::push_filter::PushFilter;
pub use muster_core::host_rule::{HostRule, NotAHost, in_force};
pub use muster_core::plugin::{
    Bounds, Descriptor, FoundMember, LookupAnswer, Outcome, PluginKind, Selection, SettingProblem, Settings,
    Target, Verdict,
};
pub use net::resolver::{ResolveError, resolve};
pub use policy::manifest::{
    Faults, Grants, InstanceMode, Instances, Limits, MAX_MEMORY, Manifest, OnFault, PluginSection,
};
pub use runtime::call::Cost;
pub use runtime::engine::MAX_POOL;
pub use runtime::inspect::{Inspection, MAX_COMPONENT, inspect};
pub use runtime::metrics::{Counters, Meter};
pub use runtime::registry::{PluginInfo, PluginState};
pub use sandbox::guest_state::HostCall;
pub use test_call::{LiveCall, Trial, TrialError};
pub use trace::{
    CheckQuestion, Divergence, End, FindQuestion, Head, Illness, MAX_TRACE, Question, SelectQuestion, Step,
    TRACE_VERSION, Trace, TraceError,
};
pub use version::PluginVersion;
