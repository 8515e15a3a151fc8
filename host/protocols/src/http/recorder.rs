//! Audit logging of HTTP requests.

use super::reply::Answer;
use crate::access::{Everybody, Guard};
use muster_core::access::Who;

/// Response extension of a write that answers with a success status but changed nothing, and so needs no audit entry.
#[derive(Clone, Copy, Debug)]
pub struct Unchanged;

/// An authenticator that also writes the audit log.
pub trait Recorder: Guard {
    /// Runs `future` and attributes its changes to the given principal and address. The description is logged
    /// for changes that touch no row.
    fn record<'a>(&'a self, _who: &Who, _from: String, _what: String, answer: Answer<'a>) -> Answer<'a> {
        answer
    }
}

impl Recorder for Everybody {}
