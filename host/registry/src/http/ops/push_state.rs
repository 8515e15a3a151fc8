//! Whether a subscriber has acknowledged its pushes.

use crate::http::NamingApi;
use crate::wire::push_key;
use muster_api::views::{PushDelivery, PushState};
use muster_core::ClientId;
use muster_core::naming::Subscription;

/// Returns `None` unless the subscriber is a connection to this node.
pub(crate) fn of(app: &NamingApi, subscription: &Subscription) -> Option<PushState> {
    let ClientId::Connection(id) = &subscription.client else { return None };
    let progress = app.grpc.connection(id)?.push_progress(&push_key(&subscription.service));
    let state = match progress.outstanding {
        _ if progress.timed_out => PushDelivery::Failing,
        Some(_) => PushDelivery::Pending,
        None => PushDelivery::Acknowledged,
    };
    Some(PushState { state, since: progress.outstanding.map(|since| app.clock.date_of(since).0) })
}
