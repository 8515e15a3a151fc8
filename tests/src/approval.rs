//! An approval rule for the group `G`, and the users who work under it.

use crate::login::UserSession;
use crate::{Config, Reply, Request, encode};
use serde_json::Value;

/// The route of proposals.
pub const RELEASE: &str = "/nacos/v3/admin/muster/config/release";

/// The route of changes. Its dry run is at `/check` below it.
pub const CHANGE: &str = "/nacos/v3/admin/muster/config/change";

/// Adds the rule: `bob` approves, and `robot` and the key `deploy` are exempt.
pub fn with_rule(config: Config) -> Config {
    config.append(
        "[[config.approval]]\ngroup = \"G\"\napprovers = \"role-of-bob\"\nexempt = [\"robot\", \"key:deploy\"]\n",
    )
}

/// Creates the writer `ann`, and the approver `bob`, who may only read.
#[track_caller]
pub fn author_and_approver<'n>(admin: &UserSession<'n>) -> (UserSession<'n>, UserSession<'n>) {
    (admin.create_user("ann", &[("public:*:*", "rw")]), admin.create_user("bob", &[("public:*:*", "r")]))
}

/// Proposes `content` with the note `why`, and returns the id.
#[track_caller]
pub fn propose(author: &UserSession<'_>, data_id: &str, content: &str) -> String {
    let target = format!("{RELEASE}?groupName=G&dataId={data_id}&comment=why&content={}", encode(content));
    author.send("POST", &target).data()["id"].as_str().expect("an id").to_owned()
}

/// Asks to approve the proposal `id`.
pub fn approve(approver: &UserSession<'_>, data_id: &str, id: &str) -> Reply {
    approver.send("PUT", &format!("{RELEASE}?groupName=G&dataId={data_id}&id={id}"))
}

/// Posts the JSON `body` as `user`.
pub fn post_json(user: &UserSession<'_>, path: &str, body: &Value) -> Reply {
    user.node.send(
        &Request::new("POST", path).json(body).header("Authorization", &format!("Bearer {}", user.token)),
    )
}
