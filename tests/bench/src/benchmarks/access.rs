//! Concurrent logins at a node that has just started and has verified no password yet.

use crate::context::Context;
use crate::http1::fetch;
use crate::load::{Load, Protocol};
use crate::node::temp_dir;
use crate::report::grouped;
use crate::requests::request;
use anyhow::Context as _;
use bytes::Bytes;
use serde_json::Value;

const ADMIN_PASSWORD: &str = "only-for-this-benchmark";

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let ((logins, users), dir) = (context.size((1_000, 10), (100, 2)), temp_dir()?);
    let settings = format!("[access]\nclients = \"login\"\nfirst-password = \"{ADMIN_PASSWORD}\"\n");
    let node = context.nodes.start(&dir, &settings)?;
    let response: Value = serde_json::from_slice(&fetch(node.http, &login("nacos", ADMIN_PASSWORD)).await?)?;
    let token = response["accessToken"].as_str().context("the login returned no token")?;
    for user in 0..users {
        let path = format!("/nacos/v1/auth/users?username=u{user}&password=p{user}&accessToken={token}");
        fetch(node.http, &request("POST", &path)).await?;
    }
    drop(node);

    let node = context.nodes.start(&dir, &settings)?;
    let requests =
        (0..logins).map(|index| index % users).map(|user| login(&format!("u{user}"), &format!("p{user}")));
    let round =
        Load::new(&node, Protocol::Http, logins, requests.collect(), "accessToken").send_all().await?;
    let name = format!("{} concurrent logins of {users} users", grouped(logins));
    context.report.add(&name, logins as f64 / round.rate, "s")
}

fn login(user: &str, password: &str) -> Bytes {
    request("POST", &format!("/nacos/v1/auth/login?username={user}&password={password}"))
}
