//! Roles without users.

use super::naming::{exits, json, prints};
use muster_tests::Node;
use serde_json::json;

#[test]
fn a_role_without_users_is_listed_edited_assigned_and_removed() {
    let mut node = Node::start();
    for line in [
        "assign dev oidc-group:a",
        "grant dev dev:*:* rw",
        "grant dev old:*:* r",
        "unassign dev oidc-group:a",
        "grant dev new:*:* r",
        "revoke dev old:*:* r",
    ] {
        let output = exits(&node, 0, &format!("access role {line}"));
        assert_eq!(output.lines().count(), 1, "{output}");
    }
    node.kill();
    node.start_again();
    prints(&node, 0, "access role list", "USERS\ndev dev:*:* rw 0\ndev new:*:* r 0");
    assert_eq!(
        exits(&node, 0, "access role assign dev ldap-group:b").trim(),
        "Assigned role dev to ldap-group:b.\nThe role grants dev:*:* rw.\nThe role grants new:*:* r."
    );
    prints(&node, 0, "access role list", "dev dev:*:* rw 1");

    exits(&node, 0, "access user remove ldap-group:b");
    prints(&node, 1, "access role remove de", "there is no role de;");
    prints(&node, 0, "access role remove dev", "Removed role dev");
    assert_eq!(json(&node, "access role list"), json!([]));
    prints(&node, 1, "access role grant dev dev:*:* r", "there is no role dev;");
}
