//! The reason that an error has in a header.

use crate::common::node;
use muster_tests::http::encode;
use muster_tests::secrets::MARKER;
use muster_tests::{Reply, Request, name};
use serde_json::{Value, json};

const HEADER: &str = "muster-error-reason";

#[track_caller]
fn reason(reply: &Reply) -> Value {
    let header = reply.header(HEADER).expect(&reply.body);
    assert!(header.len() <= 1024 && header.is_ascii(), "{header}");
    serde_json::from_str(header).expect("JSON")
}

#[test]
fn every_api_version_sends_the_same_reason() {
    for version in ["v1", "v2", "v3/admin"] {
        let service = name("reason");
        let target = format!("/nacos/{version}/ns/service?groupName=G&serviceName={service}");
        let about = |code| json!({"code": code, "service": format!("G@@{service}")});
        assert_eq!(reason(&node().delete(&target)), about("service-not-found"));
        assert_eq!(node().post(&target).header(HEADER), None);
        assert_eq!(reason(&node().post(&target)), about("service-exists"));
    }
}

#[test]
fn invalid_parameters_are_named() {
    let publish = |query: &str| {
        reason(&node().post(format!("/nacos/v3/admin/cs/config?groupName=G&content=x&{query}")))
    };
    assert_eq!(publish(""), json!({"code": "parameter-missing", "parameter": "dataId"}));
    for (data_id, relaxable) in [("a/b", false), ("订单", true)] {
        let expected = json!({"code": "invalid-characters", "parameter": "dataId", "relaxable": relaxable});
        assert_eq!(publish(&format!("dataId={}", encode(data_id))), expected);
    }
    let expected =
        json!({"code": "parameter-too-long", "parameter": "dataId", "max": 256, "relaxable": false});
    assert_eq!(publish(&format!("dataId={}", "a".repeat(257))), expected);
}

#[test]
fn any_text_of_a_user_fits_in_the_header() {
    let argument = |id: &str| {
        let form = format!("namespaceName=n&customNamespaceId={}", encode(id));
        let reply = node().http().send(&Request::new("POST", "/nacos/v1/console/namespaces").form(form));
        reason(reply.is(200, "false"))["namespace"].as_str().unwrap().to_owned()
    };
    assert_eq!(argument("a\r\nb: \"订单\"😀"), "a\r\nb: \"订单\"😀");
    assert_eq!(argument(&"订".repeat(5_000)), format!("{}…", "订".repeat(128)));
}

#[test]
fn a_denial_has_a_reason_without_the_credential() {
    let login = Request::new("POST", "/nacos/v3/auth/session").header("X-Muster-Console", "1");
    let reply = node().http().send(&login.form(format!("username={}&password={MARKER}", name("reason"))));
    assert_eq!(reason(&reply), json!({"code": "unauthenticated"}));
}

#[test]
fn a_dry_run_has_the_reason_of_the_change() {
    let edit = |content| json!({"action": "publish", "groupName": "G", "dataId": name("reason"), "content": content});
    let change = json!({"edits": [edit("x"), edit(" ")]});
    let post = |path| node().http().send(&Request::new("POST", path).json(&change));
    let refused = reason(&post("/nacos/v3/admin/muster/config/change"));
    assert_eq!(refused["code"], "edit-refused");
    assert!(refused["config"].as_str().unwrap().contains(change["edits"][1]["dataId"].as_str().unwrap()));
    assert_eq!(refused["cause"], json!({"code": "content-blank"}));
    let review = post("/nacos/v3/admin/muster/config/change/check").data();
    assert_eq!(review["refusal"]["reason"], refused);
    assert_eq!(review["edits"][1]["refusalReason"], refused["cause"]);
}

#[test]
fn a_missing_key_has_a_reason() {
    let key = name("reason");
    let reply = node().delete(format!("/nacos/v3/admin/muster/access/key?name={key}"));
    assert_eq!(reason(&reply), json!({"code": "api-key-not-found", "name": key}));
}
