//! Change notifications, over HTTP long polls and gRPC connections.

use crate::common::{SOON, client, node, secs};
use muster_tests::grpc::SETUP;
use muster_tests::wait::{hold, never};
use muster_tests::{Clock, Grpc, Reply, Request, assert_timer, encode, eventually, name};
use serde_json::{Value, json};
use std::thread;
use std::time::Duration;

const V1: &str = "/nacos/v1/cs/configs";

fn publish(id: &str, tenant: &str, text: &str) {
    let query = format!("{V1}?dataId={id}&group=G&tenant={tenant}&content={}", encode(text));
    node().post(query).is(200, "true");
}

/// Long-polls with `lines`. Returns the response and the elapsed time.
fn poll(lines: &str, timeout: Option<&str>, more: &[(&str, &str)]) -> (Reply, Duration) {
    let clock = Clock::start();
    let body = format!("Listening-Configs={}", encode(lines));
    let mut request = Request::new("POST", format!("{V1}/listener")).form(body);
    for (name, value) in
        timeout.iter().map(|timeout| ("Long-Pulling-Timeout", *timeout)).chain(more.iter().copied())
    {
        request = request.header(name, value);
    }
    let reply = node().http().send(&request.held());
    (reply, clock.elapsed())
}

/// Returns the listeners of `id`, by address.
fn listeners(id: &str) -> Value {
    node().get(format!("{V1}/listener?dataId={id}&group=G")).json()["lisentersGroupkeyStatus"].clone()
}

#[test]
fn c055_c062_without_a_change_a_poll_is_held_for_half_a_second_less_than_it_said() {
    let line = format!("{}\u{2}G\u{2}\u{1}", name("none"));
    let (reply, took) = poll(&line, Some("30000"), &[("Long-Pulling-Timeout-No-Hangup", "true")]);
    assert!(reply.is(200, "").status == 200 && took < SOON, "{took:?}");
    let (reply, took) = poll(&line, Some("30000"), &[]);
    reply.is(200, "");
    assert_timer(took, 29.5..=29.5);
}

#[test]
fn c056_c066_a_poll_is_held_for_ten_seconds_at_least() {
    let (reply, took) = poll(&format!("{}\u{2}G\u{2}\u{1}", name("none")), Some("5000"), &[]);
    reply.is(200, "");
    assert!((9_900..20_000).contains(&took.as_millis()), "{took:?}");
}

#[test]
fn c057_c058_c059_c060_c061_c067_what_is_out_of_date_is_answered_at_once() {
    let id = name("app");
    publish(&id, "", "x");
    publish(&id, "dev", "x");
    for (line, wanted) in [
        (format!("{id}\u{2}G\u{2}old\u{1}"), format!("{id}%02G%01\n")),
        (format!("{id}\u{2}G\u{2}\u{2}dev\u{1}"), format!("{id}%02G%02dev%01\n")),
        (format!("{id}\u{2}G\u{2}\u{2}\u{1}"), format!("{id}%02G%01\n")),
        (format!("{id}\u{2}G\u{2}\u{2}public\u{1}"), format!("{id}%02G%02public%01\n")),
        (format!("gone-{id}\u{2}G\u{2}old\u{1}"), format!("gone-{id}%02G%01\n")),
    ] {
        let (reply, took) = poll(&line, Some("30000"), &[]);
        reply.is(200, &wanted);
        assert!(took < SOON, "{took:?}");
    }
    let (short, _) = poll(&format!("{id}\u{2}G\u{2}old\u{1}"), None, &[]);
    assert_eq!(short.header("probe-modify-response"), Some(format!("{id}:G;").as_str()));
}

#[test]
fn c063_c064_c065_c071_c072_a_change_ends_the_poll_and_the_same_text_does_not() {
    let (id, other) = (name("app"), name("other"));
    publish(&id, "", "a");
    let a = "0cc175b9c0f1b6a831c399e269772661";
    let held = |md5: &str| {
        let lines = format!("{id}\u{2}G\u{2}{md5}\u{1}{other}\u{2}G\u{2}\u{1}");
        let poll = thread::spawn(move || poll(&lines, Some("30000"), &[]));
        eventually(secs(10.0), || {
            hold(listeners(&id) == json!({"127.0.0.1": md5}), || "nobody listens".into())
        });
        poll
    };
    let waiting = held(a);
    let of_client =
        node().get("/nacos/v1/cs/listener?ip=127.0.0.1").json()["lisentersGroupkeyStatus"].clone();
    assert_eq!(of_client[format!("{id}+G")], a, "{of_client}");
    publish(&id, "", "a");
    never(secs(0.3), || hold(!waiting.is_finished(), || "the text is the same".into()));
    let clock = Clock::start();
    publish(&id, "", "b");
    let (reply, _) = waiting.join().expect("an answer");
    reply.is(200, &format!("{id}%02G%01\n"));
    // One second plus slack for a busy machine; the poll would last 30 s.
    assert!(clock.elapsed() < SOON, "{:?}", clock.elapsed());

    let waiting = held("92eb5ffee6ae2fec3ad71c777531578f");
    node().delete(format!("{V1}?dataId={id}&group=G")).is(200, "true");
    waiting.join().expect("an answer").0.is(200, &format!("{id}%02G%01\n"));
}

#[test]
fn c068_c069_lists_that_are_none_and_long_ones() {
    for lines in ["", "a\u{2}b\u{2}c\u{2}d\u{2}e\u{1}"] {
        poll(lines, Some("30000"), &[]).0.has(400, "invalid probeModify");
    }
    let id = name("many");
    let lines: String = (0..3_000).map(|number| format!("{id}-{number}\u{2}G\u{2}old\u{1}")).collect();
    let (reply, _) = poll(&lines, Some("30000"), &[]);
    assert_eq!(reply.body.matches("%01").count(), 3_000);
}

fn ask(client: &Grpc, kind: &str, body: &Value) -> Value {
    client.ask(kind, &body.to_string()).json
}

fn listen(client: &Grpc, id: &str, tenant: Option<&str>, md5: &str) -> Value {
    let mut context = json!({"dataId": id, "group": "G", "md5": md5});
    if let Some(tenant) = tenant {
        context["tenant"] = tenant.into();
    }
    ask(client, "ConfigBatchListenRequest", &json!({"listen": true, "configListenContexts": [context]}))
}

fn told(client: &Grpc, id: &str) -> Vec<Value> {
    let all = client.received_of("ConfigChangeNotifyRequest").into_iter().map(|message| message.json);
    all.filter(|message| message["dataId"] == *id).collect()
}

#[test]
fn c005_c075_c076_c077_c078_c079_c080_c081_asking_publishing_and_removing_over_a_connection() {
    let (client, id) = (client(), name("app"));
    let query = |tenant: &str| {
        ask(&client, "ConfigQueryRequest", &json!({"dataId": id, "group": "G", "tenant": tenant}))
    };
    let missing = query("");
    assert_eq!(
        (&missing["resultCode"], &missing["errorCode"], &missing["success"]),
        (&json!(500), &json!(300), &json!(false))
    );
    let publish = |text: &str, cas: &str| {
        let body = json!({"dataId": id, "group": "G", "tenant": "", "content": text, "casMd5": cas,
            "additionMap": {"type": "yaml", "tag": "", "appName": null}});
        ask(&client, "ConfigPublishRequest", &body)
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
    let wrong = ask(&client, "ConfigPublishRequest", &json!({"dataId": "a b", "group": "G", "content": "x"}));
    assert_eq!(wrong["errorCode"], 400);
    assert!(
        wrong["message"].as_str().is_some_and(|text| text.starts_with("Param check invalid:")),
        "C-097: {wrong}"
    );
    for _ in 0..2 {
        let removed = ask(&client, "ConfigRemoveRequest", &json!({"dataId": id, "group": "G", "tenant": ""}));
        assert_eq!((&removed["errorCode"], &removed["success"]), (&json!(0), &json!(true)));
    }
    assert_eq!(query("")["errorCode"], 300);
}

#[test]
fn c082_c083_c084_c085_c086_c087_c092_listeners_are_told_in_their_own_spelling() {
    let (blank, named, id) = (client(), client(), name("app"));
    assert_eq!(listen(&blank, &id, None, "")["changedConfigs"], json!([]), "there is none, and it has none");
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
    eventually(secs(10.0), || hold(told(&blank, &id).len() == 1, || format!("{:?}", told(&blank, &id))));
    let message = told(&blank, &id).remove(0);
    assert!(message.get("tenant").is_none() && message["headers"].is_object(), "{message}");
    assert!(message["requestId"].is_string() && message["module"] == "config", "{message}");

    publish(&id, "", "b");
    let tenants = || {
        let mut all: Vec<_> = told(&named, &id).iter().map(|message| message["tenant"].clone()).collect();
        all.sort_by_key(Value::to_string);
        all
    };
    eventually(secs(10.0), || {
        hold(tenants() == [json!("public"), Value::Null], || format!("{:?}", tenants()))
    });

    let leave =
        json!({"listen": false, "configListenContexts": [{"dataId": id, "group": "G", "tenant": ""}]});
    assert_eq!(ask(&blank, "ConfigBatchListenRequest", &leave)["success"], true);
    let before = told(&blank, &id).len();
    publish(&id, "", "c");
    eventually(secs(10.0), || hold(told(&named, &id).len() == 4, || format!("{:?}", told(&named, &id))));
    assert_eq!(told(&blank, &id).len(), before, "C-087");
}

#[test]
fn c088_c091_a_client_that_never_registers_again_hears_of_every_change() {
    let (client, id) = (Grpc::connect(node().grpc()).set_up(SETUP), name("app"));
    publish(&id, "", "a");
    listen(&client, &id, None, "0cc175b9c0f1b6a831c399e269772661");
    for (count, text) in [(1, "b"), (2, "a"), (3, "b")] {
        publish(&id, "", text);
        eventually(secs(10.0), || hold(told(&client, &id).len() == count, || format!("{count} {text}")));
    }
    assert_eq!(listeners(&id), json!({"127.0.0.1": "0cc175b9c0f1b6a831c399e269772661"}));
    drop(client);
    eventually(secs(10.0), || hold(listeners(&id) == json!({}), || listeners(&id).to_string()));
}

#[test]
fn a_client_is_stale_from_the_first_change_until_it_is_sent_its_text() {
    let (client, id) = (client(), name("app"));
    let held = || {
        let of_config = format!("/nacos/v3/admin/muster/explain/config?dataId={id}&groupName=G");
        let of_config = node().get(of_config).data()["listeners"][0].clone();
        let all = node().get("/nacos/v3/admin/muster/explain/listener?ip=127.0.0.1").data();
        let mut all = all["configs"].as_array().expect("a list").iter();
        let of_client = all.find(|config| config["dataId"] == *id).expect("listened to");
        let [held, same] =
            [&of_config, of_client].map(|held| json!([held["version"], held["gets"], held["staleSince"]]));
        assert_eq!(held, same);
        held
    };
    let fetch = || ask(&client, "ConfigQueryRequest", &json!({"dataId": id, "group": "G"}));
    publish(&id, "", "a");
    listen(&client, &id, None, "0cc175b9c0f1b6a831c399e269772661");
    assert_eq!(held(), json!(["", "", null]));

    publish(&id, "", "b");
    let stale = held();
    assert!(stale[0].is_null() && stale[2].is_u64(), "{stale}");
    publish(&id, "", "c");
    listen(&client, &id, None, "0cc175b9c0f1b6a831c399e269772661");
    assert_eq!(held(), stale, "since the first of them, also when it says again what it has");
    fetch();
    assert_eq!(held(), json!(["", "", null]), "though it has not registered again");

    let beta = Request::new("POST", V1).header("betaIps", "127.0.0.1");
    node().http().send(&beta.form(format!("dataId={id}&group=G&content=beta"))).is(200, "true");
    let stale = held();
    assert!(stale[0] == "" && stale[1] == "beta" && stale[2].is_u64(), "{stale}");
    fetch();
    assert_eq!(held(), json!(["beta", "beta", null]));
    node().get("/nacos/v3/admin/muster/explain/listener?ip=orders").has(400, "'orders' is not an IP address");
}

#[test]
fn what_is_kept_of_a_listener_is_bounded() {
    let (client, id) = (client(), name("app"));
    listen(&client, &id, None, &"0".repeat(1 << 20));
    assert_eq!(listeners(&id), json!({"127.0.0.1": "0".repeat(33)}));
    let spelt = |spaces: usize| listen(&client, &id, Some(&format!("public{}", " ".repeat(spaces))), "");
    assert_eq!(spelt(1_000)["errorCode"], 400);
    assert_eq!(
        [0, 1, 2, 3, 0].map(|spaces| spelt(spaces)["success"] == true),
        [true, true, true, false, true]
    );
}

#[test]
fn c074_a_version_for_listed_addresses_ends_their_polls() {
    let id = name("app");
    publish(&id, "", "a");
    let line = format!("{id}\u{2}G\u{2}0cc175b9c0f1b6a831c399e269772661\u{1}");
    let waiting = thread::spawn(move || poll(&line, Some("30000"), &[]));
    eventually(secs(10.0), || hold(listeners(&id) != json!({}), || "nobody listens".into()));
    let v3 = format!("/nacos/v3/admin/cs/config/listener?dataId={id}&groupName=G");
    let shown = json!({"queryType": "config", "listenersStatus": listeners(&id)});
    assert_eq!(node().get(v3).data(), shown, "C-106");
    let beta = |ips: &str| {
        let body = format!("dataId={id}&group=G&content=beta");
        node().http().send(&Request::new("POST", V1).header("betaIps", ips).form(body)).is(200, "true");
    };
    beta("127.0.9.9");
    never(secs(0.3), || hold(!waiting.is_finished(), || "it is for others".into()));
    beta("127.0.0.1");
    waiting.join().expect("an answer").0.is(200, &format!("{id}%02G%01\n"));
    node().get(format!("{V1}?dataId={id}&group=G")).is(200, "beta");
}

#[test]
fn c089_c112_an_answer_of_another_type_counts_and_the_same_text_is_no_change() {
    let (client, id) = (client(), name("app"));
    listen(&client, &id, None, "");
    client.stop_answering();
    publish(&id, "", "a");
    eventually(secs(10.0), || hold(told(&client, &id).len() == 1, || format!("{:?}", told(&client, &id))));
    let request = told(&client, &id)[0]["requestId"].clone();
    client.say("NotifySubscriberResponse", &json!({"requestId": request, "resultCode": 200}).to_string());
    let known = || {
        let all = node().get(format!("{V1}?show=all&dataId={id}&group=G")).json();
        let past = format!("/nacos/v3/admin/cs/history/list?dataId={id}&groupName=G");
        (all["modifyTime"].as_u64(), node().get(past).data()["totalCount"].clone())
    };
    let before = known();
    // Longer than the acknowledgement timeout.
    never(secs(7.0), || hold(told(&client, &id).len() == 1, || "told again".into()));
    publish(&id, "", "a");
    let after = known();
    assert!(after.0 > before.0 && (before.1, after.1) == (json!(1), json!(2)));
    assert_eq!(told(&client, &id).len(), 1);
}
