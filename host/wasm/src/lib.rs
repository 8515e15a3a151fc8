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
//! Each file knows those above it alone:
//!
//! | file | owns |
//! |---|---|
//! | `engine` | engine settings, the epoch thread |
//! | `cache` | compiled code between starts; the one `unsafe` of the project |
//! | `manifest`, `bounds`, `network` | what a plugin may reach and use, and what of it the operator allows |
//! | `inspect` | what can be said of a component without compiling it |
//! | `breaker`, `meter` | quarantine; counters |
//! | `secrets`, `sealed`, `sources` | secrets that are struck out, or that a guest never sees; time and chance |
//! | `tls` | handshakes as plugins wish them, with certificates that they never see |
//! | `connection`, `candidates`, `questions` | what guests get handles of; what they are asked |
//! | `bindings` | the interfaces, generated |
//! | `trace/` | what passes between guest and host, written down and played again |
//! | `kept`, `opening` | connections that checks leave to the next ones; how checks begin |
//! | `reach`, `refusal`, `wasi` | what one call may reach, and what it is told otherwise |
//! | `state`, `world` | what a store holds; the three kinds behind one trait |
//! | `imports/`, `grants` | what the host does for a guest; who gets which of it |
//! | `plugin`, `call` | one version of one plugin with its instances; one call and how it ended |
//! | `loader`, `registry` | from bytes to a plugin that can be called; those that can |
//! | `health_check`, `member_lookup`, `push_filter` | the three kinds |
//! | `version`, `host` | a version beside the active one, made active, and taken back; all of it from outside |
//! | `trial` | one call for a plugin's author, recorded or made again |

mod bindings;
mod bounds;
mod breaker;
mod cache;
mod call;
mod candidates;
mod connection;
mod descriptor;
mod dns;
mod engine;
mod error;
mod grants;
mod health_check;
mod host;
mod imports;
mod inspect;
mod kept;
mod limiter;
mod loader;
mod manifest;
mod member_lookup;
mod meter;
mod network;
mod opening;
mod plugin;
mod push_filter;
mod questions;
mod reach;
mod refusal;
mod registry;
mod resolver;
mod sealed;
mod secrets;
mod sources;
mod state;
mod stderr;
mod text;
mod tls;
mod trace;
mod trial;
mod validate;
mod version;
mod wasi;
mod world;

pub use call::Cost;
pub use candidates::{Asked, Candidate, Candidates, Column, FilterSubscriber};
pub use engine::MAX_POOL;
pub use error::{FaultKind, HostError, LoadError, PluginError};
pub use health_check::{CheckRun, Fooled, HealthCheck};
pub use host::{HostOptions, PluginHost};
pub use inspect::{Inspection, MAX_COMPONENT, inspect};
pub use manifest::{
    Faults, Grants, InstanceMode, Instances, Limits, MAX_MEMORY, Manifest, OnFault, PluginSection,
};
pub use member_lookup::MemberLookup;
pub use meter::{Counters, Meter};
pub use muster_core::host_rule::{HostRule, NotAHost, in_force};
pub use muster_core::plugin::{
    Bounds, Descriptor, FoundMember, LookupAnswer, Outcome, PluginKind, Selection, SettingProblem, Settings,
    Target, Verdict,
};
pub use push_filter::PushFilter;
pub use questions::{CheckCall, FilterCall, LookupCall, LookupFiles, LookupNames, ThisNode};
pub use registry::{PluginInfo, PluginState};
pub use resolver::{ResolveError, resolve};
pub use state::HostCall;
pub use trace::{
    CheckQuestion, Divergence, End, FindQuestion, Head, Illness, MAX_TRACE, Question, SelectQuestion, Step,
    TRACE_VERSION, Trace, TraceError,
};
pub use trial::{LiveCall, Trial, TrialError};
pub use version::PluginVersion;
