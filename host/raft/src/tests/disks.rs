//! Clusters on disks that are slow, or lose writes in a power cut.

use super::cluster::{Member, MemoryNetwork, start_three};
use crate::storage::file::simulated_disk::SimulatedDisk;
use crate::{ProposeError, RaftRole, Store};
use muster_core::persist::{Command, RowKey};
use muster_core::{Instance, ServiceKey};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const DEADLINE: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const ADDRESS: &str = "127.0.0.1:1";

fn attach_disks(directory: &Path) -> [Arc<SimulatedDisk>; 3] {
    [1, 2, 3].map(|id| SimulatedDisk::attach(directory.join(format!("{id}.redb"))))
}

fn service() -> ServiceKey {
    ServiceKey::new("", "", "orders")
}

fn registration() -> Command {
    let instance = Instance { ephemeral: false, ..Instance::new("127.0.0.1", 1) };
    Command::RegisterInstance { service: service(), instance }
}

/// Repeats an idempotent write while there is no leader, as a client would.
async fn write(store: &Store, command: Command) {
    let written = async {
        while let Err(error) = store.propose(command.clone()).await {
            use ProposeError::{LeaderLost, NoLeader, Timeout};
            assert!(matches!(error, NoLeader | LeaderLost | Timeout { .. }), "{error}");
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(DEADLINE, written).await.expect("a leader is elected");
}

/// Starts member `id` alone on what its disk has synced, and returns whether it has the instance.
async fn has_instance_after_power_cut(id: u64, disk: &SimulatedDisk) -> bool {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join(format!("{id}.redb")), &*disk.synced.lock()).unwrap();
    let network = MemoryNetwork::default();
    let member = Member::start(&network, directory.path(), id).await;
    let row = member.store.get(&RowKey::Instance(service(), ADDRESS.into())).await.unwrap();
    member.stop(&network).await;
    row.is_some()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_write_of_an_idle_log_is_served_without_a_quorum_after_a_power_cut() {
    let directory = tempfile::tempdir().unwrap();
    let disks = attach_disks(directory.path());
    let network = MemoryNetwork::default();
    let members = start_three(&network, directory.path()).await;
    let removal = Command::DeregisterInstance { service: service(), address: ADDRESS.into() };
    for (command, exists) in [(registration(), true), (removal, false)] {
        write(&members[0].store, command).await;
        for (id, disk) in (1..).zip(&disks) {
            let survives = async {
                while has_instance_after_power_cut(id, disk).await != exists {
                    sleep(POLL_INTERVAL).await;
                }
            };
            timeout(DEADLINE, survives).await.expect("the write becomes durable without a further one");
        }
    }
    for member in members {
        member.stop(&network).await;
    }
}

/// Stops the leader, and writes through the others, whose syncs take these times.
async fn fail_over(delays: [Duration; 2]) {
    let directory = tempfile::tempdir().unwrap();
    let disks = attach_disks(directory.path());
    let network = MemoryNetwork::default();
    let mut members: Vec<_> = start_three(&network, directory.path()).await.into_iter().zip(disks).collect();
    write(&members[0].0.store, registration()).await;
    members.sort_by_key(|(member, _)| member.store.status().role == RaftRole::Leader);
    let (leader, _) = members.pop().unwrap();
    for ((_, disk), delay) in members.iter().zip(delays) {
        *disk.sync_delay.lock() = delay;
    }
    leader.stop(&network).await;
    write(&members[0].0.store, registration()).await;
    for (member, disk) in members {
        *disk.sync_delay.lock() = Duration::ZERO;
        member.stop(&network).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_is_elected_although_syncs_take_a_second() {
    let slow = Duration::from_secs(1);
    let cases = [[slow, slow], [slow, Duration::ZERO], [Duration::ZERO, slow]];
    futures_util::future::join_all(cases.map(fail_over)).await;
}
