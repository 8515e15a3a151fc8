//! Sends every HTTP and gRPC request anonymously, as a reader and as a writer, and checks the results against
//! the documented permission table.

use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::{Config, Grpc, Node, Request};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

/// Marker in the data of the namespace that other users must not see.
const HIDDEN: &str = "zebra";

struct RouteFixture {
    node: Node,
    permissions: Vec<(String, String, String)>,
}

fn fixture() -> &'static RouteFixture {
    static FIXTURE: OnceLock<RouteFixture> = OnceLock::new();
    FIXTURE.get_or_init(|| {
        let node = start_with_auth(Config::new());
        let text = |row: &Value, name: &str| row[name].as_str().expect("text").to_owned();
        let rows = node.get("/nacos/v3/admin/muster/access/rights").data();
        let rows = rows.as_array().expect("rows").iter();
        let mut permissions: Vec<_> =
            rows.map(|row| (text(row, "path"), text(row, "method"), text(row, "right"))).collect();
        permissions.sort();
        let admin = UserSession::admin(&node);
        let instance = format!("serviceName={HIDDEN}-service&namespaceId=prod&ip=127.0.0.77&port=80");
        let metadata = format!("metadata=a%3D{HIDDEN}-metadata");
        admin.send("POST", &format!("/nacos/v1/ns/instance?{instance}&ephemeral=false&{metadata}")).ok();
        let config = format!("dataId={HIDDEN}-id&group=G&tenant=prod&content={HIDDEN}-text");
        admin.send("POST", &format!("/nacos/v1/cs/configs?{config}")).is(200, "true");
        RouteFixture { node, permissions }
    })
}

/// Builds a request target in `prod`. If `named`, its parameters name the hidden resources.
fn target(path: &str, named: bool) -> String {
    let path = path.replace('*', "prod%23%23DEFAULT_GROUP@@x");
    let names = if named {
        format!(
            "&serviceName={HIDDEN}-service&dataId={HIDDEN}-id&group=G&clusterName=DEFAULT&ip=127.0.0.77&port=80&id=1&nid=1&ids=1\
             &key=prod%23%23DEFAULT_GROUP@@{HIDDEN}-service&clientId=127.0.0.77:80%23false"
        )
    } else {
        "&search=blur&pageNo=1&pageSize=100&ip=127.0.0.1&all=true&withInstances=true".into()
    };
    format!("/nacos{path}?namespaceId=prod&tenant=prod&namespace=prod{names}")
}

#[test]
fn documented_permission_table_matches_the_node() {
    let rows = fixture()
        .permissions
        .iter()
        .map(|(path, method, permission)| format!("| `{method}` | `{path}` | {permission} |\n"));
    let table = format!(
        "| method | path or request type | permission |\n|---|---|---|\n{}",
        rows.collect::<String>()
    );
    let stored = include_str!("../../../host/server/src/permissions.md");
    assert!(stored == table, "host/server/src/permissions.md should be:\n{table}");
}

/// An operation denied at `/v1/ns/ops` must also be denied at `/v3/admin/ns/ops`.
#[test]
fn all_versions_of_an_api_need_the_same_permission() {
    let mut permissions: BTreeMap<(String, &str), BTreeSet<&str>> = BTreeMap::new();
    for (path, method, permission) in &fixture().permissions {
        let Some((_, bare)) = path.split_once("/v").and_then(|(_, rest)| rest.split_once('/')) else {
            continue;
        };
        let bare = ["admin/", "client/"].iter().find_map(|kind| bare.strip_prefix(kind)).unwrap_or(bare);
        permissions.entry((bare.replace("/operator/", "/ops/"), method)).or_default().insert(permission);
    }
    let mismatches: Vec<_> = permissions.iter().filter(|(_, permissions)| permissions.len() > 1).collect();
    assert!(mismatches.is_empty(), "{mismatches:?}");
    assert!(permissions.contains_key(&("ns/ops/switches".into(), "PUT")), "{permissions:?}");
}

/// Returns the routes that leak hidden data or accept a request that they should deny.
fn violations(principal: Option<&UserSession<'_>>, is_allowed: impl Fn(&str) -> bool) -> Vec<String> {
    let routes = fixture();
    let mut violations = Vec::new();
    for (path, method, permission) in routes.permissions.iter().filter(|(_, method, _)| method != "gRPC") {
        let method = if method == "ANY" { "GET" } else { method };
        // These routes block, waiting for a change or for other members, or could remove all permissions.
        let is_blocking = path.ends_with("/backup")
            || path.ends_with("/muster/events")
            || (path.ends_with("/listener") && method == "POST");
        for named in [true, false] {
            let target = target(path, named);
            let reply = match principal {
                Some(_) if is_blocking => continue,
                Some(user) => user.send(method, &target),
                None => routes.node.send(&Request::new(method, target)),
            };
            let is_denied = reply.status == 403;
            let markers = [format!("{HIDDEN}-text"), format!("{HIDDEN}-metadata"), format!("{HIDDEN}-")];
            let leaks =
                markers.iter().take(if named { 2 } else { 3 }).any(|markers| reply.body.contains(markers));
            if leaks || (!is_allowed(permission) && !is_denied) {
                let body: String = reply.body.chars().take(200).collect();
                violations
                    .push(format!("{method} {path} ({permission}), named={named}: {} {body}", reply.status));
            }
        }
    }
    violations
}

#[test]
fn a022_anonymous_requests_reach_only_public_routes() {
    assert_eq!(violations(None, |permission| permission == "open"), [""; 0]);
}

/// Read permission on another namespace allows no reads in this one, and no writes anywhere.
#[test]
fn a_reader_of_another_namespace_sees_nothing_of_this_one() {
    let reader = UserSession::admin(&fixture().node).create_user("reader", &[("dev:*:*", "r")]);
    let is_allowed = |permission: &str| {
        ["open", "signed in", "read services", "read configs", "read namespaces"].contains(&permission)
    };
    assert_eq!(violations(Some(&reader), is_allowed), [""; 0]);
}

#[test]
fn a_writer_of_another_namespace_changes_nothing_in_this_one() {
    let admin = UserSession::admin(&fixture().node);
    let writer = admin.create_user("writer", &[("dev:*:*", "w")]);
    let is_allowed = |permission: &str| {
        ["open", "signed in", "write services", "write configs", "read namespaces"].contains(&permission)
    };
    assert_eq!(violations(Some(&writer), is_allowed), [""; 0]);
    let config = format!("/nacos/v1/cs/configs?dataId={HIDDEN}-id&group=G&tenant=prod");
    admin.send("GET", &config).is(200, &format!("{HIDDEN}-text"));
    let list = format!("/nacos/v1/ns/instance/list?serviceName={HIDDEN}-service&namespaceId=prod");
    assert_eq!(admin.send("GET", &list).json()["hosts"][0]["metadata"]["a"], format!("{HIDDEN}-metadata"));
}

#[test]
fn a021_path_variants_do_not_bypass_auth() {
    let node = &fixture().node;
    for path in [
        "/nacos/v1/cs/configs/",
        "/nacos//v1/cs/configs",
        "/nacos/v1/cs/configs;x=y",
        "/nacos/v1/cs/%63onfigs",
        "/nacos/v1/cs/./configs",
        "/nacos/v1/cs/x/../configs",
        "/nacos/v1/cs/%2e/configs",
        "/nacos/V1/CS/CONFIGS",
        "/NACOS/v1/cs/configs",
        "/nacos/v1/cs/configs/%20",
        "/nacos/v1/cs/configs?",
    ] {
        let query = if path.ends_with('?') { "" } else { "?" };
        let reply = node.get(format!("{path}{query}dataId={HIDDEN}-id&group=G&tenant=prod"));
        assert!(matches!(reply.status, 400 | 403 | 404 | 501), "{path}: {} {}", reply.status, reply.body);
        assert!(!reply.body.contains(&format!("{HIDDEN}-text")), "{path}");
    }
}

#[test]
fn non_public_grpc_requests_require_a_login() {
    let routes = fixture();
    let client = Grpc::connect(routes.node.grpc()).set_up(SETUP);
    for (name, _, permission) in routes.permissions.iter().filter(|(_, method, _)| method == "gRPC") {
        let body = format!(
            r#"{{"headers":{{}},"namespace":"prod","tenant":"prod","serviceName":"{HIDDEN}-service","groupName":"DEFAULT_GROUP","dataId":"{HIDDEN}-id","group":"G","module":"naming"}}"#
        );
        let response = client.call(name, &body);
        let is_denied = response.json["errorCode"] == 403;
        assert_eq!(is_denied, permission != "open", "{name}: {response:?}");
    }
}
