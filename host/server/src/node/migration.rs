//! Tells the naming state whether a migration is stored, since imported instances outlast a silent
//! source only then.

use muster_base::status::NodeStatus;
use muster_base::tasks::Tasks;
use muster_config::ConfigService;
use muster_registry::naming::NamingHandle;
use std::sync::Arc;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn watch(tasks: &Tasks, status: Arc<NodeStatus>, configs: ConfigService, naming: NamingHandle) {
    tasks.spawn_until_stopped("migration", async move {
        let mut delivered = None;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            // A member that has not caught up may lack the row.
            if !status.fitness().is_current() {
                continue;
            }
            let is_stored = configs.index().migration().current().is_some();
            if delivered != Some(is_stored)
                && naming.step(move |naming, _| naming.set_migrating(is_stored)).await.is_ok()
            {
                delivered = Some(is_stored);
            }
        }
    });
}
