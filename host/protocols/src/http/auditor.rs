//! Audit logging of HTTP requests.

use super::reply::HttpFuture;
use crate::access::{AllowAll, Authenticator};
use muster_core::access::Principal;

/// Response extension of a write that returns a success status but changed nothing, and so needs no audit
/// entry.
#[derive(Clone, Copy, Debug)]
pub struct Unchanged;

/// An authenticator that also writes the audit log.
pub trait Auditor: Authenticator {
    /// Runs `future` and attributes its changes to the given principal and address. The description is logged
    /// for changes that touch no row.
    fn record<'a>(
        &'a self,
        _who: &Principal,
        _from: String,
        _what: String,
        future: HttpFuture<'a>,
    ) -> HttpFuture<'a> {
        future
    }
}

impl Auditor for AllowAll {}
