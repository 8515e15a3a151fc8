//! The one fact that a member without a quorum can report to hooks: that it has none.

use crate::contact::{Contact, MAX_DOUBT};
use muster_cluster::member::{Member, MemberState};
use muster_core::Millis;
use muster_core::events::{Event, EventKind, Subject};
use muster_wasm::HookEvent;

#[derive(Debug, Default)]
pub(crate) struct QuorumAlert {
    missing_since: Option<Millis>,
    is_raised: bool,
}

impl QuorumAlert {
    /// Returns the kind of event that is due about this member, if any. `now` is monotonic.
    pub(crate) fn observe(&mut self, now: Millis, has_quorum: bool, contact: Contact) -> Option<EventKind> {
        self.missing_since = (!has_quorum).then(|| self.missing_since.unwrap_or(now));
        let is_lasting = self.missing_since.is_some_and(|since| now.since(since) >= MAX_DOUBT);
        let was_raised = self.is_raised;
        self.is_raised = contact == Contact::Lost && (was_raised || is_lasting);
        let kind = if self.is_raised { EventKind::MemberDown } else { EventKind::MemberUp };
        (self.is_raised != was_raised).then_some(kind)
    }
}

/// Returns the alert or its all-clear about the first of `members`, which is this node.
pub(crate) fn event(id: String, at: Millis, kind: EventKind, members: &[Member]) -> Option<HookEvent> {
    let (own, others) = members.split_first()?;
    let silent = others.iter().filter(|member| member.state != MemberState::Up);
    let silent: Vec<_> = silent.map(|member| member.address.as_str()).collect();
    let (code, message) = match kind {
        EventKind::MemberUp => ("quorum.restored", "has a quorum again".to_owned()),
        _ if silent.is_empty() => ("quorum.lost", "has no quorum".to_owned()),
        _ => ("quorum.lost", format!("has no quorum, and cannot reach {}", silent.join(", "))),
    };
    let subject = Subject::Member(own.address.as_str().into());
    let mut event = HookEvent::new(id, &Event { at, kind, subject });
    event.summary = format!("Member {} {message}", own.address);
    event.fields.extend([("code".to_owned(), code.to_owned()), ("message".to_owned(), message)]);
    Some(event)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lasting_loss_gives_one_alert_and_one_all_clear() {
        let mut alert = QuorumAlert::default();
        let members = [Member::new("a", 1, MemberState::Up), Member::new("b", 1, MemberState::Down)];
        let observe = |second| {
            let contact = if second < 27 { Contact::Lost } else { Contact::Confirmed };
            let now = Millis::from_secs(second);
            let kind = alert.observe(now, second >= 20, contact)?;
            Some(format!("{second} {}", event(String::new(), now, kind, &members)?.summary))
        };
        let seen: Vec<_> = (0..40).filter_map(observe).collect();
        assert_eq!(
            seen,
            ["5 Member a:1 has no quorum, and cannot reach b:1", "27 Member a:1 has a quorum again"]
        );
    }
}
