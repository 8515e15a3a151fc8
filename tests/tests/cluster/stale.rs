//! A member that is behind the others leaves its clients and checks to them, and marks what may be stale.

use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::node::binary;
use muster_tests::observe::{
    ELECTION_TIMEOUT, assert_withdrawn, raft_metadata, wait_for_fitness, wait_for_leader,
};
use muster_tests::wait::{ensure, pause};
use muster_tests::{Cluster, Grpc, Node, Request, eventually};
use std::process::Command;
use std::time::Duration;

const CONFIGS: &str = "/nacos/v1/cs/configs";
const READINESS: &str = "/nacos/actuator/health/readiness";
const OUT_OF_DATE: &str = "the durable data of this node is out of date";
/// The bound in the manual is 20 s; the rest allows for a busy machine.
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(60);

fn config(id: &str) -> String {
    format!("{CONFIGS}?dataId={id}&group=G")
}

fn persistent_instance(service: &str) -> String {
    format!("/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.9&port=1&ephemeral=false")
}

#[track_caller]
fn wait_for_readiness(node: &Node, status: u16) {
    eventually(WITHDRAWAL_TIMEOUT, || {
        let reply = node.get(READINESS);
        ensure(reply.status == status, || format!("{} {}", reply.status, reply.body))
    });
}

#[test]
fn follower_with_a_full_disk_accepts_credentials_only_for_metrics_until_it_has_caught_up() {
    let cluster = Cluster::start_with(3, |config| config.text("access", "clients", "login"));
    let leader = wait_for_leader(&cluster, 3);
    let (leader, full) = (cluster.node(leader), cluster.node((leader + 1) % 3));
    bootstrap_admin(leader);
    let admin = UserSession::admin(leader);
    let admin_at_full = UserSession { node: full, token: admin.token.clone() };
    let key =
        admin.send("POST", "/nacos/v3/admin/muster/access/key?name=ci&permissions=public:*:*%3Drw").data();
    let key = UserSession { node: full, token: key["key"].as_str().unwrap().to_owned() };
    admin.send("POST", &format!("{}&content=old", config("app"))).is(200, "true");
    eventually(ELECTION_TIMEOUT, || {
        ensure(key.send("GET", &config("app")).body == "old", || "not yet".into())
    });

    full.limit_file_growth(Some(1 << 20));
    let large = format!("accessToken={}&content={}", admin.token, "x".repeat(2 << 20));
    leader.send(&Request::new("POST", config("large")).form(large).long_poll()).is(200, "true");
    admin.send("POST", &format!("{}&content=new", config("app"))).is(200, "true");
    admin.send("DELETE", "/nacos/v3/admin/muster/access/key?name=ci").data();
    let through = Request::new("POST", format!("{}&accessToken={}", persistent_instance("db"), admin.token));
    let reply = full.send(&through.long_poll());
    assert!(reply.status >= 500, "acknowledged, but not readable: {}", reply.body);

    wait_for_readiness(full, 503);
    for id in ["app", "large"] {
        admin_at_full.send("GET", &config(id)).has(503, OUT_OF_DATE).has(503, "its disk is full");
    }
    let ephemeral = "/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port=80";
    key.send("POST", ephemeral).has(503, OUT_OF_DATE);
    key.send("GET", "/nacos/v3/admin/muster/status").has(503, OUT_OF_DATE);
    let metrics = admin_at_full.send("GET", "/nacos/metrics");
    metrics.has(200, "muster_data_current 0");
    assert!(!metrics.body.contains("muster_services_down"), "alerts take the maximum of all members");
    assert_ne!(key.send("GET", "/nacos/metrics").status, 200, "the key lacks the permission");
    // The CLI signs with the node's key file, which is not durable data.
    let (code, output, errors) = muster(full, &["status"]);
    assert!(code == Some(1) && output.contains("is stale and has sent its clients"), "{output}{errors}");
    assert_eq!(leader.get(READINESS).status, 200);

    full.limit_file_growth(None);
    wait_for_readiness(full, 200);
    admin_at_full.send("GET", &config("app")).is(200, "new");
    assert_eq!(key.send("POST", ephemeral).status, 403);
}

#[test]
fn member_cut_off_from_the_leader_sends_its_clients_away_unless_it_is_isolated() {
    let cluster = Cluster::start(3);
    // On a busy machine the third member may become the leader. Then the cut link no longer leads to the leader.
    let (cut, naming, listener, poll) = eventually(WITHDRAWAL_TIMEOUT * 2, || {
        cluster.wait_all_ready();
        let leader = wait_for_leader(&cluster, 3);
        let cut = (leader + 1) % 3;
        let node = cluster.node(cut);
        let term = raft_metadata(node)["term"].clone();
        node.post(format!("{}&content=old", config("app"))).is(200, "true");
        assert_eq!(node.get(config("app")).header("muster-stale"), None);
        let naming = Grpc::connect(node.grpc()).set_up(SETUP);
        let listener = Grpc::connect(node.grpc()).set_up(&SETUP.replace("naming", "config"));

        cluster.cut_link(leader, cut);
        cluster.node(leader).post(format!("{}&content=new", config("app"))).is(200, "true");
        let poll =
            Request::new("POST", format!("{CONFIGS}/listener")).header("Long-Pulling-Timeout", "60000");
        let poll = node.send(&poll.form("Listening-Configs=other%02G%02%01").long_poll());
        if raft_metadata(node)["term"] != term {
            cluster.heal(cut);
            return Err(format!("member {cut} took part in an election after term {term}"));
        }
        Ok((cut, naming, listener, poll))
    });
    let node = cluster.node(cut);
    poll.has(503, OUT_OF_DATE);
    assert_withdrawn(node);
    // A pause of the process is no word from the leader.
    node.pause_while(|| pause(Duration::from_millis(400)));
    pause(Duration::from_millis(100));
    assert_eq!(raft_metadata(node)["leader"].as_str().unwrap_or_default(), "");
    node.get(config("app")).has(503, "does not hear from the leader");
    assert_eq!(node.get("/nacos/v3/admin/muster/status").data()["lag"], "withdrawn");
    naming.wait_for(ELECTION_TIMEOUT, |message| message.kind == "ConnectResetRequest");
    naming.call("ServiceQueryRequest", "{}").fails("ErrorResponse", 500, 301);
    for client in [naming, listener] {
        eventually(WITHDRAWAL_TIMEOUT, || {
            ensure(client.is_stream_closed(), || "it is still connected".into())
        });
    }
    // The others have taken over its checks. Nothing listens at these ports.
    let other = cluster.all().find(|other| other.addr != node.addr).unwrap();
    for port in 1..=12 {
        other
            .post(format!("/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.9&port={port}&ephemeral=false"))
            .ok();
    }
    eventually(WITHDRAWAL_TIMEOUT, || {
        let list = other.get("/nacos/v1/ns/instance/list?serviceName=db&healthyOnly=true").value();
        ensure(list["hosts"].as_array().is_some_and(Vec::is_empty), || list.to_string())
    });

    cluster.isolate(cut);
    wait_for_readiness(node, 200);
    let reply = node.get(config("app"));
    assert!(reply.is(200, "old").header("muster-stale").is_some_and(|reason| reason.contains("up to entry")));
    assert_eq!(node.get("/nacos/v3/admin/muster/status").data()["lag"], "serving");

    cluster.heal(cut);
    eventually(ELECTION_TIMEOUT, || {
        let reply = node.get(config("app"));
        ensure(reply.body == "new" && reply.header("muster-stale").is_none(), || reply.body.clone())
    });
}

/// Runs the CLI against `node`. Returns the exit code, standard output and standard error.
fn muster(node: &Node, arguments: &[&str]) -> (Option<i32>, String, String) {
    let server = format!("http://127.0.0.1:{}", node.port());
    let output =
        Command::new(binary()).args(arguments).args(["--server", &server]).output().expect("muster starts");
    (
        output.status.code(),
        String::from_utf8(output.stdout).expect("text"),
        String::from_utf8(output.stderr).expect("text"),
    )
}

#[test]
fn restarted_member_without_quorum_serves_on_but_refuses_what_it_cannot_know() {
    let mut cluster = Cluster::start(3);
    wait_for_leader(&cluster, 3);
    cluster.node(2).post(persistent_instance("before")).ok();
    cluster.node(2).post(format!("{CONFIGS}?dataId=app&group=DEFAULT_GROUP&content=old")).is(200, "true");
    assert_eq!(muster(cluster.node(2), &["config", "get", "app"]).2, "");
    cluster.stop(2);
    wait_for_leader(&cluster, 3);
    cluster.node(0).delete(persistent_instance("before")).ok();
    cluster.node(0).post(persistent_instance("meanwhile")).ok();
    cluster.isolate(2);
    cluster.revive(2);
    let node = cluster.node(2);

    let get = |path: &str, service: &str| {
        let names = format!("serviceName={service}&key={service}&clusterName=DEFAULT&ip=127.0.0.9&port=1");
        node.get(format!("/nacos{path}?{names}&pageNo=1&pageSize=9&withInstances=true"))
    };
    let instance_lists = [
        "/v1/ns/catalog/instances",
        "/v1/ns/catalog/services",
        "/v1/ns/instance/statuses",
        "/v2/ns/catalog/instances",
        "/v3/admin/ns/instance/list",
        "/v3/admin/ns/service/list",
        "/v3/admin/muster/services/detail",
        "/v3/admin/muster/explain/subscriber",
    ];
    let lookups =
        ["/v1/ns/service", "/v1/ns/catalog/service", "/v3/admin/ns/service", "/v3/admin/muster/explain"];
    let requests = instance_lists.iter().map(|path| (path, "before"));
    for (path, service) in
        requests.chain(instance_lists.iter().chain(&lookups).map(|path| (path, "meanwhile")))
    {
        let reply = get(path, service);
        assert_eq!(reply.status, 503, "{path} of {service}: {}", reply.body);
    }
    node.put(persistent_instance("meanwhile")).has(503, "not up to date");
    node.get("/nacos/v3/admin/cs/config?dataId=none&groupName=G").has(503, "may exist");

    for path in ["/v1/ns/service/list", "/v1/ns/service", "/v1/console/namespaces"] {
        let reply = get(path, "before");
        assert!(reply.status == 200 && reply.header("muster-stale").is_some(), "{path}: {}", reply.body);
    }
    for command in [&["config", "get", "app"][..], &["config", "list"], &["service", "list"]] {
        let (code, output, errors) = muster(node, command);
        assert!(code == Some(0) && !output.contains("warning"), "{command:?}: {output}{errors}");
        assert_eq!(errors.matches("may be out of date").count(), 1, "{command:?}: {errors}");
    }

    wait_for_fitness(node, "isolated");
    assert_eq!(node.get(READINESS).status, 200);
    node.post("/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port=80").ok();
    assert_eq!(get("/v1/ns/instance/list", "meanwhile").status, 503);
}
