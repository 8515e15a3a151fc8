//! Whether a subscriber has acknowledged its pushes.

use crate::http::NamingApi;
use crate::naming::NamingError;
use crate::wire::push_key;
use muster_api::views::{PushDelivery, PushState};
use muster_core::naming::{Naming, Subscription};
use muster_core::{ClientId, Millis};
use std::sync::Arc;

/// Returns the subscriptions that `select` finds, each with its state if it is a connection to this node.
pub(crate) async fn of(
    app: &NamingApi,
    select: impl FnOnce(&Naming) -> Vec<Arc<Subscription>> + Send + 'static,
) -> Result<Vec<(Arc<Subscription>, Option<PushState>)>, NamingError> {
    let found = app.naming.step(move |naming, _| {
        Vec::from_iter(select(naming).into_iter().map(|one| (naming.push_pending_since(&one), one)))
    });
    let with_state = |(scheduled, subscription): (_, Arc<Subscription>)| {
        let state = state(app, &subscription, scheduled);
        (subscription, state)
    };
    Ok(found.await?.into_iter().map(with_state).collect())
}

/// Reads the stages in the order in which a push passes them, so that none is missed.
fn state(app: &NamingApi, subscription: &Subscription, scheduled: Option<Millis>) -> Option<PushState> {
    let ClientId::Connection(id) = &subscription.client else { return None };
    let queued = app.grpc_naming.waiting_since(subscription);
    let progress = app.grpc.connection(id)?.push_progress(&push_key(&subscription.service));
    let outstanding = [scheduled, queued, progress.outstanding].into_iter().flatten().min();
    let state = match outstanding {
        _ if progress.timed_out => PushDelivery::Failing,
        Some(_) => PushDelivery::Pending,
        None => PushDelivery::Acknowledged,
    };
    Some(PushState { state, since: outstanding.map(|since| app.clock.date_of(since).0) })
}
