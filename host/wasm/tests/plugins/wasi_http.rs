//! Standard `wasi:http` requests.

use crate::support::*;
use muster_wasm::{CheckCall, LiveCall, Outcome, Settings};

pub async fn reaches_the_target_and_replays(fixture: &HostFixture) {
    let check = fixture.check("uses_wasi_http").await;
    let (server, _) = serve_http(200).await;
    let probe = async |address, mode: String| verdict_message(check.check(call(address, &mode)).await.result);
    for _ in 0..3 {
        assert_eq!(probe(server, format!("{server} 3")).await, "200 POST /health?deep HTTP/1.1 xxx");
    }
    assert_eq!(probe(server, format!("{server} 700000")).await, "the body is incomplete");
    let closed = closed().await;
    assert!(probe(closed, closed.to_string()).await.contains("ConnectionRefused"));
    let steps = assert_replays(fixture, LiveCall::Check(call(server, &server.to_string()))).await;
    assert_eq!(steps, ["fetch.send"]);
}

pub async fn has_the_grants_and_limits_of_fetch(fixture: &HostFixture) {
    let mut without_dial = manifest();
    without_dial.grants.dial = false;
    let error = fixture.load("uses_wasi_http", without_dial).await.unwrap_err();
    assert!(error.to_string().contains("dial = true"), "{error}");

    let ((target, _), (other, requests)) = (serve_http(200).await, serve_http(200).await);
    let rule = || other.to_string().parse().unwrap();
    let check = fixture
        .check_with("uses_wasi_http", |manifest| {
            (manifest.grants.fetch, manifest.grants.hosts) = (vec!["url".into()], vec![rule()]);
            manifest.limits.traffic = 10_000;
        })
        .await;
    let probe = async |what: String, url: String| {
        let settings = Settings::from([("what".into(), what), ("url".into(), url)]).into();
        check.check(CheckCall { settings, ..call(target, "") }).await.result.unwrap()
    };
    let url = format!("http://{other}/");
    for (what, url, denial) in [
        (other.to_string(), String::new(), "is neither the target nor"),
        (other.to_string(), url.clone(), "plugins.grants.guest"),
        (format!("{target} 20000"), String::new(), "traffic = "),
    ] {
        let verdict = probe(what, url).await;
        assert!(verdict.outcome == Outcome::Inconclusive && verdict.message.contains(denial), "{verdict:?}");
    }
    assert!(requests.lock().unwrap().is_empty());
    fixture.host.grant_hosts("guest", vec![rule()]);
    assert_eq!(probe(other.to_string(), url).await.outcome, Outcome::Warning);
    assert_eq!(requests.lock().unwrap().len(), 1);
}
