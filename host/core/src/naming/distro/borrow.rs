//! A member whose initial load brought no complete data borrows the [last-known
//! instances](crate::naming::retention::last_known) of the members that saved theirs later than it did.
//!
//! It asks only after it has restored its own, and waits for a member that has not yet.
//! Members that start together therefore never wait for each other in a circle.

use crate::base::time::Millis;
use crate::cluster::message::{LastKnownKey, LastKnownPage, LastKnownRequest, LoadPage};
use crate::cluster::{DistroMessage, NodeId};
use crate::naming::Naming;
use std::collections::BTreeSet;

/// Time after which a request is repeated.
const RETRY_INTERVAL: Millis = Millis(500);
/// Time without a response after which the next member is asked.
const PATIENCE: Millis = Millis::from_secs(10);

/// Progress of the borrowing.
#[derive(Debug, Default)]
pub(super) struct Borrowing {
    /// The members that have offered last-known instances, and have not been asked yet.
    pub(super) lenders: BTreeSet<NodeId>,
    current: Option<Transfer>,
}

#[derive(Debug)]
struct Transfer {
    from: NodeId,
    /// The last key received.
    after: Option<LastKnownKey>,
    heard_at: Millis,
    retry_at: Millis,
}

impl Borrowing {
    pub(super) fn deadline(&self) -> Option<Millis> {
        self.current.as_ref().map(|transfer| transfer.retry_at)
    }
}

impl Naming {
    /// Asks the next member, unless one is being asked.
    pub(in crate::naming) fn borrow_from_next(&mut self, now: Millis) {
        let may_borrow = self.registry.last_known.is_restored && self.awaits_providers(now);
        let Some(distro) = &mut self.distro else { return };
        let Borrowing { lenders, current } = &mut distro.borrowing;
        if may_borrow && current.is_none() {
            *current =
                lenders.pop_first().map(|from| Transfer { from, after: None, heard_at: now, retry_at: now });
            self.request_last_known(now);
        }
    }

    fn transfer(&mut self) -> Option<&mut Transfer> {
        self.distro.as_mut()?.borrowing.current.as_mut()
    }

    fn end_transfer(&mut self, now: Millis) {
        if let Some(distro) = &mut self.distro {
            distro.borrowing.current = None;
        }
        self.borrow_from_next(now);
    }

    fn request_last_known(&mut self, now: Millis) {
        let max_age = now.since(self.registry.last_known.known_until());
        let Some(transfer) = self.transfer() else { return };
        transfer.retry_at = now + RETRY_INTERVAL;
        let from = transfer.from;
        let last_known = Some(LastKnownRequest { after: transfer.after.clone(), max_age });
        self.send(from, DistroMessage::Load { after: None, imported_after: None, read_ahead: 0, last_known });
    }

    pub(super) fn borrow_due(&mut self, now: Millis) {
        let Some(transfer) = self.transfer().filter(|transfer| transfer.retry_at <= now) else { return };
        if now.since(transfer.heard_at) < PATIENCE {
            return self.request_last_known(now);
        }
        tracing::warn!(member = transfer.from.0, "a member did not send its last-known instances");
        self.end_transfer(now);
    }

    pub(super) fn lend(&mut self, now: Millis, to: NodeId, request: LastKnownRequest) {
        let last_known = Some(Box::new(self.last_known_page(now, request)));
        self.send(to, DistroMessage::Page(LoadPage { last_known, ..LoadPage::default() }));
    }

    pub(super) fn receive_borrowed(&mut self, now: Millis, sender: NodeId, page: LastKnownPage) {
        let is_expected = |transfer: &&mut Transfer| transfer.from == sender && transfer.after == page.after;
        let Some(transfer) = self.transfer().filter(is_expected) else { return };
        transfer.heard_at = now;
        if page.is_pending {
            return;
        }
        transfer.after.clone_from(&page.next);
        let has_more = page.next.is_some();
        self.add_borrowed(now, page);
        if has_more { self.request_last_known(now) } else { self.end_transfer(now) }
    }
}
