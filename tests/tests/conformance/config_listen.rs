//! Change notifications, over HTTP long polls and gRPC connections.

use crate::common::{SHORT_TIMEOUT, client, node, secs};
use muster_tests::grpc::SETUP;
use muster_tests::requests::publish_with;
use muster_tests::wait::{ensure, never};
use muster_tests::{Grpc, Reply, Request, Stopwatch, assert_not_before, encode, eventually, name};
use serde_json::{Value, json};
use std::thread;
use std::time::Duration;

const V1: &str = "/nacos/v1/cs/configs";
/// A timeout that is longer than the test waits: a poll that the node holds to its end fails.
const ENDLESS: Option<&str> = Some("120000");

fn publish(id: &str, tenant: &str, text: &str) {
    publish_with(node(), id, text, &format!("&tenant={tenant}"));
}

/// Long-polls with `lines`. Returns the response and the elapsed time.
fn poll(lines: &str, timeout: Option<&str>, extra: &[(&str, &str)]) -> (Reply, Duration) {
    // The first use starts the shared node, which must not be timed.
    let node = node();
    let clock = Stopwatch::start();
    let body = format!("Listening-Configs={}", encode(lines));
    let mut request = Request::new("POST", format!("{V1}/listener")).form(body);
    for (name, value) in
        timeout.iter().map(|timeout| ("Long-Pulling-Timeout", *timeout)).chain(extra.iter().copied())
    {
        request = request.header(name, value);
    }
    let reply = node.http().send(&request.long_poll());
    (reply, clock.elapsed())
}

/// Returns the listeners of `id`, by address.
fn listeners(id: &str) -> Value {
    node().get(format!("{V1}/listener?dataId={id}&group=G")).json()["lisentersGroupkeyStatus"].clone()
}

#[test]
fn c055_c062_idle_poll_returns_half_a_second_before_its_timeout() {
    let line = format!("{}\u{2}G\u{2}\u{1}", name("none"));
    poll(&line, ENDLESS, &[("Long-Pulling-Timeout-No-Hangup", "true")]).0.is(200, "");
    let (reply, elapsed) = poll(&line, Some("30000"), &[]);
    reply.is(200, "");
    assert_not_before(elapsed, 29.5);
}

#[test]
fn c056_c066_a_poll_is_held_for_ten_seconds_at_least() {
    let (reply, elapsed) = poll(&format!("{}\u{2}G\u{2}\u{1}", name("none")), Some("5000"), &[]);
    reply.is(200, "");
    assert_not_before(elapsed, 10.0);
}

#[test]
fn c057_c058_c059_c060_c061_c067_stale_md5_returns_immediately() {
    let id = name("app");
    publish(&id, "", "x");
    publish(&id, "dev", "x");
    for (line, expected) in [
        (format!("{id}\u{2}G\u{2}old\u{1}"), format!("{id}%02G%01\n")),
        (format!("{id}\u{2}G\u{2}\u{2}dev\u{1}"), format!("{id}%02G%02dev%01\n")),
        (format!("{id}\u{2}G\u{2}\u{2}\u{1}"), format!("{id}%02G%01\n")),
        (format!("{id}\u{2}G\u{2}\u{2}public\u{1}"), format!("{id}%02G%02public%01\n")),
        (format!("gone-{id}\u{2}G\u{2}old\u{1}"), format!("gone-{id}%02G%01\n")),
    ] {
        poll(&line, ENDLESS, &[]).0.is(200, &expected);
    }
    let (short, _) = poll(&format!("{id}\u{2}G\u{2}old\u{1}"), None, &[]);
    assert_eq!(short.header("probe-modify-response"), Some(format!("{id}:G;").as_str()));
}

#[test]
fn c063_c064_c065_c071_c072_only_changed_content_ends_the_poll() {
    let (id, other) = (name("app"), name("other"));
    publish(&id, "", "a");
    let a = "0cc175b9c0f1b6a831c399e269772661";
    let start_poll = |md5: &str| {
        let lines = format!("{id}\u{2}G\u{2}{md5}\u{1}{other}\u{2}G\u{2}\u{1}");
        let poll = thread::spawn(move || poll(&lines, ENDLESS, &[]));
        eventually(secs(10.0), || {
            ensure(listeners(&id) == json!({"127.0.0.1": md5}), || "no listener is registered".into())
        });
        poll
    };
    let waiting = start_poll(a);
    let by_client =
        node().get("/nacos/v1/cs/listener?ip=127.0.0.1").json()["lisentersGroupkeyStatus"].clone();
    assert_eq!(by_client[format!("{id}+G")], a, "{by_client}");
    publish(&id, "", "a");
    never(secs(0.3), || {
        ensure(!waiting.is_finished(), || "the poll ended although the content is unchanged".into())
    });
    publish(&id, "", "b");
    let (reply, _) = waiting.join().expect("a response");
    reply.is(200, &format!("{id}%02G%01\n"));

    let waiting = start_poll("92eb5ffee6ae2fec3ad71c777531578f");
    node().delete(format!("{V1}?dataId={id}&group=G")).is(200, "true");
    waiting.join().expect("a response").0.is(200, &format!("{id}%02G%01\n"));
}

#[test]
fn c068_c069_malformed_and_long_listen_lists() {
    for lines in ["", "a\u{2}b\u{2}c\u{2}d\u{2}e\u{1}"] {
        poll(lines, Some("30000"), &[]).0.has(400, "invalid probeModify");
    }
    let id = name("many");
    let lines: String = (0..3_000).map(|number| format!("{id}-{number}\u{2}G\u{2}old\u{1}")).collect();
    let (reply, _) = poll(&lines, Some("30000"), &[]);
    assert_eq!(reply.body.matches("%01").count(), 3_000);
}

fn request(client: &Grpc, kind: &str, body: &Value) -> Value {
    client.call(kind, &body.to_string()).json
}

fn listen(client: &Grpc, id: &str, tenant: Option<&str>, md5: &str) -> Value {
    let mut context = json!({"dataId": id, "group": "G", "md5": md5});
    if let Some(tenant) = tenant {
        context["tenant"] = tenant.into();
    }
    request(client, "ConfigBatchListenRequest", &json!({"listen": true, "configListenContexts": [context]}))
}

/// Unlike a Go client, it gets each notification once.
fn java_client() -> Grpc {
    Grpc::connect(node().grpc()).set_up(&SETUP.replace("Nacos-Go-Client", "Nacos-Java-Client"))
}

fn notifications(client: &Grpc, id: &str) -> Vec<Value> {
    let all = client.received_of("ConfigChangeNotifyRequest").into_iter().map(|message| message.json);
    all.filter(|message| message["dataId"] == *id).collect()
}

#[test]
fn c005_c075_c076_c077_c078_c079_c080_c081_query_publish_and_remove_over_grpc() {
    let (client, id) = (client(), name("app"));
    let query = |tenant: &str| {
        request(&client, "ConfigQueryRequest", &json!({"dataId": id, "group": "G", "tenant": tenant}))
    };
    let missing = query("");
    assert_eq!(
        (&missing["resultCode"], &missing["errorCode"], &missing["success"]),
        (&json!(500), &json!(300), &json!(false))
    );
    let publish = |text: &str, cas: &str| {
        let body = json!({"dataId": id, "group": "G", "tenant": "", "content": text, "casMd5": cas,
            "additionMap": {"type": "yaml", "tag": "", "appName": null}});
        request(&client, "ConfigPublishRequest", &body)
    };
    assert_eq!(publish("a", "")["success"], true);
    for tenant in ["", "public"] {
        let found = query(tenant);
        assert_eq!(found["md5"], "0cc175b9c0f1b6a831c399e269772661", "{found}");
        assert_eq!(
            (&found["content"], &found["contentType"], &found["beta"]),
            (&json!("a"), &json!("yaml"), &json!(false))
        );
        assert!(found.get("tag").is_none() && found["lastModified"].is_u64(), "{found}");
    }
    let refused = publish("b", "0000");
    assert_eq!((&refused["resultCode"], &refused["errorCode"]), (&json!(500), &json!(500)));
    assert!(refused["message"].as_str().is_some_and(|text| text.contains("Cas publish fail")), "{refused}");
    let wrong =
        request(&client, "ConfigPublishRequest", &json!({"dataId": "a b", "group": "G", "content": "x"}));
    assert_eq!(wrong["errorCode"], 400);
    assert!(
        wrong["message"].as_str().is_some_and(|text| text.starts_with("Param check invalid:")),
        "C-097: {wrong}"
    );
    for _ in 0..2 {
        let removed =
            request(&client, "ConfigRemoveRequest", &json!({"dataId": id, "group": "G", "tenant": ""}));
        assert_eq!((&removed["errorCode"], &removed["success"]), (&json!(0), &json!(true)));
    }
    assert_eq!(query("")["errorCode"], 300);
}

#[test]
fn c082_c083_c084_c085_c086_c087_c092_notifications_use_the_listeners_namespace_spelling() {
    let (blank, named, id) = (java_client(), java_client(), name("app"));
    assert_eq!(
        listen(&blank, &id, None, "")["changedConfigs"],
        json!([]),
        "an empty md5 matches a missing configuration"
    );
    publish(&id, "", "a");
    publish(&id, "dev", "a");
    for tenant in ["", "public", "dev"] {
        let changed = &listen(&named, &id, Some(tenant), "old")["changedConfigs"];
        assert_eq!(*changed, json!([{"dataId": id, "group": "G", "tenant": tenant}]));
    }
    assert_eq!(
        listen(&named, &id, Some("public"), "0cc175b9c0f1b6a831c399e269772661")["changedConfigs"],
        json!([])
    );
    eventually(secs(10.0), || {
        ensure(notifications(&blank, &id).len() == 1, || format!("{:?}", notifications(&blank, &id)))
    });
    let message = notifications(&blank, &id).remove(0);
    assert!(message.get("tenant").is_none() && message["headers"].is_object(), "{message}");
    assert!(message["requestId"].is_string() && message["module"] == "config", "{message}");

    publish(&id, "", "b");
    let tenants = || {
        let mut all: Vec<_> =
            notifications(&named, &id).iter().map(|message| message["tenant"].clone()).collect();
        all.sort_by_key(Value::to_string);
        all
    };
    eventually(secs(10.0), || {
        ensure(tenants() == [json!("public"), Value::Null], || format!("{:?}", tenants()))
    });

    let unlisten =
        json!({"listen": false, "configListenContexts": [{"dataId": id, "group": "G", "tenant": ""}]});
    assert_eq!(request(&blank, "ConfigBatchListenRequest", &unlisten)["success"], true);
    let before = notifications(&blank, &id).len();
    publish(&id, "", "c");
    eventually(secs(10.0), || {
        ensure(notifications(&named, &id).len() == 4, || format!("{:?}", notifications(&named, &id)))
    });
    assert_eq!(notifications(&blank, &id).len(), before, "C-087");
}

#[test]
fn c088_c091_listener_is_notified_of_every_change_without_reregistering() {
    let (client, id) = (java_client(), name("app"));
    publish(&id, "", "a");
    listen(&client, &id, None, "0cc175b9c0f1b6a831c399e269772661");
    for (count, text) in [(1, "b"), (2, "a"), (3, "b")] {
        publish(&id, "", text);
        eventually(secs(10.0), || {
            ensure(notifications(&client, &id).len() == count, || format!("{count} {text}"))
        });
    }
    assert_eq!(listeners(&id), json!({"127.0.0.1": "0cc175b9c0f1b6a831c399e269772661"}));
    drop(client);
    eventually(secs(10.0), || ensure(listeners(&id) == json!({}), || listeners(&id).to_string()));
}

#[test]
fn go_client_is_reminded_of_a_change_until_a_listen_response_names_it() {
    assert_is_reminded("Nacos-Go-Client");
}

#[test]
fn python_client_is_reminded_of_a_change_until_a_listen_response_names_it() {
    assert_is_reminded("Nacos-Python-Client");
}

fn assert_is_reminded(agent: &str) {
    let client = Grpc::connect(node().grpc()).set_up(&SETUP.replace("Nacos-Go-Client", agent));
    let (id, other) = (name("app"), name("other"));
    listen(&client, &id, None, "");
    publish(&id, "", "a");
    eventually(SHORT_TIMEOUT, || ensure(notifications(&client, &id).len() > 1, || "no reminder".to_owned()));
    for expected in [json!([{"dataId": id, "group": "G", "tenant": ""}]), json!([])] {
        assert_eq!(listen(&client, &other, None, "")["changedConfigs"], expected);
    }
}

#[test]
fn listener_is_stale_from_the_first_change_until_it_fetches() {
    let (client, id) = (client(), name("app"));
    let listener_state = || {
        let by_config = format!("/nacos/v3/admin/muster/explain/config?dataId={id}&groupName=G");
        let by_config = node().get(by_config).data()["listeners"][0].clone();
        let all = node().get("/nacos/v3/admin/muster/explain/listener?ip=127.0.0.1").data();
        let mut all = all["configs"].as_array().expect("a list").iter();
        let by_client = all.find(|config| config["dataId"] == *id).expect("listened to");
        let [listener_state, same] = [&by_config, by_client].map(|listener_state| {
            json!([listener_state["version"], listener_state["gets"], listener_state["staleSince"]])
        });
        assert_eq!(listener_state, same);
        listener_state
    };
    let fetch = || request(&client, "ConfigQueryRequest", &json!({"dataId": id, "group": "G"}));
    publish(&id, "", "a");
    listen(&client, &id, None, "0cc175b9c0f1b6a831c399e269772661");
    assert_eq!(listener_state(), json!(["", "", null]));

    publish(&id, "", "b");
    let stale = listener_state();
    assert!(stale[0].is_null() && stale[2].is_u64(), "{stale}");
    publish(&id, "", "c");
    listen(&client, &id, None, "0cc175b9c0f1b6a831c399e269772661");
    assert_eq!(listener_state(), stale, "stale since the first change, even after listening again");
    fetch();
    assert_eq!(listener_state(), json!(["", "", null]), "a fetch is enough, without listening again");

    let beta = Request::new("POST", V1).header("betaIps", "127.0.0.1");
    node().http().send(&beta.form(format!("dataId={id}&group=G&content=beta"))).is(200, "true");
    let stale = listener_state();
    assert!(stale[0] == "" && stale[1] == "beta" && stale[2].is_u64(), "{stale}");
    fetch();
    assert_eq!(listener_state(), json!(["beta", "beta", null]));
    node().get("/nacos/v3/admin/muster/explain/listener?ip=orders").has(400, "'orders' is not an IP address");
}

#[test]
fn listener_state_is_bounded() {
    let (client, id) = (client(), name("app"));
    listen(&client, &id, None, &"0".repeat(1 << 20));
    assert_eq!(listeners(&id), json!({"127.0.0.1": "0".repeat(33)}));
    let listen_padded =
        |spaces: usize| listen(&client, &id, Some(&format!("public{}", " ".repeat(spaces))), "");
    assert_eq!(listen_padded(1_000)["errorCode"], 400);
    assert_eq!(
        [0, 1, 2, 3, 0].map(|spaces| listen_padded(spaces)["success"] == true),
        [true, true, true, false, true]
    );
}

#[test]
fn c074_beta_release_ends_polls_of_listed_addresses() {
    let id = name("app");
    publish(&id, "", "a");
    let line = format!("{id}\u{2}G\u{2}0cc175b9c0f1b6a831c399e269772661\u{1}");
    let waiting = thread::spawn(move || poll(&line, Some("30000"), &[]));
    eventually(secs(10.0), || ensure(listeners(&id) != json!({}), || "no listener is registered".into()));
    let v3 = format!("/nacos/v3/admin/cs/config/listener?dataId={id}&groupName=G");
    let shown = json!({"queryType": "config", "listenersStatus": listeners(&id)});
    assert_eq!(node().get(v3).data(), shown, "C-106");
    let beta = |ips: &str| {
        let body = format!("dataId={id}&group=G&content=beta");
        node().http().send(&Request::new("POST", V1).header("betaIps", ips).form(body)).is(200, "true");
    };
    beta("127.0.9.9");
    never(secs(0.3), || {
        ensure(!waiting.is_finished(), || "the poll ended for another address's beta release".into())
    });
    beta("127.0.0.1");
    waiting.join().expect("a response").0.is(200, &format!("{id}%02G%01\n"));
    node().get(format!("{V1}?dataId={id}&group=G")).is(200, "beta");
}

#[test]
fn c089_c112_ack_of_another_type_is_accepted_and_same_content_does_not_notify() {
    let (client, id) = (java_client(), name("app"));
    listen(&client, &id, None, "");
    client.stop_replying();
    publish(&id, "", "a");
    eventually(secs(10.0), || {
        ensure(notifications(&client, &id).len() == 1, || format!("{:?}", notifications(&client, &id)))
    });
    let request = notifications(&client, &id)[0]["requestId"].clone();
    client.send_on_stream(
        "NotifySubscriberResponse",
        &json!({"requestId": request, "resultCode": 200}).to_string(),
    );
    let state = || {
        let all = node().get(format!("{V1}?show=all&dataId={id}&group=G")).json();
        let history = format!("/nacos/v3/admin/cs/history/list?dataId={id}&groupName=G");
        (all["modifyTime"].as_u64(), node().get(history).data()["totalCount"].clone())
    };
    let before = state();
    // Longer than the acknowledgement timeout.
    never(secs(7.0), || ensure(notifications(&client, &id).len() == 1, || "notified again".into()));
    publish(&id, "", "a");
    let after = state();
    assert!(after.0 > before.0 && (before.1, after.1) == (json!(1), json!(2)));
    assert_eq!(notifications(&client, &id).len(), 1);
}
