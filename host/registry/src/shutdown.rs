//! Announces a graceful shutdown to the other members.
//!
//! They then know that this node's gRPC connections have ended, and keep their instances only for
//! `naming.reconnect-grace`. A member that misses the announcement treats the shutdown as a crash.

use crate::naming::NamingHandle;
use futures_util::future::join_all;
use muster_base::tasks::Tasks;
use muster_cluster::{MemberLinks, RequestHandlers, RequestKind};
use muster_core::cluster::NodeId;
use std::time::Duration;

/// Carries the id of the member that shuts down.
const SHUTDOWN: RequestKind = RequestKind { name: "shutdown" };
/// Maximum time that the announcement may delay a shutdown.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);

/// Announces this node's shutdown when `tasks` are stopped. The links must outlive them.
pub fn announce_on_stop(tasks: &Tasks, own_id: NodeId, links: MemberLinks, naming: NamingHandle) {
    tasks.spawn("shutdown announcement", |stop| async move {
        stop.cancelled().await;
        if tokio::time::timeout(ANNOUNCE_TIMEOUT, announce(own_id, &links, &naming)).await.is_err() {
            tracing::info!("not all members confirmed the shutdown in time");
        }
        Ok(())
    });
}

async fn announce(own_id: NodeId, links: &MemberLinks, naming: &NamingHandle) {
    if let Err(error) = naming.step(|naming, _| naming.begin_shutdown()).await {
        tracing::debug!(%error, "failed to release the connections before the shutdown");
    }
    let notify = |member| async move {
        if let Err(error) = links.request::<()>(NodeId(member), SHUTDOWN, &own_id, ANNOUNCE_TIMEOUT).await {
            tracing::debug!(member, ?error, "a member did not confirm the shutdown");
        }
    };
    join_all(links.connected().into_iter().map(notify)).await;
}

/// Passes the announcements of other members on to `naming`.
pub fn listen(handlers: &mut RequestHandlers, naming: &NamingHandle) {
    handlers.register_with(SHUTDOWN, naming, |naming, member: NodeId| async move {
        naming.step(move |naming, now| naming.handle_member_shutdown(now, member)).await.ok()
    });
}
