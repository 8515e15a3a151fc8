//! SDKs that write a configuration under an approval rule.

use muster_tests::approval::with_rule;
use muster_tests::client::{Client, GO_GRPC, JAVA_2, JAVA_HTTP, PYTHON_3};
use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::secrets::MARKER;
use muster_tests::{Config, Node};
use serde_json::json;

#[test]
fn an_sdk_is_refused_unless_its_account_is_exempt() {
    let node = Node::with(with_rule(Config::new()));
    bootstrap_admin(&node);
    let admin = UserSession::admin(&node);
    let read = || node.get("/nacos/v1/cs/configs?group=G&dataId=a");
    for (user, sdks) in [("ann", &[&JAVA_HTTP, &JAVA_2, &GO_GRPC, &PYTHON_3][..]), ("robot", &[&GO_GRPC])] {
        admin.create_user(user, &[("public:*:*", "rw")]);
        assert_eq!(read().status, 404);
        for client in Client::start_logged_in(sdks, node.port(), "", user, &format!("{MARKER}-{user}")) {
            let result = client.try_call("publish", json!({"config": "a", "text": user, "type": "text"}));
            assert_eq!(result == Some(json!(true)), user == "robot", "{}: {result:?}", client.sdk.name);
        }
    }
    read().is(200, "robot");
}
