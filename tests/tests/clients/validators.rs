//! SDKs that publish a configuration which a validator refuses.

use muster_tests::client::{Client, GO_GRPC, JAVA_2, JAVA_HTTP};
use muster_tests::{Config, Node, encode};
use serde_json::json;

#[test]
fn an_sdk_reports_a_refusal_and_can_publish_again() {
    let binding = "[[validator]]\nplugin = \"json-schema\"\nrules = \"SCHEMAS/all\"\nmode = \"refuse\"\n";
    let node = Node::with(Config::new().append(binding));
    let schema = encode(r#"{"additionalProperties": {"maximum": 200}}"#);
    node.post(format!("/nacos/v1/cs/configs?group=SCHEMAS&dataId=all&content={schema}")).is(200, "true");
    let clients = Client::start_all([&JAVA_HTTP, &JAVA_2, &GO_GRPC].map(|sdk| (sdk, node.port(), "")));
    for (index, client) in clients.iter().enumerate() {
        for (text, is_valid) in [("size: 500".to_owned(), false), (format!("size: {index}"), true)] {
            let result =
                client.try_call("publish", json!({"config": "a.yaml", "text": text, "type": "yaml"}));
            assert_eq!(result == Some(json!(true)), is_valid, "{}: {result:?}", client.sdk.name);
            assert_eq!(node.get("/nacos/v1/cs/configs?group=G&dataId=a.yaml").body == text, is_valid);
        }
    }
}
