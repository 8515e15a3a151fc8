//! Every member reads another site by itself, and only a member with a quorum serves one.

use muster_tests::cli::muster_at;
use muster_tests::grpc::SETUP;
use muster_tests::observe::{ELECTION_TIMEOUT, hosts, wait_all_list_host};
use muster_tests::sites::{status, table, url, wait_for_copies, wait_until_saved};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Grpc, Node, eventually};
use serde_json::json;

/// Registers an instance that lasts as long as the returned connection.
fn register(node: &Node, service: &str, ip: &str) -> Grpc {
    let body = json!({
        "groupName": "DEFAULT_GROUP", "serviceName": service, "type": "registerInstance",
        "instance": {"ip": ip, "port": 80, "ephemeral": true},
    });
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    client.call("InstanceRequest", &body.to_string()).ok("InstanceResponse");
    client
}

#[test]
fn member_without_a_quorum_reads_but_does_not_serve_and_each_restarts_from_its_own_file() {
    let mut east = Node::with(Config::new());
    let site = table("east", &[url(east.port())]);
    let mut west = Cluster::start_with(3, |config| config.append(&site));
    let urls: Vec<_> = west.all().map(|member| url(member.port())).collect();
    east.write_settings(Config::new().append(&table("west", &urls)));
    east.signal("HUP");
    let url = wait_for_copies(&east, "west", 0)["url"].clone();
    let read = urls.iter().position(|one| url == **one).unwrap();
    let other = west.node((read + 1) % 3);
    let _providers = [register(&east, "pay", "127.0.1.1"), register(other, "web", "127.0.2.1")];
    wait_all_list_host(&west, "pay", "127.0.1.1");
    wait_for_copies(&east, "west", 1);
    let (code, output) = muster_at(west.node(0), &["site", "list"]);
    let rows = output.lines().filter(|line| line.starts_with("east")).count();
    assert_eq!((code, rows), (Some(0), 3), "{output}");

    west.isolate(read);
    eventually(ELECTION_TIMEOUT, || {
        let reply = west.node(read).get("/nacos/v3/admin/muster/serving?namespace=*&service=*");
        ensure(reply.status == 503, || reply.body)
    });
    eventually(ELECTION_TIMEOUT, || {
        let status = status(&east, "west");
        assert_eq!(hosts(&east, "web"), ["127.0.2.1"]);
        ensure(status["url"] != url && status["error"].is_null(), || status.to_string())
    });
    let _provider = register(&east, "mail", "127.0.1.2");
    wait_for_copies(west.node(read), "east", 2);
    west.heal(read);

    west.all().for_each(|member| wait_until_saved(member, "east", "127.0.1.2"));
    east.kill();
    (0..3).for_each(|index| west.kill(index));
    std::fs::remove_dir_all(west.node(2).data().join("sites")).unwrap();
    west.revive_all();
    west.wait_all_ready();
    for member in [0, 1].map(|index| west.node(index)) {
        assert_eq!(hosts(member, "pay"), ["127.0.1.1"]);
        assert_eq!(status(member, "east")["silent"], true);
    }
    assert_eq!(status(west.node(2), "east")["copies"], 0);
}

#[test]
fn an_evacuation_is_refused_while_a_member_has_no_copies() {
    let east = Node::with(Config::new());
    let site = table("east", &[url(east.port())]);
    let mut west = Cluster::start(3);
    let mut read_east = |index| {
        west.stop(index);
        west.revive_with(index, |config| config.append(&site));
        west.wait_all_ready();
    };
    [0, 1].into_iter().for_each(&mut read_east);
    let _providers = [register(&east, "pay", "127.0.1.1"), register(west.node(0), "pay", "127.0.2.1")];
    wait_all_list_host(&west, "pay", "127.0.2.1");
    (0..2).for_each(|index| drop(wait_for_copies(west.node(index), "east", 1)));
    let evacuate = ["site", "evacuate", "--service", "pay"];
    let refusal = "the callers at these members would stay, for lack of copies";
    eventually(ELECTION_TIMEOUT, || {
        let (code, output) = muster_at(west.node(0), &[&evacuate[..], &["--dry-run"]].concat());
        ensure(code == Some(1) && output.contains(refusal), || output)
    });

    west.kill(2);
    eventually(ELECTION_TIMEOUT, || {
        let (code, output) = muster_at(west.node(0), &evacuate);
        ensure(code == Some(0) && output.contains("it is not known whether the callers at member"), || output)
    });
}
