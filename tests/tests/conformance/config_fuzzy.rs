//! Fuzzy watch of configurations.

use crate::common::{SHORT_TIMEOUT, client, node, secs};
use muster_tests::grpc::SETUP;
use muster_tests::requests::publish;
use muster_tests::wait::ensure;
use muster_tests::{Grpc, Node, eventually, name, never};
use serde_json::{Value, json};

const SYNC: &str = "ConfigFuzzyWatchSyncRequest";
const CHANGE: &str = "ConfigFuzzyWatchChangeNotifyRequest";

fn watch(client: &Grpc, pattern: &str, kind: &str, received: &[&str]) -> Value {
    let body = json!({
        "headers": {}, "groupKeyPattern": pattern, "receivedGroupKeys": received, "watchType": kind,
        "initializing": received.is_empty(), "module": "config",
    });
    let response = client.call("ConfigFuzzyWatchRequest", &body.to_string());
    assert_eq!(response.kind, "ConfigFuzzyWatchResponse");
    response.json
}

#[test]
fn c093_c094_c096_watcher_receives_matches_then_additions_and_deletions() {
    let (watcher, prefix) = (client(), name("app"));
    let ids: Vec<String> = (0..23).map(|index| format!("{prefix}-{index}")).collect();
    ids.iter().for_each(|id| publish(node(), id, "x"));
    let pattern = format!("public>>G>>{prefix}*");
    assert_eq!(watch(&watcher, &pattern, "WATCH", &[])["errorCode"], 0);
    watcher.wait_for(secs(10.0), |message| message.json["syncType"] == "FINISH_FUZZY_WATCH_INIT_NOTIFY");
    let notifications: Vec<_> = watcher.received_of(SYNC).into_iter().map(|message| message.json).collect();
    let sizes: Vec<_> =
        notifications.iter().map(|sync| sync["contexts"].as_array().map_or(0, Vec::len)).collect();
    assert_eq!(sizes, [20, 3, 0], "{notifications:?}");
    assert_eq!(
        [&notifications[1]["currentBatch"], &notifications[1]["totalBatch"], &notifications[2]["totalBatch"]],
        [2, 2, 0]
    );
    assert_eq!(notifications[0]["contexts"][0]["changedType"], "ADD_CONFIG");

    let new = format!("{prefix}-new");
    let changes = |expected: &[&str]| {
        let key = format!("{new}+G+public");
        let changes_of_new =
            watcher.received_of(CHANGE).into_iter().filter(|change| change.json["groupKey"] == *key);
        let types: Vec<_> = changes_of_new
            .map(|change| change.json["changeType"].as_str().unwrap_or_default().to_owned())
            .collect();
        ensure(types == expected, || format!("{types:?}"))
    };
    publish(node(), &new, "1");
    publish(node(), &new, "2");
    node().delete(format!("/nacos/v1/cs/configs?dataId={new}&group=G")).is(200, "true");
    eventually(SHORT_TIMEOUT, || changes(&["CONFIG_CHANGED", "DELETE_CONFIG"]));

    // Known keys are not sent again; deleted ones are reported.
    let mut known: Vec<String> = ids.iter().map(|id| format!("{id}+G+public")).collect();
    known.push(format!("{prefix}-gone+G+public"));
    watch(&watcher, &pattern, "WATCH", &known.iter().map(String::as_str).collect::<Vec<_>>());
    let sync =
        watcher.wait_for(SHORT_TIMEOUT, |message| message.json["syncType"] == "FUZZY_WATCH_DIFF_SYNC_NOTIFY");
    assert_eq!(sync.json["contexts"], json!([{"groupKey": known[23], "changedType": "DELETE_CONFIG"}]));

    watch(&watcher, &pattern, "CANCEL_WATCH", &[]);
    publish(node(), &new, "3");
    never(secs(0.5), || changes(&["CONFIG_CHANGED", "DELETE_CONFIG"]));
}

#[test]
fn c095_patterns_and_matches_have_limits() {
    let node = Node::start();
    let watcher = Grpc::connect(node.grpc()).set_up(SETUP);
    (0..500).for_each(|index| publish(&node, &format!("many-{index}"), "x"));
    let full = watch(&watcher, "public>>G>>many-*", "WATCH", &[]);
    assert_eq!([&full["errorCode"], &full["success"]], [&json!(50_311), &json!(false)]);
    publish(&node, "many-new", "x");
    watcher.wait_for(SHORT_TIMEOUT, |message| message.json["groupKey"] == "many-new+G+public");
    for index in 1..20 {
        assert_eq!(watch(&watcher, &format!("public>>G>>p{index}"), "WATCH", &[])["errorCode"], 0, "{index}");
    }
    assert_eq!(watch(&watcher, "public>>G>>p20", "WATCH", &[])["errorCode"], 50_310);
}
