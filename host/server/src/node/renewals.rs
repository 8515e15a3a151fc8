//! Notifies the other members of logins: an SDK may renew its token at one member while it is connected to
//! another.

use muster_access::{AccessControl, Renewal};
use muster_base::tasks::Tasks;
use muster_cluster::{MemberClient, RequestHandlers, RequestKind};
use std::time::Duration;

const RENEWALS: RequestKind = RequestKind { name: "renewals" };
/// Interval between batches of new logins. SDKs renew a token at least a second before it expires.
const SEND_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn register_handler(handlers: &mut RequestHandlers, access: AccessControl) {
    handlers.register(RENEWALS, move |renewals: Vec<Renewal>| {
        renewals.iter().for_each(|renewal| access.renewals().insert(renewal));
        std::future::ready(Some(true))
    });
}

/// Sends each login once. A member that misses it asks the client to reconnect when it has something to push.
pub(super) fn start_sending(tasks: &Tasks, access: AccessControl, peers: MemberClient) {
    tasks.spawn_until_stopped("login-renewals", async move {
        loop {
            tokio::time::sleep(SEND_INTERVAL).await;
            let renewals = access.renewals().take_unsent();
            if !renewals.is_empty() {
                peers.request_all::<bool>(RENEWALS, &renewals).await;
            }
        }
    });
}
