//! Namespaces over HTTP, in all API versions.

use crate::common::node;
use muster_tests::{Reply, Request, name};
use serde_json::{Value, json};

const V1: &str = "/nacos/v1/console/namespaces";
const V3: &str = "/nacos/v3/admin/core/namespace";
const CONFIGS: &str = "/nacos/v1/cs/configs";

fn send_form(method: &str, path: &str, body: &str) -> Reply {
    node().http().send(&Request::new(method, path).form(body))
}

/// Creates a namespace over v1 and returns its id.
fn create_unique() -> String {
    let id = name("space");
    create(&id, "Team").is(200, "true");
    id
}

fn create(id: &str, display_name: &str) -> Reply {
    send_form("POST", V1, &format!("customNamespaceId={id}&namespaceName={display_name}&namespaceDesc=one"))
}

/// Returns the first matching namespace in the v1 list.
fn find_namespace(predicate: impl Fn(&Value) -> bool) -> Option<Value> {
    node().get(V1).json()["data"]
        .as_array()
        .expect("a list")
        .iter()
        .find(|namespace| predicate(namespace))
        .cloned()
}

fn config_count(id: &str) -> Value {
    find_namespace(|namespace| namespace["namespace"] == id).expect("it is listed")["configCount"].clone()
}

#[test]
fn o001_o011_default_namespace_is_first_and_spelled_per_api_version() {
    let id = create_unique();
    let all = node().get(V1).json();
    assert_eq!((&all["code"], &all["data"][0]["namespaceShowName"]), (&json!(200), &json!("public")));
    assert_eq!((&all["data"][0]["namespace"], &all["data"][0]["type"]), (&json!(""), &json!(0)));
    let all = node().get(format!("{V3}/list")).data();
    assert_eq!((&all[0]["namespace"], &all[0]["type"]), (&json!("public"), &json!(0)));
    let custom = all.as_array().expect("a list").iter().find(|namespace| namespace["namespace"] == *id);
    assert_eq!(custom.expect("it is listed")["type"], 1);
}

#[test]
fn o002_o003_o014_id_is_generated_or_must_be_unique() {
    let display_name = name("Drawn");
    create("", &display_name).is(200, "true");
    let generated =
        find_namespace(|namespace| namespace["namespaceShowName"] == *display_name).expect("it is listed");
    assert_eq!(generated["namespace"].as_str().map(str::len), Some(36), "{generated}");
    let id = create_unique();
    create(&id, "Team").is(200, "false");
    create("public", "Team").is(200, "false");
    // Nacos 2.5.1 refuses these two with 400 and a plain text.
    create("a%20b", "Team").is(200, "false");
    create(&name("space"), "a@b").is(200, "false");
    send_form("PUT", V1, &format!("namespace={id}&namespaceShowName=a@b&namespaceDesc=")).is(200, "false");
}

#[test]
fn o004_o007_o012_three_apis_check_existence() {
    let (id, unknown) = (create_unique(), name("nobody"));
    let exists = |id: &str| node().get(format!("{V1}?checkNamespaceIdExist=true&customNamespaceId={id}"));
    exists(&id).is(200, "true");
    exists(&unknown).is(200, "false");
    assert_eq!(node().get(format!("{V3}/check?namespaceId={id}")).data(), 1);
    assert_eq!(node().get(format!("/nacos/v3/console/core/namespace/exist?namespaceId={id}")).data(), true);
    let expected = json!({"namespace": id, "namespaceShowName": "Team", "namespaceDesc": "one", "quota": 200, "configCount": 0, "type": 2});
    assert_eq!(node().get(format!("{V1}?show=all&namespaceId={id}")).json(), expected);
}

#[test]
fn o005_o006_rename_works_and_delete_is_idempotent() {
    let id = create_unique();
    send_form("PUT", V1, &format!("namespace={id}&namespaceShowName=Other&namespaceDesc=two"))
        .is(200, "true");
    let renamed = find_namespace(|namespace| namespace["namespace"] == *id).expect("it is listed");
    assert_eq!((&renamed["namespaceShowName"], &renamed["namespaceDesc"]), (&json!("Other"), &json!("two")));
    for deleted_id in [&id, &name("nobody"), ""] {
        node().delete(format!("{V1}?namespaceId={deleted_id}")).is(200, "true");
    }
    assert_eq!(find_namespace(|namespace| namespace["namespace"] == *id), None);
    assert!(find_namespace(|namespace| namespace["namespace"] == "").is_some(), "the default one stays");
}

#[test]
fn o008_o009_o010_v2_and_v3_return_specific_errors() {
    let id = create_unique();
    for path in ["/nacos/v2/console/namespace", V3] {
        node().get(format!("{path}?namespaceId=nowhere")).failure(404, 22001, "namespace not exist");
    }
    let create = |id: &str| send_form("POST", V3, &format!("namespaceId={id}&namespaceName=x"));
    create("a%20b").failure(400, 22000, "illegal namespace");
    create("public").failure(400, 22002, "namespace already exist");
    let exists = create(&id).failure(400, 22002, "namespace already exist");
    assert_eq!(exists, format!("namespaceId [{id}] already exist."));
}

#[test]
fn o013_o015_namespace_in_use_is_listed_and_needs_force_to_delete() {
    let id = name("space");
    let config = |data_id: &str| format!("{CONFIGS}?dataId={data_id}&group=G&tenant={id}");
    for data_id in ["a", "b"] {
        node().post(format!("{}&content=x", config(data_id))).is(200, "true");
    }
    assert_eq!(config_count(&id), 2);
    node().delete(config("b")).is(200, "true");
    assert_eq!(config_count(&id), 1);
    let refused = node().delete(format!("{V1}?namespaceId={id}"));
    let reason = refused.is(200, "false").header("muster-reason");
    assert!(reason.is_some_and(|reason| reason.contains("force=true")), "{reason:?}");
    let reason = node().delete(format!("{V3}?namespaceId={id}")).failure(400, 23000, "illegal state");
    let reason = reason.as_str().expect("a text");
    assert!(reason.contains("1 configuration:") && reason.contains("force=true"), "{reason}");
    create(&id, "Team").is(200, "true");
    node().delete(format!("{V1}?namespaceId={id}&force=true")).is(200, "true");
    let used = node().get(format!("{V3}?namespaceId={id}")).data();
    assert_eq!(used["namespaceShowName"], *id, "a namespace that has configurations stays listed");
}

/// Consoles and tools use this to decide whether to show their configuration menus.
#[test]
fn server_state_advertises_the_config_module() {
    let state = node().get("/nacos/v1/console/server/state").json();
    assert_eq!((&state["function_mode"], &state["config_retention_days"]), (&Value::Null, &json!("30")));
}
