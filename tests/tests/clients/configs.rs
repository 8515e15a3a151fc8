//! Publishing, reading and listening to configurations through the SDKs.

use crate::common::{SOON, node, pair, secs};
use muster_tests::client::{Client, Outcome, Sdk};
use muster_tests::ports::free_port;
use muster_tests::wait::{hold, pause};
use muster_tests::{Config, Node, Proxy, encode, eventually, name};
use serde_json::json;
use std::time::Duration;

/// The Rust SDK resynchronizes its listeners every 60 s, not on reconnect.
const AGAIN: Duration = Duration::from_secs(90);

fn stored(node: &Node, id: &str) -> muster_tests::Reply {
    node.get(format!("/nacos/v1/cs/configs?dataId={id}&group=G"))
}

fn publish(node: &Node, id: &str, text: &str) {
    let query = format!("dataId={id}&group=G&type=yaml&content={}", encode(text));
    node.post(format!("/nacos/v1/cs/configs?{query}")).is(200, "true");
}

#[track_caller]
fn hears(client: &Client, id: &str, text: &str, deadline: Duration) {
    eventually(deadline, || {
        let texts = client.texts(id);
        let heard = texts.last().is_some_and(|last| last == text);
        hold(heard, || format!("{} heard {texts:?}, not {text:?}", client.sdk.name))
    });
}

/// Another client reads published content byte for byte, and a removed configuration is gone.
pub(crate) fn configure(sdk: &'static Sdk) -> Outcome {
    let (pair, id, text) = (pair(sdk), name("app.yaml"), "a: 1\r\nb: ü \u{1F600}%+&=\n");
    pair.provider.tell("publish", json!({"config": id, "text": text, "type": "yaml"}))?;
    assert_eq!(stored(node(), &id).is(200, text).header("config-type"), Some("yaml"));
    assert_eq!(pair.consumer.ask("read", json!({"config": id}))?, text);
    pair.provider.tell("remove", json!({"config": id}))?;
    stored(node(), &id).is(404, "config data not exist\n");
    Ok(())
}

/// Adds a listener and waits until the client has the current content. Some SDKs miss earlier changes until
/// their next resync.
fn follow(client: &Client, node: &Node, id: &str) -> Outcome {
    client.tell("listen", json!({"config": id}))?;
    let found = stored(node, id);
    let md5 = found.header("content-md5").expect("a digest");
    let path = format!("/nacos/v1/cs/configs/listener?dataId={id}&group=G");
    eventually(AGAIN, || {
        let listeners = node.get(&path).body;
        let has = listeners.contains(md5) || client.texts(id).last() == Some(&found.body);
        hold(has, || format!("nobody has {md5}: {listeners}"))
    });
    Ok(())
}

/// A listener is notified of each new content.
pub(crate) fn listen(sdk: &'static Sdk) -> Outcome {
    let (pair, id) = (pair(sdk), name("app.yaml"));
    publish(node(), &id, "a: 0");
    follow(&pair.consumer, node(), &id)?;
    for text in ["a: 1", "a: 2", "a: 1"] {
        pair.provider.tell("publish", json!({"config": id, "text": text, "type": "yaml"}))?;
        hears(&pair.consumer, &id, text, SOON);
    }
    Ok(())
}

/// A listener receives changes made during a disconnect, and changes made after a node restart.
pub(crate) fn listens_on(sdk: &'static Sdk) -> Outcome {
    let bind = format!("127.0.0.1:{}", free_port());
    let mut node = Node::with(Config::new().text("http", "bind", &bind));
    let (proxy, id) = (Proxy::before(node.port()), name("app.yaml"));
    publish(&node, &id, "a: 1");
    let client = Client::start(sdk, proxy.port(), "");
    follow(&client, &node, &id)?;
    publish(&node, &id, "a: 2");
    hears(&client, &id, "a: 2", SOON);

    proxy.cut();
    publish(&node, &id, "a: 3");
    pause(sdk.notices_after.max(secs(2.0)));
    proxy.mend();
    hears(&client, &id, "a: 3", AGAIN);

    node.stop();
    pause(sdk.notices_after);
    node.start_again();
    publish(&node, &id, "a: 4");
    hears(&client, &id, "a: 4", AGAIN);
    Ok(())
}
