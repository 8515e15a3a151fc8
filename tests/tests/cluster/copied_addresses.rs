//! New nodes whose `node.address` does not lead to them.

use crate::outsiders::wait_for_output;
use muster_tests::observe::{assert_withdrawn, wait_for_fitness};
use muster_tests::ports::free_port;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually, never};
use std::time::Duration;
use tempfile::TempDir;

const DEADLINE: Duration = Duration::from_secs(60);
const CONFIG: &str = "/nacos/v1/cs/configs?dataId=orders&group=shop";

/// Machines at 127.0.0.N that all use the same port, and one member list.
struct Machines {
    port: u16,
    directory: TempDir,
}

impl Machines {
    fn listing(hosts: &[u8]) -> Self {
        let machines = Self { port: free_port(), directory: TempDir::new().expect("a directory") };
        machines.list(hosts);
        machines
    }

    fn address(&self, host: u8) -> String {
        format!("127.0.0.{host}:{}", self.port)
    }

    fn list(&self, hosts: &[u8]) {
        let list: Vec<_> = hosts.iter().map(|host| self.address(*host)).collect();
        let new = self.directory.path().join("new");
        std::fs::write(&new, list.join("\n")).expect("written");
        std::fs::rename(new, self.directory.path().join("list")).expect("renamed");
    }

    /// Returns the settings of the machine `host`, with the address of the machine `advertised`.
    fn settings(&self, host: u8, advertised: u8) -> Config {
        Config::new()
            .text("http", "bind", &self.address(host))
            .text("node", "address", &format!("127.0.0.{advertised}"))
            .text("lookup", "type", "file")
            .text("lookup.settings", "file", &self.directory.path().join("list").to_string_lossy())
            .text("cluster", "secret", "Marked-Secret of the members")
    }
}

fn voters(node: &Node) -> Vec<String> {
    let status = node.get("/nacos/v3/admin/core/ops/raft").data();
    status["members"].as_array().into_iter().flatten().map(ToString::to_string).collect()
}

#[test]
fn node_with_a_copied_or_dead_address_is_named_and_replaces_nobody_until_it_is_corrected() {
    let machines = Machines::listing(&[1, 2, 3]);
    let mut members = [1, 2, 3].map(|host| Node::with(machines.settings(host, host)));
    wait_for_output(&members[0], "status", 0, &[]);
    let before = voters(&members[0]);
    machines.list(&[1, 2, 3, 4]);
    let wait_until_named = |members: &[Node], advertised, cause| {
        let addresses = [4, advertised].map(|host| machines.address(host));
        let text = format!("{} is not connected: its node.address, {}, {cause}", addresses[0], addresses[1]);
        for member in members {
            wait_for_output(member, "status", 1, &[&text]);
        }
    };

    let mut new = Node::with(machines.settings(4, 9));
    wait_until_named(&members, 9, "is not reachable");
    // One of the three is the leader.
    for host in [1, 2, 3] {
        new.stop();
        new.start_again_with(machines.settings(4, host));
        wait_until_named(&members, host, "leads to another node");
    }
    wait_for_output(&new, "status", 1, &["it does not reach this node at its node.address"]);
    assert_withdrawn(&new);
    members[2].stop();
    wait_until_named(&members[..2], 3, "is not reachable");
    members[2].start_again();
    wait_for_fitness(&members[2], "fit");
    assert_eq!(voters(&members[0]), before);

    new.stop();
    new.start_again_with(machines.settings(4, 4));
    wait_for_output(&new, "status", 0, &[]);
    assert_eq!(voters(&new).len(), 4);
}

#[test]
fn nodes_with_the_address_of_a_standalone_node_found_no_group() {
    let machines = Machines::listing(&[1, 2, 3]);
    let mut original = Node::with(Config::new().text("http", "bind", &machines.address(1)));
    original.post(format!("{CONFIG}&content=kept")).is(200, "true");
    let mut new = [(2, 1), (3, 3)].map(|(host, advertised)| Node::with(machines.settings(host, advertised)));
    let assert_no_group = |new: &[Node; 2]| {
        never(Duration::from_secs(3), || {
            let statuses = new.each_ref().map(|node| node.get(CONFIG).status);
            ensure(statuses == [503; 2], || format!("{statuses:?}"))
        });
    };
    assert_no_group(&new);
    new[1].stop();
    new[1].start_again_with(machines.settings(3, 1));
    assert_no_group(&new);

    original.stop();
    original.start_again_with(machines.settings(1, 1));
    wait_for_output(&original, "status", 1, &["leads to another node"]);
    assert_no_group(&new);
    original.get(CONFIG).is(200, "kept");
}

#[test]
fn single_founder_with_the_address_of_another_node_founds_no_group() {
    let machines = Machines::listing(&[1, 2]);
    let copy = Node::with(machines.settings(2, 1).set("cluster", "bootstrap-expect", "1"));
    eventually(DEADLINE, || ensure(copy.log().contains("so it founds no raft group"), || copy.log()));
    assert_eq!(copy.get(CONFIG).status, 503);
}

#[test]
#[ignore = "needs the last release, which `tests/run upgrade` builds"]
fn empty_member_of_the_last_release_is_refused_after_an_upgrade() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let release = std::env::var("MUSTER_RELEASE_BIN").expect("run by tests/run upgrade");
    let machines = Machines::listing(&[1, 2]);
    let members = [1, 2].map(|host| Node::with(machines.settings(host, host)));
    wait_for_output(&members[0], "status", 0, &[]);
    // The last release cannot apply this command.
    wait_for_output(&members[0], "instance drain 127.0.0.9 --until-undo --force", 0, &[]);
    machines.list(&[1, 2, 3]);
    let old = Node::with(machines.settings(3, 3).with_program(Some(release.into())));
    wait_for_output(&members[0], "status", 1, &["which cannot read the cluster's data"]);
    assert_eq!((old.get(CONFIG).status, voters(&members[0]).len()), (503, 2));
}
