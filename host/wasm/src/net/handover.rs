//! Lets a check give up its instance while it waits for its first connection.
//!
//! A check without a cached prefix connects from inside its instance, so a few hundred silent targets would
//! take all instances. When they are scarce, the attempt is handed over to the caller, which cancels the
//! call. If the attempt ends before the deadline, the check runs again and gets its result. Nothing has been
//! sent at that point.

use super::connection::{ConnectMode, Reached, reach};
use crate::call_clock::{self, IoWatch, MAX_DELAY, TimedOut};
use futures_util::future::BoxFuture;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

/// Time for which the instance waits. It exceeds the round trip within a region.
const PATIENCE: Duration = Duration::from_millis(20);

type Connected = io::Result<Reached>;

/// The source of a call's first connection to the target.
pub(crate) enum Handover {
    /// A slow attempt is sent here.
    Offered(oneshot::Sender<ConnectAttempt>),
    /// An earlier run has tried these addresses.
    Finished(Vec<SocketAddr>, ConnectMode, Connected),
}

/// An unfinished attempt to connect.
pub(crate) struct ConnectAttempt {
    addresses: Vec<SocketAddr>,
    mode: ConnectMode,
    connecting: BoxFuture<'static, Connected>,
    time_left: Duration,
    /// Whether the cancelled run depended on its instance.
    pub(crate) is_specific: bool,
}

impl Handover {
    /// Connects to one of `addresses`. Never returns if the attempt is handed over.
    pub(crate) async fn connect(
        self,
        addresses: Vec<SocketAddr>,
        mode: ConnectMode,
        deadline: Instant,
        is_specific: bool,
    ) -> Connected {
        let time_left = deadline.saturating_duration_since(call_clock::now());
        let caller = match self {
            Self::Offered(caller) => caller,
            Self::Finished(tried, tried_mode, result) if tried == addresses && tried_mode == mode => {
                return result;
            }
            Self::Finished(..) => return reach(&addresses, time_left, mode).await,
        };
        let peers = addresses.clone();
        let mut connecting = Box::pin(async move { reach(&peers, time_left, mode).await });
        if let Ok(result) = timeout(PATIENCE, &mut connecting).await {
            return result;
        }
        let time_left = deadline.saturating_duration_since(call_clock::now());
        match caller.send(ConnectAttempt { addresses, mode, connecting, time_left, is_specific }) {
            Ok(()) => std::future::pending().await,
            Err(attempt) => attempt.connecting.await,
        }
    }
}

impl ConnectAttempt {
    /// Waits for the result until the deadline of the call. Returns `None` if the node held it up too long.
    pub(crate) async fn finish(self, watch: &Arc<IoWatch>) -> Option<Result<Handover, TimedOut>> {
        let Self { addresses, mode, connecting, time_left, .. } = self;
        let waiting = pin!(async { call_clock::timeout(time_left, connecting).await });
        let result = call_clock::run(watch, time_left + MAX_DELAY, waiting).await?;
        Some(result.map(|connected| Handover::Finished(addresses, mode, connected)))
    }
}
