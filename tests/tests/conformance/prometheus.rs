//! Prometheus HTTP service discovery, and Nacos's metric names.

use crate::common::{grpc_register, grpc_subscribe, secs};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::secrets::MARKER;
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, Reply, Request, encode, eventually};
use serde_json::{Value, json};

const INSTANCE: &str = "/nacos/v1/ns/instance";
const SCRAPE: &str = "/nacos/actuator/prometheus";

/// Returns the parameter for `metadata`, with timeouts that outlast the test.
fn long_lived(mut metadata: Value) -> String {
    metadata["preserved.heart.beat.timeout"] = "600000".into();
    metadata["preserved.ip.delete.timeout"] = "600000".into();
    format!("metadata={}", encode(&metadata.to_string()))
}

fn register(node: &Node, query: &str) {
    node.post(format!("{INSTANCE}?{query}&{}", long_lived(json!({})))).ok();
}

#[track_caller]
fn targets(reply: &Reply) -> Vec<String> {
    let groups = reply.json();
    let targets = groups.as_array().expect("a list").iter().map(|group| &group["targets"][0]);
    let mut targets: Vec<_> = targets.map(|target| target.as_str().expect("an address").to_owned()).collect();
    targets.sort();
    targets
}

#[test]
fn o016_o017_paths_select_all_instances_a_namespace_or_a_service() {
    let node = Node::start();
    for query in [
        "serviceName=orders&ip=127.0.0.1&port=1",
        "serviceName=orders&groupName=G&ip=127.0.0.1&port=2&healthy=false&clusterName=east",
        "serviceName=a%3Ab&groupName=H&ip=127.0.0.1&port=3&enabled=false",
        "serviceName=orders&namespaceId=dev&ip=%3A%3A1&port=4",
    ] {
        register(&node, query);
    }
    let get = |path: &str| node.get(format!("/nacos/prometheus{path}"));
    let [one, two, three, four] = ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3", "[::1]:4"];
    for (path, expected) in [
        ("", &[one, two, three, four][..]),
        ("/", &[one, two, three, four]),
        ("/namespaceId/public", &[one, two, three]),
        ("/namespaceId/dev/", &[four]),
        ("/namespaceId/public/service/orders", &[one, two]),
        ("/namespaceId/public/service/a%3Ab", &[three]),
        ("/namespaceId/public/service/unknown", &[]),
        ("/namespaceId/unknown", &[]),
    ] {
        assert_eq!(targets(&get(path)), expected, "{path}");
    }
    let reply = get("/namespaceId/public/service/G@@orders");
    assert!(reply.header("content-type").unwrap().starts_with("application/json"));
    let labels = json!({
        "__meta_clusterName": "east", "__meta_nacos_namespace": "public", "__meta_nacos_group": "G",
        "__meta_nacos_service": "orders", "__meta_nacos_healthy": "false", "__meta_nacos_enabled": "true",
        "preserved_heart_beat_timeout": "600000", "preserved_ip_delete_timeout": "600000",
    });
    assert_eq!(reply.json(), json!([{"targets": [two], "labels": labels}]));
    for path in ["/namespaceId/public/orders", "/namespaceId/public/service", "/namespaceId/%ff"] {
        get(path).has(404, "expected /prometheus");
    }
    let named = r#"muster_service_down{namespace="public",group="G",service="orders"}"#;
    assert_eq!(
        ["muster_unhealthy_instances", "muster_services_down", named].map(|name| node.metric(name)),
        [1.0; 3]
    );
}

#[test]
fn a_large_list_of_targets_is_compressed_on_request() {
    let node = Node::start();
    (1..=2_001).for_each(|port| register(&node, &format!("serviceName=web&ip=127.0.0.1&port={port}")));
    let request = muster_tests::Request::new("GET", "/nacos/prometheus");
    let plain = node.send(&request).json();
    let compressed = node.send(&request.header("Accept-Encoding", "gzip"));
    assert_eq!(compressed.header("content-encoding"), Some("gzip"));
    let inflated: Value =
        serde_json::from_reader(flate2::read::GzDecoder::new(&compressed.file[..])).unwrap();
    assert!(inflated == plain && plain[2_000].is_object());
}

#[test]
fn a_service_is_down_once_it_has_lost_all_its_instances() {
    let node = Node::start();
    let provider = Grpc::connect(node.grpc()).set_up(SETUP);
    for service in ["ledger", "orders"] {
        grpc_register(&provider, service, "127.0.0.1");
    }
    register(&node, "serviceName=orders&ip=127.0.0.2&port=1");
    register(&node, "serviceName=retired&ip=127.0.0.2&port=1");
    node.delete(format!("{INSTANCE}?serviceName=retired&ip=127.0.0.2&port=1")).ok();
    let expect_down = |expected: &[&str]| {
        eventually(secs(60.0), || {
            let text = node.get("/metrics").body;
            let down: Vec<_> =
                text.lines().filter_map(|line| line.strip_prefix("muster_service_down")).collect();
            ensure(down == expected, || format!("{down:?}"))
        });
    };
    // The node compares states ten times a second, so an instance that leaves sooner is no loss.
    eventually(secs(60.0), || {
        let history = node.get("/nacos/v3/admin/muster/history/instances?serviceName=ledger").data();
        ensure(history["service"]["state"] == "healthy", || history.to_string())
    });
    expect_down(&[]);
    drop(provider);
    expect_down(&[r#"{namespace="public",group="DEFAULT_GROUP",service="ledger"} 1"#]);
    register(&node, "serviceName=ledger&ip=127.0.0.3&port=1");
    expect_down(&[]);
}

#[test]
fn o018_metadata_keys_become_distinct_ordinary_labels() {
    let node = crate::common::node();
    let labels = [
        ("app_version", "app_version"),
        ("app-version", "app_version_2"),
        ("app.version", "app_version_3"),
        ("k8s.io/zone", "k8s_io_zone"),
        ("3d", "metadata_3d"),
        ("版本", "u7248u672c"),
        ("__address__", "metadata___address__"),
        ("..scheme..", "metadata___scheme__"),
        ("__meta_clusterName", "metadata___meta_clusterName"),
    ];
    let metadata: Value = labels.iter().map(|(key, _)| (*key, format!("\"{key}\"\n"))).collect();
    let service = muster_tests::name("labelled");
    node.post(format!("{INSTANCE}?serviceName={service}&ip=127.0.0.1&port=1&{}", long_lived(metadata))).ok();
    let found =
        node.get(format!("/nacos/prometheus/namespaceId/public/service/{service}")).json()[0]["labels"]
            .take();
    for (key, label) in labels {
        assert_eq!(found[label], format!("\"{key}\"\n"), "{found}");
    }
    assert_eq!(found["__meta_clusterName"], "DEFAULT");
}

#[test]
fn a_node_that_has_just_started_never_reports_an_empty_list() {
    let with_hold = |hold| Config::new().text("naming", "restart-hold", hold);
    let mut node = Node::with(with_hold("10m"));
    node.get("/nacos/prometheus").has(503, "has just started");
    node.stop();
    node.start_again_with(with_hold("0s"));
    node.get("/nacos/prometheus").is(200, "[]");
    node.stop();
    node.start_again_with(with_hold("10m"));
    register(&node, "serviceName=orders&ip=127.0.0.1&port=1");
    node.stop();
    node.start_again();
    assert_eq!(targets(&node.get("/nacos/prometheus")), ["127.0.0.1:1"], "the last-known instance");
}

#[test]
fn o019_o021_discovery_needs_a_login_even_with_anonymous_metrics() {
    let node = start_with_auth(Config::new().set("access", "anonymous-metrics", "true"));
    let admin = UserSession::admin(&node);
    for (port, namespace, service) in [(1, "dev", "orders"), (2, "dev", "billing"), (3, "prod", "orders")] {
        let instance = format!("namespaceId={namespace}&serviceName={service}&ip=127.0.0.1&port={port}");
        admin.send("POST", &format!("{INSTANCE}?{instance}&{}", long_lived(json!({})))).ok();
    }
    let reader = admin.create_user("reader", &[("dev:*:naming/orders", "r")]);
    let basic = |target: &str, password: &str| {
        let credentials = format!("Basic {}", STANDARD.encode(format!("reader:{MARKER}-{password}")));
        node.send(&Request::new("GET", target).header("Authorization", &credentials))
    };
    for path in ["", "/namespaceId/dev", "/namespaceId/dev/service/orders"] {
        let target = format!("/nacos/prometheus{path}");
        assert_eq!([node.get(&target).status, basic(&target, "wrong").status], [403; 2], "{path}");
        for reply in [basic(&target, "reader"), reader.send("GET", &target)] {
            assert_eq!(targets(&reply), ["127.0.0.1:1"], "{path}");
        }
    }
    reader.send("GET", "/nacos/prometheus/namespaceId/prod/service/orders").is(200, "[]");
    node.get(SCRAPE).has(200, "nacos_monitor");
    node.get("/metrics").has(200, "muster_up 1");
}

/// Waits until one scrape has all these samples.
#[track_caller]
fn wait_samples(node: &Node, samples: &[String]) -> String {
    eventually(secs(60.0), || {
        let text = node.get(SCRAPE).body;
        let missing: Vec<_> =
            samples.iter().filter(|sample| !text.lines().any(|line| line == *sample)).collect();
        ensure(missing.is_empty(), || format!("{missing:#?}\nin\n{text}")).map(|()| text)
    })
}

fn monitor(module: &str, name: &str, value: i32) -> String {
    format!(r#"nacos_monitor{{module="{module}",name="{name}"}} {value}"#)
}

#[test]
fn o020_nacos_metric_names_have_real_values() {
    // The daily counts restart at local midnight, so select a zone in which it is about noon.
    let zone = format!("UTC{}", (muster_tests::wait::now_ms() / 3_600_000 % 24).cast_signed() - 12);
    let node = Node::with(Config::new().env("TZ", &zone));
    let idle =
        wait_samples(&node, &[monitor("naming", "avgPushCost", -1), monitor("naming", "leaderStatus", 1)]);
    assert!(idle.contains("\ngrpc_server_requests_seconds_count{"), "{idle}");
    assert!(!idle.contains("jvm_") && !node.get("/metrics").body.contains("nacos_"), "{idle}");

    let config = "/nacos/v1/cs/configs?group=G&dataId=";
    node.post(format!("{config}app&content=a")).is(200, "true");
    node.get(format!("{config}app")).is(200, "a");
    assert_eq!([node.get(format!("{config}missing")).status, node.get(config).status], [404, 400]);
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    client.call("ConfigQueryRequest", r#"{"dataId":"app","group":"G"}"#).ok("ConfigQueryResponse");
    let listen =
        json!({"listen": true, "configListenContexts": [{"dataId": "later", "group": "G", "md5": ""}]});
    assert_eq!(client.call("ConfigBatchListenRequest", &listen.to_string()).json["success"], true);
    grpc_register(&client, "orders", "127.0.0.1");
    grpc_subscribe(&client, "orders");
    register(&node, "serviceName=orders&ip=127.0.0.2&port=1");
    eventually(secs(60.0), || {
        let text = node.get(SCRAPE).body;
        let is_measured = |name| !text.contains(&monitor("naming", name, -1));
        ensure(is_measured("avgPushCost") && is_measured("maxPushCost"), || text.clone())
    });

    std::thread::scope(|scope| {
        let poll =
            Request::new("POST", "/nacos/v1/cs/configs/listener").header("Long-Pulling-Timeout", "60000");
        let poll = poll.form("Listening-Configs=later%02G%02%01").long_poll();
        let http = node.http();
        let poll = scope.spawn(move || http.send(&poll));
        let mut expected = vec![
            monitor("config", "configCount", 1),
            monitor("config", "publish", 1),
            monitor("config", "getConfig", 3),
            monitor("config", "longPolling", 1),
            monitor("core", "longConnection", 1),
            monitor("naming", "serviceCount", 1),
            monitor("naming", "ipCount", 2),
            monitor("naming", "subscriberCount", 1),
        ];
        expected.extend([
            r#"nacos_config_subscriber{version="v1"} 1"#,
            r#"nacos_config_subscriber{version="v2"} 1"#,
            r#"nacos_timer_seconds_count{module="config",name="readConfigRt"} 3"#,
            r#"nacos_exception_total{module="config",name="illegalArgument"} 1"#,
            r#"http_server_requests_seconds_count{method="GET",outcome="CLIENT_ERROR",status="404",uri="/v1/cs/configs"} 1"#,
            r#"http_server_requests_seconds_count{method="POST",outcome="SUCCESS",status="200",uri="/v1/ns/instance"} 1"#,
            r#"grpc_server_requests_seconds_count{requestClass="InstanceRequest",success="true"} 1"#,
        ].map(String::from));
        wait_samples(&node, &expected);
        client.stop_replying();
        node.post(format!("{config}later&content=b")).is(200, "true");
        poll.join().unwrap().has(200, "later");
    });
    let text =
        wait_samples(&node, &[monitor("config", "longPolling", 0), monitor("config", "notifyClientTask", 1)]);
    assert!(!text.contains(r#"uri="/v1/cs/configs/listener""#), "long polls are not timed: {text}");
    drop(client);
    wait_samples(
        &node,
        &[monitor("config", "notifyClientTask", 0), r#"nacos_config_subscriber{version="v2"} 0"#.into()],
    );
}
