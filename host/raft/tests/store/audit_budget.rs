//! The audit log stays within its budget at the expense of its heaviest user.

use crate::support::{Node, options};
use muster_core::Millis;
use muster_core::access::audit::{AuditActor, AuditLogKind};
use muster_raft::{AuditContext, RaftOptions, Store};
use std::time::Duration;

const BUDGET: usize = 20;

/// Waits until the log is within its budget, and returns its notes, newest first.
async fn wait_for_trim(store: &Store) -> Vec<Box<str>> {
    let poll = async {
        loop {
            let entries = store
                .audit_entries_before(AuditLogKind::Changes, u64::MAX, 1_000)
                .await
                .expect("the audit log is readable");
            if entries.len() <= BUDGET {
                return entries.into_iter().map(|(_, entry)| entry.note).collect();
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), poll).await.expect("the log is trimmed")
}

#[tokio::test]
async fn one_users_loop_evicts_only_its_own_entries() {
    let directory = tempfile::tempdir().unwrap();
    let options =
        RaftOptions { audit_entries: BUDGET as u64, ..options(&directory.path().join("muster.redb")) };
    let node = Node::open(options).await;
    let note = async |user: &str, text: &str| {
        let actor = AuditActor { name: Some(user.into()), from: "127.0.0.1".into() };
        node.store.audit_note(AuditContext::new(actor, Millis(1)), text).await.unwrap();
    };
    note("admin", "first").await;
    for round in 0..2 {
        for number in 0..=BUDGET {
            note("ann", &format!("{round}.{number}")).await;
        }
        let notes = wait_for_trim(&node.store).await;
        assert!(notes.len() >= BUDGET - BUDGET / 10, "{notes:?}");
        assert_eq!((&*notes[0], &*notes[notes.len() - 1]), (&*format!("{round}.{BUDGET}"), "first"));
    }
}
