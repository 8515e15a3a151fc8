//! Recovery from quorum loss.

use super::cluster::{Member, MemoryNetwork, write};
use crate::RaftRole;
use crate::offline::{self, RecoverySummary};
use muster_core::persist::MemoryRows;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovered_node_leads_a_new_group_with_all_rows() {
    let directory = tempfile::tempdir().unwrap();
    let (network, mut model) = (MemoryNetwork::default(), MemoryRows::default());
    let first = Member::start(&network, directory.path(), 1).await;
    let second = Member::start(&network, directory.path(), 2).await;
    let mut third = Member::start(&network, directory.path(), 3).await;
    for id in [2, 3] {
        first.store.add_member(id, &format!("10.0.0.{id}:7848")).await.unwrap();
    }
    write(&first.store, &mut model, "of three").await;
    third.wait_for_rows(&model).await;
    let old_group = first.store.group().unwrap();
    for member in [first, second, third] {
        member.stop(&network).await;
    }

    let file = directory.path().join("3.redb");
    let before = std::fs::read(&file).unwrap();
    let RecoverySummary { backup, node, members, group, last, .. } = offline::recover(&file).unwrap();
    assert_eq!((node, members.len()), (3, 3));
    assert!(std::fs::read(backup).unwrap() == before);
    assert_ne!(group, old_group);
    let examination = offline::examine(&file).unwrap();
    assert!(examination.findings.is_empty(), "{:?}", examination.findings);
    assert_eq!(
        (examination.facts.applied, examination.facts.last_log, examination.facts.snapshot),
        (Some(last), None, None)
    );

    // It leads at once with all rows, also after a restart.
    for name in ["of one", "of one again"] {
        let mut third = Member::start(&network, directory.path(), 3).await;
        third.assert_rows(&model);
        assert_eq!((third.store.status().role, third.store.group()), (RaftRole::Leader, Some(group)));
        write(&third.store, &mut model, name).await;
        third.stop(&network).await;
    }

    // The old members return with a quorum of the old group. The two groups must not mix.
    let mut old_model = model.clone();
    let mut third = Member::start(&network, directory.path(), 3).await;
    let first = Member::start(&network, directory.path(), 1).await;
    let mut second = Member::start(&network, directory.path(), 2).await;
    old_model.0.retain(|key, _| !format!("{key:?}").contains("of one"));
    second.wait_for_rows(&old_model).await;
    let leader_elected = async {
        while first.store.status().leader.is_none() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), leader_elected)
        .await
        .expect("the old group elects a leader");
    write(&first.store, &mut old_model, "of the old two").await;
    write(&third.store, &mut model, "of the new one").await;
    third.wait_for_rows(&model).await;
    second.wait_for_rows(&old_model).await;
    assert_eq!((first.store.group(), third.store.group()), (Some(old_group), Some(group)));
    assert_eq!((first.store.status().members.len(), third.store.status().members.len()), (3, 1));

    let mut fourth = Member::start(&network, directory.path(), 4).await;
    third.store.add_member(4, "10.0.0.4:7848").await.unwrap();
    write(&fourth.store, &mut model, "of the new two").await;
    fourth.wait_for_rows(&model).await;
    for member in [first, second, third, fourth] {
        member.stop(&network).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unconfirmed_entries_are_kept() {
    let directory = tempfile::tempdir().unwrap();
    let (network, mut model) = (MemoryNetwork::default(), MemoryRows::default());
    let first = Member::start(&network, directory.path(), 1).await;
    let mut second = Member::start(&network, directory.path(), 2).await;
    first.store.add_member(2, "10.0.0.2:7848").await.unwrap();
    write(&first.store, &mut model, "of two").await;
    second.wait_for_rows(&model).await;
    // The state after a kill: the log is durable, but the rows and the commit index lag.
    let file = directory.path().join("killed.redb");
    std::fs::copy(directory.path().join("2.redb"), &file).unwrap();
    first.stop(&network).await;
    second.stop(&network).await;
    let killed = offline::examine(&file).unwrap().facts;
    assert!(killed.applied < killed.last_log, "this test needs rows that lag: {killed:?}");
    let recovered = offline::recover(&file).unwrap();
    assert!(Some(recovered.last) == killed.last_log && recovered.unconfirmed > 0, "{recovered:?}");
    std::fs::rename(&file, directory.path().join("2.redb")).unwrap();
    let mut second = Member::start(&network, directory.path(), 2).await;
    second.assert_rows(&model);
    second.stop(&network).await;
}
