//! Literal requests with which tests set up a node. Each asserts its success.

use crate::observe::ELECTION_TIMEOUT;
use crate::wait::ensure;
use crate::{Http, Request, encode, eventually};

fn publish_request(data_id: &str, content: &str, extra: &str) -> Request {
    let form = format!("dataId={data_id}&group=G&content={}{extra}", encode(content));
    Request::new("POST", "/nacos/v1/cs/configs").form(form)
}

/// Publishes a configuration in the group `G`, over v1.
#[track_caller]
pub fn publish(node: &Http, data_id: &str, content: &str) {
    publish_with(node, data_id, content, "");
}

/// Like [`publish`]. `extra` is appended to the form, such as `&tenant=dev`.
#[track_caller]
pub fn publish_with(node: &Http, data_id: &str, content: &str, extra: &str) {
    node.send(&publish_request(data_id, content, extra)).is(200, "true");
}

/// Like [`publish`], but repeats the request until the cluster has a leader.
#[track_caller]
pub fn publish_eventually(node: &Http, data_id: &str, content: &str) {
    eventually(ELECTION_TIMEOUT, || {
        let reply = node.send(&publish_request(data_id, content, ""));
        ensure(reply.status == 200, || reply.body)
    });
}

/// Registers an instance over v1. `extra` is appended to the query, such as `&ephemeral=false`.
#[track_caller]
pub fn register(node: &Http, service: &str, ip: &str, port: u16, extra: &str) {
    node.post(format!("/nacos/v1/ns/instance?serviceName={service}&ip={ip}&port={port}{extra}")).ok();
}

/// Registers the persistent instance `127.0.0.1:port` with its initial health.
#[track_caller]
pub fn register_persistent(node: &Http, service: &str, port: u16, healthy: bool) {
    register(node, service, "127.0.0.1", port, &format!("&ephemeral=false&healthy={healthy}"));
}
