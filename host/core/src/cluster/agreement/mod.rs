//! Checks that the members agree, whatever the cause of a difference may be.
//!
//! Each member regularly collects the [`MemberNotes`] of all. Notes are never taken at the same instant, so
//! an [`AgreementTracker`] reports only the differences that last. The member that differs from the most is
//! named.
//!
//! To compare something new, add an optional field to the notes, a [`Topic`], and a rule in `rules.rs`.

mod notes;
mod replicas;
mod rules;
#[cfg(test)]
mod tests;
mod topic;
mod tracker;

pub use notes::{Answer, ListedMember, MemberNotes, Sample};
pub use rules::CLOCK_TOLERANCE;
pub use topic::{SETTLE_TIME, Topic};
pub use tracker::{AgreementChange, AgreementTracker, Comparison, Difference};
