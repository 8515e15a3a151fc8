//! Derives an event from a change of a proposal.

use super::event::{Event, ReleaseNote, Subject};
use super::kind::EventKind;
use crate::cluster::owner::hash;
use crate::config::{ConfigKey, Proposal, ProposalOutcome};
use crate::time::Millis;

/// Returns the event for the state that `proposal` has just reached.
pub fn release_event(at: Millis, key: &ConfigKey, proposal: &Proposal) -> Event {
    let (kind, user, message) = match &proposal.decision {
        None => (EventKind::ReleaseProposed, Some(proposal.author.clone()), proposal.comment.clone()),
        Some(decision) => {
            let reason = decision.reason.clone();
            let (kind, message) = match decision.outcome {
                ProposalOutcome::Approved => (EventKind::ReleaseCompleted, reason),
                ProposalOutcome::EmergencyApproved => {
                    let message = format!("emergency approval by its author: {}", reason.unwrap_or_default());
                    (EventKind::ReleaseCompleted, Some(message.into()))
                }
                ProposalOutcome::Aborted => (EventKind::ReleaseAborted, reason),
                ProposalOutcome::Superseded => {
                    (EventKind::ReleaseAborted, Some("the configuration was changed meanwhile".into()))
                }
            };
            (kind, decision.user.clone(), message)
        }
    };
    let change = hash(format!("{key} {} {}", proposal.id, kind.as_str()).as_bytes());
    let release = Some(Box::new(ReleaseNote { id: proposal.id.clone(), message }));
    let md5 = proposal.metadata.seal.is_none().then_some(proposal.md5);
    Event { at, kind, subject: Subject::Config { key: key.clone(), gray: None, md5, user, change, release } }
}
