//! Cluster-wide views of services, for the console's lists and overview.
//!
//! Every member has all instances, but only one member knows a subscription or why an instance is unhealthy.
//! These parts are requested from all members, and those that do not respond are named.

pub(super) mod causes;
pub(super) mod concerns;
pub(super) mod counts;
mod incident;
mod reports;
mod shared;
pub(super) mod situation;
pub(super) mod states;
pub(super) mod summary;

pub use counts::{SubscriberCountCache, subscribed};
pub use incident::incident;
pub use shared::SharedResult;
pub use situation::{SituationCache, peer_outages};
pub use states::StateView;
pub use summary::{AsOf, ServiceName, ServiceSummary, VisibleServices, offload, services};
