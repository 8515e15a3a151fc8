//! One call of a plugin, written down: the question, every answer the host gave, how it ended.
//!
//! Whatever a guest learns comes from the host: connections, HTTP, files, lists, the clocks, random bytes, the time
//! that is left. So a call that is given the same answers again does the same again, byte for byte; when it does not,
//! the replay names the step. `host/wasm/README.md` documents the format.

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
