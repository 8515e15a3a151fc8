//! Event hooks on one node, with the bundled `webhook` and local receivers.

use crate::common::{LONG_LIVED, register, secs};
use muster_tests::secrets::MARKER;
use muster_tests::target::HttpTarget;
use muster_tests::tls::TlsFiles;
use muster_tests::wait::ensure;
use muster_tests::webhook::{Posted, Receiver};
use muster_tests::{Config, Node, encode, eventually, requests};
use serde_json::{Value, json};
use std::time::Instant;

fn hook(name: &str, options: &str, settings: &str) -> String {
    format!(
        "[[hook]]\nname = \"{name}\"\nplugin = \"webhook\"\nretry-delay = \"100ms\"\n{options}\nsettings = {{ {settings} }}\n"
    )
}

fn json_hook(receiver: &Receiver, options: &str) -> String {
    hook("ops", &format!("batch-delay = \"50ms\"\n{options}"), &format!("url = \"{}\"", receiver.url()))
}

fn publish(node: &Node, data_id: &str) {
    requests::publish(node, data_id, "private-text");
}

#[track_caller]
fn wait_requests(receiver: &Receiver, count: usize) -> Vec<Posted> {
    eventually(secs(60.0), || {
        Some(receiver.requests()).filter(|all| all.len() >= count).ok_or_else(|| "too few requests".into())
    })
}

fn kinds(receiver: &Receiver) -> Vec<Value> {
    receiver.events().iter().map(|event| event["kind"].clone()).collect()
}

#[test]
fn failed_check_is_delivered_with_its_reason_and_a_restart_is_silent() {
    let (receiver, target) = (Receiver::start(), HttpTarget::open(200));
    let config = Config::new().set("health", "fall", "1").set("health", "rise", "1").text(
        "health",
        "first-delay",
        "100ms",
    );
    let config = config.text("health", "first-spread", "100ms").text("health", "min-interval", "300ms").text(
        "health",
        "max-interval",
        "300ms",
    );
    let options = "services = [\"ord*\"]\nmetadata-keys = [\"role\"]";
    let mut node = Node::with(config.text("health", "timeout", "10s").append(&json_hook(&receiver, options)));
    let instance = format!("serviceName=orders&ip=127.0.0.1&port={}&ephemeral=false", target.port);
    node.post("/nacos/v1/ns/service?serviceName=orders&ephemeral=false").ok();
    let checker = encode(r#"{"type":"HTTP","path":"/health"}"#);
    node.put(format!("/nacos/v1/ns/cluster?serviceName=orders&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true&healthChecker={checker}")).ok();
    node.post(format!("/nacos/v1/ns/instance?{instance}")).ok();
    // No event: the hook does not select this service, whose instance fails its check.
    node.post("/nacos/v1/ns/instance?serviceName=other&ip=127.0.0.1&port=1&ephemeral=false").ok();
    eventually(secs(60.0), || ensure(target.requests().len() >= 2, || "not checked yet".into()));

    target.set_status(503);
    let fields = &receiver.wait_for("instance.unhealthy")["fields"];
    assert_eq!(
        json!([fields["serviceName"], fields["port"], fields["cause"]]),
        json!(["orders", target.port.to_string(), "check"])
    );
    assert!(fields["message"].as_str().unwrap().contains("503") && fields["code"].is_string(), "{fields}");
    receiver.wait_for("service.down");
    node.put(format!(
        "/nacos/v1/ns/instance?{instance}&metadata={}",
        encode(r#"{"role":"primary","token":"t"}"#)
    ))
    .ok();
    let fields = &receiver.wait_for("instance.metadata")["fields"];
    assert_eq!(json!([fields["after.role"], fields["after.token"]]), json!(["primary", null]));
    publish(&node, "a.yaml");
    receiver.wait_for("config.published");

    node.stop();
    node.start_again();
    target.set_status(200);
    receiver.wait_for("service.up");
    let expected = [
        "instance.unhealthy",
        "service.down",
        "instance.metadata",
        "config.published",
        "instance.healthy",
        "service.up",
    ];
    assert_eq!(kinds(&receiver), expected);
    assert!(receiver.requests().iter().all(|request| !request.body.contains("private-text")));
}

#[test]
fn hanging_receiver_blocks_nothing_and_gets_the_latest_events_when_it_returns() {
    let receiver = Receiver::start();
    receiver.respond(0, "");
    let node = Node::with(Config::new().append(&json_hook(&receiver, "max-queued = 5\ntimeout = \"2s\"")));
    publish(&node, "c0");
    let first = wait_requests(&receiver, 1).remove(0).json();
    (1..=20).for_each(|number| publish(&node, &format!("c{number}")));
    register(&node, "orders", "127.0.0.9", LONG_LIVED);
    eventually(secs(60.0), || {
        let dropped = node.metric(r#"muster_hook_dropped_events_total{hook="ops",reason="overflow"}"#);
        ensure(dropped == 15.0, || format!("{dropped} events were dropped"))
    });
    let failure = eventually(secs(60.0), || {
        let status = node.get("/nacos/v3/admin/muster/status").data();
        status["pluginFailures"]["items"].get(0).cloned().ok_or_else(|| status.to_string())
    });
    assert_eq!(
        json!([failure["kind"], failure["plugin"], failure["target"]]),
        json!(["hook", "webhook", "ops"])
    );
    eventually(secs(60.0), || ensure(node.log().contains("dropped the oldest events"), || node.log()));

    receiver.respond(200, "");
    receiver.wait_until(|event| event["fields"]["dataId"] == "c20");
    let mut events = receiver.events();
    events.dedup();
    assert_eq!(events[0], first["events"][0], "a retry has the same id");
    let ids: Vec<_> = events.iter().map(|event| &event["fields"]["dataId"]).collect();
    assert_eq!(ids, ["c0", "c16", "c17", "c18", "c19", "c20"]);
    assert_eq!(
        receiver.requests().last().unwrap().json()["events"].as_array().unwrap().len(),
        5,
        "one batch"
    );
    eventually(secs(60.0), || {
        ensure(node.metric(r#"muster_hook_delivered_events_total{hook="ops"}"#) == 6.0, || {
            "not counted".into()
        })
    });
    assert_eq!(node.get("/nacos/v3/admin/muster/status").data()["pluginFailures"]["total"], 0);
}

/// The URLs and secrets contain the marker, which no log line may show.
#[test]
fn chat_presets_retry_after_their_errors() {
    let presets = [
        ("slack", "/text", (500, "rollup_error"), "ok"),
        ("dingtalk", "/text/content", (200, r#"{"errcode":310000}"#), r#"{"errcode":0}"#),
        ("feishu", "/content/text", (200, r#"{"code":19021}"#), r#"{"code":0}"#),
        ("wecom", "/text/content", (200, r#"{"errcode":93000}"#), r#"{"errcode":0}"#),
    ];
    let receivers = presets.map(|_| Receiver::start());
    let mut config = Config::new().env("MUSTER_LOG", "debug").text("secrets", "sign", MARKER);
    for ((format, _, (status, body), _), receiver) in presets.iter().zip(&receivers) {
        receiver.respond(*status, body);
        config = config.text("secrets", format, &format!("{}?access_token={MARKER}", receiver.url()));
        let secret = if matches!(*format, "dingtalk" | "feishu") { ", secret = \"secret:sign\"" } else { "" };
        let settings = format!(
            "url = \"secret:{format}\", format = \"{format}\", authorization = \"secret:sign\"{secret}"
        );
        config = config.append(&hook(format, "batch-delay = \"0s\"\nmin-interval = \"0s\"", &settings));
    }
    let node = Node::with(config);
    publish(&node, "a.yaml");
    for ((format, pointer, _, success), receiver) in presets.iter().zip(&receivers) {
        let request = wait_requests(receiver, 2).remove(1);
        receiver.respond(200, success);
        let delivered = format!("muster_hook_delivered_events_total{{hook=\"{format}\"}}");
        eventually(secs(60.0), || {
            ensure(node.metric(&delivered) == 1.0, || format!("{format}: not delivered"))
        });
        let body = request.json();
        let text = body.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        assert!(text.starts_with("Muster\nConfiguration a.yaml (public/G) was published"), "{body}");
        let query = request.target.strip_prefix(&format!("/hook?access_token={MARKER}")).unwrap();
        assert_eq!(query.starts_with("&timestamp=") && query.contains("&sign="), *format == "dingtalk");
        assert_eq!(body["sign"].is_string(), *format == "feishu");
        assert!(request.header("authorization") == MARKER);
    }
    assert!(node.log().contains("error 310000") && !node.log().contains(MARKER));
}

#[test]
fn refused_message_holds_back_no_later_alert() {
    let (server, bot) = (Receiver::start(), Receiver::start());
    server.refuse("forbidden", 500, "");
    bot.respond(200, r#"{"code":0}"#);
    bot.refuse("forbidden", 200, r#"{"code":99999}"#);
    let chat = hook("chat", "batch-delay = \"0s\"", &format!("url = \"{}\", format = \"feishu\"", bot.url()));
    let node = Node::with(Config::new().append(&json_hook(&server, "")).append(&chat));
    publish(&node, "forbidden");
    wait_requests(&server, 1);
    wait_requests(&bot, 1);
    publish(&node, "later");

    server.wait_until(|event| event["fields"]["dataId"] == "later");
    let messages = wait_requests(&bot, 3);
    assert!(messages[1].body.contains("1 config.published") && messages[1].body.contains("error 99999"));
    assert!(messages[2].body.contains("Configuration later"), "{messages:?}");
    // The refused event was set aside, not dropped.
    server.refuse("forbidden", 200, "");
    server.wait_until(|event| event["fields"]["dataId"] == "forbidden");
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the test measures a timer")]
fn chat_format_waits_between_messages_and_merges_what_arrives() {
    let bot = Receiver::start();
    let settings = format!("url = \"{}\", format = \"slack\"", bot.url());
    let node = Node::with(Config::new().append(&hook("chat", "batch-delay = \"0s\"", &settings)));
    let started = Instant::now();
    (0..30).for_each(|number| publish(&node, &format!("c{number}")));
    let messages = eventually(secs(60.0), || {
        let messages = bot.requests();
        let lines: usize = messages.iter().map(|message| message.body.matches("was published").count()).sum();
        ensure(lines == 30, || format!("{lines} events")).map(|()| messages.len())
    });
    assert!(secs(messages as f64 - 1.0) <= started.elapsed(), "{messages} in {:?}", started.elapsed());
}

#[test]
fn restart_keeps_undelivered_events_and_reports_instances_that_did_not_return() {
    // A single receiver that recovers could still accept a request of the killed node.
    let (failing, receiver) = (Receiver::start(), Receiver::start());
    failing.respond(503, "");
    let config = |to: &Receiver| Config::new().append(&json_hook(to, "").replace("100ms", "1s"));
    let mut node = Node::with(config(&failing));
    register(&node, "orders", "127.0.0.9", LONG_LIVED);
    // A stopping node allows only a second for writing this file.
    eventually(secs(60.0), || {
        let text = std::fs::read_to_string(node.data().join("remembered.jsonl")).unwrap_or_default();
        ensure(text.contains("127.0.0.9"), || format!("not among the last-known instances: {text}"))
    });
    publish(&node, "c0");
    let first = wait_requests(&failing, 1).remove(0).json();
    (1..5).for_each(|number| publish(&node, &format!("c{number}")));
    node.stop();
    let saved = node.data().join("undelivered-events.jsonl");
    let text = std::fs::read_to_string(&saved).unwrap();
    std::fs::write(&saved, text + "damaged\n").unwrap();
    // A crash before they are delivered does not lose them either.
    node.start_again();
    node.kill();

    // The hold must outlast the start, during which no events are derived.
    node.start_again_with(config(&receiver).text("naming", "restart-hold", "10s"));
    receiver.wait_for("service.down");
    let events = receiver.events();
    assert_eq!(events[0], first["events"][0], "the id and the time are the same");
    let subjects: Vec<_> =
        events.iter().map(|event| event["fields"].get("dataId").unwrap_or(&event["kind"])).collect();
    assert_eq!(subjects, ["c0", "c1", "c2", "c3", "c4", "instance.unhealthy", "service.down"]);
    assert!(node.log().contains("skipped damaged lines"), "{}", node.log());
    eventually(secs(60.0), || ensure(!saved.exists(), || "the file remains".into()));
}

/// The proxy's password is the marker, which no log line may show.
#[test]
fn only_a_hook_with_the_setting_uses_a_proxy() {
    let files = TlsFiles::new();
    let (proxy, behind, direct) = (Receiver::start_proxy(&files), Receiver::start(), Receiver::start());
    proxy.respond(407, "");
    let authority = format!("localhost:{}", behind.address().port());
    let options = "batch-delay = \"0s\"\nproxy = \"secret:proxy\"";
    let config = Config::new()
        .env("MUSTER_LOG", "debug")
        .env("HTTP_PROXY", &format!("http://{}", proxy.address()))
        .text("secrets", "proxy", &format!("http://ops:{MARKER}@{}", proxy.address()))
        .set("secrets", "ca", &format!("{{ file = {:?} }}", files.path("ca.pem")))
        .append(&hook("plain", options, &format!("url = \"http://{authority}/plain?a=b\"")))
        .append(&hook("tls", options, &format!("url = \"https://{authority}/tls\", tls-ca = \"secret:ca\"")))
        .append(&hook("untrusted", options, &format!("url = \"https://{authority}/untrusted\"")))
        .append(&json_hook(&direct, ""));
    let node = Node::with(config);
    publish(&node, "a.yaml");
    direct.wait_for("config.published");
    let wait_log = |hook: &str, reason: &str| {
        let is_match = |line: &str| line.contains(&format!("hook=\"{hook}\"")) && line.contains(reason);
        eventually(secs(60.0), || ensure(node.log().lines().any(is_match), || node.log()));
    };
    let refusal = format!("proxy {}: refused the request with status 407", proxy.address());
    ["plain", "tls"].into_iter().for_each(|hook| wait_log(hook, &refusal));

    proxy.respond(200, "");
    let accepted = |target: &str| {
        eventually(secs(60.0), || {
            let is_match = |request: &Posted| request.status == 200 && request.target == target;
            proxy.requests().into_iter().find(is_match).ok_or_else(|| format!("no request for {target}"))
        })
    };
    for target in [format!("http://{authority}/plain?a=b"), authority.clone()] {
        assert!(accepted(&target).header("proxy-authorization").starts_with("Basic b3BzO"));
    }
    let tunnelled = accepted("/tls");
    assert_eq!(tunnelled.json()["events"][0]["kind"], "config.published");
    assert_eq!((tunnelled.header("host"), tunnelled.header("proxy-authorization")), (&*authority, ""));
    wait_log("untrusted", "TLS");
    assert!(proxy.requests().iter().all(|request| !request.target.contains("untrusted")));
    assert!(behind.requests().is_empty() && !node.log().contains(MARKER));
}
