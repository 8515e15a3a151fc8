//! Limits on the requests and the state of services, instances and subscriptions.

use crate::common::{
    LONG_LIVED, admin_list, grpc_register, grpc_subscribe, instance_body, list, node, register, service_body,
};
use muster_tests::grpc::{Message, Payload, SETUP};
use muster_tests::process::run;
use muster_tests::udp::Subscriber;
use muster_tests::{Config, Grpc, Node, Request, encode, name};
use prost::Message as _;
use serde_json::json;
use std::process::Command;
use std::time::Duration;

const BATCH: &str = "/nacos/v1/ns/instance/metadata/batch";

fn limited_node(limits: &[(&str, &str)]) -> Node {
    Node::with(limits.iter().fold(Config::new(), |config, (key, value)| config.set("naming", key, value)))
}

fn connect(node: &Node) -> Grpc {
    Grpc::connect(node.grpc()).set_up(SETUP)
}

#[track_caller]
fn assert_refused(response: &Message, text: &str) {
    assert!(response.json["errorCode"] == 400 && response.text.contains(text), "{response:?}");
}

fn batch_body(service: &str, instances: &str) -> String {
    service_body(service, &format!(r#","type":"batchRegisterInstance","instances":[{instances}]"#))
}

/// Lets the data segment of the node grow by at most `bytes`; beyond that an allocation aborts it.
fn cap_memory(node: &Node, bytes: u64) {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.id())).expect("it runs");
    let kilobytes = status
        .lines()
        .find_map(|line| line.strip_prefix("VmData:")?.split_whitespace().next()?.parse::<u64>().ok());
    let limit = kilobytes.expect("a size") * 1024 + bytes;
    run(
        Command::new("prlimit").args([format!("--pid={}", node.id()), format!("--data={limit}")]),
        Duration::from_secs(30),
    );
}

#[test]
fn oversized_requests_take_little_memory_while_others_are_answered() {
    let node = Node::start();
    register(&node, "orders", "127.0.0.1", LONG_LIVED);
    let client = connect(&node);
    cap_memory(&node, 512 << 20);
    let form = |method, path: &str, form: String| node.send(&Request::new(method, path).form(form));
    let oversized = || {
        for (pattern, reason) in
            [(r"\w".repeat(300_000), "at most 1024 bytes"), (r"(\w{99}){99}".into(), "size limit")]
        {
            for parameter in ["serviceNameParam", "groupNameParam"] {
                form("POST", "/nacos/v1/ns/catalog/services", format!("{parameter}={pattern}"))
                    .has(400, reason);
            }
        }
        let long = "a".repeat(2_000);
        node.get(format!("/nacos/v1/ns/service/names?expr={long}")).has(400, "at most 1024 bytes");
        node.get(format!("/nacos/v3/admin/ns/service/list?serviceNameParam={long}"))
            .has(400, "at most 1024 bytes");
        let pairs = format!("serviceName=s&ip=127.0.0.1&port=1&metadata={}", "a=1,".repeat(1 << 20));
        form("POST", "/nacos/v1/ns/instance", pairs).has(400, "should not exceed 1024");
        let instances = ["{}"; 1 << 16].repeat(16).join(",");
        form("PUT", BATCH, format!("serviceName=orders&metadata=a=1&instances=[{instances}]"))
            .has(400, "max-batch-instances");
        assert_refused(
            &client.call("BatchInstanceRequest", &batch_body("s", &instances)),
            "max-batch-instances",
        );
        let unknown_field = service_body("orders", &format!(r#","unknown":[{}0]"#, "[0],".repeat(1 << 20)));
        assert_eq!(client.call("ServiceQueryRequest", &unknown_field).hosts(), ["127.0.0.1:8080=true"]);
    };
    let growth = node.peak_growth(|| {
        std::thread::scope(|scope| {
            let sender = scope.spawn(oversized);
            while !sender.is_finished() {
                assert_eq!(list(&node, "orders", "")["hosts"][0]["ip"], "127.0.0.1");
                muster_tests::wait::pause(Duration::from_millis(20));
            }
        });
    });
    assert!(growth < 100 << 20, "{growth}");
}

#[test]
fn instances_are_limited_per_batch_connection_and_address() {
    let node = limited_node(&[
        ("max-batch-instances", "2"),
        ("max-instances-per-connection", "3"),
        ("max-instances-per-address", "4"),
    ]);
    let client = connect(&node);
    let batch = |count| {
        let instances: Vec<_> =
            (0..count).map(|port| format!(r#"{{"ip":"127.0.0.1","port":{port}}}"#)).collect();
        client.call("BatchInstanceRequest", &batch_body("a", &instances.join(",")))
    };
    assert_refused(&batch(3), "naming.max-batch-instances");
    batch(2).ok("BatchInstanceResponse");
    grpc_register(&client, "b", "127.0.0.1");
    let extra = client.call("InstanceRequest", &instance_body("registerInstance", "c", "127.0.0.1", ""));
    assert_refused(&extra, "naming.max-instances-per-connection");

    register(&node, "c", "127.0.0.2", LONG_LIVED);
    let target = "/nacos/v1/ns/instance?serviceName=c&ip=127.0.0.3&port=1";
    node.post(target).has(400, "naming.max-instances-per-address");
    let beat = encode(r#"{"ip":"127.0.0.3","port":1}"#);
    node.put(format!("/nacos/v1/ns/instance/beat?serviceName=c&beat={beat}"))
        .has(400, "naming.max-instances-per-address");
    register(&node, "c", "127.0.0.2", LONG_LIVED);
    node.send(&Request::new("POST", target).header("X-Forwarded-For", "127.0.0.9")).ok();
}

#[test]
fn subscriptions_are_limited_per_connection_and_address() {
    let node =
        limited_node(&[("max-subscriptions-per-connection", "1"), ("max-subscriptions-per-address", "2")]);
    let client = connect(&node);
    grpc_subscribe(&client, "a");
    let extra = client.call("SubscribeServiceRequest", &service_body("b", r#","subscribe":true"#));
    assert_refused(&extra, "naming.max-subscriptions-per-connection");

    let udp = Subscriber::new();
    for (service, subscribers) in [("b", 1), ("c", 0)] {
        register(&node, service, "127.0.0.1", LONG_LIVED);
        let poll = format!("/nacos/v1/ns/instance/list?serviceName={service}&udpPort={}", udp.port());
        let polled = node.send(&Request::new("GET", poll).agent("Nacos-Java-Client:v1.4.8")).json();
        assert_eq!(polled["hosts"][0]["ip"], "127.0.0.1", "it gets its list in any case");
        assert_eq!(
            node.get(format!("/nacos/v1/ns/service/subscribers?serviceName={service}")).json()["count"],
            subscribers
        );
    }
}

#[test]
fn stored_data_is_limited_but_opens_whole_under_lower_limits() {
    let mut node = Node::start();
    let persistent = |service: &str, port| {
        format!("/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.1&port={port}&ephemeral=false")
    };
    let cluster = |name: &str| {
        let checker = encode(r#"{"type":"NONE"}"#);
        format!(
            "/nacos/v1/ns/cluster?serviceName=a&clusterName={name}&checkPort=1&useInstancePort4Check=true&healthChecker={checker}"
        )
    };
    for service in ["a", "b"] {
        node.post(persistent(service, node.port())).ok();
        node.put(cluster(service)).ok();
    }
    node.stop();
    let limits =
        ["max-services-per-namespace", "max-persistent-instances-per-namespace", "max-clusters-per-service"];
    node.start_again_with(limits.iter().fold(Config::new(), |config, key| config.set("naming", key, "1")));

    assert_eq!(node.get("/nacos/v1/ns/catalog/services?hasIpCount=true").json()["count"], 2);
    node.post(persistent("a", node.port())).ok();
    node.put(cluster("b")).ok();
    node.put(cluster("c")).has(400, "naming.max-clusters-per-service");
    node.post(persistent("a", node.grpc().port())).has(400, "naming.max-persistent-instances-per-namespace");
    node.post("/nacos/v1/ns/service?serviceName=c").has(400, "naming.max-services-per-namespace");
    node.post("/nacos/v1/ns/instance?serviceName=c&ip=127.0.0.1&port=1")
        .has(400, "naming.max-services-per-namespace");
    node.post("/nacos/v1/ns/service?serviceName=c&namespaceId=other").ok();
}

#[test]
fn metadata_does_not_outgrow_its_limit_through_batches() {
    let (service, value) = (name("batched"), "v".repeat(400));
    register(node(), &service, "127.0.0.1", LONG_LIVED);
    let put = |key: &str| node().put(format!("{BATCH}?serviceName={service}&metadata={key}%3D{value}"));
    let replies = std::thread::scope(|scope| {
        ["a", "b", "c", "d", "e", "f"]
            .map(|key| scope.spawn(move || (key, put(key))))
            .map(|thread| thread.join().unwrap())
    });
    let (accepted, refused): (Vec<_>, Vec<_>) = replies.iter().partition(|(_, reply)| reply.status == 200);
    assert_eq!(accepted.len(), 2);
    refused[0].1.has(400, "naming.metadata-limit");
    assert_eq!(put(accepted[0].0).status, 200, "replacing a value adds nothing");
}

#[test]
fn updates_of_absent_instances_are_limited() {
    let node = limited_node(&[("max-absent-instances-per-service", "1"), ("metadata-expiry", r#""1h""#)]);
    register(&node, "s", "127.0.0.1", LONG_LIVED);
    let update = |ip| node.put(format!("/nacos/v1/ns/instance?serviceName=s&ip={ip}&port=8080&weight=2"));
    update("127.0.0.2").ok();
    update("127.0.0.3").has(400, "naming.max-absent-instances-per-service");
    update("127.0.0.2").ok();
    update("127.0.0.1").ok();
}

#[test]
fn retained_values_are_short() {
    let (service, client, long) = (name("retained"), connect(node()), "x".repeat(5_000));
    let subscribe = Payload::new("SubscribeServiceRequest", &service_body(&service, r#","subscribe":true"#));
    client.call_raw("/Request/request", &subscribe.header("app", &long).encode_to_vec()).unwrap();
    let udp = Subscriber::new();
    let poll = format!("/nacos/v1/ns/instance/list?serviceName={service}&udpPort={}", udp.port());
    let agent = format!("Nacos-Java-Client:v1.4.8 {long}");
    node().send(&Request::new("GET", format!("{poll}&app={long}")).agent(&agent)).json();
    let found = node().get(format!("/nacos/v1/ns/service/subscribers?serviceName={service}")).json();
    for subscriber in [&found["subscribers"][0], &found["subscribers"][1]] {
        assert_eq!(subscriber["app"], long[..256]);
        assert!(subscriber["agent"].as_str().unwrap().len() <= 256);
    }

    node()
        .get(format!("/nacos/v1/ns/instance/list?serviceName={service}&clientIP={long}"))
        .has(400, "should not exceed 128");
    let with_id =
        instance_body("registerInstance", &service, "127.0.0.1", &format!(r#","instanceId":"{long}""#));
    assert_refused(&client.call("InstanceRequest", &with_id), "instanceId");
    let selector =
        json!({"type": "label", "expression": format!("CONSUMER.label.{long}=PROVIDER.label.{long}")});
    let form = format!("serviceName={service}&selector={}", encode(&selector.to_string()));
    node()
        .send(&Request::new("POST", "/nacos/v1/ns/service").form(form))
        .has(400, "naming.max-selector-length");
}

#[test]
fn the_last_of_two_equal_keys_counts_in_json_parameters() {
    let selector = encode(r#"{"type":"NoneSelector","type":"none","contextType":"none"}"#);
    for path in ["v1/ns", "v2/ns", "v3/admin/ns"] {
        let target = format!(
            "/nacos/{path}/service?serviceName={}&protectThreshold=0&selector={selector}",
            name("twice")
        );
        node().post(&target).has(200, "ok");
        node().put(&target).has(200, "ok");
    }
    let service = name("twice");
    for ip in ["127.0.0.1", "127.0.0.2"] {
        let beat = format!(r#"{{"ip":"127.0.0.9","ip":"{ip}","port":1,"metadata":{{"k":"0","k":"1"}}}}"#);
        node().put(format!("/nacos/v1/ns/instance/beat?serviceName={service}&beat={}", encode(&beat))).json();
    }
    let batch = |instances| {
        node().put(format!("{BATCH}?serviceName={service}&metadata=k%3D2&instances={}", encode(instances)))
    };
    batch(r#"[{"ip":"127.0.0.1","port":1,"ip":"127.0.0.2","cluster":"X","clusterName":"DEFAULT"}]"#).json();
    batch(r#"[{"ip":"127.0.0.1"}]"#).has(400, "instances must be a JSON array");
    let hosts = admin_list(node(), &service);
    assert_eq!([&hosts[0]["metadata"]["k"], &hosts[1]["metadata"]["k"]], ["1", "2"]);
}

#[test]
fn one_namespace_cannot_take_all_fuzzy_patterns() {
    let node = limited_node(&[("max-fuzzy-patterns", "3"), ("max-fuzzy-patterns-per-node", "4")]);
    let (ann, bob) = (connect(&node), connect(&node));
    let watch = |client: &Grpc, pattern: &str| {
        let body = json!({"groupKeyPattern": pattern, "watchType": "WATCH"}).to_string();
        client.call("NamingFuzzyWatchRequest", &body).json["errorCode"].clone()
    };
    assert_eq!(
        ["a>>*>>1", "a>>*>>2", "a>>*>>3", "a>>*>>4"].map(|pattern| watch(&ann, pattern)),
        [0, 0, 0, 50_310]
    );
    assert_eq!(["b>>*>>1", "b>>*>>2"].map(|pattern| watch(&bob, pattern)), [0, 0]);
    muster_tests::eventually(Duration::from_secs(30), || {
        muster_tests::wait::ensure(ann.is_stream_closed(), || "still connected".into())
    });
    assert!(!bob.is_stream_closed());
}
