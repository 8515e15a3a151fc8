//! Who changed what.

use super::reply::Answer;
use crate::access::{Everybody, Guard};
use muster_core::access::Who;

/// Response extension of a write that answers with a success status but changed nothing, and so needs no audit entry.
#[derive(Clone, Copy, Debug)]
pub struct Unchanged;

/// Knows who may do what, and writes down who did.
pub trait Recorder: Guard {
    /// Answers a request, and records what that changes as done by `who`, from that address. `what` was asked, for changes that
    /// are in no row.
    fn record<'a>(&'a self, _who: &Who, _from: String, _what: String, answer: Answer<'a>) -> Answer<'a> {
        answer
    }
}

impl Recorder for Everybody {}
