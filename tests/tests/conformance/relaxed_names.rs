//! The setting `compat.relaxed-names`.

use crate::common::{grpc_register, grpc_subscribe, instance_body, secs};
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::{Config, Grpc, Node, Request, addr, encode};
use serde_json::json;

const SETTING: &str = "compat.relaxed-names";

fn relaxed() -> Config {
    Config::new().set("compat", "relaxed-names", "true")
}

#[test]
fn c007_n043_the_setting_governs_writes_and_stored_data_outlive_it() {
    let mut node = Node::with(relaxed());
    let config = format!("/nacos/v1/cs/configs?dataId={}&group={}", encode("订单.yaml"), encode("商店"));
    let instance = format!(
        "/nacos/v1/ns/instance?serviceName={}&ip={}&port=1&ephemeral=false&metadata=k%3D{}",
        encode("订单"),
        addr(),
        "v".repeat(1_500)
    );
    node.post(format!("{config}&content=a")).is(200, "true");
    node.post(&instance).ok();

    node.stop();
    node.start_again_with(Config::new());
    node.post(format!("{config}&content=b")).has(400, SETTING);
    node.post(&instance).has(400, SETTING);
    let refused = &node.get("/nacos/v3/admin/muster/status").data()["admission"]["refused"][0];
    assert!(refused["service"].as_str().expect("a service").ends_with("订单"), "{refused}");
    node.get(&config).is(200, "a");
    node.get(&instance).has(200, "订单");
    node.delete(&config).is(200, "true");
    node.delete(&instance).ok();
}

#[test]
fn grpc_clients_and_long_polls_are_notified_under_chinese_names() {
    let node = Node::with(relaxed());
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let config = json!({"dataId": "订单.yaml", "group": "商店", "content": "a", "md5": ""});
    let listen = json!({"listen": true, "configListenContexts": [config]});
    client.call("ConfigBatchListenRequest", &listen.to_string()).ok("ConfigChangeBatchListenResponse");
    client.call("ConfigPublishRequest", &config.to_string()).ok("ConfigPublishResponse");
    client.wait_for(secs(60.0), |push| push.json["dataId"] == "订单.yaml" && push.json["group"] == "商店");
    assert_eq!(
        client.call("ConfigQueryRequest", &config.to_string()).ok("ConfigQueryResponse")["content"],
        "a"
    );

    let poll = Request::new("POST", "/nacos/v1/cs/configs/listener")
        .form(format!("Listening-Configs={}", encode("订单.yaml\u{2}商店\u{2}\u{1}")))
        .header("Long-Pulling-Timeout", "30000");
    node.send(&poll).is(200, "%E8%AE%A2%E5%8D%95.yaml%02%E5%95%86%E5%BA%97%01\n");

    assert_eq!(grpc_subscribe(&client, "订单"), [""; 0]);
    grpc_register(&client, "订单", "127.0.0.2");
    client.wait_push(secs(60.0), "订单", &["127.0.0.2:8080=true"]);
}

#[test]
fn refusals_over_grpc_name_the_setting_and_are_listed_once() {
    let node = Node::start();
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let config = json!({"dataId": "订单.yaml", "group": "G", "content": "a"}).to_string();
    let registration = instance_body("registerInstance", "订单", "127.0.0.2", "");
    for (kind, body) in [
        ("ConfigPublishRequest", &config),
        ("InstanceRequest", &registration),
        ("InstanceRequest", &registration),
    ] {
        let response = client.call(kind, body);
        assert!(response.json["errorCode"] == 400 && response.text.contains(SETTING), "{response:?}");
    }
    let refused = node.get("/nacos/v3/admin/muster/status").data()["admission"]["refused"].take();
    assert_eq!(refused.as_array().map(Vec::len), Some(1), "{refused}");
    assert_eq!(refused[0]["address"], "127.0.0.1");
}

#[test]
fn permissions_match_chinese_names() {
    let node = start_with_auth(relaxed());
    let permissions = [(":商店:config/订单*", "rw"), (":商店:naming/订单", "rw")];
    let user = UserSession::admin(&node).create_user("ann", &permissions);
    for (group, name, status) in [("商店", "订单", 200), ("商店", "库存", 403), ("仓库", "订单", 403)]
    {
        let (group, name) = (encode(group), encode(name));
        for target in [
            format!("/nacos/v1/cs/configs?group={group}&dataId={name}.yaml&content=a"),
            format!("/nacos/v1/ns/instance?groupName={group}&serviceName={name}&ip=127.0.0.2&port=1"),
        ] {
            assert_eq!(user.send("POST", &target).status, status, "{target}");
        }
    }
}
