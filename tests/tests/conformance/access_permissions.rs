//! Permissions are checked against the resource of a request, and `muster access check` agrees with the real
//! decision.

use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::secrets::MARKER;
use muster_tests::{Config, Node, encode};
use serde_json::json;
use std::sync::OnceLock;

fn admin() -> UserSession<'static> {
    static NODE: OnceLock<Node> = OnceLock::new();
    UserSession::admin(NODE.get_or_init(|| start_with_auth(Config::new().env("MUSTER_LOG", "info"))))
}

/// A request, the access that it needs (such as `write users/zed`), and whether it must be allowed.
type Case<'a> = (&'a str, &'a str, &'a str, bool);

/// Creates a user with these permissions, and asserts that each request and its check give the expected decision.
#[track_caller]
fn assert_decisions(user: &str, permissions: &[(&str, &str)], cases: &[Case<'_>]) -> UserSession<'static> {
    let session = admin();
    let caller = session.create_user(user, permissions);
    for (method, target, access, is_allowed) in cases {
        let (action, resource) = access.split_once(' ').expect("an action and a resource");
        let query = format!("user={user}&action={action}&resource={}", encode(resource));
        let checked = session.data(&format!("/nacos/v3/admin/muster/access/check?{query}"));
        let reply = caller.send(method, &format!("/nacos{target}"));
        let expected = (if *is_allowed { 200 } else { 403 }, &json!(is_allowed));
        assert_eq!((reply.status, &checked["allowed"]), expected, "{method} {target}: {}", reply.body);
    }
    caller
}

#[test]
fn a_permission_on_one_namespace_does_not_apply_to_others() {
    admin().send("POST", "/nacos/v2/console/namespace?namespaceId=team-b&namespaceName=b").data();
    let (own, other) = ("write namespaces/team-a", "write namespaces/team-b");
    let caller = assert_decisions(
        "namespace-owner",
        &[("namespaces/team-a", "rw"), ("team-b:*:*", "r")],
        &[
            ("POST", "/v2/console/namespace?namespaceId=team-a&namespaceName=a", own, true),
            ("PUT", "/v2/console/namespace?namespaceId=team-a&namespaceName=x", own, true),
            ("POST", "/v1/cs/capacity?tenant=team-a&quota=5", own, true),
            ("GET", "/v2/console/namespace?namespaceId=team-b", "read namespaces/team-b", true),
            (
                "POST",
                "/v2/console/namespace?namespaceId=team-c&namespaceName=c",
                "write namespaces/team-c",
                false,
            ),
            ("PUT", "/v3/admin/core/namespace?namespaceId=team-b&namespaceName=x", other, false),
            ("PUT", "/v1/console/namespaces?namespace=team-b&namespaceShowName=x", other, false),
            ("DELETE", "/v2/console/namespace?namespaceId=team-b&force=true", other, false),
            ("DELETE", "/v1/console/namespaces?namespaceId=team-b&force=true", other, false),
            ("POST", "/v1/cs/capacity?tenant=team-b&quota=5", other, false),
            ("POST", "/v1/cs/capacity?group=&quota=5", "write namespaces", false),
        ],
    );
    let listed = caller.data("/nacos/v2/console/namespace/list");
    let ids: Vec<_> = listed.as_array().unwrap().iter().map(|namespace| &namespace["namespace"]).collect();
    assert_eq!(ids, ["team-a", "team-b"]);
}

#[test]
fn a_permission_on_some_users_does_not_apply_to_others_or_to_roles() {
    admin().create_user("zed", &[("zed:*:*", "r")]);
    let create = |name: &str| format!("/v1/auth/users?username={name}&password={MARKER}");
    let caller = assert_decisions(
        "a-lead",
        &[("users/a-*", "rw")],
        &[
            ("POST", &create("a-1"), "write users/a-1", true),
            ("DELETE", "/v3/auth/user?username=a-1", "write users/a-1", true),
            ("POST", &create("b-1"), "write users/b-1", false),
            ("DELETE", "/v1/auth/users?username=zed", "write users/zed", false),
            (
                "POST",
                "/v1/auth/permissions?role=role-of-a-lead&resource=backups/*&action=r",
                "write users",
                false,
            ),
            ("POST", "/v1/auth/roles?role=role-of-zed&username=a-lead", "write users", false),
            ("DELETE", "/v1/auth/roles?role=role-of-zed", "write users", false),
            ("DELETE", "/v3/admin/muster/access/key?name=ci", "write users", false),
            ("GET", "/v3/admin/muster/access/keys", "read users", false),
            (
                "GET",
                "/v3/admin/muster/access/check?user=zed&action=r&resource=users",
                "read users/zed",
                false,
            ),
        ],
    );
    for list in ["user/list", "user/search", "role/list", "role/search", "permission/list"] {
        let listed = caller.data(&format!("/nacos/v3/auth/{list}")).to_string();
        assert!(listed.contains("a-lead") && !listed.contains("zed"), "{list}: {listed}");
    }
    // Backups have no names, so this could only grant nothing or everything.
    let narrow = "/nacos/v1/auth/permissions?role=role-of-zed&resource=backups/daily&action=r";
    admin().send("POST", narrow).has(400, "invalid resource 'backups/daily'");
}

#[test]
fn each_part_of_a_permission_is_matched_separately() {
    let publish =
        |group: &str, id: &str| format!("/v1/cs/configs?tenant=shop&group={group}&dataId={id}&content=x");
    let register = "/v1/ns/instance?namespaceId=parts&serviceName=x:config/y&ip=127.0.0.1&port=80";
    assert_decisions(
        "parts",
        &[("parts:*:config/*", "rw"), ("*:SHOP:*", "rw")],
        &[
            ("POST", &publish("SHOP", "db"), "write shop:SHOP:config/db", true),
            ("POST", &publish("PAY", "com:SHOP:db"), "write shop:PAY:config/com:SHOP:db", false),
            ("POST", &publish("OLD:SHOP", "db"), "write shop:OLD:SHOP:config/db", false),
            ("POST", register, "write parts:DEFAULT_GROUP:naming/x:config/y", false),
        ],
    );
}

#[test]
fn the_audit_log_names_the_permission_that_changed_in_a_large_role() {
    let session = admin();
    let resources: Vec<_> = (0..14).map(|number| format!("a-long-namespace-{number}:*:*")).collect();
    session.create_user("large", &resources.iter().map(|resource| (&**resource, "r")).collect::<Vec<_>>());
    for (method, name) in [("POST", "permissions.added"), ("DELETE", "permissions.removed")] {
        session
            .send(method, "/nacos/v1/auth/permissions?role=role-of-large&resource=team-z:*:*&action=rw")
            .json();
        let entries = session.data("/nacos/v3/admin/muster/audit");
        let mut altered = entries.as_array().unwrap().iter().map(|entry| &entry["altered"][0]);
        let newest = altered.find(|altered| altered["what"] == "role role-of-large").unwrap();
        assert_eq!(newest["fields"], json!([{"name": name, "after": "team-z:*:* rw"}]));
    }
    muster_tests::eventually(std::time::Duration::from_secs(30), || {
        let log = session.node.log();
        muster_tests::wait::ensure(log.contains("role=role-of-large resource=team-z:*:* action=rw"), || {
            log.clone()
        })
    });
}

#[test]
fn binding_a_filter_needs_write_access_to_its_scope() {
    let node = start_with_auth(Config::new());
    let team = UserSession::admin(&node).create_user("tina", &[("pay:*:*", "rw"), ("plugins/canary", "rw")]);
    for action in ["bind", "unbind"] {
        for (scope, status) in
            [("", 403), ("&namespace=prod", 403), ("&namespace=pa*", 403), ("&namespace=pay", 200)]
        {
            let reply =
                team.send("POST", &format!("/nacos/v3/admin/muster/plugins/{action}?name=canary{scope}"));
            assert_eq!(reply.status, status, "{action} {scope}: {}", reply.body);
        }
    }
}
