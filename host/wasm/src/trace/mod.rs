//! Recording and replay of a plugin call: its input, the result of every host call, and its outcome.
//!
//! All of a guest's input comes from the host: connections, HTTP, files, lists, clocks, random bytes and the
//! remaining time. Given the same results, a call therefore behaves identically; otherwise the replay names
//! the diverging step. `host/wasm/README.md` documents the format.

mod fault_injection;
mod format;
pub(crate) mod json;
mod record_replay;
mod wasi;

pub use fault_injection::Illness;
pub use format::{
    CheckQuestion, End, FindQuestion, Head, MAX_TRACE, Question, SelectQuestion, Step, TRACE_VERSION, Trace,
    TraceError,
};
pub use record_replay::Divergence;
pub(crate) use record_replay::{HeldUp, Pending, Sent, Tape, Turn};
pub(crate) use wasi::taped;
