//! Event hooks.

use crate::support::*;
use muster_wasm::{Delivery, HookCall, HookEvent, LiveCall, PluginKind, Settings};
use std::{net::SocketAddr, time::Duration};

fn hook_call(receiver: SocketAddr) -> HookCall {
    let event = |id: &str| HookEvent {
        id: id.into(),
        kind: "test".into(),
        time_ms: 1_700_000_000_123,
        summary: String::new(),
        fields: vec![("service".into(), "web".into())],
    };
    let settings = Settings::from([("url".into(), format!("http://{receiver}/send?token=s3cret"))]);
    HookCall {
        events: [event("a"), event("b")].into(),
        settings: settings.into(),
        deadline: Duration::from_secs(30),
        proxy: None,
    }
}

pub async fn delivers_and_classifies_failures(fixture: &HostFixture, component: bytes::Bytes) {
    let mut manifest = manifest_for("guest", PluginKind::EventHook);
    let error = fixture.host.load(component.clone(), manifest.clone()).await.unwrap_err();
    assert!(error.to_string().contains("fetch = ["), "{error}");
    manifest.grants.fetch = vec!["url".into()];
    fixture.host.load(component, manifest).await.unwrap();
    let hook = fixture.host.active(PluginKind::EventHook, "guest").unwrap();

    let (receiver, requests) = serve_http(200).await;
    assert_eq!(hook.deliver(hook_call(receiver)).await.unwrap(), Delivery::Delivered);
    let expected =
        r#"POST /send?token=s3cret&sign=1 HTTP/1.1 a 1700000000123 Some("web");b 1700000000123 Some("web");"#;
    assert_eq!(*requests.lock().unwrap(), [expected]);
    assert_eq!(assert_replays(fixture, LiveCall::Deliver(hook_call(receiver))).await, ["fetch.send"]);
    assert_eq!(requests.lock().unwrap().len(), 2, "a replay sends nothing");

    let busy = hook.deliver(hook_call(serve_http(429).await.0)).await.unwrap();
    assert_eq!(
        busy,
        Delivery::Retry { reason: "HTTP status 429".into(), after: Some(Duration::from_secs(7)) }
    );
    let missing = hook.deliver(hook_call(serve_http(404).await.0)).await.unwrap();
    let Delivery::Rejected { reason } = missing else { panic!("{missing:?}") };
    assert!(reason.starts_with("HTTP status 404 at ***") && !reason.contains("s3cret"), "{reason}");
    let slow = hook.deliver(HookCall { deadline: Duration::from_secs(1), ..hook_call(fixture.silent) }).await;
    assert!(matches!(slow, Ok(Delivery::Retry { after: None, .. })), "{slow:?}");
    let info = fixture.host.active(PluginKind::EventHook, "guest").unwrap().info();
    assert_eq!(info.counters.faults, [].into());
}
