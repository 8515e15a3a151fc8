//! Write guards (beta targets, tags, CAS) are either applied or rejected, in every API.

use crate::common::{client, node};
use muster_tests::{Reply, Request, encode, name};
use serde_json::{Value, json};

const V1: &str = "/nacos/v1/cs/configs";
const APIS: [&str; 3] = [V1, "/nacos/v2/cs/config", "/nacos/v3/admin/cs/config"];

/// Publishes `old` to all clients under a new name, and returns the name.
fn publish_old() -> String {
    let id = name("guarded");
    node().post(format!("{V1}?dataId={id}&group=G&content=old")).is(200, "true");
    id
}

/// Sends a write with the content `new`, and a guard as a header or as a parameter.
fn write(method: &str, api: &str, id: &str, (field, value): (&str, &str), as_header: bool) -> Reply {
    let form = format!("dataId={id}&group=G&groupName=G&content=new");
    let request = if as_header {
        Request::new(method, api).header(field, value).form(form)
    } else {
        Request::new(method, api).form(format!("{form}&{field}={}", encode(value)))
    };
    node().http().send(&request)
}

/// Returns the content for a client that sends this header.
fn content(id: &str, header: &str, value: &str) -> String {
    node().http().send(&Request::new("GET", format!("{V1}?dataId={id}&group=G")).header(header, value)).body
}

fn content_at(id: &str, ip: &str) -> String {
    content(id, "X-Forwarded-For", ip)
}

fn guard_locations() -> impl Iterator<Item = (&'static str, bool)> {
    APIS.into_iter().flat_map(|api| [(api, true), (api, false)])
}

#[test]
fn a_beta_list_or_tag_narrows_a_publish_as_header_and_as_parameter() {
    for (api, as_header) in guard_locations() {
        let id = publish_old();
        let list = "127.0.0.7\u{ff0c}127.0.0.8,\u{a0}0:0:0:0:0:0:0:1";
        write("POST", api, &id, ("betaIps", list), as_header).has(200, "true");
        write("POST", api, &id, ("tag", "\u{7070}\u{5ea6}"), as_header).has(200, "true");
        let contents = ["127.0.0.7", "127.0.0.8", "::1", "127.0.0.9"].map(|ip| content_at(&id, ip));
        assert_eq!(contents, ["new", "new", "new", "old"], "{api}, header: {as_header}");
        assert_eq!(content(&id, "Vipserver-Tag", "\u{7070}\u{5ea6}"), "new");

        write("DELETE", api, &id, ("beta", "1"), as_header).has(200, "true");
        assert_eq!(content_at(&id, "127.0.0.7"), "old", "only the beta release is deleted");
    }
}

#[test]
fn unsatisfiable_guard_changes_nothing() {
    let id = publish_old();
    for (api, as_header) in guard_locations() {
        for (method, guard, status, reason) in [
            ("POST", ("betaIps", "127.0.0.0/24"), 400, "not a client's IP address"),
            ("POST", ("betaIps", "\u{ff0c}"), 400, "lists no address"),
            ("POST", ("casMd5", "00000000000000000000000000000000"), 500, "Cas publish fail"),
            ("POST", ("casMd5", "\u{201c}0\u{201d}"), 400, "not ASCII"),
            ("POST", ("dryRun", "true"), 400, "dryRun is not supported"),
            ("DELETE", ("casMd5", "0"), 400, "casMd5 is not supported"),
            ("DELETE", ("dryRun", "true"), 400, "dryRun is not supported"),
        ] {
            write(method, api, &id, guard, as_header).has(status, reason);
            assert_eq!(content_at(&id, "127.0.0.1"), "old", "{method} {api} {guard:?}");
        }
    }
    node().delete(format!("{V1}?delType=ids&ids={}", encode("1\u{ff0c}2"))).has(400, "list of numbers");
}

#[test]
fn blank_guards_are_absent() {
    for (api, as_header) in guard_locations() {
        for field in ["betaIps", "tag", "casMd5"] {
            let id = publish_old();
            write("POST", api, &id, (field, ""), as_header).has(200, "true");
            assert_eq!(content_at(&id, "127.0.0.1"), "new", "{api} {field}");
        }
    }
}

#[test]
fn grpc_guards_apply_in_the_body_and_in_the_addition_map() {
    let client = client();
    for in_map in [true, false] {
        let id = publish_old();
        let publish = |field: &str, value: &str| -> Value {
            let mut body = json!({"dataId": id, "group": "G", "content": "new", "casMd5": "", "tag": null,
                "additionMap": {"tag": "", "betaIps": ""}});
            let location = if in_map { &mut body["additionMap"] } else { &mut body };
            location[field] = value.into();
            client.call("ConfigPublishRequest", &body.to_string()).json["success"].clone()
        };
        for (field, value) in [("betaIps", "localhost"), ("casMd5", "0"), ("dryRun", "true")] {
            assert_eq!(publish(field, value), false, "{field}");
        }
        assert_eq!(publish("betaIps", "127.0.0.7\u{ff0c}127.0.0.8"), true);
        assert_eq!(publish("tag", "canary"), true);
        assert_eq!(["127.0.0.8", "127.0.0.9"].map(|ip| content_at(&id, ip)), ["new", "old"]);
        assert_eq!(content(&id, "Vipserver-Tag", "canary"), "new");
    }
}
