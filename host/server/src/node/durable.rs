//! Derives the node's readiness conditions from the state of the store.

use muster_base::status::NodeStatus;
use muster_base::tasks::Tasks;
use muster_raft::{ProposeError, RaftStatus, Role, Standing, Store};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Updates the status now, and spawns a task that keeps it up to date.
pub(super) fn tell(tasks: &Tasks, store: Store, status: Arc<NodeStatus>) {
    say(&store, &status);
    tasks.spawn("durable data", |stop| async move {
        let mut standing = store.standing();
        loop {
            tokio::select! {
                () = sleep(LOOK_EVERY) => say(&store, &status),
                Ok(()) = standing.changed() => say(&store, &status),
                () = stop.cancelled() => return Ok(()),
            }
        }
    });
}

pub(super) fn say(store: &Store, status: &NodeStatus) {
    // Read in this order, because current data is always loaded.
    let behind = behind(&store.standing().borrow());
    let unloaded = store.check_loaded().err().map(|error| error.to_string());
    match &unloaded {
        None => status.data_loaded.holds(),
        Some(why) => status.data_loaded.fails(why),
    }
    match behind.or(unloaded) {
        None => status.data_current.holds(),
        Some(why) => status.data_current.fails(why),
    }
    match unwritable(store.is_writable().err(), &store.status()) {
        None => status.writes_possible.holds(),
        Some(why) => status.writes_possible.fails(why),
    }
}

/// Explains to operators why writes fail, with more detail than clients get.
fn unwritable(refusal: Option<ProposeError>, raft: &RaftStatus) -> Option<String> {
    let voters = raft.members.iter().filter(|member| member.voter).count();
    match (refusal, raft.role) {
        (None | Some(ProposeError::NoLeader), Role::Stopped) => {
            Some("the store of this node has stopped".into())
        }
        (Some(ProposeError::NoLeader), _) if voters == 0 => Some("this node belongs to no group yet".into()),
        (Some(ProposeError::NoLeader), _) => {
            let needed = voters / 2 + 1;
            Some(format!("nobody leads: {needed} of the {voters} voters have to reach each other"))
        }
        (refusal, _) => refusal.map(|refusal| refusal.to_string()),
    }
}

/// Returns why this node's durable data is not up to date.
fn behind(standing: &Standing) -> Option<String> {
    match standing {
        Standing::Current => None,
        Standing::Outside => Some(
            "this node belongs to no group yet: the Raft group is bootstrapped once all listed \
             members reach each other (see `muster raft status`, and cluster.secret on each)"
                .into(),
        ),
        Standing::Joining => Some("this node has not caught up with its group yet".into()),
        Standing::Refused(refusal) => Some(refusal.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_raft::Member;

    fn raft(role: Role, voters: u64) -> RaftStatus {
        let member = |id| Member { id, address: format!("127.0.0.{id}:7848"), voter: true };
        let members: Vec<Member> = (1..=voters).map(member).collect();
        RaftStatus {
            node_id: 1,
            role,
            term: 4,
            leader: None,
            last_applied: None,
            last_log: None,
            snapshot_index: None,
            purged: None,
            members,
        }
    }

    #[test]
    fn nothing_can_be_written_without_a_leader_and_it_says_who_is_needed() {
        assert_eq!(unwritable(None, &raft(Role::Follower, 3)), None);
        let said = |role, voters| unwritable(Some(ProposeError::NoLeader), &raft(role, voters)).unwrap();
        assert!(said(Role::Candidate, 5).contains("3 of the 5 voters"));
        assert!(said(Role::Leader, 3).contains("2 of the 3 voters"));
        assert!(said(Role::Learner, 0).contains("no group"));
        assert!(unwritable(None, &raft(Role::Stopped, 1)).unwrap().contains("stopped"));
    }

    #[test]
    fn a_refusal_with_a_reason_of_its_own_keeps_it() {
        let refusal = ProposeError::Refused { reason: "another group".into() };
        assert!(unwritable(Some(refusal), &raft(Role::Learner, 0)).unwrap().contains("another group"));
    }
}
