//! Operator routes aggregate over the cluster on every member, and name the members that did not respond.

use muster_tests::grpc::{SETUP, subscription};
use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::node::binary;
use muster_tests::observe::{ELECTION_TIMEOUT, raft_metadata, wait_all_up, wait_for_leader};
use muster_tests::process::Process;
use muster_tests::target::HttpTarget;
use muster_tests::udp::Subscriber;
use muster_tests::wait::{ensure, now_ms};
use muster_tests::{Cluster, Config, Grpc, Node, Request, eventually, name};
use serde_json::{Value, json};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
const AGENT: &str = "Nacos-Go-Client:v2.3.5";

/// A name, and a function that panics on a failure.
type NamedCheck = (&'static str, fn(&Cluster));

/// The checks share one cluster. Each closes its connections; the last one isolates a member.
#[test]
fn n169_every_member_reports_on_the_whole_cluster() {
    let frequent_checks = |config: Config| {
        config.text("health", "first-spread", "1s").text("health", "min-interval", "300ms").text(
            "health",
            "max-interval",
            "600ms",
        )
    };
    let cluster = Cluster::start_with(3, frequent_checks);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let checks: [NamedCheck; 8] = [
        ("responsible counts", responsible_counts_add_up),
        ("responsible member", all_name_the_probing_member_and_show_its_history),
        ("subscribers", subscribers_are_merged_then_paged),
        ("explain", a_connection_is_explained_by_its_member),
        ("client details", client_details_come_from_the_connection),
        ("loader", connections_are_counted_and_rebalanced),
        ("member list", every_member_has_a_refresh_time),
        ("isolation", an_isolated_member_is_reported_missing),
    ];
    let fails = |(_, check): &&NamedCheck| catch_unwind(AssertUnwindSafe(|| check(&cluster))).is_err();
    let failed: Vec<_> = checks.iter().filter(fails).map(|(name, _)| *name).collect();
    assert!(failed.is_empty(), "failed checks: {failed:?}");
}

fn responsible_counts_add_up(cluster: &Cluster) {
    let service = name("orders");
    let client = connect(cluster.node(1));
    register(&client, &service);
    for port in 1..=6 {
        let instance = format!("serviceName={}&ip=127.0.0.9&port={port}&ephemeral=false", name("db"));
        cluster.node(0).post(format!("/nacos/v1/ns/instance?{instance}")).ok();
    }
    eventually(DEADLINE, || {
        let metrics = |node: &Node| node.get("/nacos/v1/ns/operator/metrics?onlyStatus=false").json();
        let all: Vec<Value> = cluster.all().map(metrics).collect();
        let sum = |key: &str| all.iter().filter_map(|entry| entry[key].as_u64()).sum::<u64>();
        let keys = ["clientCount", "instanceCount", "responsibleClientCount", "responsibleInstanceCount"];
        ensure(keys.map(sum) == [21, 21, 7, 7], || format!("{all:?}"))
    });
}

fn all_name_the_probing_member_and_show_its_history(cluster: &Cluster) {
    let (service, target) = (name("db"), HttpTarget::open(200));
    let address = format!("ip=127.0.0.1&port={}", target.port);
    cluster
        .node(0)
        .post(format!("/nacos/v1/ns/instance?serviceName={service}&{address}&ephemeral=false"))
        .ok();
    let explain = format!("/nacos/v3/admin/muster/explain?serviceName={service}&{address}");
    let has_history = |data: &Value| data["probe"]["history"][0]["outcome"] == "passed";
    eventually(DEADLINE, || {
        let probes =
            |index: &usize| has_history(&data(cluster.node(*index), &format!("{explain}&aggregation=false")));
        let prober = cluster.running().find(probes).ok_or("no member has probed it")?;
        for index in cluster.running() {
            let node = cluster.node(index);
            let v1 = |query: String| node.get(format!("/nacos/v1/ns/operator/distro/{query}")).json();
            let explained = data(node, &explain);
            let named = [
                v1(format!("client?{address}"))["responsibleServer"].clone(),
                v1(format!("server?serviceName={service}"))["responsibleServer"].clone(),
                data(node, &format!("/nacos/v3/admin/ns/client/distro?{address}"))["responsibleServer"]
                    .clone(),
                explained["judgedBy"].clone(),
            ];
            let expected = address_of(cluster, index, prober);
            ensure(named.iter().all(|entry| *entry == expected), || format!("{named:?}, not {expected}"))?;
            let is_full = has_history(&explained) && explained["judgedHere"] == (index == prober);
            ensure(is_full && explained["missingMembers"].is_null(), || explained.to_string())?;
            let (success, text) =
                muster_explain(node, &["instance", &service, &format!("127.0.0.1:{}", target.port)]);
            ensure(success && text.contains("verdicts    passed") && text.contains(&expected), || {
                text.clone()
            })?;
        }
        Ok(())
    });
}

fn subscribers_are_merged_then_paged(cluster: &Cluster) {
    let service = name("pay");
    let clients = [0, 1, 1].map(|index| connect(cluster.node(index)));
    clients.iter().for_each(|client| client.subscribe(&service, ""));
    let udp = Subscriber::new();
    let v1 = format!("/nacos/v1/ns/service/subscribers?serviceName={service}");
    let v3 = format!("/nacos/v3/admin/ns/service/subscribers?serviceName={service}");
    eventually(DEADLINE, || {
        // One UDP client that polls two members is one subscriber.
        let poll = format!("serviceName={service}&udpPort={}&clientIP=127.0.0.1", udp.port());
        for index in [0, 1] {
            let request = Request::new("GET", format!("/nacos/v1/ns/instance/list?{poll}"));
            cluster.node(index).send(&request.agent("Nacos-Java-Client:v1.4.1")).json();
        }
        let lists: Vec<Value> = cluster.all().map(|node| node.get(&v1).json()).collect();
        let is_complete = lists[0]["count"] == 4 && lists[0]["missingMembers"].is_null();
        ensure(is_complete && lists.iter().all(|list| *list == lists[0]), || format!("{lists:?}"))?;
        for (index, node) in cluster.all().enumerate() {
            let page = data(node, &format!("{v3}&pageSize=1&pageNo={}", index + 1));
            let address = &lists[0]["subscribers"][index]["addrStr"];
            ensure(page["totalCount"] == 4 && page["pageItems"][0]["address"] == *address, || {
                page.to_string()
            })?;
        }
        let local = |node: &Node| node.get(format!("{v1}&aggregation=false")).json()["count"].clone();
        let counts: Vec<Value> = cluster.all().map(local).collect();
        ensure(counts == [2, 3, 0], || format!("{counts:?}"))
    });
    let client_subscribers = format!("/nacos/v2/ns/client/service/subscriber/list?serviceName={service}");
    assert_eq!(cluster.node(2).get(client_subscribers).data(), json!([]));
    cluster.node(2).get(format!("{v3}&aggregation=perhaps")).has(400, "perhaps");
}

fn a_connection_is_explained_by_its_member(cluster: &Cluster) {
    let service = name("pay");
    let client = connect(cluster.node(1));
    register(&client, &service);
    client.subscribe(&service, "SH");
    for index in cluster.running() {
        eventually(DEADLINE, || {
            let (node, holder) = (cluster.node(index), address_of(cluster, index, 1));
            let list = data(
                node,
                &format!("/nacos/v3/admin/muster/explain/subscriber?serviceName={service}&ip=127.0.0.1"),
            );
            let subscriber = json!({"ip": "127.0.0.1", "app": "orders-app", "agent": AGENT, "subscriptions": 1,
                "member": holder, "push": {"state": "acknowledged", "since": null}});
            let is_full = list["subscriber"] == subscriber && list["instances"][0]["leftOutBy"] == "clusters";
            ensure(is_full && list["missingMembers"].is_null(), || list.to_string())?;
            let instance = data(
                node,
                &format!("/nacos/v3/admin/muster/explain?serviceName={service}&ip=127.0.0.7&port=80"),
            );
            ensure(instance["judgedBy"] == holder && instance["judgedHere"] == (index == 1), || {
                instance.to_string()
            })
        });
    }
}

fn client_details_come_from_the_connection(cluster: &Cluster) {
    let service = name("orders");
    let client = connect(cluster.node(1));
    register(&client, &service);
    let publishers = format!("/nacos/v2/ns/client/service/publisher/list?serviceName={service}");
    let publishers = cluster.node(1).get(publishers).data();
    let id = publishers[0]["clientId"].as_str().expect("a publisher");
    for node in cluster.all() {
        for path in ["/nacos/v2/ns/client", "/nacos/v3/admin/ns/client"] {
            eventually(DEADLINE, || {
                let details = data(node, &format!("{path}?clientId={id}"));
                let shown = ["connectType", "appName", "version"].map(|key| details[key].clone());
                ensure(shown == ["GRPC", "orders-app", AGENT], || details.to_string())
            });
        }
    }
}

fn connections_are_counted_and_rebalanced(cluster: &Cluster) {
    let clients = [(); 6].map(|()| connect(cluster.node(1)));
    for index in cluster.running() {
        eventually(DEADLINE, || {
            let v2 = cluster.node(index).get("/nacos/v2/core/loader/cluster").json();
            let v3 = data(cluster.node(index), "/nacos/v3/admin/core/loader/cluster");
            for loads in [&v2, &v3] {
                let numbers = ["memberCount", "metricsCount", "total", "max", "min", "avg"]
                    .map(|key| loads[key].clone());
                ensure(numbers == [3, 3, 6, 6, 0, 2] && loads["completed"] == true, || loads.to_string())?;
            }
            let busy = address_of(cluster, index, 1);
            let detail = items(&v3["detail"]).iter().find(|entry| entry["address"] == busy);
            ensure(detail.is_some_and(|entry| entry["sdkConCount"] == 6), || v3.to_string())
        });
    }
    // The first member forwards the command; the second executes it itself. These clients ignore the reset
    // and stay connected.
    for (index, method, path) in
        [(0, "GET", "/nacos/v2/core/loader"), (1, "POST", "/nacos/v3/admin/core/loader")]
    {
        clients.iter().for_each(Grpc::clear_received);
        let reply = cluster.node(index).send(&Request::new(method, format!("{path}/smartReloadCluster")));
        assert!(reply.body == "Ok" || reply.body.starts_with(r#"{"code":0,"#), "{}", reply.body);
        let mut expected = [0, 0, 2, 2].map(|target| address_of(cluster, index, target));
        expected.sort();
        eventually(DEADLINE, || {
            let resets: Vec<_> =
                clients.iter().map(|client| client.received_of("ConnectResetRequest")).collect();
            let target = |json: &Value| format!("{}:{}", text(&json["serverIp"]), text(&json["serverPort"]));
            let mut targets: Vec<_> = resets.iter().flatten().map(|reset| target(&reset.json)).collect();
            targets.sort();
            ensure(targets == expected && resets.iter().all(|client_resets| client_resets.len() <= 1), || {
                format!("{resets:?}")
            })
        });
    }
}

fn every_member_has_a_refresh_time(cluster: &Cluster) {
    let since = now_ms();
    eventually(DEADLINE, || {
        let all: Vec<Value> = cluster.all().flat_map(members).collect();
        let is_fresh = |member: &Value| member["extendInfo"]["lastRefreshTime"].as_u64() >= Some(since);
        ensure(all.iter().all(is_fresh), || format!("{all:?}"))
    });
}

/// Isolates a follower and queries the leader.
fn an_isolated_member_is_reported_missing(cluster: &Cluster) {
    let queried = wait_for_leader(cluster, 3);
    let (node, isolated) = (cluster.node(queried), (queried + 1) % 3);
    let service = name("pay");
    let clients = [queried, isolated].map(|index| connect(cluster.node(index)));
    clients.iter().for_each(|client| client.subscribe(&service, ""));
    register(&clients[1], &service);
    let explain = format!("/nacos/v3/admin/muster/explain?serviceName={service}&ip=127.0.0.7&port=80");
    eventually(DEADLINE, || ensure(node.get(&explain).status == 200, || "not replicated".into()));
    let address = address_of(cluster, queried, isolated);

    cluster.isolate(isolated);
    eventually(ELECTION_TIMEOUT, || {
        let metadata = raft_metadata(cluster.node(isolated));
        ensure(metadata["leader"].is_null(), || format!("the isolated follower names a leader: {metadata}"))
    });
    let listed =
        || members(node).into_iter().find(|member| member["address"] == address).expect("it is listed");
    let last = eventually(DEADLINE, || {
        Some(listed()).filter(|member| member["state"] != "UP").ok_or("still up".into())
    });
    let group = &last["extendInfo"]["raftMetaData"]["metaDataMap"]["naming_persistent_service_v2"];
    assert!(group["term"].is_u64() && group["leader"].is_null(), "{last}");

    let incomplete = |response: Value| {
        let missing: Vec<_> =
            items(&response["missingMembers"]).iter().map(|entry| text(&entry["member"])).collect();
        if missing == [address.as_str()] { Ok(response) } else { Err(response.to_string()) }
    };
    let get = |target: &str| eventually(DEADLINE, || incomplete(data(node, target)));
    let v1 = format!("/nacos/v1/ns/service/subscribers?serviceName={service}");
    assert_eq!(eventually(DEADLINE, || incomplete(node.get(&v1).json()))["count"], 1);
    assert_eq!(
        get(&format!("/nacos/v3/admin/ns/service/subscribers?serviceName={service}"))["totalCount"],
        1
    );
    let loads = get("/nacos/v3/admin/core/loader/cluster");
    assert_eq!(
        (&loads["completed"], &loads["memberCount"], &loads["metricsCount"]),
        (&json!(false), &json!(3), &json!(2))
    );
    assert_eq!(get(&explain)["silentMillis"], Value::Null);
    get(&format!("/nacos/v3/admin/muster/explain/subscriber?serviceName={service}&ip=127.0.0.1"));
    get("/nacos/v3/admin/cs/listener?ip=127.0.0.1");
    assert_eq!(get("/nacos/v3/admin/muster/explain/listener?ip=127.0.0.1")["silentMembers"], 1);
    node.get("/nacos/v2/core/loader/smartReloadCluster").is(200, "Fail");
    let reload = node.post("/nacos/v3/admin/core/loader/smartReloadCluster");
    reload.has(200, r#""code":30000"#).has(200, &address);
    for arguments in [&["subscriber", &service, "127.0.0.1"][..], &["listener", "127.0.0.1", "-o", "json"]] {
        let (success, text) = muster_explain(node, arguments);
        assert!(!success && text.contains("is incomplete") && text.contains(&address), "{text}");
    }
    assert_eq!(listed()["extendInfo"]["lastRefreshTime"], last["extendInfo"]["lastRefreshTime"]);
}

#[test]
fn permissions_apply_to_data_of_other_members() {
    let cluster = Cluster::start_with(2, |config| config.text("access", "clients", "login"));
    let queried = wait_for_leader(&cluster, 2);
    bootstrap_admin(cluster.node(queried));
    let admin = UserSession::admin(cluster.node(queried));
    let user = admin.create_user("dana", &[("public:*:naming/allowed", "r")]);
    let client = connect(cluster.node(1 - queried));
    for service in ["allowed", "private"] {
        admin.send("POST", &format!("/nacos/v1/ns/service?serviceName={service}")).ok();
        // The other member accepts the token once it has applied the new administrator.
        eventually(DEADLINE, || {
            let reply =
                client.call_with_token(&admin.token, "SubscribeServiceRequest", &subscription(service, ""));
            ensure(reply.json["success"] == true, || reply.text.clone())
        });
    }
    for (route, count) in [
        ("ns/service/subscribers?", "/totalCount"),
        ("muster/explain/subscriber?ip=127.0.0.1&", "/subscriber/subscriptions"),
    ] {
        let get = |service: &str| user.send("GET", &format!("/nacos/v3/admin/{route}serviceName={service}"));
        eventually(DEADLINE, || {
            let reply = get("allowed");
            ensure(reply.value()["data"].pointer(count) == Some(&json!(1)), || reply.body.clone())
        });
        assert_eq!(get("private").status, 403);
    }
    assert_eq!(user.send("POST", "/nacos/v3/admin/core/loader/smartReloadCluster").status, 403);
}

fn connect(node: &Node) -> Grpc {
    Grpc::connect(node.grpc()).set_up(SETUP)
}

/// Registers `127.0.0.7:80`.
fn register(client: &Grpc, service: &str) {
    let body = json!({
        "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": service, "type": "registerInstance",
        "instance": {"ip": "127.0.0.7", "port": 80, "weight": 1.0, "healthy": true, "enabled": true, "ephemeral": true},
    });
    client.call("InstanceRequest", &body.to_string()).ok("InstanceResponse");
}

/// Returns the `data` of a response, whatever its status.
fn data(node: &Node, target: &str) -> Value {
    node.get(target).value()["data"].clone()
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn members(node: &Node) -> Vec<Value> {
    items(&data(node, "/nacos/v1/core/cluster/nodes")).to_vec()
}

/// Returns the address of `member` in the list of `viewer`. It is a proxy's, but the reported Raft port is the member's own.
fn address_of(cluster: &Cluster, viewer: usize, member: usize) -> String {
    let raft_port = (cluster.node(member).port() - 1_000).to_string();
    eventually(DEADLINE, || {
        let all = members(cluster.node(viewer));
        let found = all.iter().find(|entry| entry["extendInfo"]["raftPort"] == raft_port);
        found.map(|entry| text(&entry["address"]).to_owned()).ok_or_else(|| format!("{all:?}"))
    })
}

/// Runs `muster explain`; returns whether it succeeded, and its output.
fn muster_explain(node: &Node, arguments: &[&str]) -> (bool, String) {
    let server = format!("http://127.0.0.1:{}/nacos", node.port());
    let mut command = Command::new(binary());
    command.arg("explain").args(arguments).args(["--server", &server]);
    let (status, output) = Process::start(&mut command, None).finish(DEADLINE);
    (status.success(), output)
}
