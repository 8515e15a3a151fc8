//! Which members have a leader while the network between three or five is cut.

use super::cluster::{Member, MemoryNetwork};
use crate::Store;
use muster_core::cluster::fitness::Fitness;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

/// Members by their role when the network is cut: the leader is 0, and the followers come after it.
type Roles<'a> = &'a [usize];

struct Group {
    network: MemoryNetwork,
    members: Vec<Member>,
    _directory: TempDir,
}

impl Group {
    async fn start(size: u64) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let network = MemoryNetwork::default();
        let mut members = Vec::new();
        for id in 1..=size {
            members.push(Member::start(&network, directory.path(), id).await);
        }
        for id in 2..=size {
            members[0].store.add_member(id, &format!("10.0.0.{id}:7848")).await.unwrap();
        }
        Self { network, members, _directory: directory }
    }

    /// Repairs the network, waits until all members follow one leader, and returns them by role.
    async fn heal(&self) -> Vec<Store> {
        self.network.net.cut([]);
        let mut stores: Vec<_> = self.members.iter().map(|member| member.store.clone()).collect();
        stores.iter().for_each(|store| store.set_fitness(Fitness::FIT));
        let leader = agreed_leader(&stores, &[]).await;
        stores.sort_by_key(|store| store.node_id() != leader);
        stores
    }

    /// Breaks the links from each of `one` to each of `other`.
    fn cut(&self, stores: &[Store], sides: &[(Roles<'_>, Roles<'_>)]) {
        let id = |role: &usize| stores[*role].node_id();
        let pairs = sides.iter().flat_map(|(one, other)| {
            one.iter().flat_map(move |from| other.iter().map(move |to| (id(from), id(to))))
        });
        self.network.net.cut(pairs);
    }

    async fn stop(self) {
        for member in self.members {
            member.stop(&self.network).await;
        }
    }
}

/// Waits until the `isolated` members name no leader, and all others name the same one of themselves.
async fn agreed_leader(stores: &[Store], isolated: Roles<'_>) -> u64 {
    let deadline = Instant::now() + Duration::from_secs(30);
    let is_isolated = |role: &usize| isolated.contains(role);
    loop {
        let named: Vec<_> = stores.iter().map(|store| store.status().leader.map(|one| one.id)).collect();
        let is_agreed = |leader: &u64| {
            (0..stores.len()).all(|role| named[role] == (!is_isolated(&role)).then_some(*leader))
        };
        let candidates = (0..stores.len()).filter(|role| !is_isolated(role));
        if let Some(leader) = candidates.map(|role| stores[role].node_id()).find(is_agreed) {
            return leader;
        }
        assert!(Instant::now() < deadline, "{isolated:?} are cut off, and the members name {named:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

async fn assert_only_the_majority_has_a_leader(size: usize, minorities: &[Roles<'_>]) {
    let group = Group::start(size as u64).await;
    for minority in minorities {
        let stores = group.heal().await;
        let majority: Vec<_> = (0..size).filter(|role| !minority.contains(role)).collect();
        group.cut(&stores, &[(minority, &majority)]);
        agreed_leader(&stores, minority).await;
        for role in *minority {
            assert!(stores[*role].is_writable().is_err());
        }
    }
    group.heal().await;
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_majority_of_three_has_a_leader() {
    assert_only_the_majority_has_a_leader(3, &[&[0], &[1]]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_majority_of_five_has_a_leader() {
    assert_only_the_majority_has_a_leader(5, &[&[0, 1], &[1, 2], &[0], &[1]]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_follower_of_a_disconnected_leader_helps_to_elect_another() {
    let group = Group::start(5).await;
    let stores = group.heal().await;
    group.cut(&stores, &[(&[0], &[2, 3]), (&[4], &[0, 1, 2, 3])]);
    stores[0].set_fitness(Fitness { has_quorum: false, is_disconnected: true, ..Fitness::FIT });
    // Any of the three may win. The old leader is not judged: it follows member 1 if that member wins,
    // and has no leader otherwise.
    agreed_leader(&stores[1..], &[3]).await;
    group.stop().await;
}
