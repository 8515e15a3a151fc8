//! Namespaces over HTTP, in all API versions.

use crate::common::node;
use muster_tests::{Reply, Request, name};
use serde_json::{Value, json};

const V1: &str = "/nacos/v1/console/namespaces";
const V3: &str = "/nacos/v3/admin/core/namespace";
const CONFIGS: &str = "/nacos/v1/cs/configs";

fn form(method: &str, path: &str, body: &str) -> Reply {
    node().http().send(&Request::new(method, path).form(body))
}

/// Creates a namespace over v1 and returns its id.
fn declared() -> String {
    let id = name("space");
    create(&id, "Team").is(200, "true");
    id
}

fn create(id: &str, shown: &str) -> Reply {
    form("POST", V1, &format!("customNamespaceId={id}&namespaceName={shown}&namespaceDesc=one"))
}

/// Returns the first matching namespace in the v1 list.
fn listed(wanted: impl Fn(&Value) -> bool) -> Option<Value> {
    node().get(V1).json()["data"].as_array().expect("a list").iter().find(|space| wanted(space)).cloned()
}

fn counted(id: &str) -> Value {
    listed(|space| space["namespace"] == id).expect("it is listed")["configCount"].clone()
}

#[test]
fn o001_o011_the_default_namespace_comes_first_and_each_generation_spells_it_its_way() {
    let id = declared();
    let all = node().get(V1).json();
    assert_eq!((&all["code"], &all["data"][0]["namespaceShowName"]), (&json!(200), &json!("public")));
    assert_eq!((&all["data"][0]["namespace"], &all["data"][0]["type"]), (&json!(""), &json!(0)));
    let all = node().get(format!("{V3}/list")).data();
    assert_eq!((&all[0]["namespace"], &all[0]["type"]), (&json!("public"), &json!(0)));
    let own = all.as_array().expect("a list").iter().find(|space| space["namespace"] == *id);
    assert_eq!(own.expect("it is listed")["type"], 1);
}

#[test]
fn o002_o003_o014_an_id_is_drawn_or_taken_once() {
    let shown = name("Drawn");
    create("", &shown).is(200, "true");
    let drawn = listed(|space| space["namespaceShowName"] == *shown).expect("it is listed");
    assert_eq!(drawn["namespace"].as_str().map(str::len), Some(36), "{drawn}");
    let id = declared();
    create(&id, "Team").is(200, "false");
    create("public", "Team").is(200, "false");
    // Nacos 2.5.1 refuses these two with 400 and a plain text.
    create("a%20b", "Team").is(200, "false");
    create(&name("space"), "a@b").is(200, "false");
    form("PUT", V1, &format!("namespace={id}&namespaceShowName=a@b&namespaceDesc=")).is(200, "false");
}

#[test]
fn o004_o007_o012_whether_there_is_one_is_told_in_three_ways() {
    let (id, nobody) = (declared(), name("nobody"));
    let exists = |id: &str| node().get(format!("{V1}?checkNamespaceIdExist=true&customNamespaceId={id}"));
    exists(&id).is(200, "true");
    exists(&nobody).is(200, "false");
    assert_eq!(node().get(format!("{V3}/check?namespaceId={id}")).data(), 1);
    assert_eq!(node().get(format!("/nacos/v3/console/core/namespace/exist?namespaceId={id}")).data(), true);
    let wanted = json!({"namespace": id, "namespaceShowName": "Team", "namespaceDesc": "one", "quota": 200, "configCount": 0, "type": 2});
    assert_eq!(node().get(format!("{V1}?show=all&namespaceId={id}")).json(), wanted);
}

#[test]
fn o005_o006_a_name_is_changed_and_what_is_not_there_is_deleted_all_the_same() {
    let id = declared();
    form("PUT", V1, &format!("namespace={id}&namespaceShowName=Other&namespaceDesc=two")).is(200, "true");
    let shown = listed(|space| space["namespace"] == *id).expect("it is listed");
    assert_eq!((&shown["namespaceShowName"], &shown["namespaceDesc"]), (&json!("Other"), &json!("two")));
    for gone in [&id, &name("nobody"), ""] {
        node().delete(format!("{V1}?namespaceId={gone}")).is(200, "true");
    }
    assert_eq!(listed(|space| space["namespace"] == *id), None);
    assert!(listed(|space| space["namespace"] == "").is_some(), "the default one stays");
}

#[test]
fn o008_o009_o010_later_generations_say_what_is_wrong() {
    let id = declared();
    for path in ["/nacos/v2/console/namespace", V3] {
        node().get(format!("{path}?namespaceId=nowhere")).failure(404, 22001, "namespace not exist");
    }
    let create = |id: &str| form("POST", V3, &format!("namespaceId={id}&namespaceName=x"));
    create("a%20b").failure(400, 22000, "illegal namespace");
    create("public").failure(400, 22002, "namespace already exist");
    let exists = create(&id).failure(400, 22002, "namespace already exist");
    assert_eq!(exists, format!("namespaceId [{id}] already exist."));
}

#[test]
fn o013_o015_one_that_is_used_is_listed_counted_and_not_deleted_by_mistake() {
    let id = name("space");
    let config = |data_id: &str| format!("{CONFIGS}?dataId={data_id}&group=G&tenant={id}");
    for data_id in ["a", "b"] {
        node().post(format!("{}&content=x", config(data_id))).is(200, "true");
    }
    assert_eq!(counted(&id), 2);
    node().delete(config("b")).is(200, "true");
    assert_eq!(counted(&id), 1);
    let refused = node().delete(format!("{V1}?namespaceId={id}"));
    let reason = refused.is(200, "false").header("muster-reason");
    assert!(reason.is_some_and(|reason| reason.contains("force=true")), "{reason:?}");
    let why = node().delete(format!("{V3}?namespaceId={id}")).failure(400, 23000, "illegal state");
    let why = why.as_str().expect("a text");
    assert!(why.contains("1 configurations") && why.contains("force=true"), "{why}");
    create(&id, "Team").is(200, "true");
    node().delete(format!("{V1}?namespaceId={id}&force=true")).is(200, "true");
    let used = node().get(format!("{V3}?namespaceId={id}")).data();
    assert_eq!(used["namespaceShowName"], *id, "what is in there stays");
}

/// Consoles and tools use this to decide whether to show their configuration menus.
#[test]
fn a_node_says_that_it_has_configurations() {
    let state = node().get("/nacos/v1/console/server/state").json();
    assert_eq!((&state["function_mode"], &state["config_retention_days"]), (&Value::Null, &json!("30")));
}
