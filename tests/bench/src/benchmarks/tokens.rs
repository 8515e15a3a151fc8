//! CPU time of requests with the token of a user who has one namespace, against the same requests to an open node.

use crate::context::Context;
use crate::http1::fetch;
use crate::load::{Load, Protocol};
use crate::node::temp_dir;
use crate::process::Server;
use crate::report::Series;
use crate::requests::{self, lasting_metadata, request};
use crate::stats::alternate;
use anyhow::Context as _;
use bytes::Bytes;
use serde_json::Value;
use std::time::Duration;

const PASSWORD: &str = "only-for-this-benchmark";
const CONNECTIONS: usize = 32;
const SLICE: Duration = Duration::from_millis(100);

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let dirs = [temp_dir()?, temp_dir()?];
    let settings = format!("[access]\nclients = \"login\"\nfirst-password = \"{PASSWORD}\"\n");
    let (secured, open) = (context.nodes.start(&dirs[0], &settings)?, context.nodes.start(&dirs[1], "")?);
    let admin = log_in(&secured, "nacos").await?;
    for path in [
        format!("users?username=app&password={PASSWORD}"),
        "roles?username=app&role=apps".into(),
        "permissions?role=apps&resource=public:*:*&action=rw".into(),
    ] {
        fetch(secured.http, &with_token(&request("POST", &format!("/nacos/v1/auth/{path}")), &admin)?)
            .await?;
    }
    let token = log_in(&secured, "app").await?;

    let metadata = lasting_metadata("1.4.2");
    let instances = (0..10).map(|index| requests::register("orders", index, 1, &metadata));
    for write in instances.chain([requests::publish("read", "content")]) {
        fetch(secured.http, &with_token(&write, &token)?).await?;
        fetch(open.http, &write).await?;
    }
    for (name, plain, expected) in [
        ("list of 10 instances", requests::list("orders"), "instanceId"),
        ("heartbeat", requests::heartbeat("orders", 0), r#""code":10200"#),
        ("configuration read", requests::read_config("read"), "content"),
    ] {
        let load = |node, request| Load::new(node, Protocol::Http, CONNECTIONS, [request].into(), expected);
        let mut loads = [load(&secured, with_token(&plain, &token)?), load(&open, plain)];
        let slices = context.rounds * context.size(10, 1);
        let rounds = alternate(&mut loads, slices, async |load| load.round(SLICE).await).await?;
        let name = format!("HTTP {name} with a token (target: at most 1.1)");
        context.report.compare(&name, &Series::cpu(&rounds[0]), &[("without", Series::cpu(&rounds[1]))])?;
    }
    Ok(())
}

async fn log_in(node: &Server, user: &str) -> anyhow::Result<String> {
    let login = request("POST", &format!("/nacos/v1/auth/login?username={user}&password={PASSWORD}"));
    let response: Value = serde_json::from_slice(&fetch(node.http, &login).await?)?;
    Ok(response["accessToken"].as_str().context("the login returned no token")?.to_owned())
}

/// Adds the token to the query, as the SDKs do.
fn with_token(request: &[u8], token: &str) -> anyhow::Result<Bytes> {
    let (target, rest) = std::str::from_utf8(request)?.split_once(" HTTP/1.1").context("no request line")?;
    let separator = if target.contains('?') { '&' } else { '?' };
    Ok(format!("{target}{separator}accessToken={token} HTTP/1.1{rest}").into())
}
