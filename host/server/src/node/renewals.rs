//! Tells the other members about logins: an SDK may renew its token at one member while it is connected to another.

use muster_access::{Access, Renewal};
use muster_base::tasks::Tasks;
use muster_cluster::{Answers, Peers, Subject};
use std::time::Duration;

const RENEWALS: Subject = Subject { name: "renewals", is_old: false };
/// How often new logins are sent. SDKs renew a token at least a second before it expires.
const INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn receive(answers: &mut Answers, access: Access) {
    answers.on(RENEWALS, move |renewals: Vec<Renewal>| {
        renewals.iter().for_each(|renewal| access.renewals().insert(renewal));
        std::future::ready(Some(true))
    });
}

/// Sends each login once. A member that misses it asks the client to reconnect when it has something to push.
pub(super) fn start_sending(tasks: &Tasks, access: Access, peers: Peers) {
    tasks.spawn("login-renewals", |stop| async move {
        let send = async {
            loop {
                tokio::time::sleep(INTERVAL).await;
                let renewals = access.renewals().take_unsent();
                if !renewals.is_empty() {
                    peers.ask_all::<bool>(RENEWALS, &renewals).await;
                }
            }
        };
        stop.run_until_cancelled(send).await;
        Ok(())
    });
}
