//! The stream of events, recent events and the health history.

use crate::common::{LONG_LIVED, beat, grpc_register, instance_body, node, register, secs};
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::openapi::OpenApi;
use muster_tests::sse::EventStream;
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, addr, encode, eventually, name};
use serde_json::{Value, json};
use std::sync::OnceLock;

const API: &str = "/nacos/v3/admin/muster";

fn open(node: &Node, headers: &[(&str, &str)]) -> EventStream {
    let mut stream = EventStream::open(node, headers);
    assert_eq!((stream.status, stream.read().map(|(name, _)| name)), (200, Some("ready".into())));
    stream
}

/// Returns the data of a response, after checking it against the OpenAPI document.
#[track_caller]
fn get(node: &Node, path: &str) -> Value {
    static DOCUMENT: OnceLock<OpenApi> = OnceLock::new();
    let target = format!("{API}{path}");
    DOCUMENT.get_or_init(|| OpenApi::of(node)).data("GET", &target, &node.get(&target))
}

fn pick(value: &Value, keys: &[&str]) -> Value {
    keys.iter().map(|key| value[key].clone()).collect()
}

#[test]
fn stream_resumes_after_its_last_id_and_ends_at_shutdown() {
    let mut node = Node::start();
    let mut stream = open(&node, &[]);
    node.post("/nacos/v1/cs/configs?dataId=a.yaml&group=G&content=private-text").is(200, "true");
    let published = stream.wait_for("config.published");
    assert_eq!(
        pick(&published, &["namespaceId", "groupName", "dataId", "count"]),
        json!(["public", "G", "a.yaml", 1])
    );
    assert!(!published.to_string().contains("private-text"));
    node.delete("/nacos/v1/cs/configs?dataId=a.yaml&group=G").is(200, "true");
    let mut resumed = open(&node, &[("Last-Event-ID", &stream.last_id)]);
    assert_eq!(resumed.read().unwrap().1["kind"], "config.deleted");
    node.post("/nacos/v2/console/namespace?namespaceId=team&namespaceName=t").data();
    assert_eq!(resumed.wait_for("namespace.changed")["namespaceId"], "team");

    node.stop();
    resumed.wait_for_end();
    assert!(!node.log().contains("aborting open requests"), "{}", node.log());
    node.start_again();
    assert_eq!(open(&node, &[("Last-Event-ID", &resumed.last_id)]).read().unwrap().0, "reset");
    assert_eq!(node.get(format!("{API}/events/recent")).data()["items"], json!([]));
}

#[test]
fn events_follow_the_current_permissions() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    let reader = admin.create_user("reader", &[("dev:*:*", "r")]);
    assert_eq!(EventStream::open(&node, &[]).status, 403);
    let mut stream = open(&node, &[("Authorization", &format!("Bearer {}", reader.token))]);
    admin.create_user("zebra", &[]);
    for (namespace, name) in [("prod", "zebra"), ("dev", "mine")] {
        let instance = format!("serviceName={name}&namespaceId={namespace}&ip=127.0.0.9&port=80");
        admin.send("POST", &format!("/nacos/v1/ns/instance?{instance}")).ok();
        admin
            .send("POST", &format!("/nacos/v1/cs/configs?dataId={name}&group=G&tenant={namespace}&content=x"))
            .is(200, "true");
    }
    // Events of instances are derived periodically, so they may come before or after that of the configuration.
    let recent = eventually(secs(60.0), || {
        let recent = reader.data(&format!("{API}/events/recent"));
        let has_config = recent["items"].as_array().unwrap().iter().any(|item| item["dataId"] == "mine");
        ensure(has_config, || recent.to_string()).map(|()| recent)
    });
    // A change of the accounts may have reset the stream, so wait for a later event.
    eventually(secs(60.0), || {
        admin
            .send("POST", &format!("/nacos/v1/cs/configs?dataId={}&group=G&tenant=dev&content=x", name("c")));
        ensure(stream.read().unwrap().1["namespaceId"] == "dev", || format!("{:?}", stream.seen))
    });
    let history = eventually(secs(60.0), || {
        let history = reader.data(&format!(
            "{API}/history/services?service=prod@@DEFAULT_GROUP@@zebra&service=dev@@DEFAULT_GROUP@@mine"
        ));
        ensure(history["items"][0]["serviceName"] == "mine", || history.to_string()).map(|()| history)
    });
    assert_eq!(
        reader.send("GET", &format!("{API}/history/instances?namespaceId=prod&serviceName=zebra")).status,
        403
    );

    assert_eq!(admin.send("DELETE", "/nacos/v3/auth/user?username=reader").status, 200);
    stream.wait_for_end();
    let everything = format!("{recent} {history} {:?}", stream.seen);
    assert!(!everything.contains("zebra"), "{everything}");
}

#[test]
fn ten_thousand_lost_instances_are_a_few_messages() {
    let node = Node::with(Config::new().set("naming", "max-instances-per-connection", "10000").set(
        "naming",
        "max-batch-instances",
        "10000",
    ));
    let mut stream = open(&node, &[]);
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let instances: Vec<_> = (1..=10_000).map(|port| json!({"ip": "127.0.0.9", "port": port, "weight": 1.0, "healthy": true, "enabled": true, "ephemeral": true})).collect();
    let body = json!({"namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": "big", "type": "batchRegisterInstance", "instances": instances});
    client.call("BatchInstanceRequest", &body.to_string()).ok("BatchInstanceResponse");
    assert_eq!(stream.wait_for("instance.added")["count"], 10_000);
    drop(client);
    let lost = stream.wait_for("instance.unhealthy");
    assert_eq!(
        pick(&lost, &["serviceName", "count", "cause", "ip"]),
        json!(["big", 10_000, "connection", null])
    );
    stream.wait_for("service.down");
    assert!(stream.seen.len() < 10, "{:?}", stream.seen);
    let recent = get(&node, "/events/recent?limit=2");
    let kinds: Vec<_> =
        recent["items"].as_array().unwrap().iter().map(|item| pick(item, &["kind", "count"])).collect();
    assert_eq!(kinds, [json!(["service.down", 1]), json!(["instance.unhealthy", 10_000])]);
}

#[test]
fn streams_are_limited_and_a_closed_one_frees_its_place() {
    let node = Node::start();
    let mut streams: Vec<_> = (0..64).map(|_| open(&node, &[])).collect();
    assert_eq!((EventStream::open(&node, &[]).status, node.metric("muster_event_streams")), (503, 64.0));
    streams.pop();
    eventually(secs(60.0), || ensure(EventStream::open(&node, &[]).status == 200, || "still full".into()));
}

#[test]
fn history_has_heartbeat_and_connection_causes_but_no_deregistration() {
    let (service, [silent, lost, leaving]) = (name("orders"), [addr(), addr(), addr()]);
    let history = || get(node(), &format!("/history/instances?serviceName={service}"));
    let wait_for = |expected: Value| {
        eventually(secs(60.0), || {
            let history = history();
            let transitions = history["transitions"].as_array().unwrap().iter();
            let seen: Value = transitions.map(|item| pick(item, &["ip", "state", "cause"])).collect();
            ensure(seen.as_array().unwrap().ends_with(expected.as_array().unwrap()), || history.to_string())
        });
    };
    let wait_observed = |count: usize| {
        eventually(secs(60.0), || {
            let history = history();
            let instances = history["instances"].as_array().unwrap().iter();
            ensure(instances.filter(|item| item["strip"]["state"] == "healthy").count() == count, || {
                history.to_string()
            })
        });
    };
    register(node(), &service, &addr(), LONG_LIVED);
    let [first, second] = [&lost, &leaving].map(|ip| {
        let client = crate::common::client();
        grpc_register(&client, &service, ip);
        client
    });
    wait_observed(3);
    second
        .call("InstanceRequest", &instance_body("deregisterInstance", &service, &leaving, ""))
        .ok("InstanceResponse");
    drop((second, first));
    let connection = json!([lost, "unhealthy", "connection"]);
    wait_for(json!([connection]));

    let timeouts = encode(
        r#"{"preserved.heart.beat.timeout":"3000","preserved.heart.beat.interval":"1000","preserved.ip.delete.timeout":"600000"}"#,
    );
    register(node(), &service, &silent, &format!("&metadata={timeouts}"));
    let stopped = json!([silent, "unhealthy", "heartbeat"]);
    wait_for(json!([stopped, connection]));
    let now = history();
    let bars = now["service"]["bars"].as_str().unwrap();
    assert!(bars.len() == 48 && bars.starts_with(&"?".repeat(46)) && bars.ends_with('u'), "{now}");
    assert_eq!(pick(&now["service"], &["state", "since"]), json!(["degraded", now["transitions"][0]["at"]]));
    let changed = get(node(), "/history/services?limit=200");
    assert!(
        changed["items"].as_array().unwrap().iter().any(|item| item["serviceName"] == *service),
        "{changed}"
    );
    assert_eq!(get(node(), "/history/members")["items"][0]["strip"]["state"], "healthy");
    beat(node(), &service, &silent);
    wait_for(json!([[silent, "healthy", "heartbeat"], stopped, connection]));
}
