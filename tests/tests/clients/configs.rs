//! Publishing, reading and listening to configurations through the SDKs.

use crate::common::{SHORT_TIMEOUT, node, pair, secs};
use muster_tests::client::{Client, ScenarioResult, Sdk};
use muster_tests::ports::free_port;
use muster_tests::requests::publish_with;
use muster_tests::wait::{ensure, pause};
use muster_tests::{Config, Node, Proxy, eventually, name};
use serde_json::json;
use std::time::Duration;

/// The Rust SDK resynchronizes its listeners every 60 s, not on reconnect.
const RESYNC_TIMEOUT: Duration = Duration::from_secs(90);

fn get_config(node: &Node, id: &str) -> muster_tests::Reply {
    node.get(format!("/nacos/v1/cs/configs?dataId={id}&group=G"))
}

fn publish(node: &Node, id: &str, text: &str) {
    publish_with(node, id, text, "&type=yaml");
}

#[track_caller]
pub(crate) fn wait_notified(client: &Client, id: &str, text: &str, deadline: Duration) {
    eventually(deadline, || {
        let contents = client.config_contents(id);
        let received = contents.last().is_some_and(|last| last == text);
        ensure(received, || format!("{} received {contents:?}, not {text:?}", client.sdk.name))
    });
}

/// Another client reads published content byte for byte, and a removed configuration is gone.
pub(crate) fn configure(sdk: &'static Sdk) -> ScenarioResult {
    let (pair, id, text) = (pair(sdk), name("app.yaml"), "a: 1\r\nb: ü \u{1F600}%+&=\n");
    pair.provider.call_ok("publish", json!({"config": id, "text": text, "type": "yaml"}))?;
    assert_eq!(get_config(node(), &id).is(200, text).header("config-type"), Some("yaml"));
    assert_eq!(pair.consumer.call("read", json!({"config": id}))?, text);
    pair.provider.call_ok("remove", json!({"config": id}))?;
    get_config(node(), &id).is(404, "config data not exist\n");
    Ok(())
}

/// Adds a listener and waits until the client has the current content. Some SDKs miss earlier changes until
/// their next resync.
pub(crate) fn listen_and_wait(client: &Client, node: &Node, id: &str) -> ScenarioResult {
    client.call_ok("listen", json!({"config": id}))?;
    let found = get_config(node, id);
    let md5 = found.header("content-md5").expect("a digest");
    let path = format!("/nacos/v1/cs/configs/listener?dataId={id}&group=G");
    eventually(RESYNC_TIMEOUT, || {
        let listeners = node.get(&path).body;
        let is_current = listeners.contains(md5) || client.config_contents(id).last() == Some(&found.body);
        ensure(is_current, || format!("no listener has {md5}: {listeners}"))
    });
    Ok(())
}

/// A listener is notified of each new content.
pub(crate) fn listen(sdk: &'static Sdk) -> ScenarioResult {
    let (pair, id) = (pair(sdk), name("app.yaml"));
    publish(node(), &id, "a: 0");
    listen_and_wait(&pair.consumer, node(), &id)?;
    for text in ["a: 1", "a: 2", "a: 1"] {
        pair.provider.call_ok("publish", json!({"config": id, "text": text, "type": "yaml"}))?;
        wait_notified(&pair.consumer, &id, text, SHORT_TIMEOUT);
    }
    Ok(())
}

/// The Go SDK forgets notifications that arrive while it handles another.
#[test]
fn go_listener_receives_simultaneous_changes() {
    let sdk = muster_tests::client::ALL.iter().find(|sdk| sdk.name == "go-grpc").unwrap();
    let ids: Vec<_> = (0..10).map(|_| name("app.yaml")).collect();
    ids.iter().for_each(|id| publish(node(), id, "a: 0"));
    let client = Client::start(sdk, node().port(), "");
    for id in &ids {
        assert!(client.call_ok("listen", json!({"config": id})).is_ok());
    }
    ids.iter().for_each(|id| wait_notified(&client, id, "a: 0", RESYNC_TIMEOUT));
    for text in ["a: 1", "a: 2", "a: 3"] {
        std::thread::scope(|scope| ids.iter().for_each(|id| _ = scope.spawn(|| publish(node(), id, text))));
        ids.iter().for_each(|id| wait_notified(&client, id, text, SHORT_TIMEOUT));
    }
}

/// A listener receives changes made during a disconnect, and changes made after a node restart.
pub(crate) fn listens_on(sdk: &'static Sdk) -> ScenarioResult {
    let bind = format!("127.0.0.1:{}", free_port());
    let mut node = Node::with(Config::new().text("http", "bind", &bind));
    let (proxy, id) = (Proxy::for_clients(node.port()), name("app.yaml"));
    publish(&node, &id, "a: 1");
    let client = Client::start(sdk, proxy.port(), "");
    listen_and_wait(&client, &node, &id)?;
    publish(&node, &id, "a: 2");
    wait_notified(&client, &id, "a: 2", SHORT_TIMEOUT);

    proxy.cut();
    publish(&node, &id, "a: 3");
    pause(sdk.disconnect_detection_time.max(secs(2.0)));
    proxy.heal();
    wait_notified(&client, &id, "a: 3", RESYNC_TIMEOUT);

    node.stop();
    pause(sdk.disconnect_detection_time);
    node.start_again();
    publish(&node, &id, "a: 4");
    wait_notified(&client, &id, "a: 4", RESYNC_TIMEOUT);
    Ok(())
}
