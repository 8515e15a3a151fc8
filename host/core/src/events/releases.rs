//! Derives an event from a change of a proposal.

use super::event::{Event, ProposalLocation, ReleaseNote, Subject};
use super::kind::EventKind;
use crate::base::time::Millis;
use crate::cluster::owner::hash;
use crate::config::{ProposalOutcome, ProposedChange};

/// Returns the event for the state that `proposal` has just reached.
/// Its subject is the first edit's configuration.
pub fn release_event(at: Millis, proposal: &ProposedChange, location: ProposalLocation) -> Option<Event> {
    let (kind, outcome, user, message) = match &proposal.decision {
        None => (EventKind::ReleaseProposed, None, Some(proposal.author.clone()), proposal.comment.clone()),
        Some(decision) => {
            let reason = decision.reason.clone();
            let (kind, outcome, message) = match decision.outcome {
                ProposalOutcome::Approved => (EventKind::ReleaseCompleted, "approved", reason),
                ProposalOutcome::EmergencyApproved => {
                    let message = format!("emergency approval by its author: {}", reason.unwrap_or_default());
                    (EventKind::ReleaseCompleted, "approved", Some(message.into()))
                }
                ProposalOutcome::Aborted if proposal.is_withdrawn() => {
                    (EventKind::ReleaseAborted, "withdrawn", reason)
                }
                ProposalOutcome::Aborted => (EventKind::ReleaseAborted, "rejected", reason),
                ProposalOutcome::Replaced => (EventKind::ReleaseAborted, "replaced", reason),
                ProposalOutcome::Superseded => (
                    EventKind::ReleaseAborted,
                    "superseded",
                    Some("the configuration was changed meanwhile".into()),
                ),
            };
            (kind, Some(outcome), decision.user.clone(), message)
        }
    };
    let key = proposal.keys().next()?.clone();
    let id = proposal.id.clone();
    let edits = proposal.edits.len();
    let change = hash(format!("{key} {id} {}", kind.as_str()).as_bytes());
    let release = Some(Box::new(ReleaseNote { id, message, outcome, edits, location }));
    let text = proposal.texts().next().filter(|(position, .., seal)| *position == 0 && seal.is_none());
    let md5 = text.map(|(_, _, md5, ..)| md5);
    Some(Event { at, kind, subject: Subject::Config { key, gray: None, md5, user, change, release } })
}
