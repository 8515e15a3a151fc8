//! Incidents: the failures and losses of instances that begin together.
//!
//! An incident is a view, and is stored nowhere. A [`Situation`] merges the current services with the
//! members' histories, and is the same for every reader. [`group`] derives the incidents of the services
//! that one reader may see, and [`ChangeHistory`] adds what preceded them.

mod changes;
mod common;
mod flapping;
mod grouping;
mod incident;
mod replaced;
mod situation;
#[cfg(test)]
mod tests;
mod traits;

pub use changes::{ChangeHistory, ChangeKind, ChangeSearch, PrecedingChange};
pub use grouping::{Grouping, group};
pub use incident::{AffectedService, CauseCount, CommonTraits, Consumers, Incident, count_causes};
pub use situation::{LoggedFailures, Recollection, ServiceSituation, Situation};
