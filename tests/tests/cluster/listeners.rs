//! Listeners at a member that is behind them.

use muster_tests::grpc::SETUP;
use muster_tests::observe::{ELECTION_TIMEOUT, wait_for_leader};
use muster_tests::requests::publish_eventually;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Grpc, Request, eventually};
use serde_json::json;

const CONFIG: &str = "/nacos/v1/cs/configs?dataId=app&group=G";
const CURRENT: &str = "/nacos/actuator/health/readiness?current=true";
const QUERY: &str = r#"{"dataId":"app","group":"G"}"#;
const NOTIFICATION: &str = "ConfigChangeNotifyRequest";
const MD5_OF_TWO: &str = "b8a9f715dbb64fd5c56e7783c6820a61";

/// Listens, and returns whether the response reports a change.
fn listen(client: &Grpc, md5: &str) -> bool {
    let body = json!({"listen": true, "configListenContexts": [{"dataId": "app", "group": "G", "md5": md5}]});
    client.call("ConfigBatchListenRequest", &body.to_string()).json["changedConfigs"] != json!([])
}

fn poll(md5: &str) -> Request {
    Request::new("POST", "/nacos/v1/cs/configs/listener")
        .form(format!("Listening-Configs=app%02G%02{md5}%01"))
}

#[test]
fn member_that_is_behind_withholds_changes_until_it_has_caught_up() {
    let cluster = Cluster::start(3);
    let leader = wait_for_leader(&cluster, 3);
    let behind = (leader + 1) % 3;
    let node = cluster.node(behind);
    publish_eventually(node, "app", "one");
    cluster.isolate(behind);
    publish_eventually(cluster.node(leader), "app", "two");

    let [running, without_content, new] =
        [(); 3].map(|()| Grpc::connect(node.grpc()).set_up(&SETUP.replace("naming", "config")));
    assert!(!listen(&running, MD5_OF_TWO));
    let refresh = || running.call_with_header(("notify", "true"), "ConfigQueryRequest", QUERY);
    assert!(refresh().text.contains("may have older configurations"));
    assert_eq!(node.send(&poll(MD5_OF_TWO)).body, "");

    // A running client without this content may have seen its deletion.
    let contexts = json!([{"dataId": "app", "group": "G", "md5": ""}, {"dataId": "other", "group": "G", "md5": MD5_OF_TWO}]);
    let request = json!({"configListenContexts": contexts}).to_string();
    assert_eq!(without_content.call("ConfigBatchListenRequest", &request).json["changedConfigs"], json!([]));
    assert_eq!(node.get(CURRENT).status, 503);

    assert!(listen(&new, ""));
    assert_eq!(new.call("ConfigQueryRequest", QUERY).json["content"], "one");
    assert_eq!(node.send(&poll("")).body, "app%02G%01\n");

    let http = node.http();
    let long_poll = std::thread::spawn(move || {
        let reply = http.send(&poll(MD5_OF_TWO).header("Long-Pulling-Timeout", "120000").long_poll());
        [reply.body, http.get(CONFIG).body]
    });
    publish_eventually(cluster.node(leader), "app", "three");
    assert!(running.received_of(NOTIFICATION).is_empty());
    cluster.heal(behind);
    for client in [&running, &without_content, &new] {
        client.wait_for(ELECTION_TIMEOUT, |message| message.kind == NOTIFICATION);
    }
    assert_eq!(refresh().json["content"], "three");
    assert_eq!(long_poll.join().unwrap(), ["app%02G%01\n", "three"]);
    eventually(ELECTION_TIMEOUT, || ensure(node.get(CURRENT).status == 200, || node.log()));
}
