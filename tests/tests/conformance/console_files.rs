//! The node serves the console's files.

use crate::common::{node, secs};
use muster_tests::login::start_with_auth;
use muster_tests::wait::{ensure, eventually};
use muster_tests::{Config, Node, Request};
use std::io::{Read, Write};
use std::path::Path;

fn built(name: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../host/console/dist").join(name))
        .expect("a built file")
}

/// Returns the path of the script that the page loads.
fn script() -> String {
    let page = built("index.html");
    let path = page.split('"').find(|text| text.starts_with("./assets/") && text.ends_with(".js"));
    path.expect("a script with a relative URL")[2..].to_owned()
}

#[test]
fn the_page_is_revalidated_and_its_assets_are_immutable() {
    let page = node().get("/nacos/");
    page.is(200, &built("index.html"));
    assert_eq!(page.header("content-type"), Some("text/html; charset=utf-8"));
    assert_eq!(page.header("cache-control"), Some("no-cache"));
    assert_eq!(page.header("x-content-type-options"), Some("nosniff"));
    let policy = page.header("content-security-policy").unwrap();
    for directive in ["default-src 'self';", "frame-ancestors 'none'", "base-uri 'none'"] {
        assert!(policy.contains(directive) && !policy.contains("unsafe"), "{policy}");
    }
    let again = Request::new("GET", "/nacos/").header("If-None-Match", page.header("etag").unwrap());
    node().send(&again).is(304, "");
    node().send(&Request::new("GET", "/nacos/").header("If-None-Match", "\"other\"")).is(200, &page.body);

    let asset = node().get(format!("/nacos/{}", script()));
    asset.is(200, &built(&script()));
    assert_eq!(asset.header("content-type"), Some("text/javascript; charset=utf-8"));
    assert_eq!(asset.header("cache-control"), Some("public, max-age=31536000, immutable"));
    assert_eq!(node().get("/nacos/assets/gone.js").status, 404);
    assert_eq!(node().post("/nacos/").status, 404);
}

#[test]
fn assets_are_compressed() {
    let mut stream = std::net::TcpStream::connect(node().addr).unwrap();
    write!(
        stream,
        "GET /nacos/{} HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip\r\nConnection: close\r\n\r\n",
        script()
    )
    .unwrap();
    let (mut response, mut text) = (Vec::new(), String::new());
    stream.read_to_end(&mut response).unwrap();
    let (head, body) =
        response.split_at(response.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap() + 4);
    assert!(String::from_utf8_lossy(head).contains("content-encoding: gzip"));
    flate2::read::GzDecoder::new(body).read_to_string(&mut text).unwrap();
    assert!(text == built(&script()) && body.len() < text.len() / 2);
}

#[test]
fn the_console_needs_no_login_and_its_address_is_logged() {
    let node = start_with_auth(Config::new().env("MUSTER_LOG", "info"));
    node.get("/nacos/").is(200, &built("index.html"));
    let line = format!("the console is at http://{}/nacos/", node.addr);
    eventually(secs(60.0), || ensure(node.log().contains(&line), || node.log()));
}

#[test]
fn the_console_follows_the_context_path() {
    for (context_path, entrance) in [("/a/b", "/"), ("", "/nacos")] {
        let node = Node::with(Config::new().text("http", "context-path", context_path));
        let (redirect, base) = (node.get(entrance), format!("{context_path}/"));
        assert_eq!((redirect.status, redirect.header("location")), (302, Some(&*base)));
        node.get(&base).is(200, &built("index.html"));
        assert_eq!(node.get(format!("{base}{}", script())).status, 200);
    }
}

#[test]
fn the_console_can_be_turned_off() {
    let node = Node::with(Config::new().set("http", "console", "false").env("MUSTER_LOG", "info"));
    assert_eq!(["/", "/nacos", "/nacos/"].map(|path| node.get(path).status), [404; 3]);
    assert!(!node.log().contains("the console is at"));
}
