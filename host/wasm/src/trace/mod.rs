//! Recording and replay of a plugin call: its input, the result of every host call, and its outcome.
//!
//! All of a guest's input comes from the host: connections, HTTP, files, lists, clocks, random bytes and the
//! remaining time. Given the same results, a call therefore behaves identically; otherwise the replay names
//! the diverging step. `host/docs/reference/plugin-tools.md` documents the format.

mod fault_case;
mod fault_injection;
mod format;
mod issued_tokens;
pub(crate) mod json;
mod record_replay;
mod simulated_target;
mod wasi;

pub use fault_case::{FaultCase, ProbeStep};
pub use fault_injection::TargetFault;
pub use format::{
    CallTrace, CheckTraceInput, DeliverTraceInput, FindTraceInput, MAX_TRACE_BYTES, SelectTraceInput,
    TRACE_VERSION, TraceEnd, TraceError, TraceHeader, TraceInput, TraceStep,
};
pub use record_replay::ReplayDivergence;
pub(crate) use record_replay::{
    HostCallSource, InputEncoder, PendingTraceStep, RecordedTimeout, TraceTape, redact,
};
pub(crate) use simulated_target::SimulatedTarget;
pub(crate) use wasi::{CurrentTape, install_taped_sources};
