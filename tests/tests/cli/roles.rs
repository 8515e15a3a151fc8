//! Roles without users, and the commands that take access away.

use super::approval::muster;
use super::naming::{exits, json, prints};
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::{Config, Node};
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
        exits(&node, 0, &format!("access role {line}"));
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
    prints(&node, 0, "access role remove de", "there is no role de, so nothing was changed");
    prints(&node, 0, "access role remove dev", "Removed role dev");
    assert_eq!(json(&node, "access role list"), json!([]));
    prints(&node, 1, "access role grant dev dev:*:* r", "there is no role dev;");
}

#[test]
fn taking_access_away_fails_while_it_remains_and_records_no_change() {
    let node = start_with_auth(Config::new().env("MUSTER_LOG", "info"));
    let admin = UserSession::admin(&node);
    muster(&admin, 0, "namespace create prod --name Production", "");
    let dana = admin.create_user("dana", &[("prod:*:*", "rw")]);
    admin.grant("team", "oidc-group:/dev", &[("prod:*:config/*", "r")]);
    muster(&admin, 0, "access user promote oidc-group:/ops", "");
    muster(&admin, 0, "access key add ci --allow prod:*:*=r", "");
    let write = || dana.send("POST", "/nacos/v1/cs/configs?tenant=prod&group=G&dataId=a&content=b").status;
    let changes = || (admin.data("/nacos/v3/admin/muster/audit"), node.log().matches("/v3/auth/").count());
    let before = changes();

    for (code, line, text) in [
        (1, "role revoke role-of-dana prod:*:* w", "through prod:*:* rw"),
        (1, "role revoke role-of-dana prod:*:config/* rw", "through prod:*:* rw"),
        (1, "role revoke role-of-dana Production:*:* rw", "through prod:*:* rw"),
        (1, "role revoke ROLE_ADMIN prod:*:* rw", "access user demote"),
        (1, "role unassign team oidc-group:dev", "still has role team as oidc-group:/dev"),
        (1, "role unassign team oidc:kim", "Groups with role team: oidc-group:/dev."),
        (1, "user remove oidc:kim", "`muster access logout oidc:kim`"),
        (1, "user remove oidc-group:DEV", "as oidc-group:/dev"),
        (1, "user demote oidc:kim", "oidc-group:/ops"),
        (1, "user remove key:ci", "`muster access key remove ci`"),
        (1, "key remove key:ci", "`muster access key remove ci`"),
        (1, "role grant team Production:*:* r", "use its ID: prod:*:*"),
        (1, "key add other --allow Production:*:*=r", "use its ID: prod:*:*"),
        (2, "role unassign team ", "blank"),
        (0, "role revoke role-of-dana test:*:* rw", "nothing was changed"),
        (0, "role revoke taem prod:*:* rw", "nothing was changed"),
        (0, "role unassign team dana", "nothing was changed"),
        (0, "role remove taem", "nothing was changed"),
        (0, "user remove dnaa", "nothing was changed"),
        (0, "user demote dana", "nothing was changed"),
        (0, "key remove ic", "nothing was changed"),
        (0, "role grant role-of-dana prod:*:* rw", "Granted"),
    ] {
        let output = muster(&admin, code, &format!("access {line}"), text);
        assert!(["Removed", "Revoked", "Made"].iter().all(|claim| !output.contains(claim)), "{output}");
    }
    assert_eq!((write(), changes()), (200, before));

    muster(&admin, 0, "access role assign team dana", "");
    let output = muster(&admin, 0, "access role revoke role-of-dana prod:*:* rw", "Revoked prod:*:* rw");
    assert!(output.contains("role team still gives prod:*:config/* r to dana"), "{output}");
    assert_eq!(write(), 403);
    assert_ne!(changes().1, 0, "the log names the route of a change");
    for line in ["role unassign team dana", "user remove dana", "key remove ci", "role remove team"] {
        muster(&admin, 0, &format!("access {line}"), "Removed");
        muster(&admin, 0, &format!("access {line}"), "nothing was changed");
    }
}
