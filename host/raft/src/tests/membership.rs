//! Membership changes that overlap or are interrupted.

use super::cluster::{Member, MemoryNetwork, write};
use crate::types::{Metrics, Node};
use crate::{JoinState, MembershipError, Store};
use futures_util::FutureExt;
use muster_core::persist::MemoryRows;
use openraft::ChangeMembers;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// Starts a group of `N` voters, led by the first.
async fn start_group<const N: usize>(network: &MemoryNetwork, directory: &Path) -> [Member; N] {
    let mut members = vec![Member::start(network, directory, 1).await];
    for id in (2..).take(N - 1) {
        members.push(Member::start(network, directory, id).await);
        members[0].store.add_member(id, &format!("10.0.0.{id}:7848")).await.unwrap();
    }
    members.try_into().ok().unwrap()
}

async fn wait_for_voters(store: &Store, voters: &[u64]) {
    wait_for_voter_sets(store, &[voters]).await;
}

async fn wait_for_voter_sets(store: &Store, sets: &[&[u64]]) {
    let expected: Vec<_> = sets.iter().map(|voters| BTreeSet::from_iter(voters.iter().copied())).collect();
    let is_applied = |metrics: &Metrics| {
        *metrics.membership_config.membership().get_joint_config() == expected
            && metrics.last_applied >= *metrics.membership_config.log_id()
    };
    let wait = store.0.engine.load().raft.wait(Some(Duration::from_secs(20)));
    wait.metrics(is_applied, "the expected voters").await.unwrap();
}

/// Submits only the first step of removing two voters, like a leader that dies or a request that is cancelled.
fn abandon_removal(leader: &Store, ids: [u64; 2]) {
    let change = ChangeMembers::RemoveVoters(BTreeSet::from(ids));
    assert!(leader.0.engine.load().raft.change_membership(change, false).now_or_never().is_none());
}

#[tokio::test]
async fn concurrent_changes_all_take_effect() {
    let (network, directory) = (MemoryNetwork::default(), tempfile::tempdir().unwrap());
    let [first, _second, _third] = start_group(&network, directory.path()).await;
    let _fourth = Member::start(&network, directory.path(), 4).await;
    let leader = &first.store;
    tokio::try_join!(
        leader.add_member(4, "10.0.0.4:7848"),
        leader.remove_member(3, false),
        leader.move_members([(2, "10.0.1.2:7848".to_owned())].into()),
    )
    .unwrap();
    wait_for_voters(leader, &[1, 2, 4]).await;
    let addresses: Vec<_> = leader.status().members.into_iter().map(|member| member.address).collect();
    assert_eq!(addresses, ["10.0.0.1:7848", "10.0.1.2:7848", "10.0.0.4:7848"]);
}

#[tokio::test]
async fn concurrent_removals_see_each_other() {
    let (network, directory) = (MemoryNetwork::default(), tempfile::tempdir().unwrap());
    let [first, _second, _third] = start_group(&network, directory.path()).await;
    let remove = |id| first.store.remove_member(id, false);
    let results = tokio::join!(remove(3), remove(3), remove(2));
    assert_eq!(results, (Ok(2), Err(MembershipError::Unknown { id: 3 }), Ok(1)));
}

#[tokio::test]
async fn leader_completes_an_interrupted_change() {
    let (network, directory) = (MemoryNetwork::default(), tempfile::tempdir().unwrap());
    let [first, second, third] = start_group(&network, directory.path()).await;
    abandon_removal(&first.store, [2, 3]);
    wait_for_voters(&first.store, &[1]).await;
    second.stop(&network).await;
    third.stop(&network).await;
    write(&first.store, &mut MemoryRows::default(), "alone").await;
}

#[tokio::test]
async fn change_waits_for_an_interrupted_one() {
    let (network, directory) = (MemoryNetwork::default(), tempfile::tempdir().unwrap());
    let [first, _second, _third, _fourth, _fifth] = start_group(&network, directory.path()).await;
    abandon_removal(&first.store, [4, 5]);
    assert_eq!(first.store.remove_member(3, false).await, Ok(2));
    wait_for_voters(&first.store, &[1, 2]).await;
    assert_eq!(first.store.status().members.len(), 2);
}

#[tokio::test]
async fn waiting_changes_do_not_undo_a_removal() {
    let (network, directory) = (MemoryNetwork::default(), tempfile::tempdir().unwrap());
    let [first, _second, _third] = start_group(&network, directory.path()).await;
    let leader = &first.store;
    let (removed, admitted, readdressed, moved) = tokio::join!(
        leader.remove_member(3, false),
        leader.add_member(3, "10.0.0.3:7848"),
        leader.add_member(3, "10.0.1.3:7848"),
        leader.move_members([(3, "10.0.1.3:7848".to_owned())].into()),
    );
    assert_eq!(removed, Ok(2));
    for error in [admitted.err(), readdressed.err(), moved.err()] {
        assert_eq!(error, Some(MembershipError::Unknown { id: 3 }));
    }
    assert_eq!(leader.status().members.len(), 2);
}

#[tokio::test]
async fn change_is_refused_behind_one_without_a_quorum() {
    let (network, directory) = (MemoryNetwork::default(), tempfile::tempdir().unwrap());
    let [first, second, third] = start_group(&network, directory.path()).await;
    second.stop(&network).await;
    third.stop(&network).await;
    abandon_removal(&first.store, [2, 3]);
    assert_eq!(first.store.remove_member(2, false).await, Err(MembershipError::InProgress));
    assert_eq!(first.store.status().members.iter().filter(|member| member.voter).count(), 3);
    let _second = Member::start(&network, directory.path(), 2).await;
    wait_for_voters(&first.store, &[1]).await;
}

#[tokio::test]
async fn member_that_just_stopped_does_not_count_towards_the_remaining_quorum() {
    let (network, directory) = (MemoryNetwork::default(), tempfile::tempdir().unwrap());
    let [first, second, _third] = start_group(&network, directory.path()).await;
    let reported = async {
        while first.store.0.context.node_state.recent_report(2).is_none() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), reported).await.unwrap();
    second.stop(&network).await;
    let result = first.store.remove_member(3, false).await;
    assert_eq!(result, Err(MembershipError::NoQuorum { id: 3, left: 2, reachable: 1 }));
    write(&first.store, &mut MemoryRows::default(), "still writable").await;
}

#[tokio::test]
async fn replacement_is_ready_only_when_another_member_may_stop() {
    let network = MemoryNetwork::default();
    let directory = tempfile::tempdir().unwrap();
    let [first, _second, third] = start_group(&network, directory.path()).await;
    third.stop(&network).await;
    let fourth = Member::start(&network, directory.path(), 4).await;

    // Holding the mutex keeps the leader from leaving joint consensus.
    let guard = first.store.0.membership_mutex.lock().await;
    let engine = first.store.0.engine.load_full();
    engine.raft.add_learner(4, Node::new("10.0.0.4:7848"), true).await.unwrap();
    let change = ChangeMembers::ReplaceAllVoters(BTreeSet::from([1, 2, 4]));
    assert!(engine.raft.change_membership(change, false).now_or_never().is_none());
    drop(engine);
    wait_for_voter_sets(&fourth.store, &[&[1, 2, 3], &[1, 2, 4]]).await;
    fourth.store.update_join_state().await;
    let mut join_state = fourth.store.join_state();
    assert_eq!(*join_state.borrow(), JoinState::Joining);

    drop(guard);
    let ready = join_state.wait_for(|state| *state == JoinState::CaughtUp);
    tokio::time::timeout(Duration::from_secs(20), ready).await.unwrap().unwrap();
    first.stop(&network).await;
    let wait = fourth.store.0.engine.load().raft.wait(Some(Duration::from_secs(20)));
    wait.metrics(|metrics| matches!(metrics.current_leader, Some(2 | 4)), "a new leader").await.unwrap();
}
