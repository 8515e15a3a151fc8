//! The rollout drill's deployments: a member is down through a release, the servers change their format, Git
//! reverts the release, pods are replaced one by one, and one server makes the check trap.
//!
//! Clients tell the versions apart: only the second one finds the servers with the new format healthy.
//! `SEEDS=0..3 cargo test -p muster-tests --test cluster rollout_deployments` gives each member each role.

use crate::rollout_accidents::{AT_ONCE, NAME, OBSERVATION_TIME, RIGHT, Site, for_seeds, write_version};
use crate::rollouts::{DOWN, MASTER, TIMEOUT};
use muster_tests::cli::muster_at;
use muster_tests::observe::wait_for_leader;
use muster_tests::wait::{ensure, never};
use muster_tests::{Node, eventually};
use serde_json::Value;
use std::path::PathBuf;

const NEW_FORMAT: &str = "role=master";
/// Every version traps on it.
const ODD: &str = "role:-1";

#[derive(Clone, Copy)]
struct Release {
    variant: &'static str,
    comment: &'static str,
    declared: &'static str,
    /// The number of servers that it finds healthy, once two have the new format.
    healthy: usize,
}

const FIRST: Release = Release { variant: RIGHT, comment: "first", declared: "1.0.0", healthy: 1 };
const HOTFIX: Release = Release { comment: "hotfix", ..FIRST };
const SECOND: Release = Release { variant: "next", comment: "second", declared: "1.1.0", healthy: 3 };

fn write(site: &Site, member: usize, release: Release) -> PathBuf {
    write_version(site.directories[member].path(), &["toml", "wasm"], release.variant, release.comment)
}

/// Checks that the clients of every member get this number of healthy servers.
fn lists_healthy(site: &Site, expected: usize) -> Result<(), String> {
    list_healthy_at(site.cluster.all(), expected)
}

fn list_healthy_at<'a>(members: impl Iterator<Item = &'a Node>, expected: usize) -> Result<(), String> {
    let count = |node: &Node| {
        let list = node.get(format!("/nacos/v1/ns/instance/list?serviceName={NAME}")).json();
        list["hosts"].as_array().into_iter().flatten().filter(|host| host["healthy"] == true).count()
    };
    let counts: Vec<_> = members.map(count).collect();
    ensure(counts.iter().all(|count| *count == expected), || format!("not {expected}: {counts:?}"))
}

fn runs(status: &Value, release: Release) -> bool {
    status["versions"][0]["version"] == release.declared && status["rollout"].is_null()
}

/// Waits until every member runs `release`, and asserts that this lasts.
#[track_caller]
fn assert_deployed(site: &Site, release: Release) {
    site.plugin().wait(|status| runs(status, release));
    eventually(TIMEOUT, || lists_healthy(site, release.healthy));
    never(OBSERVATION_TIME, || lists_healthy(site, release.healthy));
    assert!((0..3).all(|member| runs(&site.status(member), release)));
}

#[track_caller]
fn wait_status(site: &Site, code: i32, text: &str) {
    eventually(TIMEOUT, || {
        let (found, output) = muster_at(site.cluster.node(0), &["status"]);
        ensure(found == Some(code) && output.contains(text), || output)
    });
}

fn release_without(site: &mut Site, absent: usize) {
    site.cluster.kill(absent);
    wait_for_leader(&site.cluster, 3);
    write(site, absent, HOTFIX);
    let [other, gate] = [(absent + 1) % 3, (absent + 2) % 3];
    write(site, other, SECOND);
    site.command(gate, &["install", &write(site, gate, SECOND).to_string_lossy(), "--wait"]);
    assert!([other, gate].iter().all(|member| runs(&site.status(*member), SECOND)), "the gate opened early");
    site.servers[2..].iter().for_each(|server| server.set(NEW_FORMAT));
    let others_are_right = |site: &Site| {
        list_healthy_at([other, gate].map(|at| site.cluster.node(at)).into_iter(), SECOND.healthy)
    };
    eventually(TIMEOUT, || others_are_right(site));
    site.cluster.revive(absent);
    // Until it has the new version, it probes with the old one.
    never(OBSERVATION_TIME, || others_are_right(site));
    site.wait_whole();
    assert_deployed(site, SECOND);
    wait_status(site, 0, "is not known to declare a higher version");
    write(site, absent, SECOND);
}

fn revert(site: &Site, gate: usize) {
    let files = [0, 1, 2].map(|member| write(site, member, FIRST));
    site.command(gate, &["install", &files[gate].to_string_lossy(), "--wait"]);
    assert_deployed(site, FIRST);
}

fn replace_pods(site: &mut Site, first: usize, release: Release) {
    for member in (first..first + 3).map(|member| member % 3) {
        site.cluster.stop(member);
        write(site, member, release);
        site.cluster.revive(member);
        site.wait_whole();
    }
}

/// The servers have the new format by now, so the second version differs from the first.
fn accept_second(site: &Site) {
    let status = site.plugin().wait(|status| status["rollout"]["stage"] == "paused");
    wait_status(site, 1, "is paused");
    let [active, candidate] = [0, 1].map(|nth| status["versions"][nth]["sha256"].as_str().expect("a digest"));
    let (code, output) = muster_at(site.cluster.node(1), &["plugin", "accept", NAME, "--digest", active]);
    assert!(code == Some(1) && output.contains("is another version"), "{output}");
    lists_healthy(site, FIRST.healthy).expect("the active version stays in charge");
    site.command(1, &["accept", NAME, "--digest", candidate]);
}

fn trap_on_one_server(site: &Site) {
    site.servers[3].set(ODD);
    eventually(TIMEOUT, || {
        let faults = [0, 1, 2].map(|member| site.status(member)["versions"][0]["faults"].clone());
        ensure(faults.iter().any(|faults| faults["plugin.quarantined"].is_u64()), || format!("{faults:?}"))
    });
    for server in &site.servers[1..3] {
        for (reply, healthy) in [(DOWN, 2), (MASTER, 3)] {
            server.set(reply);
            // Shorter than the back-off.
            eventually(TIMEOUT / 9, || lists_healthy(site, healthy));
        }
    }
}

#[test]
fn every_member_runs_the_version_that_was_deployed_last() {
    for_seeds(|seed| {
        Site::start(AT_ONCE, seed % 2 == 1, None).watch(|site| {
            release_without(site, seed % 3);
            revert(site, (seed + 1) % 3);
            replace_pods(site, seed, SECOND);
            accept_second(site);
            assert_deployed(site, SECOND);
            replace_pods(site, seed + 1, FIRST);
            assert_deployed(site, FIRST);
            replace_pods(site, seed + 2, SECOND);
            accept_second(site);
            assert_deployed(site, SECOND);
            wait_status(site, 0, "The cluster is healthy.");
            trap_on_one_server(site);
        });
    });
}
