//! A simulation of the members' decisions about one plugin, with crashes, partitions, new disks, changed
//! files, commands and the state of 0.7.0.
//!
//! `SEEDS=100000 cargo test -p muster-core --test plugin_versions` runs more seeds.

#![cfg(test)]

mod model;

use model::{Cluster, Member, files};
use muster_core::rollout::{
    DesiredPlugin, FetchPolicy, LocalDecisions, MAX_KNOWN_VERSIONS, Obstacle, PausedVersion, PluginOp,
    RowProposal, VersionOp, apply_op, apply_version_op,
};

/// Runs `scenario` for each seed, and names a seed that fails.
fn for_seeds(scenario: impl Fn(u64) + std::panic::RefUnwindSafe) {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let count = std::env::var("SEEDS").map_or(300, |count| count.parse().unwrap());
    for seed in 0..count {
        assert!(std::panic::catch_unwind(|| scenario(seed)).is_ok(), "seed {seed} failed");
    }
}

/// Returns a cluster that has had random accidents, and has settled since.
fn after_accidents(seed: u64, is_lookup: bool) -> Cluster {
    let mut cluster = Cluster::generate(seed, is_lookup);
    for _ in 0..150 {
        cluster.accident();
        for _ in 0..cluster.random(12) {
            let member = cluster.random(cluster.members.len());
            cluster.run(member);
        }
    }
    cluster.heal();
    cluster
}

/// `Cluster::run` asserts at every step that no withdrawn or paused version runs, and an unsigned one only as
/// the policy of its member allows.
#[test]
fn members_settle_on_the_active_version_or_name_their_obstacle() {
    for_seeds(|seed| {
        let cluster = after_accidents(seed, false);
        let row = cluster.row();
        for Member { state, .. } in cluster.members.iter().filter(|_| row.active.is_some()) {
            assert!(state.running == row.active_id() || state.obstacle(row).is_some(), "{state:#?} {row:#?}");
        }
    });
}

#[test]
fn members_with_a_directory_run_the_active_version_if_any_member_has_it_from_one() {
    for_seeds(|seed| {
        let cluster = after_accidents(seed, false);
        let row = cluster.row();
        let states = || cluster.members.iter().map(|member| &member.state);
        let Some(active) = &row.active else { return };
        if states().any(|state| state.shareable.contains(&active.id()) && state.stored.contains(active)) {
            for state in states().filter(|state| state.takes_shared && !state.failed.contains(&active.id())) {
                assert_eq!(state.running, row.active_id(), "{state:#?} {row:#?}");
            }
        }
    });
}

#[test]
fn a_file_at_one_member_reaches_all_and_a_new_disk_gets_the_version_after_a_rollback() {
    let mut cluster = Cluster::with_directories(false);
    cluster.copy(1, files(0, 0));
    cluster.settle();
    assert_eq!(cluster.running(), [Some(0); 3]);
    cluster.copy(1, files(model::DIFFERING, 0));
    cluster.settle();
    assert!(cluster.running() == [Some(0); 3] && cluster.row().review.is_paused());
    cluster.commit(&RowProposal::Rollout(model::roll_back(cluster.row().serial)));
    for member in 0..3 {
        cluster.restart(member, true);
        cluster.settle();
        assert_eq!(cluster.running(), [Some(0); 3]);
    }
}

#[test]
fn an_unsigned_upload_does_not_reach_a_member_that_refuses_uploads() {
    let mut cluster = Cluster::with_directories(false);
    cluster.members[0].state.fetches = FetchPolicy::All;
    cluster.members[0].state.stored.push(files(0, 0));
    let install = VersionOp::Install { version: files(0, 0), approved: None, replaces: false };
    cluster.commit(&RowProposal::Version(install));
    cluster.settle();
    assert_eq!(cluster.running(), [Some(0), None, None]);
}

#[test]
fn a_returning_member_takes_the_active_version_whatever_it_has_seen() {
    for has_paused in [false, true] {
        let mut cluster = Cluster::with_directories(false);
        cluster.copy_to_all(0);
        cluster.copy(0, files(model::DIFFERING, 0));
        // Its pause is then on its way to a leader.
        (0..if has_paused { 2 } else { 0 }).for_each(|_| cluster.run(0));
        cluster.members[0].is_connected = false;
        cluster.copy(1, files(model::DIFFERING, 0));
        cluster.settle();
        assert_eq!(cluster.running(), [Some(0), Some(model::DIFFERING), Some(model::DIFFERING)]);
        cluster.heal();
        assert_eq!(cluster.running(), [Some(model::DIFFERING); 3]);
    }
}

/// Each deployment overwrites the file of every member, while it runs or between a stop and a start.
#[test]
fn the_version_that_was_deployed_last_runs() {
    for_seeds(|seed| {
        let mut cluster = Cluster::with_directories(false);
        cluster.seed(seed);
        cluster.copy_to_all(0);
        for _ in 0..12 {
            let version = [0, 1, 2, 3, model::INVALID][cluster.random(5)];
            let before = cluster.running();
            let restarts = cluster.random(2) == 0;
            for member in 0..3 {
                cluster.copy(member, files(version, 0));
                if restarts {
                    cluster.restart(member, false);
                }
                for _ in 0..cluster.random(20) {
                    let member = cluster.random(3);
                    cluster.run(member);
                }
            }
            cluster.settle();
            let expected = if version == model::INVALID { before } else { vec![Some(version); 3] };
            assert_eq!(cluster.running(), expected, "{:#?}", cluster.row());
        }
    });
}

#[test]
fn the_previous_file_is_a_rollback_that_waits_for_its_guards() {
    let mut cluster = Cluster::with_directories(false);
    cluster.copy_to_all(0);
    cluster.copy_to_all(1);
    let serial = cluster.row().serial;
    cluster.refuses_rollbacks = true;
    cluster.copy_to_all(0);
    cluster.restart(1, false);
    cluster.settle();
    assert_eq!(cluster.running(), [Some(1); 3]);
    cluster.refuses_rollbacks = false;
    cluster.settle();
    assert_eq!((cluster.running(), cluster.row().serial), (vec![Some(0); 3], serial));
}

#[test]
fn a_member_whose_deployment_lags_undoes_nothing() {
    let mut cluster = Cluster::with_directories(false);
    cluster.copy_to_all(0);
    for (member, version) in [(0, 1), (0, 2), (1, 1), (1, 2)] {
        cluster.copy(member, files(version, 0));
        cluster.settle();
        assert_eq!(cluster.running(), [Some(if member == 0 { version } else { 2 }); 3]);
    }
}

#[test]
fn a_file_at_a_start_replaces_a_missed_version_only_if_it_is_new_and_higher() {
    for (file, expected) in [(0, 4), (2, 4), (3, 4), (5, 5)] {
        let mut cluster = Cluster::with_directories(false);
        cluster.copy_to_all(0);
        cluster.copy_to_all(1);
        cluster.members[0].is_connected = false;
        for version in [3, 4] {
            (1..3).for_each(|member| cluster.copy(member, files(version, 0)));
            cluster.settle();
        }
        cluster.copy(0, files(file, 0));
        cluster.restart(0, false);
        cluster.heal();
        assert_eq!(cluster.running(), [Some(expected); 3], "{file}");
    }
}

#[test]
fn a_file_at_a_start_does_not_displace_a_candidate_that_was_installed_meanwhile() {
    let mut cluster = Cluster::with_directories(false);
    cluster.copy_to_all(0);
    cluster.members[2].is_connected = false;
    (0..2).for_each(|member| cluster.copy(member, files(model::DIFFERING, 0)));
    cluster.settle();
    cluster.copy(2, files(2, 0));
    cluster.restart(2, false);
    cluster.heal();
    assert_eq!(cluster.row().candidate_files(), Some(&files(model::DIFFERING, 0)));
    assert_eq!(cluster.running(), [Some(0); 3]);
}

#[test]
fn a_revert_at_a_start_rolls_back_the_members_own_candidate_that_became_active_meanwhile() {
    let mut cluster = Cluster::with_directories(false);
    cluster.copy_to_all(0);
    cluster.copy(2, files(1, 0));
    (0..20).for_each(|_| cluster.run(2));
    (0..2).for_each(|member| cluster.run(member));
    assert_eq!(cluster.row().candidate_files(), Some(&files(1, 0)));
    cluster.members[2].is_connected = false;
    cluster.settle();
    assert_eq!(cluster.running()[..2], [Some(1); 2]);
    cluster.copy(2, files(0, 0));
    cluster.restart(2, false);
    cluster.heal();
    assert_eq!(cluster.running(), [Some(0); 3]);
}

#[test]
fn an_outage_brings_a_replaced_lookup_back_only_if_the_active_one_fails() {
    let mut cluster = Cluster::with_directories(true);
    cluster.copy_to_all(0);
    cluster.copy(0, files(1, 0));
    cluster.settle();
    cluster.members.iter_mut().for_each(|member| member.is_connected = false);
    cluster.settle();
    assert_eq!(cluster.running(), [Some(1); 3]);
    cluster.fix = Some(files(0, 0));
    cluster.settle();
    assert_eq!(cluster.running(), [Some(1), Some(0), Some(0)]);
}

#[test]
fn restarts_and_new_disks_with_unchanged_files_bring_no_version_back() {
    for_seeds(|seed| {
        let mut cluster = after_accidents(seed, seed % 2 == 0);
        let before = cluster.row().clone();
        for member in 0..cluster.members.len() {
            let has_new_disk = cluster.random(2) == 0;
            cluster.restart(member, has_new_disk);
            cluster.heal();
        }
        for version in cluster.row().in_use() {
            let is_old = before.knows(&version.id()) && !before.names(&version.id());
            assert!(!is_old, "{version:?} is back: {before:#?}");
        }
    });
}

#[test]
fn a_fixed_lookup_restores_the_quorum_and_keeps_it() {
    for_seeds(|seed| {
        let mut cluster = after_accidents(seed, true);
        let all = 0..cluster.members.len();
        // Every version so far stops finding members.
        cluster.fix = Some(files(99, seed % 3));
        cluster.settle();
        assert!(!cluster.has_quorum());
        for member in all.clone() {
            cluster.copy(member, files(99, seed % 3));
            if cluster.random(2) == 0 {
                cluster.restart(member, false);
            }
        }
        cluster.settle();
        for _ in 0..100 {
            let member = cluster.random(all.end);
            match cluster.random(8) {
                0 => cluster.restart(member, false),
                1 => cluster.members[member].state.failed.clear(),
                _ => cluster.run(member),
            }
            assert!(cluster.has_quorum(), "{:#?}", cluster.row());
        }
        cluster.heal();
        // A pause from before the outage is replaced, and the fix has nothing to differ from.
        assert_eq!(cluster.row().active_id(), Some(files(99, 0).id()));
        assert!(cluster.members.iter().all(|member| !member.state.is_provisional));
    });
}

#[test]
fn a_provisional_lookup_yields_to_a_recorded_one_that_works() {
    let mut cluster = Cluster::new(3, FetchPolicy::Nothing, true);
    cluster.copy_to_all(0);
    cluster.members.iter_mut().for_each(|member| member.is_connected = false);
    cluster.copy_to_all(model::DIFFERING);
    assert_eq!(cluster.running(), [Some(model::DIFFERING); 3]);
    cluster.heal();
    assert!(cluster.running() == [Some(0); 3] && cluster.row().review.is_paused());

    // Nor does a later outage bring it back, once it is rolled back.
    cluster.commit(&RowProposal::Rollout(model::roll_back(cluster.row().serial)));
    cluster.heal();
    cluster.members.iter_mut().for_each(|member| member.is_connected = false);
    cluster.settle();
    assert_eq!(cluster.running(), [Some(0); 3]);
}

#[test]
fn a_member_without_the_file_keeps_its_version_until_the_file_arrives() {
    let mut cluster = Cluster::new(3, FetchPolicy::Nothing, false);
    cluster.copy_to_all(0);
    cluster.copy(1, files(model::DIFFERING, 0));
    cluster.settle();
    assert_eq!(cluster.running(), [Some(0), Some(model::DIFFERING), Some(0)]);
    let obstacle = cluster.members[0].state.obstacle(cluster.row());
    assert_eq!(obstacle, Some(Obstacle::LacksActive(files(model::DIFFERING, 0).id())));
    cluster.copy_to_all(model::DIFFERING);
    assert_eq!(cluster.running(), [Some(model::DIFFERING); 3]);
}

#[test]
fn a_file_on_a_new_disk_is_activated_uncompared_only_if_no_member_has_a_version() {
    let mut cluster = Cluster::new(3, FetchPolicy::Nothing, false);
    cluster.copy_to_all(0);
    for (member, running) in [(0, [None, Some(0), Some(0)]), (1, [None, None, Some(0)]), (2, [Some(1); 3])] {
        cluster.members[member].state.file = None;
        cluster.restart(member, true);
        cluster.settle();
        cluster.copy(member, files(1, 0));
        cluster.settle();
        assert_eq!(cluster.running(), running);
    }
}

#[test]
fn the_row_inherits_agreement_a_pause_and_disagreement() {
    let upgraded = |decisions: [(u64, u64, bool); 3]| {
        let mut cluster = Cluster::new(3, FetchPolicy::All, false);
        for (member, (active, file, is_paused)) in decisions.into_iter().enumerate() {
            let differences = model::differences();
            let paused = PausedVersion { version: files(file, 0), approved: String::new(), differences };
            let decisions = LocalDecisions {
                active: Some(files(active, 0)),
                file: (!is_paused).then(|| files(file, 0)),
                paused: is_paused.then_some(paused),
                ..LocalDecisions::default()
            };
            cluster.inherit(member, decisions, files(file, 0));
        }
        cluster.heal();
        cluster
    };
    let rolled_back = upgraded([(0, 1, false); 3]);
    assert!(rolled_back.running() == [Some(0); 3] && rolled_back.row().candidate.is_none());
    let paused = upgraded([(0, 1, false), (0, 1, false), (0, 1, true)]);
    assert!(paused.running() == [Some(0); 3] && paused.row().review.is_paused());
    let differing = upgraded([(0, 1, false), (1, 1, false), (0, 1, false)]);
    assert_eq!(differing.running(), [Some(0), Some(1), Some(0)]);
    assert_eq!(differing.members[0].state.obstacle(differing.row()), Some(Obstacle::Disagreement));

    // One member had paused the version that the others run.
    let mut split = upgraded([(0, 1, true), (1, 1, false), (1, 1, false)]);
    split.members[1].state.stored.push(files(0, 0));
    split.members[1].state.previous = Some(Some(files(0, 0).id()));
    split.commit(&RowProposal::Rollout(model::roll_back(split.row().serial)));
    split.settle();
    assert_eq!(split.running(), [Some(0), Some(0), None]);
}

fn install(row: &DesiredPlugin, number: u64, signature: u64) -> Option<DesiredPlugin> {
    let version = files(number, signature);
    apply_version_op(Some(row), &VersionOp::Install { version, approved: None, replaces: true })
}

#[test]
fn installing_states_the_wanted_version_and_a_signature_is_no_part_of_it() {
    let candidate = install(&DesiredPlugin::default(), 0, 1).unwrap();
    assert_eq!(install(&candidate, 0, 1), None);
    let active = apply_op(Some(&candidate), &PluginOp::Activate { serial: 1 }).unwrap();
    assert_eq!((install(&active, 0, 1), install(&active, 0, 0)), (None, None));
    let resigned = install(&install(&active, 1, 1).unwrap(), 0, 2).unwrap();
    assert_eq!((&resigned.active, &resigned.candidate), (&Some(files(0, 2)), &None));
    let old_file = VersionOp::Offer { version: files(0, 1), replaces: true };
    assert_eq!(apply_version_op(Some(&resigned), &old_file), None);
}

#[test]
fn the_row_forgets_the_oldest_version_that_it_does_not_name() {
    let first = install(&DesiredPlugin::default(), 0, 0).unwrap();
    let mut row = apply_op(Some(&first), &PluginOp::Activate { serial: 1 }).unwrap();
    for number in 1..=MAX_KNOWN_VERSIONS as u64 {
        row = install(&row, number, 0).unwrap();
    }
    assert_eq!([0, 1, 2].map(|number| row.knows(&files(number, 0).id())), [true, false, true]);
    assert_eq!(row.known.len(), MAX_KNOWN_VERSIONS);
}
