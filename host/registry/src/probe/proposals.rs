//! Commits the durable writes that the naming state proposes. The naming state repeats those that fail.

use crate::naming::{NamingHandle, Proposal};
use futures_util::{FutureExt, StreamExt, stream};
use muster_base::clock::Clock;
use muster_base::tasks::Tasks;
use muster_core::persist::Command;
use muster_core::persist::outcome::DeleteOutcome;
use muster_raft::AuditContext;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// Maximum number of durable writes in flight.
const MAX_CONCURRENT_WRITES: usize = 64;
/// Minimum time between two batches. In an outage, thousands of transitions would otherwise be a write each.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);
const MAX_BATCH_PROPOSALS: usize = 4_096;
/// A write, and so its audit entry, takes no further transitions once it has this many.
const MAX_MERGED_TRANSITIONS: usize = 32;

/// Starts the executor.
pub fn start_proposals(tasks: &Tasks, naming: NamingHandle, clock: Clock, queue: mpsc::Receiver<Proposal>) {
    let batches = stream::unfold((queue, Instant::now()), |(mut queue, not_before)| async move {
        sleep_until(not_before).await;
        let mut batch = Vec::new();
        let is_open = queue.recv_many(&mut batch, MAX_BATCH_PROPOSALS).await > 0;
        is_open.then(|| (stream::iter(merge(batch)), (queue, Instant::now() + BATCH_INTERVAL)))
    });
    let write = move |proposal| commit(naming.clone(), clock.clone(), proposal);
    let writes = batches.flatten().for_each_concurrent(MAX_CONCURRENT_WRITES, write).boxed();
    tasks.spawn("proposals", |stop| async move {
        stop.run_until_cancelled(writes).await;
        Ok(())
    });
}

async fn commit(naming: NamingHandle, clock: Clock, Proposal { command, transitions }: Proposal) {
    let written = naming.propose_raw::<DeleteOutcome>(command);
    let result = match AuditContext::for_health_checks(transitions, clock.date()) {
        Some(audit) => audit.scope(written).await,
        None => written.await,
    };
    if let Err(error) = result {
        tracing::warn!(error = &error as &dyn std::error::Error, "durable write failed");
    }
}

/// Joins consecutive health transitions of persistent instances. The order of all changes is kept.
fn merge(mut batch: Vec<Proposal>) -> Vec<Proposal> {
    batch.dedup_by(|next, previous| {
        let (Command::SetHealth { transitions: merged }, Command::SetHealth { transitions }) =
            (&mut previous.command, &mut next.command)
        else {
            return false;
        };
        // A command does not see its own changes, so it must name an instance only once.
        let repeats_instance = || {
            merged.iter().any(|one| {
                transitions.iter().any(|other| one.address == other.address && one.service == other.service)
            })
        };
        if merged.len() >= MAX_MERGED_TRANSITIONS || repeats_instance() {
            return false;
        }
        merged.append(transitions);
        previous.transitions.append(&mut next.transitions);
        true
    });
    batch
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::ServiceKey;
    use muster_core::persist::HealthTransition;

    #[test]
    fn transitions_of_different_instances_share_a_write() {
        let proposal = |port: u16| {
            let transition = HealthTransition {
                service: ServiceKey::new("", "", "web"),
                address: format!("127.0.0.1:{port}"),
                healthy: false,
            };
            Proposal {
                command: Command::SetHealth { transitions: vec![transition] },
                transitions: Vec::new(),
            }
        };
        let size = |proposal: &Proposal| match &proposal.command {
            Command::SetHealth { transitions } => transitions.len(),
            _ => 0,
        };
        let merged = merge((1..=40).chain([40]).map(proposal).collect());
        assert_eq!(merged.iter().map(size).collect::<Vec<_>>(), [32, 8, 1]);
    }
}
