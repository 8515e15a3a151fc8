//! The state and helpers that the routes share.

use crate::bus::Events;
use crate::services::ObservedServices;
use muster_base::clock::Clock;
use muster_cluster::MemberRoster;
use muster_protocols::access::Authenticator;
use muster_protocols::http::{ApiError, HttpCall};
use muster_protocols::slots::RequestSlots;
use std::ops::RangeInclusive;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Shared state of the routes.
pub struct EventsApi {
    /// The bus.
    pub events: Events,
    /// The current services.
    pub services: Arc<dyn ObservedServices>,
    /// The current members.
    pub members: MemberRoster,
    /// Checks the permissions of open streams again.
    pub authenticator: Arc<dyn Authenticator>,
    /// The node's clock.
    pub clock: Clock,
    /// Ends all streams.
    pub stop: CancellationToken,
    /// The open streams.
    pub streams: RequestSlots,
}

pub(super) type Call<'a> = HttpCall<'a, EventsApi>;

/// Returns the `value` of the parameter `name`, or 400 if it is not in `range`.
pub(super) fn bounded(name: &str, value: usize, range: RangeInclusive<usize>) -> Result<usize, ApiError> {
    if range.contains(&value) {
        return Ok(value);
    }
    Err(ApiError::illegal(format!("{name}: must be from {} to {}, is {value}", range.start(), range.end())))
}
