//! The time and source of a client's last activity.

use crate::base::time::Millis;

/// The source of this node's knowledge of a client's last activity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ContactSource {
    /// The client contacted this node.
    Direct = 0,
    /// The client contacted another member.
    Relayed = 1,
    /// Assumed when this node became the client's owner, or overrode the expiry of its connection.
    Assumed = 2,
    /// The client of an ended connection has registered the instance over another one.
    Returned = 3,
}

/// Number of consecutive heartbeats after which a client is taken to use no other member.
/// SDKs and load balancers may choose a member for each.
const EXCLUSIVE_HEARTBEATS: u64 = 12;

/// Time and source of a client's last activity, and how many of [`EXCLUSIVE_HEARTBEATS`] are missing.
/// They are packed into one word to save 8 bytes per instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LastContact(u64);

impl LastContact {
    const SOURCE_BITS: u32 = 2;
    const COUNT_BITS: u32 = 4;

    pub(super) fn new(at: Millis, source: ContactSource) -> Self {
        Self::pack(at, if source == ContactSource::Direct { 0 } else { EXCLUSIVE_HEARTBEATS }, source)
    }

    fn pack(at: Millis, missing: u64, source: ContactSource) -> Self {
        Self((at.0 << Self::COUNT_BITS | missing) << Self::SOURCE_BITS | source as u64)
    }

    /// Returns the contact after a direct heartbeat of a client that sends one every `interval`.
    pub(super) fn renewed(self, now: Millis, interval: Millis) -> Self {
        let has_skipped_one = now.since(self.at()) > interval + Millis(interval.0 / 2);
        let missing = if has_skipped_one { EXCLUSIVE_HEARTBEATS } else { self.missing().saturating_sub(1) };
        Self::pack(now, missing, ContactSource::Direct)
    }

    fn missing(self) -> u64 {
        (self.0 >> Self::SOURCE_BITS) % (1 << Self::COUNT_BITS)
    }

    /// Returns whether the client sends all its heartbeats to this node, so that their absence
    /// here is conclusive.
    pub(super) fn is_exclusive(self) -> bool {
        self.missing() == 0
    }

    pub(super) fn at(self) -> Millis {
        Millis(self.0 >> (Self::COUNT_BITS + Self::SOURCE_BITS))
    }

    pub(super) fn source(self) -> ContactSource {
        match self.0 % (1 << Self::SOURCE_BITS) {
            0 => ContactSource::Direct,
            1 => ContactSource::Relayed,
            2 => ContactSource::Assumed,
            _ => ContactSource::Returned,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_contact_round_trips() {
        for source in
            [ContactSource::Direct, ContactSource::Relayed, ContactSource::Assumed, ContactSource::Returned]
        {
            for at in [Millis(0), Millis(7), Millis(1 << 52)] {
                let contact = LastContact::new(at, source);
                assert_eq!((contact.at(), contact.source()), (at, source));
            }
        }
    }
}
