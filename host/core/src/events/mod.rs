//! Events and health history.
//!
//! Every member has all data, so each derives the events itself by comparing successive states. Hooks and
//! the console receive the same events.

mod coalesce;
mod configs;
mod event;
mod examples;
mod fallbacks;
mod filter;
mod history;
mod instance_outage;
mod kind;
mod losses;
mod outages;
mod primaries;
mod reasons;
mod releases;
mod services;
mod text;
mod track;

pub use coalesce::{MergedEvent, coalesce};
pub use configs::config_events;
pub use event::{Event, InstanceEvent, PluginEvent, ProposalLocation, ReleaseNote, Subject, ValueChange};
pub use fallbacks::FallbackTracker;
pub use filter::EventFilter;
pub use history::{HealthHistory, MAX_SERVICE_TRANSITIONS, Transition};
pub use instance_outage::{InstanceAddress, InstanceOutage};
pub use kind::EventKind;
pub use losses::LOSS_LIFETIME;
pub use outages::{ServiceStates, SharedOutages};
pub use reasons::{CheckReasons, Reason};
pub use releases::release_event;
pub use services::{ServiceTracker, ServiceUpdate};
pub use track::{BUCKET, BUCKETS, Counts, HealthState, Strip, Track, window_start};

#[cfg(test)]
mod outage_tests;
#[cfg(test)]
mod tests;
