//! Whether a subscriber has acknowledged its pushes.

use crate::http::NamingApi;
use crate::wire::push_key;
use muster_core::naming::Subscription;
use muster_core::{ClientId, Millis};
use serde::{Deserialize, Serialize};

/// The pushes of one service to one connection.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct PushState {
    state: Delivery,
    /// Wall-clock time of the change that the outstanding push reports.
    since: Option<Millis>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Delivery {
    Acknowledged,
    Pending,
    Failing,
}

impl PushState {
    /// Returns `None` unless the subscriber is a connection to this node.
    pub(crate) fn of(app: &NamingApi, subscription: &Subscription) -> Option<Self> {
        let ClientId::Connection(id) = &subscription.client else { return None };
        let progress = app.grpc.connection(id)?.push_progress(&push_key(&subscription.service));
        let state = match progress.outstanding {
            _ if progress.timed_out => Delivery::Failing,
            Some(_) => Delivery::Pending,
            None => Delivery::Acknowledged,
        };
        Some(Self { state, since: progress.outstanding.map(|since| app.clock.date_of(since)) })
    }
}
