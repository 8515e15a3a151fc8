//! CPU time of requests with the token of a user who has one namespace, against the same requests to an open node,
//! and with the token of an OIDC login, against the user's.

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
use muster_tests::oidc::{Identity, Provider};
use muster_tests::{Http, Request, encode};
use serde_json::Value;
use std::time::Duration;

const PASSWORD: &str = "only-for-this-benchmark";
const CONSOLE: &str = "https://muster.example";
const CONNECTIONS: usize = 32;
const SLICE: Duration = Duration::from_millis(100);

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let dirs = [temp_dir()?, temp_dir()?];
    let provider = Provider::start();
    let oidc = provider.settings(CONSOLE);
    let settings = format!("[access]\nclients = \"login\"\nfirst-password = \"{PASSWORD}\"\n{oidc}");
    let (secured, open) = (context.nodes.start(&dirs[0], &settings)?, context.nodes.start(&dirs[1], "")?);
    let admin = log_in(&secured, "nacos").await?;
    for path in [
        format!("users?username=app&password={PASSWORD}"),
        "roles?username=app&role=apps".into(),
        "roles?username=oidc-group:apps&role=apps".into(),
        "permissions?role=apps&resource=public:*:*&action=rw".into(),
    ] {
        fetch(secured.http, &with_token(&request("POST", &format!("/nacos/v1/auth/{path}")), &admin)?)
            .await?;
    }
    let token = log_in(&secured, "app").await?;
    let oidc_token = log_in_at_provider(&secured, &provider)?;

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
        let mut loads = [
            load(&secured, with_token(&plain, &token)?),
            load(&secured, with_token(&plain, &oidc_token)?),
            load(&open, plain),
        ];
        let slices = context.rounds * context.size(10, 1);
        let rounds = alternate(&mut loads, slices, async |load| load.round(SLICE).await).await?;
        let cpu = |side: usize| Series::cpu(&rounds[side]);
        context.report.compare(&format!("HTTP {name} with a token"), &cpu(0), &[("without", cpu(2))])?;
        context.report.compare(
            &format!("HTTP {name} with an OIDC login"),
            &cpu(1),
            &[("a local user", cpu(0))],
        )?;
    }
    Ok(())
}

async fn log_in(node: &Server, user: &str) -> anyhow::Result<String> {
    let login = request("POST", &format!("/nacos/v1/auth/login?username={user}&password={PASSWORD}"));
    let response: Value = serde_json::from_slice(&fetch(node.http, &login).await?)?;
    Ok(response["accessToken"].as_str().context("the login returned no token")?.to_owned())
}

/// Logs in as `muster login --sso` does, with the verifier and challenge of RFC 7636.
fn log_in_at_provider(node: &Server, provider: &Provider) -> anyhow::Result<String> {
    let http = Http { addr: node.http };
    let begun = http.get("/nacos/v3/auth/oidc/login?challenge=E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
    let url = begun.header("location").context("no redirect to the provider")?;
    let cookie =
        begun.header("set-cookie").and_then(|cookie| cookie.split(';').next()).context("no cookie")?;
    let callback = provider.authorize(url, Identity::new("dana", &["apps"])).replace(CONSOLE, "/nacos");
    let page = http.send(&Request::new("GET", callback).header("Cookie", cookie)).body;
    let code =
        page.split_once("id=\"code\">").and_then(|(_, rest)| rest.split('<').next()).context("no code")?;
    let form = format!("code={}&verifier=dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk", encode(code));
    let response = http.send(&Request::new("POST", "/nacos/v3/auth/oidc/token").form(form)).json();
    Ok(response["accessToken"].as_str().context("the login returned no token")?.to_owned())
}

/// Adds the token to the query, as the SDKs do.
fn with_token(request: &[u8], token: &str) -> anyhow::Result<Bytes> {
    let (target, rest) = std::str::from_utf8(request)?.split_once(" HTTP/1.1").context("no request line")?;
    let separator = if target.contains('?') { '&' } else { '?' };
    Ok(format!("{target}{separator}accessToken={token} HTTP/1.1{rest}").into())
}
