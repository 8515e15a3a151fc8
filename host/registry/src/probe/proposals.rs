//! Commits the durable writes that the naming state proposes. The naming state repeats those that fail.

use crate::naming::{NamingHandle, Proposal};
use futures_util::{FutureExt, StreamExt, stream};
use muster_base::clock::Clock;
use muster_base::log_limit::LogLimit;
use muster_base::tasks::Tasks;
use muster_core::ServiceKey;
use muster_core::persist::Command;
use muster_core::persist::outcome::DeleteOutcome;
use muster_raft::AuditContext;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep_until};

/// Maximum total [`weight`] of the durable writes in flight.
/// Clients' writes wait behind these, while the proposals that wait here can be merged.
const MAX_WEIGHT_IN_FLIGHT: usize = 16 * MAX_MERGED_TRANSITIONS;
/// The weight of the smallest write, which limits their number to 128.
const MIN_WEIGHT: usize = 4;
/// Minimum time between two batches. In an outage, thousands of transitions would otherwise be a write each.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);
const MAX_BATCH_PROPOSALS: usize = 16_384;
/// A write, and so its audit entry, takes no further transitions once it has this many.
const MAX_MERGED_TRANSITIONS: usize = 32;
/// Maximum number of check records in one write, which has no audit entry.
const MAX_MERGED_UPDATES: usize = 256;

/// Starts the executor.
pub fn start_proposals(tasks: &Tasks, naming: NamingHandle, clock: Clock, queue: mpsc::Receiver<Proposal>) {
    let batches = stream::unfold((queue, Instant::now()), |(mut queue, not_before)| async move {
        sleep_until(not_before).await;
        let mut batch = Vec::new();
        let is_open = queue.recv_many(&mut batch, MAX_BATCH_PROPOSALS).await > 0;
        is_open.then(|| (stream::iter(merge(batch)), (queue, Instant::now() + BATCH_INTERVAL)))
    });
    let capacity = Arc::new(Semaphore::new(MAX_WEIGHT_IN_FLIGHT));
    let admitted = batches.flatten().then(move |proposal: Proposal| {
        capacity.clone().acquire_many_owned(weight(&proposal.command)).map(|permit| (proposal, permit))
    });
    let writes = admitted.for_each_concurrent(None, move |(proposal, permit)| {
        commit(naming.clone(), clock.clone(), proposal).map(|()| drop(permit))
    });
    let writes = writes.boxed();
    tasks.spawn("proposals", |stop| async move {
        stop.run_until_cancelled(writes).await;
        Ok(())
    });
}

/// Returns the cost of a write, in transitions. A provider that fails causes a small write in each of its
/// services, and many of those must share an fsync.
fn weight(command: &Command) -> u32 {
    let rows = match command {
        Command::BatchMetadata { metadata_ids, .. } => metadata_ids.len(),
        _ => MAX_MERGED_TRANSITIONS,
    };
    u32::try_from(rows.clamp(MIN_WEIGHT, MAX_MERGED_TRANSITIONS)).unwrap_or(1)
}

async fn commit(naming: NamingHandle, clock: Clock, Proposal { command, transitions }: Proposal) {
    static LOG_LIMIT: LogLimit = LogLimit::new();
    let written = naming.propose_raw::<DeleteOutcome>(command);
    let result = match AuditContext::for_health_checks(transitions, clock.date()) {
        Some(audit) => audit.scope(written).await,
        None => written.await,
    };
    if let Err(error) = result
        && let Some(skipped) = LOG_LIMIT.admit()
    {
        tracing::warn!(error = &error as &dyn std::error::Error, skipped, "durable write failed");
    }
}

/// Joins the results of checks into few writes. The order of the changes to each row is kept.
fn merge(batch: Vec<Proposal>) -> Vec<Proposal> {
    let mut merged: Vec<Proposal> = Vec::new();
    // The latest write to the overlays of each service, and under `None` that to persistent instances.
    let mut latest: HashMap<Option<ServiceKey>, usize> = HashMap::new();
    let mut updates = Vec::new();
    for mut proposal in batch {
        let rows = match &mut proposal.command {
            Command::RecordChecks(more) => {
                updates.append(more);
                continue;
            }
            Command::SetHealth { .. } => None,
            Command::BatchMetadata { service, .. } => Some(service.clone()),
            _ => {
                // Nothing may overtake it. For example, facts must precede the health that goes with them.
                latest.clear();
                merged.push(proposal);
                continue;
            }
        };
        let is_joined = latest.get(&rows).is_some_and(|&index| join(&mut merged[index], &mut proposal));
        if !is_joined {
            latest.insert(rows, merged.len());
            merged.push(proposal);
        }
    }
    // They come last: a failure is more urgent, and facts must precede the pass that lists a newcomer.
    let records = updates.chunks(MAX_MERGED_UPDATES).map(|part| Command::RecordChecks(part.to_vec()));
    merged.extend(records.map(|command| Proposal { command, transitions: Vec::new() }));
    merged
}

/// Moves the changes of `next` into `previous` if one command can make both, and returns whether it did.
fn join(previous: &mut Proposal, next: &mut Proposal) -> bool {
    match (&mut previous.command, &mut next.command) {
        (Command::SetHealth { transitions: merged }, Command::SetHealth { transitions }) => {
            // A command does not see its own changes, so it must name an instance only once.
            let repeats_instance = || {
                merged.iter().any(|one| {
                    transitions
                        .iter()
                        .any(|other| one.address == other.address && one.service == other.service)
                })
            };
            if merged.len() >= MAX_MERGED_TRANSITIONS || repeats_instance() {
                return false;
            }
            merged.append(transitions);
        }
        (
            Command::BatchMetadata { metadata_ids: merged, edit: merged_edit, .. },
            Command::BatchMetadata { metadata_ids, edit, .. },
        ) if merged_edit == edit && merged.len() < MAX_MERGED_TRANSITIONS => merged.append(metadata_ids),
        _ => return false,
    }
    previous.transitions.append(&mut next.transitions);
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::persist::{HealthTransition, MetadataEdit};

    #[test]
    fn equal_edits_of_a_service_share_a_write_unless_they_would_overtake_another() {
        let edit = |service: &str, key: &str, ids: &[&str]| Command::BatchMetadata {
            service: ServiceKey::new("", "", service),
            metadata_ids: ids.iter().map(ToString::to_string).collect(),
            edit: MetadataEdit::Remove(vec![key.into()]),
        };
        let merged = |commands: &[Command]| -> Vec<Command> {
            let batch = commands.iter().cloned().map(|command| Proposal { command, transitions: Vec::new() });
            merge(batch.collect()).into_iter().map(|proposal| proposal.command).collect()
        };
        assert_eq!(
            merged(&[edit("web", "a", &["1"]), edit("db", "a", &["2"]), edit("web", "a", &["3"])]),
            [edit("web", "a", &["1", "3"]), edit("db", "a", &["2"])]
        );
        let facts = Command::SetFacts { service: ServiceKey::new("", "", "web"), facts: [].into() };
        for between in [edit("web", "b", &["2"]), facts] {
            let commands = [edit("web", "a", &["1"]), between, edit("web", "a", &["2"])];
            assert_eq!(merged(&commands), commands);
        }
    }

    #[test]
    fn transitions_of_different_instances_share_a_write() {
        let proposal = |port: u16| {
            let transition = HealthTransition {
                service: ServiceKey::new("", "", "web"),
                address: format!("127.0.0.1:{port}"),
                healthy: false,
                failed: Default::default(),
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
